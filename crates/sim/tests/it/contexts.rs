//! Coverage check: contexts are in fact pruned and folded in the runs. Checkers that have nothing to check prove
//! nothing.

use torc_sim::run::run;

fn how_often(words: &str, seed: u64) -> usize {
    let report = run(seed, 60);
    assert_eq!(report.violation, None, "cargo xtask repro {seed}");
    report.incidents.iter().filter(|line| line.contains(words)).count()
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn some_runs_prune_contexts() {
    let mut prunings = 0;
    assert!((10..23).any(|seed| {
        prunings += how_often(": prunes ", seed);
        prunings > 100
    }));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn some_runs_fold_contexts() {
    assert!(
        [34, 37, 1_500_000_003, 1_500_000_009]
            .map(|seed| how_often(": folds ", seed))
            .iter()
            .sum::<usize>()
            > 10
    );
}
