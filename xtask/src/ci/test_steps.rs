//! The steps that run tests. Plain `cargo test` runs the quick ones. Every other test names its step, as in
//! `#[ignore = "needs Chromium: cargo xtask ci console"]`.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;

use super::aside::STEP_TIME_MAX;
use super::builds;
use super::programs::Program;
use super::testing::{self, Limits, Test};
use crate::packages;

/// How the reason begins for a function that checks nothing, such as one that writes a fixture.
const NO_TEST: &str = "no test: ";

/// Process tests wait for most of their time, so many run at once.
const ORDINARY: Limits = Limits {
    clusters_max: 8,
    time_max: Duration::from_secs(4 * 60),
};
const ALONE: Limits = Limits {
    clusters_max: 1,
    ..ORDINARY
};
const LONG: Limits = Limits {
    clusters_max: 2,
    time_max: STEP_TIME_MAX,
};

/// The steps that an ignored test may name.
pub const STEPS: [(&str, Limits); 11] = [
    // Unoptimised nodes take about four times the CPU time.
    (
        "tests",
        Limits {
            time_max: Duration::from_secs(8 * 60),
            ..ORDINARY
        },
    ),
    ("optimised-tests", ORDINARY),
    // These tests compute more than they wait.
    (
        "slow-tests",
        Limits {
            clusters_max: 4,
            time_max: Duration::from_secs(10 * 60),
        },
    ),
    // These commands take a second or two of CPU time, and must end within four.
    ("large-commands", ALONE),
    // Chromium would starve the nodes of more tests.
    (
        "console",
        Limits {
            clusters_max: 2,
            ..ORDINARY
        },
    ),
    ("prometheus", ALONE),
    ("s3", ALONE),
    ("failing-calls", LONG),
    ("collection-costs", LONG),
    ("long-cut", LONG),
    ("raft", LONG),
];

pub fn build(root: &Path) -> anyhow::Result<String> {
    let programs = builds::unoptimised(root)?;
    testing::list(programs)?.iter().try_for_each(ensure_it_runs)?;
    Ok(format!("{} programs", programs.len()))
}

fn ensure_it_runs(test: &Test) -> anyhow::Result<()> {
    let needs_step = test.why_ignored.as_ref().is_some_and(|why| !why.starts_with(NO_TEST));
    let steps = STEPS.map(|(step, _)| step);
    ensure!(
        !needs_step || test.step().is_some_and(|step| steps.contains(&step)),
        "no step runs `{}`: write #[ignore = \"REASON: cargo xtask ci STEP\"], with one of {}",
        test.name,
        steps.join(", ")
    );
    Ok(())
}

/// The programs that have the tests of a step.
fn programs_of(root: &Path, step: &str) -> anyhow::Result<Vec<Program>> {
    let programs = builds::unoptimised(root)?;
    // Every run of CI has this step, and an optimised build would take longer than all its tests.
    if step == "tests" {
        return Ok(programs.to_vec());
    }
    let tests = tests_of(programs, step)?;
    builds::optimised(root, tests.iter().map(|test| test.program))
}

fn tests_of<'a>(programs: &'a [Program], step: &str) -> anyhow::Result<Vec<Test<'a>>> {
    let mut tests = testing::list(programs)?;
    tests.retain(|test| test.step() == Some(step));
    ensure!(!tests.is_empty(), "no test names the step `{step}`");
    Ok(tests)
}

/// Runs the tests that name this step.
pub fn run(root: &Path, step: &str) -> anyhow::Result<String> {
    let row = STEPS.into_iter().find(|(name, _)| *name == step);
    let (_, limits) = row.expect("every step that runs tests has its limits");
    let programs = programs_of(root, step)?;
    let tests = tests_of(&programs, step)?;
    testing::run(root, step, &tests, limits)?.conclude()
}

/// The step `quick-tests`: what plain `cargo test` runs.
pub fn quick(root: &Path) -> anyhow::Result<String> {
    let mut tests = testing::list(builds::unoptimised(root)?)?;
    tests.retain(|test| test.why_ignored.is_none());
    testing::run(root, "quick-tests", &tests, ORDINARY)?.conclude()
}

pub fn prometheus(root: &Path) -> anyhow::Result<String> {
    packages::ensure_all(&[("prometheus", "prometheus")])?;
    run(root, "prometheus")
}

pub fn s3(root: &Path) -> anyhow::Result<String> {
    // The test finds the program where this installs it.
    packages::from_conda_forge(root, "seaweedfs=4.18", "bin/weed")?;
    run(root, "s3")
}

pub fn console(root: &Path) -> anyhow::Result<String> {
    packages::ensure_all(&[("chromium", "chromium"), ("chromedriver", "chromium-driver")])?;
    run(root, "console")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ci::programs::Kind;

    #[test]
    fn an_ignored_test_must_name_a_step_that_runs_tests() {
        let program = Program::at(Kind::OtherTests, Path::new("."), "tests");
        let runs = |why: Option<&str>| {
            let test = Test {
                program: &program,
                name: "name".to_owned(),
                why_ignored: why.map(str::to_owned),
            };
            ensure_it_runs(&test).is_ok()
        };
        assert!(runs(None) && runs(Some("needs curl: cargo xtask ci tests")) && runs(Some("no test: it prints")));
        for why in ["", "slow", "slow: cargo xtask ci fmt", "slow: cargo xtask ci slow"] {
            assert!(!runs(Some(why)), "{why}");
        }
    }
}
