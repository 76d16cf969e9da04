//! What tests report beyond passing and failing, which is all that Rust's test runner knows.
//!
//! A test appends a line to the file that [`VARIABLE`] names: `not run` or `hung`, its own name and a reason, with tabs
//! between them. `harness/notes.rs` of the process tests writes these lines.

use std::path::Path;

use crate::base::not_run::NotRun;

/// It must not begin with `TORC_`: the nodes inherit it, and would take it for a setting.
pub const VARIABLE: &str = "XTASK_TEST_NOTES";

#[derive(Debug, Default)]
pub struct TestNotes {
    /// `NAME: REASON` of each test that returned at once. The test runner counts it as passed.
    pub not_run: Vec<String>,
    /// The names of tests that overran their time limit, which ended their program.
    pub hung: Vec<String>,
}

impl TestNotes {
    /// A missing file has no notes.
    pub fn read(file: &Path) -> Self {
        let mut notes = Self::default();
        for line in std::fs::read_to_string(file).unwrap_or_default().lines() {
            match Vec::from_iter(line.splitn(3, '\t'))[..] {
                ["hung", name, _] => notes.hung.push(name.to_owned()),
                ["not run", name, reason] => notes.not_run.push(format!("{name}: {reason}")),
                _ => notes.not_run.push(line.to_owned()),
            }
        }
        notes.not_run.sort();
        notes.not_run.dedup();
        notes
    }
}

/// The result of a step in which no test failed. `passed` is the test runner's count, and `more` ends the remark.
pub fn conclude(passed: u32, not_run: &[String], more: &str) -> anyhow::Result<String> {
    if not_run.is_empty() {
        return Ok(format!("{passed} tests passed{more}"));
    }
    let (count, names) = (not_run.len(), not_run.join("\n"));
    Err(NotRun(format!(
        "{count} tests did not run, and the others passed{more}\n{names}"
    ))
    .into())
}
