//! The builds of the tests: the unoptimised one of plain `cargo test`, and optimised ones of single test programs.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;

use anyhow::ensure;
use serde_json::Value;

use super::aside::STEP_TIME_MAX;
use super::programs::{Kind, Program};
use crate::children::{self, cargo};

const ALL_TESTS: [&str; 3] = ["test", "--no-run", "--workspace"];

/// Builds the tests as `cargo test` does, once for all steps.
pub fn unoptimised(root: &Path) -> anyhow::Result<&'static [Program]> {
    static BUILT: OnceLock<Vec<Program>> = OnceLock::new();
    if let Some(programs) = BUILT.get() {
        return Ok(programs);
    }
    let built = artifacts(root, &ALL_TESTS)?;
    Ok(BUILT.get_or_init(|| built.iter().filter_map(Program::read).collect()))
}

/// How much of a test program is worth optimising.
enum Optimise {
    /// Unit tests compile their crate again, which mostly takes longer than to run them unoptimised.
    Nothing,
    /// The libraries and programs under test, but not the test's own code.
    Product,
    /// The test's own code too, since it searches or checks a model.
    Everything,
}

impl Optimise {
    fn of(program: &Program) -> Self {
        let is_integration = program.target_flag.starts_with("--test");
        if program.package.ends_with("store") {
            Self::Everything
        } else if is_integration {
            Self::Product
        } else if program.package.ends_with("core") {
            Self::Everything
        } else {
            Self::Nothing
        }
    }
}

/// Builds these test programs again in the profile `checked`, as far as that saves time.
pub fn optimised<'a>(root: &Path, programs: impl Iterator<Item = &'a Program>) -> anyhow::Result<Vec<Program>> {
    let mut programs = Vec::from_iter(programs);
    // The process tests come first: they need nearly all crates, which cargo can then compile side by side.
    programs.sort_by_key(|&program| (program.kind != Kind::ProcessTests, &program.path));
    programs.dedup_by_key(|program| program.path.clone());
    let mut built = Vec::new();
    for program in programs {
        let target = [
            "--profile",
            "checked",
            "--package",
            &program.package_id,
            &program.target_flag,
        ];
        let words = match Optimise::of(program) {
            Optimise::Nothing => {
                built.push(program.clone());
                continue;
            }
            Optimise::Product => [&["rustc"], &target[..], &["--", "-Copt-level=0"]].concat(),
            Optimise::Everything => [&["test", "--no-run"], &target[..]].concat(),
        };
        built.extend(artifacts(root, &words)?.iter().filter_map(Program::read));
    }
    Ok(built)
}

/// The step `shared-builds`: the commands for a single package compile nothing that `cargo test` does not.
pub fn check_sharing(root: &Path) -> anyhow::Result<String> {
    let all = artifacts(root, &ALL_TESTS)?;
    let shared = BTreeSet::from_iter(all.iter().flat_map(files_of));
    let mut commands = BTreeSet::new();
    for program in unoptimised(root)? {
        let verb: &[&str] = if program.has_tests() {
            &["test", "--no-run"]
        } else {
            &["build"]
        };
        commands.insert([verb, &["--package", &program.package_id]].concat());
    }
    for words in &commands {
        for artifact in artifacts(root, words)? {
            ensure!(
                files_of(&artifact).any(|file| shared.contains(file)),
                "`cargo {}` compiles {} again, with the features {}. `cargo tree -e features -i NAME` shows which \
                 library turns on more: add that to crates/features/Cargo.toml, or the feature to `torc`",
                words.join(" "),
                artifact["target"]["name"],
                artifact["features"]
            );
        }
    }
    Ok(format!("{} commands", commands.len()))
}

fn files_of(artifact: &Value) -> impl Iterator<Item = &str> {
    let files = artifact["filenames"].as_array().into_iter().flatten();
    files.filter_map(Value::as_str)
}

/// Runs cargo, and returns its messages about what it has built or found up to date, dependencies first.
fn artifacts(root: &Path, words: &[&str]) -> anyhow::Result<Vec<Value>> {
    let output = tempfile::NamedTempFile::new()?;
    let mut command = cargo(root);
    command.args([words[0], "--locked", "--message-format", "json-render-diagnostics"]);
    command.args(&words[1..]);
    children::run(command.stdout(output.reopen()?), STEP_TIME_MAX)?;
    let text = std::fs::read_to_string(output.path())?;
    let messages = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    Ok(messages
        .filter(|message| message["reason"] == "compiler-artifact")
        .collect())
}
