//! The steps of `cargo xtask ci`, and what runs beside what.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use super::test_count::TestCount;
use super::{Round, clients};
use crate::simulator::Job;
use crate::{children, packages, simulator, tidy};

const STEP_TIME_MAX: Duration = Duration::from_secs(45 * 60);
/// Seeds of the sweep that every run has.
const SWEEP_SEEDS: u32 = 200;
/// Seeds of the long sweep.
const SEARCH_SEEDS: u32 = 5_000;
/// Seeds that each planted bug has to be caught within.
const MUTANT_SEEDS: u32 = 5_000;

/// A step: its name, the steps without which it makes no sense, and what it does; the answer is a remark for the summary.
pub struct Step {
    pub name: &'static str,
    pub needs: &'static [&'static str],
    pub run: fn(&Path) -> anyhow::Result<String>,
}

const fn step(name: &'static str, needs: &'static [&'static str], run: fn(&Path) -> anyhow::Result<String>) -> Step {
    Step { name, needs, run }
}

/// Cargo builds one thing at a time in one folder: so lints are beside tests that run, not beside their build.
pub const PLAN: &[Round] = &[
    Round {
        lanes: &[
            &[step("build", &[], build)],
            &[
                step("fmt", &[], fmt),
                step("tidy", &[], tidy_step),
                step("clients", &[], clients::prepare),
            ],
        ],
        is_long: false,
    },
    Round {
        lanes: &[
            &[step("tests", &["build", "clients"], tests)],
            &[
                step("clippy", &[], clippy),
                step("docs", &[], docs),
                step("deny", &[], deny),
            ],
        ],
        is_long: false,
    },
    Round {
        lanes: &[&[
            step("simulator", &["build"], simulator_tests),
            step("sweep", &["build"], sweep),
        ]],
        is_long: false,
    },
    Round {
        lanes: &[&[
            step("frameworks", &[], frameworks),
            step("search", &[], search),
            step("mutants", &[], mutants),
        ]],
        is_long: true,
    },
];

/// All tests but the simulator's, which need an optimised build as its sweep does.
const TESTS: &[&str] = &["test", "--workspace", "--exclude", "torc-sim", "--locked"];

fn cargo(root: &Path) -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root);
    command
}

/// Runs cargo beside another step: its words would be mixed with the other's.
fn cargo_aside(root: &Path, name: &str, command: &mut Command) -> anyhow::Result<()> {
    let folder = root.join("target/ci");
    std::fs::create_dir_all(&folder)?;
    children::run_aside(command, &folder.join(name).with_extension("txt"), STEP_TIME_MAX)
}

fn build(root: &Path) -> anyhow::Result<String> {
    children::run(cargo(root).args(TESTS).arg("--no-run"), STEP_TIME_MAX)?;
    Ok(String::new())
}

fn fmt(root: &Path) -> anyhow::Result<String> {
    cargo_aside(root, "fmt", cargo(root).args(["fmt", "--all", "--check"]))?;
    Ok(String::new())
}

fn tidy_step(root: &Path) -> anyhow::Result<String> {
    tidy::run(root)?;
    Ok(String::new())
}

fn tests(root: &Path) -> anyhow::Result<String> {
    let mut command = cargo(root);
    command.args(TESTS).arg("--no-fail-fast");
    let (output, ended) = children::run_and_read(&mut command, STEP_TIME_MAX)?;
    let count = TestCount::read(&output);
    ended.with_context(|| format!("{} tests failed", count.failed))?;
    count.check(&root.join("xtask/tests_minimum.txt"))?;
    Ok(format!(": {} tests passed, {} ignored", count.passed, count.ignored))
}

fn clippy(root: &Path) -> anyhow::Result<String> {
    let all = ["clippy", "--workspace", "--all-targets", "--locked"];
    let strictly = ["--", "-D", "warnings"];
    cargo_aside(root, "clippy", cargo(root).args(all).args(strictly))?;
    let fuzz_targets = [
        "clippy",
        "--manifest-path",
        "fuzz/Cargo.toml",
        "--target-dir",
        "target",
        "--locked",
    ];
    let mut command = cargo(root);
    // Nothing is linked, so libFuzzer need not be there, nor a C++ compiler to build it with.
    command.env("CUSTOM_LIBFUZZER_PATH", "/nowhere/libfuzzer.a");
    cargo_aside(root, "clippy-fuzz", command.args(fuzz_targets).args(strictly))?;
    Ok(String::new())
}

fn docs(root: &Path) -> anyhow::Result<String> {
    let mut command = cargo(root);
    command.args([
        "doc",
        "--workspace",
        "--no-deps",
        "--document-private-items",
        "--locked",
    ]);
    cargo_aside(root, "docs", command.env("RUSTDOCFLAGS", "-D warnings"))?;
    Ok(String::new())
}

/// Licences and sources of the dependencies. cargo-deny takes minutes to build, so it is never installed here.
fn deny(root: &Path) -> anyhow::Result<String> {
    if !packages::is_present("cargo-deny") {
        return Ok(": not run, cargo-deny is not installed (cargo install cargo-deny --locked)".to_owned());
    }
    let words = [
        "deny",
        "--offline",
        "--log-level",
        "error",
        "check",
        "bans",
        "licenses",
        "sources",
    ];
    cargo_aside(root, "deny", cargo(root).args(words))?;
    Ok(String::new())
}

fn simulator_tests(root: &Path) -> anyhow::Result<String> {
    let mut command = cargo(root);
    command.args(["test", "--profile", "fast", "--package", "torc-sim", "--locked"]);
    children::run(&mut command, STEP_TIME_MAX)?;
    Ok(String::new())
}

fn sweep(root: &Path) -> anyhow::Result<String> {
    simulate(root, Job::Sweep, SWEEP_SEEDS)?;
    Ok(format!(": {SWEEP_SEEDS} seeds"))
}

fn search(root: &Path) -> anyhow::Result<String> {
    simulate(root, Job::Sweep, SEARCH_SEEDS)?;
    let consistent = ["--from", "3000000000", "--seeds", &SEARCH_SEEDS.to_string()].map(str::to_owned);
    simulator::run(root, Job::Sweep, &consistent, STEP_TIME_MAX)?;
    Ok(format!(": {SEARCH_SEEDS} seeds, and as many about consistent buckets"))
}

fn frameworks(root: &Path) -> anyhow::Result<String> {
    crate::frameworks::run(root, &Default::default()).map(|()| String::new())
}

fn mutants(root: &Path) -> anyhow::Result<String> {
    simulate(root, Job::Mutants, MUTANT_SEEDS)?;
    Ok(format!(": each caught within {MUTANT_SEEDS} seeds"))
}

fn simulate(root: &Path, job: Job, seeds: u32) -> anyhow::Result<()> {
    simulator::run(root, job, &["--seeds".to_owned(), seeds.to_string()], STEP_TIME_MAX)
}
