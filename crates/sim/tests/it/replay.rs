//! Determinism: one seed gives one trace, in one process and in two; another seed gives another.

use std::process::Command;

use torc_sim::run::run;
use torc_sim::setup::kinds::RunKind;

fn hash_in_another_process(seed: u64) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_torc-sim"))
        .args(["hash", &seed.to_string()])
        .output()
        .expect("the simulator's program starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("a number").trim().to_owned()
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn one_seed_gives_one_trace_in_two_processes() {
    for seed in [
        1,
        7,
        23,
        42,
        99,
        RunKind::Consistent.seed(0),
        RunKind::Access.seed(0),
        RunKind::Tables.seed(0),
        RunKind::Split.seed(0),
        RunKind::SplitTables.seed(0),
    ] {
        let first = hash_in_another_process(seed);
        assert_eq!(first, hash_in_another_process(seed), "seed {seed}");
        assert_eq!(
            first,
            format!("{:016x}", run(seed, 0).hash),
            "seed {seed}, and in this process"
        );
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn keeping_words_changes_nothing() {
    for seed in [3, 12] {
        assert_eq!(run(seed, 60).hash, run(seed, 0).hash, "seed {seed}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn another_seed_gives_another_trace() {
    assert_ne!(run(1, 0).hash, run(2, 0).hash);
}

/// Nothing else runs this measurement, so a panic in it would go unnoticed.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_rate_of_steps_can_be_measured() {
    let rate = torc_sim::measure::rate::measure(100_000, 1);
    assert!(rate.steps >= 100_000 && rate.requests > 1_000, "{rate:?}");
}
