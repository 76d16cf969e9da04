//! The steps of `cargo xtask ci`, and what runs beside what.

use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use anyhow::Context;

use super::aside::{STEP_TIME_MAX, cargo_aside, ignored_tests, output_file};
use super::plan::{Round, Step, step};
use super::programs::{Kind, Program};
use super::test_count::TestCount;
use super::test_notes::{self, TestNotes};
use super::{clients, simulation, testing};
use crate::children::cargo;
use crate::packages::tools::{self, Tool};
use crate::{children, dynamodb, packages, previous_release, site, tidy};

/// Seeds of the sweep that every run has.
const SWEEP_SEEDS: u32 = 100;

const CARGO_DENY: Tool = Tool::Conda("cargo-deny", "cargo-deny=0.19");

const FOR_PROCESS_TESTS: &[&str] = &["build", "clients"];

/// Cargo builds one thing at a time in one folder: so lints are beside tests that run, not beside their build.
pub const PLAN: &[Round] = &[
    Round {
        lanes: &[
            &[step("build", &[], build)],
            &[
                step("fmt", &[], fmt),
                step("tidy", &[], tidy_step),
                step("clients", &[], clients::prepare),
                step("scripts", &[], super::scripts::lint),
                step("site", &[], site::render),
            ],
        ],
        is_long: false,
    },
    Round {
        lanes: &[
            &[step("tests", FOR_PROCESS_TESTS, tests)],
            &[
                step("clippy", &[], clippy),
                step("docs", &[], docs),
                step("deny", &[], deny),
                step("package", &[], package),
                step("sweep", &["build"], sweep),
                step("migrate", &["build", "clients"], super::migrate::check),
            ],
        ],
        is_long: false,
    },
    Round {
        lanes: &[&[
            step("large-commands", FOR_PROCESS_TESTS, large_commands),
            step("console", FOR_PROCESS_TESTS, console),
        ]],
        is_long: false,
    },
    Round {
        lanes: &[
            &[
                step("frameworks", &[], frameworks),
                step("prometheus", FOR_PROCESS_TESTS, prometheus),
                step("s3", FOR_PROCESS_TESTS, s3),
                step("dynamodb-clients", &[], |root| dynamodb::step(root, "clients")),
                step("split-tables", &[], |root| dynamodb::step(root, "clients --groups 8")),
                step("dynamodb-moto", &[], |root| dynamodb::step(root, "moto")),
                step("dynamodb-differential", &[], |root| {
                    dynamodb::step(root, "differential")
                }),
                step("dist", &[], crate::dist::step),
                step("failing-calls", &[], failing_calls),
                step("judge", &[], judge),
                step("redis-suite", &[], redis_suite),
            ],
            // The other lane mostly waits.
            &[
                simulation::SEARCH,
                simulation::MUTANTS,
                simulation::RAFT,
                step("collection-costs", &["build"], collection_costs),
            ],
        ],
        is_long: true,
    },
    // Each of these ends every process that is left after it, so nothing can run beside them.
    Round {
        lanes: &[&[
            step("upgrade", &[], upgrade),
            step("chaos", &[], |root| chaos(root, "")),
            step("secured-chaos", &[], |root| chaos(root, "--secured --machines ")),
            step("hosts", &[], crate::hosts::step),
            step("machines", &[], crate::hosts::machines_step),
        ]],
        is_long: true,
    },
];

/// The quick tests have the processors to themselves, so that their answer comes soon.
pub const AFTER_AN_EDIT: &[Step] = &[
    step("build", &[], build),
    step("quick tests", &["build"], |root| {
        changed_tests(root, &[Kind::QuickTests])
    }),
    step("clients", &[], clients::prepare),
    step("long tests", &["quick tests", "clients"], |root| {
        changed_tests(root, &[Kind::ProcessTests, Kind::LongTests])
    }),
];

const TESTS: &[&str] = &["test", "--workspace", "--locked"];

fn build(root: &Path) -> anyhow::Result<String> {
    Ok(format!("{} programs", built(root)?.len()))
}

/// Builds the tests and the simulator, once for all steps.
fn built(root: &Path) -> anyhow::Result<&'static [Program]> {
    static BUILT: OnceLock<Vec<Program>> = OnceLock::new();
    if let Some(programs) = BUILT.get() {
        return Ok(programs);
    }
    let messages = output_file(root, "build")?;
    let mut command = cargo(root);
    command
        .args(TESTS)
        .args(["--no-run", "--message-format", "json-render-diagnostics"]);
    children::run(command.stdout(std::fs::File::create(&messages)?), STEP_TIME_MAX)?;
    let messages = std::fs::read_to_string(messages)?;
    Ok(BUILT.get_or_init(|| messages.lines().filter_map(Program::read).collect()))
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
    let is_test = |program: &Program| !matches!(program.kind, Kind::Server | Kind::Simulator);
    let count = testing::run(built(root)?, is_test)?;
    anyhow::ensure!(count.passed > 0, "the build has made no tests");
    let not_run = testing::not_run(built(root)?, is_test);
    test_notes::conclude(count.passed, &not_run, &format!(", {} ignored", count.ignored))
}

/// The one process test that needs a Prometheus server.
fn prometheus(root: &Path) -> anyhow::Result<String> {
    let (command, package) = ("prometheus", "prometheus");
    packages::ensure(&[packages::Program { command, package }])?;
    let name = "security::certificates::prometheus_scrapes_over_tls_with_a_key_by_name_and_by_address";
    process_tests(root, "prometheus", &["--ignored", name], 1)
}

fn s3(root: &Path) -> anyhow::Result<String> {
    // The test finds the program where this installs it.
    packages::from_conda_forge(root, "seaweedfs=4.18", "bin/weed")?;
    process_tests(root, "s3", &["--ignored", "backups::s3::"], 1)
}

/// The process tests that drive Chromium. It would starve the nodes of the other tests.
fn console(root: &Path) -> anyhow::Result<String> {
    packages::ensure_all(&[("chromium", "chromium"), ("chromedriver", "chromium-driver")])?;
    process_tests(
        root,
        "console",
        &["--ignored", "--test-threads=2", "console::browser::"],
        1,
    )
}

fn large_commands(root: &Path) -> anyhow::Result<String> {
    let words = [&["--test-threads=1"], &testing::LARGE_COMMANDS[..]].concat();
    process_tests(root, "large-commands", &words, testing::LARGE_COMMANDS.len())
}

/// Runs some of the process tests. If `words` choose fewer than `count_min`, one has been renamed.
fn process_tests(root: &Path, step: &str, words: &[&str], count_min: usize) -> anyhow::Result<String> {
    let tests = built(root)?.iter().find(|program| program.kind == Kind::ProcessTests);
    let mut tests = tests.context("the build has made no process tests")?.command();
    let notes = output_file(root, &format!("{step}-notes"))?;
    std::fs::write(&notes, "")?;
    cargo_aside(root, step, tests.args(words).env(test_notes::VARIABLE, &notes))?;
    let passed = TestCount::read(&std::fs::read_to_string(output_file(root, step)?)?).passed;
    anyhow::ensure!(passed as usize >= count_min, "{words:?} name only {passed} tests");
    test_notes::conclude(passed, &TestNotes::read(&notes).not_run, "")
}

fn changed_tests(root: &Path, kinds: &[Kind]) -> anyhow::Result<String> {
    let all = built(root)?;
    let of_kinds = all.iter().filter(|program| kinds.contains(&program.kind));
    let unchanged = of_kinds.filter(|program| testing::has_passed(program, all)).count();
    let count = testing::run(all, |program| {
        kinds.contains(&program.kind) && !testing::has_passed(program, all)
    })?;
    let not_run = testing::not_run(all, |program| kinds.contains(&program.kind));
    let more = format!("; {unchanged} programs are unchanged since they passed");
    test_notes::conclude(count.passed, &not_run, &more)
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
    cargo_aside(root, "doc-tests", cargo(root).args(TESTS).arg("--doc"))?;
    Ok(String::new())
}

/// The crates can be packed. Building them from their packages would take as long as everything else.
fn package(root: &Path) -> anyhow::Result<String> {
    let mut command = cargo(root);
    command.args(["package", "--workspace", "--locked", "--allow-dirty", "--no-verify"]);
    for unpublished in ["torc-sim", "torc-testkit", "xtask"] {
        command.args(["--exclude", unpublished]);
    }
    cargo_aside(root, "package", &mut command)?;
    super::recipe::follow(root)
}

/// Licences and sources of the dependencies, and the crates that `deny.toml` bans. It can't be offline: cargo-deny also
/// reads the crates of other platforms, which no build here has fetched.
fn deny(root: &Path) -> anyhow::Result<String> {
    let path = tools::provide(root, [CARGO_DENY].into_iter())?;
    for words in [
        "check bans licenses sources",
        // `torc-migrate` is shipped too. The bans are not for it: it has to read the engine of format 1.
        "--manifest-path migrate/Cargo.toml check --config deny.toml licenses sources",
    ] {
        let mut deny = Command::new("cargo-deny");
        deny.current_dir(root).env("PATH", &path);
        deny.args(["--locked", "--log-level", "error"]).args(words.split(' '));
        cargo_aside(root, "deny", &mut deny)?;
    }
    Ok(String::new())
}

/// The build of the tests is quick enough for a few seeds.
fn sweep(root: &Path) -> anyhow::Result<String> {
    let simulator = built(root)?.iter().find(|program| program.kind == Kind::Simulator);
    let simulator = simulator.context("the build of the tests has not made `torc-sim`")?;
    let words = ["sweep", "--seeds", &SWEEP_SEEDS.to_string()];
    children::run(simulator.command().args(words), STEP_TIME_MAX)?;
    Ok(format!("{SWEEP_SEEDS} seeds"))
}

/// Commands on collections of a million elements read and write only what they must.
fn collection_costs(root: &Path) -> anyhow::Result<String> {
    let words = "--workspace --test it a_command_touches_only_its_paths_among_a_million";
    ignored_tests(root, "collection-costs", words, 1)
}

fn frameworks(root: &Path) -> anyhow::Result<String> {
    crate::frameworks::run(root, &Default::default()).map(|()| String::new())
}

fn redis_suite(root: &Path) -> anyhow::Result<String> {
    crate::redis_suite::check(root).map(|()| String::new())
}

/// Each kind of system call of the store fails in turn.
fn failing_calls(root: &Path) -> anyhow::Result<String> {
    let (command, package) = ("strace", "strace");
    packages::ensure(&[packages::Program { command, package }])?;
    ignored_tests(root, "failing-calls", "--workspace --test store any_call_may_fail", 1)
}

/// The tests of the program that judges the histories of `cargo xtask chaos`.
fn judge(root: &Path) -> anyhow::Result<String> {
    let words = "test --locked --manifest-path xtask/judge/Cargo.toml --target-dir target/judge";
    children::run(cargo(root).args(words.split(' ')), STEP_TIME_MAX).map(|()| String::new())
}

/// A rolling upgrade from the previous release, and the securing of that cluster, under the checking clients.
fn upgrade(root: &Path) -> anyhow::Result<String> {
    let (from, to) = (previous_release::build(root)?, crate::server::build_quickly(root)?);
    let programs = [("--torc", from.as_path()), ("--upgrade-to", to.as_path())];
    crate::chaos::check(root, "--secured --keys 5000 --rate 300 --partitions 64", &programs)?;
    Ok(format!("from {:.7}", previous_release::COMMIT))
}

/// A minute of faults.
fn chaos(root: &Path, flags: &str) -> anyhow::Result<String> {
    let words = format!("{flags}--minutes 1 --fault-seconds 8 --keys 2000 --rate 200 --partitions 32");
    crate::chaos::check(root, &words, &[("--torc", &crate::server::build_quickly(root)?)]).map(|()| String::new())
}
