//! Memory and disks that are too small.

use bytes::Bytes;
use torc_core::bucket::StorageClass;
use torc_core::storage::{DiskRoom, Spoiled, StoreOp};
use torc_store::Store;

use crate::harness::{Dir, PATIENCE, Tested, key, put};
use crate::scrub::value;

/// The next change of room that the store tells of. It may tell of a slow disk at any time.
fn room_after(tested: &Tested, before: DiskRoom) -> DiskRoom {
    let mut told = std::iter::from_fn(|| tested.health.recv_timeout(PATIENCE).ok());
    told.find(|health| health.room != before).expect("told").room
}

#[test]
fn data_five_times_the_memory_budget_are_written_and_read_and_the_caches_keep_their_bounds() {
    let mut tested = Dir::new().open();
    let value = |number: u64| format!("{number:0>1000}").into_bytes();
    tested.fill(StorageClass::Disk, 0..42_000, value);
    assert!(tested.store.stats().flushes > 4, "{:?}", tested.store.stats());
    tested.holds((0..42_000).step_by(7), value);
    let stats = tested.store.stats();
    assert!(stats.cache_bytes.max(stats.names_bytes) <= 4 << 20, "{stats:?}");
}

#[test]
fn memory_buckets_beyond_their_share_make_the_store_full_and_take_from_the_cache() {
    let mut tested = Dir::new().open();
    tested.fill(StorageClass::Disk, 0..5_000, |_| vec![1; 1_000]);
    let cached = tested.store.stats().cache_bytes;
    tested.fill(StorageClass::Memory, 10_000..14_500, |_| vec![2; 1_000]);
    for _ in 0..2 {
        let stats = tested.store.stats();
        assert!(stats.cache_bytes < cached / 4, "{cached}: {stats:?}");
        // A discard empties the cache, and must not give it more room.
        let (first, last, file) = (Bytes::new(), Bytes::new(), String::new());
        let nothing = StoreOp::Discard(Spoiled { first, last, file });
        tested.run([nothing]);
        tested.fill(StorageClass::Disk, 0..5_000, |_| vec![1; 1_000]);
    }
    assert_eq!(room_after(&tested, DiskRoom::Enough), DiskRoom::Scarce);
}

#[test]
fn a_full_disk_is_told_and_so_is_its_end() {
    let tested = Dir::new().open();
    tested.store.faults().free_bytes = Some(1);
    assert_eq!(room_after(&tested, DiskRoom::Enough), DiskRoom::Scarce);
    tested.store.faults().free_bytes = None;
    assert_eq!(room_after(&tested, DiskRoom::Scarce), DiskRoom::Enough);
}

/// All records of a full node were removed. That filled no segment and made no merge due, so the node stayed full.
#[test]
fn a_full_store_gives_back_the_space_of_removed_records_by_itself() {
    let mut tested = Dir::in_memory().open();
    tested.fill(StorageClass::Disk, 0..2_000, value);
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
        tested.fill(StorageClass::Disk, 0..8_000, value);
        std::thread::sleep(std::time::Duration::from_millis(1_200));
        assert_eq!(tested.store.stats().flushes, 0);
        let written = tested.dir.files("store/tables/records/tables");
        assert!(written.len() <= 1, "one segment is full");
        std::fs::remove_file(&tables).expect("removed");
        std::fs::rename(&aside, &tables).expect("renamed");
        tested.until(|store| store.stats().flushes > 0);
        tested.fill(StorageClass::Disk, 8_000..8_100, value);
        tested.holds(0..8_100, value);
        tested.end().open().holds(0..8_100, value);
    }
}
