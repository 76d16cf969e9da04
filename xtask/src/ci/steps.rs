//! The steps of `cargo xtask ci`, and what runs beside what.

use std::path::Path;
use std::process::Command;

use anyhow::Context;

use super::aside::{STEP_TIME_MAX, cargo_aside, output_file};
use super::plan::{Round, step};
use super::programs::Kind;
use super::test_count::TestCount;
use super::test_steps::{self, build};
use super::{builds, clients, simulation};
use crate::children::cargo;
use crate::packages::tools::{self, Tool};
use crate::{children, dynamodb, etcd, previous_release, site, tidy};

/// The size of the sweep that every run has. Each kind of run gets its share, and at least one seed.
const SWEEP_SEEDS: u32 = 10;

const CARGO_DENY: Tool = Tool::Conda("cargo-deny", "cargo-deny=0.19");

const FOR_PROCESS_TESTS: &[&str] = &["build", "clients"];

/// Cargo builds one thing at a time in one folder, so the lints that compile share a lane.
/// Only the long rounds make an optimised build, which costs as much as all of `cargo test`.
pub const PLAN: &[Round] = &[
    Round {
        lanes: &[
            &[
                step("build", &[], build),
                step("quick-tests", &["build"], test_steps::quick),
            ],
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
    // Unoptimised nodes need the processors, so no compiler runs beside them.
    Round {
        lanes: &[&[step("tests", FOR_PROCESS_TESTS, |root| test_steps::run(root, "tests"))]],
        is_long: false,
    },
    Round {
        lanes: &[
            &[
                step("clippy", &[], clippy),
                step("shared-builds", &["build"], builds::check_sharing),
                step("package", &[], package),
                step("migrate-lints", &[], super::migrate::lint),
            ],
            &[step("sweep", &["build"], sweep), step("deny", &[], deny)],
        ],
        is_long: false,
    },
    Round {
        lanes: &[&[
            step("optimised-tests", FOR_PROCESS_TESTS, |root| {
                test_steps::run(root, "optimised-tests")
            }),
            step("large-commands", FOR_PROCESS_TESTS, |root| {
                test_steps::run(root, "large-commands")
            }),
            step("console", FOR_PROCESS_TESTS, test_steps::console),
        ]],
        is_long: true,
    },
    Round {
        lanes: &[
            &[step("slow-tests", FOR_PROCESS_TESTS, |root| {
                test_steps::run(root, "slow-tests")
            })],
            &[
                step("migrate", &["build", "clients"], super::migrate::test),
                step("docs", &[], docs),
                step("macos", &[], super::macos::check),
            ],
        ],
        is_long: true,
    },
    Round {
        lanes: &[
            &[
                step("frameworks", &[], |root| frameworks(root, false)),
                step("frameworks-in-splits", &[], |root| frameworks(root, true)),
                step("prometheus", FOR_PROCESS_TESTS, test_steps::prometheus),
                step("s3", FOR_PROCESS_TESTS, test_steps::s3),
                step("dynamodb-clients", &[], |root| dynamodb::step(root, "clients")),
                step("split-tables", &[], |root| dynamodb::step(root, "clients --groups 8")),
                step("dynamodb-moto", &[], |root| dynamodb::step(root, "moto")),
                step("dynamodb-differential", &[], |root| {
                    dynamodb::step(root, "differential")
                }),
                step("etcd-storage", &[], |root| etcd::step(root, "storage")),
                step("etcd-differential", &[], |root| etcd::step(root, "differential")),
                step("etcd-etcdctl", &[], |root| etcd::step(root, "etcdctl")),
                step("etcd-patroni", &[], |root| etcd::step(root, "patroni")),
                step("etcd-kubernetes", &[], |root| etcd::step(root, "kubernetes")),
                step("etcd-secrets", &[], |root| etcd::step(root, "secrets")),
                step("etcd-moves", &[], |root| etcd::step(root, "moves")),
                step("etcd-clients", &[], |root| etcd::step(root, "clients")),
                step("etcd-robustness", &[], |root| etcd::step(root, "robustness")),
                step("dist", &[], crate::dist::step),
                step("failing-calls", FOR_PROCESS_TESTS, |root| {
                    test_steps::run(root, "failing-calls")
                }),
                step("judge", &[], judge),
                step("redis-suite", &[], |root| redis_suite(root, false)),
                step("redis-suite-in-splits", &[], |root| redis_suite(root, true)),
            ],
            // The other lane mostly waits.
            &[
                simulation::SEARCH,
                simulation::FULL_SEARCH,
                step("mutants", &[], simulation::mutants),
                step("raft", &[], |root| test_steps::run(root, "raft")),
                step("collection-costs", &["build"], |root| {
                    test_steps::run(root, "collection-costs")
                }),
                step("backfill-mutants", &[], backfill_mutants),
            ],
        ],
        is_long: true,
    },
    // Valgrind runs one thread of a server at a time, so beside a busy lane one of low priority would stall the rest.
    Round {
        lanes: &[&[step("counts", &[], crate::bench::counts_step)]],
        is_long: true,
    },
    // No request may fail, and one does if its replica is starved for 300 ms.
    Round {
        lanes: &[&[step("long-cut", &["build"], |root| test_steps::run(root, "long-cut"))]],
        is_long: true,
    },
    // Flushes and compactions yield to other threads, and the cuts wait for them.
    Round {
        lanes: &[&[step("power-cuts", &[], crate::power_cuts::step)]],
        is_long: true,
    },
    // Each of these ends every process that is left after it, so nothing can run beside them.
    Round {
        lanes: &[&[
            step("old-manual", &[], |root| {
                crate::old_manual::run(root, &Default::default())
            }),
            step("upgrade", &[], upgrade),
            step("chaos", &[], |root| chaos(root, "")),
            step("sites-chaos", &[], |root| chaos(root, "--sites ")),
            step("secured-chaos", &[], |root| chaos(root, "--secured --machines ")),
            step("hosts", &[], crate::hosts::step),
            step("machines", &[], crate::hosts::machines_step),
        ]],
        is_long: true,
    },
];

fn fmt(root: &Path) -> anyhow::Result<String> {
    cargo_aside(root, "fmt", cargo(root).args(["fmt", "--all", "--check"]))?;
    Ok(String::new())
}

fn tidy_step(root: &Path) -> anyhow::Result<String> {
    tidy::run(root)?;
    Ok(String::new())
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
    let doc_tests = ["test", "--workspace", "--locked", "--doc"];
    cargo_aside(root, "doc-tests", cargo(root).args(doc_tests))?;
    Ok(String::new())
}

/// The crates can be packed. Building them from their packages would take as long as everything else.
fn package(root: &Path) -> anyhow::Result<String> {
    let mut command = cargo(root);
    command.args(["package", "--workspace", "--locked", "--allow-dirty", "--no-verify"]);
    for unpublished in ["torc-features", "torc-sim", "torc-testkit", "xtask"] {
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
    let programs = builds::unoptimised(root)?;
    let simulator = programs.iter().find(|program| program.kind == Kind::Simulator);
    let simulator = simulator.context("the build of the tests has not made `torc-sim`")?;
    let words = ["sweep", "--seeds", &SWEEP_SEEDS.to_string()];
    children::run(simulator.command().args(words), STEP_TIME_MAX)?;
    Ok(format!("{SWEEP_SEEDS} seeds"))
}

/// The tests of DynamoDB's tables find the bugs that are planted in backfills and in the repair after a rescue.
fn backfill_mutants(root: &Path) -> anyhow::Result<String> {
    let mut tests = cargo(root);
    tests.args("test --locked --profile checked --package torc-dynamodb --features mutants --test it".split(' '));
    cargo_aside(
        root,
        "backfill-mutants",
        tests.args(["the_planted_bug", "--", "--ignored"]),
    )?;
    let output = std::fs::read_to_string(output_file(root, "backfill-mutants")?)?;
    let passed = TestCount::read(&output).passed;
    anyhow::ensure!(passed >= 2, "only {passed} tests are named `the_planted_bug…`");
    Ok(format!("{passed} tests passed"))
}

fn frameworks(root: &Path, split_midway: bool) -> anyhow::Result<String> {
    crate::frameworks::check(root, split_midway).map(|()| String::new())
}

fn redis_suite(root: &Path, split_midway: bool) -> anyhow::Result<String> {
    crate::redis_suite::check(root, split_midway).map(|()| String::new())
}

/// The tests of the program that judges the histories of `cargo xtask chaos`.
fn judge(root: &Path) -> anyhow::Result<String> {
    let words = "test --locked --manifest-path xtask/judge/Cargo.toml --target-dir target/judge";
    children::run(cargo(root).args(words.split(' ')), STEP_TIME_MAX).map(|()| String::new())
}

/// A rolling upgrade from the previous release, and the securing of that cluster, under the checking clients.
fn upgrade(root: &Path) -> anyhow::Result<String> {
    let from = previous_release::build(root)?;
    let to = crate::server::build_quickly(root)?;
    let programs = [("--torc", from.as_path()), ("--upgrade-to", to.as_path())];
    crate::chaos::check(root, "--secured --keys 5000 --rate 300 --partitions 64", &programs)?;
    Ok(format!("from {:.7}", previous_release::COMMIT))
}

/// A minute of faults.
fn chaos(root: &Path, flags: &str) -> anyhow::Result<String> {
    let words = format!("{flags}--minutes 1 --fault-seconds 8 --keys 2000 --rate 200 --partitions 32");
    crate::chaos::check(root, &words, &[("--torc", &crate::server::build_quickly(root)?)]).map(|()| String::new())
}
