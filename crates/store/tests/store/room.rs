//! Memory and disks that are too small.

use bytes::Bytes;
use torc_core::key::RecordKey;
use torc_core::storage::{DiskRoom, Spoiled, StoreOp};
use torc_store::Store;

use crate::harness::{Dir, IN_MEMORY, key, put, record};
use crate::scrub::value;

#[test]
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
        // A discard empties the cache, and must not give it more room.
        let (first, last, file) = (Bytes::new(), Bytes::new(), String::new());
        let nothing = StoreOp::Discard(Spoiled { first, last, file });
        tested.run([nothing]);
        tested.fill(0..5_000, |_| vec![1; 1_000]);
    }
    tested.tells(|health| health.room == DiskRoom::Scarce);
}

/// All records of a full node were removed. That filled no segment and made no merge due, so the node stayed full.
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

/// Once a flush that failed took the store out of service. And while facts could not be written, the records that came with them
/// were written again and again, until the disk was full.
#[test]
fn while_tables_can_not_be_written_commits_go_on_and_nothing_is_lost() {
    let value = |number: u64| number.to_le_bytes().to_vec();
    for part in ["records", "facts"] {
        let mut tested = Dir::new().open();
        let tables = tested.dir.join("store/tables").join(part).join("tables");
        let aside = tables.with_extension("aside");
        std::fs::rename(&tables, &aside).expect("renamed");
        // A file stands in place of the directory.
        std::fs::write(&tables, b"").expect("writable");
        tested.fill(0..8_000, value);
        std::thread::sleep(std::time::Duration::from_millis(1_200));
        assert_eq!(tested.store.stats().flushes, 0);
        let written = tested.dir.files("store/tables/records/tables");
        assert!(written.len() <= 1, "one segment is full");
        std::fs::remove_file(&tables).expect("removed");
        std::fs::rename(&aside, &tables).expect("renamed");
        tested.until(|store| store.stats().flushes > 0);
        tested.fill(8_000..8_100, value);
        tested.holds(0..8_100, value);
        tested.end().open().holds(0..8_100, value);
    }
}
