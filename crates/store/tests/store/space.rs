//! Tests with too little memory or disk space.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use torc_core::model::bucket::Durability;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Corruption, DiskSpace, StoreOp, StoreReply};
use torc_store::Store;

use crate::harness::{BUCKET, Dir, IN_MEMORY, TIMEOUT, all_of, commit, key, put, record, scan, write};
use crate::scrub::value;

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_caches_keep_their_bounds_and_give_way_to_memory_buckets_until_the_store_is_full() {
    let mut tested = Dir::new().open();
    tested.fill(0..42_000, |_| vec![1; 1_000]);
    tested.holds((0..42_000).step_by(7), |_| vec![1; 1_000]);
    let full = tested.store.stats();
    assert!(full.flushes > 4, "{full:?}");
    assert!(full.cache_bytes.max(full.names_bytes) <= 4 << 20, "{full:?}");
    tested.run((0..4_500).map(|at| put(RecordKey::new(IN_MEMORY, at, b"k", b""), record(&[2; 1_000]))));
    for _ in 0..2 {
        let stats = tested.store.stats();
        assert!(stats.cache_bytes < full.cache_bytes / 4, "{full:?}, then {stats:?}");
        // A discard empties the cache, and must not give it more space.
        let first = Bytes::new();
        let last = Bytes::new();
        let file = String::new();
        let nothing = StoreOp::Discard(Corruption { first, last, file });
        tested.run([nothing]);
        tested.fill(0..5_000, |_| vec![1; 1_000]);
    }
    tested.tells(|health| health.space == DiskSpace::Scarce);
}

/// Removing all records of a full node fills no segment and makes no merge due, yet must free its space.
#[test]
fn a_full_store_gives_back_the_space_of_removed_records_by_itself() {
    let mut tested = Dir::in_memory().open();
    tested.fill(0..2_000, value);
    let mut tested = tested.stop().flush().open();
    let in_tables = |store: &Store| store.stats().disk_bytes - store.stats().log_bytes;
    let full = in_tables(&tested.store);
    tested.run((1..2_000).map(|number| put(key(number), None)));
    tested.store.faults().free_bytes = Some(0);
    tested.until(|store| in_tables(store) < full / 20);
    tested.end().open().holds([0], value);
}

/// A delete fills no segment and makes no merge due. An available bucket deletes by writing a short record.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_space_of_removed_and_replaced_records_comes_back_though_the_disk_is_not_full() {
    let long = |number: u64| value(100 * number).repeat(2);
    let in_tables = |store: &Store| store.stats().disk_bytes - store.stats().log_bytes;
    let check = |replacement: Option<Arc<Record>>, restarts: bool| {
        let mut tested = Dir::in_memory().open();
        tested.fill(0..1_500, long);
        let mut tested = tested.stop().flush().open();
        let full = in_tables(&tested.store);
        tested.run((1..1_500).map(|number| put(key(number), replacement.clone())));
        if restarts {
            tested = tested.end().open();
        }
        tested.until(|store| in_tables(store) < full / 20);
        let mut tested = tested.end().open();
        tested.holds([0], long);
        assert_eq!(tested.get(&key(1)), Ok(replacement));
    };
    std::thread::scope(|scope| {
        for (replacement, restarts) in [(None, false), (record(b"short"), false), (None, true)] {
            scope.spawn(move || check(replacement, restarts));
        }
    });
}

/// Otherwise each RANDOMKEY would skip over all names that were ever deleted.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn soon_after_a_large_delete_one_page_reaches_the_end() {
    let mut dir = Dir::in_memory();
    for memory_mib in [8, 256] {
        dir.options.memory_bytes_max = memory_mib << 20;
        let mut tested = dir.open();
        tested.fill(0..50_000, |_| vec![1]);
        let removals = Vec::from_iter((1..50_000).map(|number| write(key(number), None)));
        tested.run(
            removals
                .chunks(500)
                .map(|writes| commit(writes.to_vec(), Durability::Buffered)),
        );
        let until = Instant::now() + TIMEOUT;
        while tested.page(scan(all_of(BUCKET), 16, 1 << 20, false)).next.is_some() {
            assert!(Instant::now() < until, "{:?}", tested.store.stats());
            std::thread::sleep(Duration::from_millis(100));
        }
        tested.holds([0], |_| vec![1]);
    }
}

/// A failed flush must not take the store out of service. And while facts can't be written, the records that came with
/// them must not be rewritten again and again until the disk is full.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn while_tables_can_not_be_written_commits_go_on_and_nothing_is_lost() {
    let value = |number: u64| number.to_le_bytes().to_vec();
    for part in ["records", "facts"] {
        let mut tested = Dir::new().open();
        // A directory has the name of the next manifest.
        let obstacle = tested.dir.join("store/tables").join(part).join("v1");
        std::fs::create_dir(&obstacle).expect("made");
        tested.fill(0..8_000, value);
        std::thread::sleep(Duration::from_millis(1_200));
        assert_eq!(tested.store.stats().flushes, 0);
        let written = tested.dir.files("store/tables/records/tables");
        assert!(written.len() <= 1, "one segment is full");
        std::fs::remove_dir(obstacle).expect("removed");
        tested.until(|store| store.stats().flushes > 0);
        tested.fill(8_000..8_100, value);
        tested.holds(0..8_100, value);
        tested.end().open().holds(0..8_100, value);
    }
}

/// Each start adds a segment. Beyond three unflushed ones the writer stalls, but a node's first commits must pass.
#[test]
fn starts_without_a_flush_in_between_commit_a_little_and_then_wait() {
    let dir = Dir::in_memory().open().stop();
    let obstacle = dir.join("store/tables/facts/v1");
    std::fs::create_dir(&obstacle).expect("made");
    for number in 0..5 {
        dir.open().fill(number..number + 1, |_| vec![1]);
    }
    let mut tested = dir.open();
    let token = tested.submit(put(key(9), record(&[1; 200_000])));
    tested.tells(|health| health.slow);
    assert_eq!(tested.store.stats().commits, 0);
    std::fs::remove_dir(obstacle).expect("removed");
    assert_eq!(tested.wait(token), StoreReply::Done);
    tested.holds(0..5, |_| vec![1]);
}
