//! The table of the kinds of run is complete, so a search that sweeps its rows leaves no range of seeds out.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Output};

use torc_core::base::features;
use torc_core::base::limits::BACKLOG_BYTES_MAX;
use torc_sim::search::failed_seeds;
use torc_sim::setup::Setup;
use torc_sim::setup::kinds::{KINDS, RunKind};

/// The narrowest range has so many seeds, and every range begins at a multiple of it.
const BLOCK_SEEDS: u64 = 50_000_000;

/// The values that each telling property of a setup takes among the 300 seeds from `first` on.
fn properties_from(first: u64) -> BTreeSet<(&'static str, bool)> {
    let properties = |setup: Setup| {
        [
            ("shared machines", setup.nodes_per_machine > 1),
            ("tombstone GC", setup.tombstone_gc.is_some()),
            ("ring changes", setup.ring.is_some()),
            ("ring only", setup.ring.is_some_and(|plan| plan.is_only_disturbance)),
            ("small backlog", setup.backlog_bytes_max < BACKLOG_BYTES_MAX),
            ("queued writes", setup.disk.queue_us_max > 0),
            ("merging", setup.merging.is_some()),
            ("access", setup.access.is_some()),
            ("downgrades", setup.access.is_some_and(|plan| plan.has_late_downgrades)),
            ("consistent", setup.group.is_some()),
            ("several groups", setup.buckets[0].groups > 1),
            ("flushes", setup.group.is_some_and(|plan| plan.flushes > 0)),
        ]
    };
    (first..first + 300).map(Setup::draw).flat_map(properties).collect()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn every_range_that_the_setup_tells_apart_is_in_the_table() {
    for first in (0..200).map(|block| block * BLOCK_SEEDS) {
        let kind = RunKind::of(first);
        assert_eq!(
            properties_from(first),
            properties_from(kind.seed(0)),
            "the seeds from {first} are unlike the first of {kind:?}: give them a row"
        );
    }
}

#[test]
fn every_kind_mostly_runs_the_present_release_and_no_features_that_no_release_had() {
    for row in KINDS {
        let setups = Vec::from_iter((0..1_000).map(|offset| Setup::draw(row.kind.seed(offset))));
        let count = |first_features: u64, is_upgraded: bool| {
            let plans = setups.iter().map(|setup| setup.releases);
            plans
                .filter(|plan| plan.first_features == first_features && plan.upgrade_at_us.is_some() == is_upgraded)
                .count()
        };
        let shares = [
            count(features::ALL, false),
            count(features::PREVIOUS, false),
            count(features::PREVIOUS, true),
        ];
        let [present, earlier @ ..] = shares;
        let name = row.name;
        assert_eq!(shares.iter().sum::<usize>(), setups.len(), "{name}: {shares:?}");
        assert!(
            present > 650 && earlier.iter().all(|runs| *runs > 30),
            "{name}: {shares:?}"
        );
        let declining = setups.iter().filter(|setup| setup.declines_quick_paths).count();
        assert!((100..200).contains(&declining), "{name}: {declining}");
    }
}

/// A range that changes only the workload or the world would not show in the setup.
#[test]
fn only_the_table_compares_a_seed_with_a_bound() {
    let dir = std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    let mut paths = vec![Path::new(&dir).join("src")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if !path.ends_with("kinds.rs") && !path.ends_with("sweep.rs") {
            let text = std::fs::read_to_string(&path).unwrap();
            for comparison in ["seed < ", "seed <= ", "seed > ", "seed >= ", "(&seed)"] {
                assert!(!text.contains(comparison), "{path:?} has `{comparison}`: add a kind");
            }
            let is_range_check = |line: &&str| line.contains("contains(&") && line.contains(".seed)");
            assert_eq!(text.lines().find(is_range_check), None, "{path:?}: add a kind");
        }
    }
}

#[test]
fn each_row_has_its_own_name_and_the_seeds_that_a_search_sweeps() {
    assert!(KINDS.is_sorted_by(|one, next| one.seeds.start < next.seeds.start));
    for (index, row) in KINDS.iter().enumerate() {
        assert_eq!(row.kind as usize, index, "the rows are in the order of the variants");
        assert_eq!(RunKind::named(row.name), Some(row.kind));
        assert!(row.seeds.start.is_multiple_of(BLOCK_SEEDS) && row.search_seeds >= 1_000);
        for offset in [0, row.search_seeds, BLOCK_SEEDS - 1] {
            assert_eq!(RunKind::of(row.kind.seed(offset)), row.kind);
        }
    }
}

#[test]
fn seeds_between_two_rows_belong_to_the_range_around_them() {
    assert_eq!(RunKind::of(300_000_000), RunKind::Available);
    assert_eq!(RunKind::of(1_250_000_000), RunKind::Moves);
    assert_eq!(RunKind::of(u64::MAX), RunKind::SplitTablesRescue);
}

fn simulator(arguments: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_torc-sim"));
    command.args(arguments.split(' ')).output().expect("the program starts")
}

#[test]
fn the_program_lists_every_kind_in_four_columns() {
    let listed = String::from_utf8(simulator("kinds").stdout).unwrap();
    assert_eq!(listed.lines().count(), KINDS.len());
    assert!(listed.lines().all(|line| line.split('\t').count() == 4), "{listed}");
    assert!(listed.contains("\nmoves\t1000000000\t5000\t"), "{listed}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_sweep_of_a_kind_begins_at_its_first_seed() {
    let swept = String::from_utf8(simulator("sweep --kind consistent --seeds 1").stdout).unwrap();
    let steps = torc_sim::run::run(RunKind::Consistent.seed(0), 0).steps;
    assert!(swept.starts_with(&format!("1 seeds, {steps} steps")), "{swept}");
}

#[test]
fn a_sweep_refuses_an_unknown_kind_and_a_second_first_seed() {
    for options in [
        "--kind",
        "--kind none",
        "--kind moves --from 1",
        "--kind moves --seeds many",
    ] {
        assert_eq!(
            simulator(&format!("sweep {options}")).status.code(),
            Some(2),
            "{options}"
        );
    }
}

#[test]
fn the_ten_tenths_of_a_search_have_each_of_its_seeds_once() {
    for row in KINDS {
        let all = row.seeds.start..row.seeds.start + row.search_seeds;
        assert_eq!(row.search(None), all);
        assert!(
            (0..10).flat_map(|tenth| row.search(Some(tenth))).eq(all),
            "{}",
            row.name
        );
    }
}

#[test]
fn a_failed_seed_is_listed_once_and_a_line_that_is_no_seed_is_an_error() -> std::io::Result<()> {
    failed_seeds::read(Path::new(failed_seeds::FILE))?;
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("failed-seeds-{}", std::process::id()));
    std::fs::write(&file, "# Why.\r\n\n7 # What it showed.")?;
    for seed in [9, 7, 9] {
        failed_seeds::add(&file, seed)?;
    }
    assert_eq!(failed_seeds::read(&file)?, [7, 9].into());
    assert!(std::fs::read_to_string(&file)?.ends_with("showed.\n9\n"));
    std::fs::write(&file, "7, 9")?;
    assert!(failed_seeds::read(&file).is_err());
    std::fs::remove_file(file)
}
