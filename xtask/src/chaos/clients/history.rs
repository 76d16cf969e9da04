//! What clients of a consistent bucket asked and were answered, with the times. The program in `xtask/judge` says
//! whether that is linearizable. Keys rotate, so that each has a short history.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::children;

/// Clients begin their commands at multiples of this, so that the commands overlap.
pub const BEAT_US: u64 = 40_000;
/// Keys rotate after this many commands.
const GENERATION_COMMANDS: u64 = 600;
/// An unknown outcome counts as this many commands: each one doubles the judge's search.
const UNKNOWN_COMMANDS: u64 = 60;
const JUDGE_TIME_MAX: Duration = Duration::from_secs(30 * 60);

#[derive(Debug, Default, Serialize)]
pub struct History {
    #[serde(skip)]
    lines: String,
    #[serde(skip)]
    age: u64,
    /// How many commands of each kind were answered.
    answered: BTreeMap<&'static str, u64>,
    errors: BTreeMap<String, u64>,
    pub is_linearizable: bool,
}

/// A command that had an effect, or may have. One that was refused is left out: the judge objects if its effect shows.
#[derive(Serialize)]
pub struct Line<'a> {
    pub key: &'a str,
    pub client: u64,
    pub node: &'a str,
    pub verb: &'static str,
    pub numbers: &'a [i64],
    pub answer: Value,
    pub began_us: u64,
    /// `None`: the outcome is unknown.
    pub ended_us: Option<u64>,
}

/// Builds the judge, and says where it is.
pub fn build_judge(root: &Path) -> anyhow::Result<PathBuf> {
    let mut build = children::cargo(root);
    build.args(["build", "--locked", "--manifest-path", "xtask/judge/Cargo.toml"]);
    children::run(build.args(["--target-dir", "target/judge"]), JUDGE_TIME_MAX)?;
    Ok(root.join("target/judge/debug/torc-judge"))
}

impl History {
    /// The number in the names of the keys that are in use.
    pub fn generation(&self) -> u64 {
        self.age / GENERATION_COMMANDS
    }

    pub fn add(&mut self, line: &Line) {
        if line.ended_us.is_some() {
            *self.answered.entry(line.verb).or_default() += 1;
            self.age += 1;
        } else {
            self.age += UNKNOWN_COMMANDS;
        }
        self.lines += &serde_json::to_string(line).expect("a line is JSON");
        self.lines.push('\n');
    }

    pub fn has_answered(&self, verb: &str) -> bool {
        self.answered.contains_key(verb)
    }

    pub fn count_error(&mut self, kind: &str) {
        *self.errors.entry(kind.to_owned()).or_default() += 1;
    }

    /// Writes the history into a file, and has it judged.
    pub fn judge(&mut self, judge: &Path, file: &Path) -> anyhow::Result<()> {
        std::fs::write(file, &self.lines)?;
        self.is_linearizable = children::run(Command::new(judge).arg(file), JUDGE_TIME_MAX).is_ok();
        Ok(())
    }

    /// A summary that fits into part of a line.
    pub fn summary(&self) -> String {
        let verdict = if self.is_linearizable {
            "linearizable"
        } else {
            "NOT PROVEN LINEARIZABLE"
        };
        let answered: u64 = self.answered.values().sum();
        format!("{answered} commands answered, {verdict}; errors: {:?}", self.errors)
    }
}
