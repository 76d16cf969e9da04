//! The steps that build the tests, and those that run a choice of them.

use std::path::Path;
use std::sync::OnceLock;

use anyhow::ensure;

use super::aside::{STEP_TIME_MAX, output_file};
use super::programs::{Kind, Program};
use super::testing::stamps::Stamp;
use super::testing::{self, CLUSTERS_MAX, SlowTests, Test};
use crate::children::{self, cargo};
use crate::packages;

/// Process tests whose commands take a second or two of CPU time, and must end within four. They run alone.
const LARGE_COMMANDS: [&str; 2] = [
    "redis_sizes::a_transaction_takes_32_mib_of_commands_and_gives_64_mib_of_replies",
    "redis_databases::a_cluster_that_is_founded_for_redis_has_sixteen_separate_consistent_databases",
];

pub fn build(root: &Path) -> anyhow::Result<String> {
    Ok(format!("{} programs", built(root)?.len()))
}

/// Builds the tests and the simulator, once for all steps.
pub fn built(root: &Path) -> anyhow::Result<&'static [Program]> {
    static BUILT: OnceLock<Vec<Program>> = OnceLock::new();
    if let Some(programs) = BUILT.get() {
        return Ok(programs);
    }
    let messages = output_file(root, "build")?;
    let mut command = cargo(root);
    command.args("test --workspace --locked --no-run --message-format json-render-diagnostics".split(' '));
    children::run(command.stdout(std::fs::File::create(&messages)?), STEP_TIME_MAX)?;
    let messages = std::fs::read_to_string(messages)?;
    Ok(BUILT.get_or_init(|| messages.lines().filter_map(Program::read).collect()))
}

fn all_tests(root: &Path) -> anyhow::Result<Vec<Test<'static>>> {
    let tests = testing::list(built(root)?.iter().filter(|program| program.has_tests()))?;
    ensure!(!tests.is_empty(), "the build has made no tests");
    Ok(tests)
}

/// The step `tests`: all tests that no other step has.
pub fn ordinary(root: &Path) -> anyhow::Result<String> {
    ordinary_of(root, |_, _| true)
}

/// The ordinary tests in those programs of some kinds that have changed since they passed.
pub fn changed(root: &Path, kinds: &[Kind]) -> anyhow::Result<String> {
    ordinary_of(root, |program, stamp| kinds.contains(&program.kind) && !stamp.holds())
}

fn ordinary_of(root: &Path, is_chosen: impl Fn(&Program, &Stamp) -> bool) -> anyhow::Result<String> {
    let programs = built(root)?;
    let mut chosen = Vec::new();
    for program in programs.iter().filter(|program| program.has_tests()) {
        let stamp = Stamp::of(program, programs)?;
        if is_chosen(program, &stamp) {
            // An interrupted run must not leave an older stamp.
            stamp.write(false)?;
            chosen.push((program, stamp));
        }
    }
    let mut tests = all_tests(root)?;
    let slow = SlowTests::among(&tests)?;
    tests.retain(|test| chosen.iter().any(|(program, _)| program.path == test.program.path));
    let count = tests.len();
    tests.retain(|test| !test.is_ignored && !slow.contains(test) && !LARGE_COMMANDS.contains(&test.name.as_str()));
    let report = testing::run(root, "tests", &tests, CLUSTERS_MAX)?;
    for (program, stamp) in chosen {
        stamp.write(report.has_passed(program))?;
    }
    let (remark, left) = (report.conclude()?, count - tests.len());
    Ok(format!("{remark}; {left} more are ignored or have a step of their own"))
}

pub fn slow(root: &Path) -> anyhow::Result<String> {
    let mut tests = all_tests(root)?;
    let slow = SlowTests::among(&tests)?;
    tests.retain(|test| slow.contains(test));
    // These tests compute more than they wait.
    testing::run(root, "slow-tests", &tests, CLUSTERS_MAX / 2)?.conclude()
}

/// The one process test that needs a Prometheus server.
pub fn prometheus(root: &Path) -> anyhow::Result<String> {
    packages::ensure_all(&[("prometheus", "prometheus")])?;
    let name = "security::certificates::prometheus_scrapes_over_tls_with_a_key_by_name_and_by_address";
    process_tests(root, "prometheus", &[name], 1)
}

pub fn s3(root: &Path) -> anyhow::Result<String> {
    // The test finds the program where this installs it.
    packages::from_conda_forge(root, "seaweedfs=4.18", "bin/weed")?;
    process_tests(root, "s3", &["backups::s3::"], 1)
}

/// The process tests that drive Chromium. It would starve the nodes of the other tests.
pub fn console(root: &Path) -> anyhow::Result<String> {
    packages::ensure_all(&[("chromium", "chromium"), ("chromedriver", "chromium-driver")])?;
    process_tests(root, "console", &["console::browser::"], 2)
}

pub fn large_commands(root: &Path) -> anyhow::Result<String> {
    process_tests(root, "large-commands", &LARGE_COMMANDS, 1)
}

/// Runs the process tests whose names begin with one of `prefixes`, ignored or not.
fn process_tests(root: &Path, step: &str, prefixes: &[&str], clusters_max: usize) -> anyhow::Result<String> {
    let mut tests = testing::list(built(root)?.iter().filter(|program| program.kind == Kind::ProcessTests))?;
    tests.retain(|test| prefixes.iter().any(|prefix| test.name.starts_with(prefix)));
    for prefix in prefixes {
        let exists = tests.iter().any(|test| test.name.starts_with(prefix));
        ensure!(exists, "no process test's name begins with `{prefix}`");
    }
    testing::run(root, step, &tests, clusters_max)?.conclude()
}
