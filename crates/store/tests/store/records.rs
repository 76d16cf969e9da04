//! Tests of records, metadata and scans, before and after a restart. `model.rs` tries long random sequences.

use std::process::Command;

use bytes::Bytes;
use torc_core::base::id::{BucketId, Epoch, NodeId, PartitionId};
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::Durability;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{
    Direction, Generation, HintMemory, Meta, PeerMemory, Range, ReplicaState, ScrubMemory, StoreError, StoreOp,
    StoreReply,
};
use torc_store::FsyncFault;

use crate::harness::{BUCKET, Dir, IN_MEMORY, MARKER, all_of, commit, get, key, put, record, scan, write};

#[test]
fn records_that_are_scanned_again_and_again_leave_the_log() {
    let mut tested = Dir::in_memory().open();
    // In this order, no two records of a scan share a read.
    (0..1_000).rev().for_each(|number| {
        let name = key(0).with_sort_key(&u64::to_be_bytes(number));
        tested.run([commit([write(name, record(b"v"))], Durability::Buffered)]);
    });
    let flushes = tested.store.stats().flushes;
    for _ in 0..21 {
        assert_eq!(
            tested.page(scan(all_of(BUCKET), 2_000, 1 << 20, false)).records.len(),
            1_000
        );
    }
    tested.until(|store| store.stats().flushes > flushes);
}

/// A few sort keys are read inline, many by the reader, and all if the scan may wait: the page is the same.
#[test]
fn a_key_with_few_or_many_sort_keys_is_listed_whole() {
    let mut tested = Dir::new().open();
    let bucket = BucketId(2);
    for (key, count) in [(&b"few"[..], 64_u16), (b"many", 300)] {
        let name = |sort: u16| RecordKey::new(bucket, 5, key, &sort.to_be_bytes());
        let names: Vec<RecordKey> = (0..count).map(name).collect();
        tested.run(names.iter().map(|name| put(name.clone(), record(b"v"))));
        let start = names[0].to_bytes();
        let end = torc_core::model::key::after_prefix(names[0].group());
        let range = Range { bucket, start, end };
        for is_background in [false, true] {
            let scan = scan(range.clone(), 1_000, usize::MAX, is_background);
            let token = tested.submit(scan.clone());
            assert_eq!(tested.answered.contains_key(&token), count == 64 && !is_background);
            let page = tested.page(scan);
            let found: Vec<RecordKey> = page.records.into_iter().map(|record| record.0).collect();
            assert_eq!((&found, page.next), (&names, None));
        }
        let page = tested.page(scan(range, 50, 1 << 20, false));
        assert_eq!((page.records.len(), page.next), (50, Some(names[50].to_bytes())));
    }
}

/// With one thread for both, a client's listing would wait behind the scans of moves, Merkle trees and the scrub.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_request_does_not_wait_behind_the_scans_of_background_work() {
    let mut tested = Dir::new().open();
    tested.fill(0..2_000, |_| b"v".to_vec());
    tested = tested.stop().flush().open();
    let page = |is_background| scan(all_of(BUCKET), 2_000, usize::MAX, is_background);
    let background: Vec<_> = (0..300).map(|_| tested.submit(page(true))).collect();
    assert_eq!(tested.page(page(false)).records.len(), 2_000);
    assert!(!tested.answered.contains_key(&background[299]));
}

/// Copying a hundred thousand removed names at once would stall the node's thread.
#[test]
fn a_scan_of_many_removed_names_comes_forward_page_by_page() {
    let mut tested = Dir::new().open();
    let name = |number| RecordKey::new(BUCKET, number, b"k", b"");
    tested.run([put(name(3_000), record(b"v"))]);
    let mut tested = tested.stop().flush().open();
    tested.run((0..3_000).map(|number| put(name(number), None)));
    let page = tested.page(scan(all_of(BUCKET), 10, 1 << 20, false));
    assert_eq!((page.records.len(), page.next), (0, Some(name(1_010).to_bytes())));
    let mut backwards = scan(all_of(BUCKET), 10, 1 << 20, false);
    if let StoreOp::Scan { direction, .. } = &mut backwards {
        *direction = Direction::Backwards;
    }
    let page = tested.page(backwards);
    assert_eq!((page.records.len(), page.next), (1, Some(name(1_990).to_bytes())));
}

#[test]
fn a_memory_bucket_leaves_nothing_on_disk() {
    let mut tested = Dir::new().open();
    let in_memory = write(RecordKey::new(IN_MEMORY, 0, b"k", b""), record(b"in memory only"));
    let on_disk = write(key(1), record(b"on disk"));
    tested.run([commit([in_memory, on_disk], Durability::Synced)]);
    let dir = tested.stop();
    for (text, is_found) in [("in memory only", false), ("on disk", true)] {
        let found = Command::new("grep").args(["-rq", text]).arg(dir.join("")).status();
        assert_eq!(found.expect("starts").success(), is_found);
    }
}

#[test]
fn facts_and_heads_are_found_at_the_next_boot() {
    let mut tested = Dir::new().open();
    assert_eq!((tested.boot.incarnation, tested.boot.marker), (1, None));
    let first = tested.boot.lineage.clone();
    assert_eq!(first.len(), 1);
    let memory = PeerMemory {
        incarnation: 4,
        nonce: 5,
        before: 3,
        heard: [5, 6, 0, 0],
    };
    let generation = Generation {
        pinned: 9,
        collected: 8,
        epoch: Epoch(7),
    };
    let hint = |number: u64, text: &[u8]| HintMemory {
        replica: NodeId(8),
        key: key(number),
        record: record(text).expect("a record"),
        since: Wall(7),
    };
    let scrub = |position: Option<&'static [u8]>, ended| {
        let position = position.map(Bytes::from_static);
        let begun = Wall(5);
        ScrubMemory { position, begun, ended }
    };
    for fact in [
        Meta::Peer(NodeId(8), memory),
        Meta::Hint(Box::new(hint(1, b"first"))),
        Meta::Hint(Box::new(hint(2, b"delivered"))),
        Meta::Hint(Box::new(hint(1, b"changed"))),
        Meta::Delivered(NodeId(8), key(2)),
        Meta::Collected(PartitionId(300), BucketId(70_000), generation),
        Meta::ReplicaState(PartitionId(1), BucketId(1), Some(ReplicaState::Rebuilding)),
        Meta::ReplicaState(PartitionId(2), BucketId(1), Some(ReplicaState::Rebuilding)),
        Meta::ReplicaState(PartitionId(1), BucketId(1), Some(ReplicaState::Complete)),
        Meta::Scrub(scrub(None, None)),
        Meta::Scrub(scrub(Some(b"\x01\x02"), Some(Wall(6)))),
        // A peer has seen a higher one than the disk held.
        Meta::Incarnation(41),
    ] {
        tested.run([StoreOp::PutMeta(fact)]);
    }
    let mut heads = Vec::new();
    for (bucket, hash, at) in [(2, 0, 11), (2, 200 << 56, 12), (3, 0, 13), (u32::MAX - 1, u64::MAX, 14)] {
        let head = RecordKey::new(BucketId(bucket), hash, b"", b"");
        tested.run([put(head.clone(), Some(Record::partition_head(Hlc(at)).into()))]);
        heads.push((head, Hlc(at)));
    }
    let tested = tested.stop().open();
    let boot = &tested.boot;
    assert_eq!((boot.incarnation, boot.lineage.len()), (42, 2));
    assert_eq!(boot.lineage.iter().position(|boot| *boot == first[0]), Some(0));
    assert_eq!((boot.marker, &boot.trees[..]), (Some(MARKER), &b"trees"[..]));
    assert_eq!(boot.peers, [(NodeId(8), memory)]);
    assert_eq!(boot.hints, [hint(1, b"changed")]);
    assert_eq!(boot.generations, [(PartitionId(300), BucketId(70_000), generation)]);
    let place = |partition| (PartitionId(partition), BucketId(1));
    let replica_states = [(place(1), ReplicaState::Complete), (place(2), ReplicaState::Rebuilding)];
    assert_eq!(boot.replica_states, replica_states);
    assert_eq!(boot.scrub, scrub(Some(b"\x01\x02"), Some(Wall(6))));
    assert_eq!(boot.cleared, heads);
    let boot = tested.end().open().boot;
    assert_eq!(boot.incarnation, 43);
    assert_eq!(boot.marker, None, "taken by the boot before");
    assert!(boot.trees.is_empty(), "they went with the marker");
}

/// Reads and scans must not walk over every old version of a field, or of a head that FLUSHALL writes.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_record_that_is_written_a_hundred_thousand_times_has_one_name() {
    let mut tested = Dir::new().open();
    let write = write(key(1), record(b"v"));
    let [once, often] = [1, 100_000].map(|times| {
        tested.run([commit(vec![write.clone(); times], Durability::Buffered)]);
        tested.store.stats().names_bytes
    });
    assert_eq!(once, often);
}

#[test]
fn reads_of_known_and_of_absent_keys_are_answered_from_the_cache() {
    let mut tested = Dir::new().open();
    tested.run([put(key(1), record(b"v"))]);
    for _ in 0..10 {
        assert_eq!(tested.get(&key(1)), Ok(record(b"v")));
        assert_eq!(tested.get(&key(2)), Ok(None));
    }
    let stats = tested.store.stats();
    assert_eq!((stats.cache_hits, stats.cache_misses), (19, 1));
}

#[test]
fn after_a_failed_sync_everything_is_refused_until_the_store_is_opened_again() {
    let mut tested = Dir::new().open();
    tested.run([put(key(1), record(b"before"))]);
    tested.store.faults().fsync = FsyncFault::Fail;
    let failed = StoreReply::Failed(StoreError::OutOfService);
    assert_eq!(tested.ask(put(key(2), record(b"lost?"))), failed);
    tested.store.faults().fsync = FsyncFault::Ok;
    for op in [
        put(key(3), record(b"after")),
        get(&key(1)),
        StoreOp::PutMeta(Meta::Incarnation(9)),
        scan(all_of(BucketId(2)), 1, 1, false),
    ] {
        assert_eq!(tested.ask(op), failed);
    }
    assert_eq!(tested.store.stop(Some(MARKER), b""), Err(StoreError::OutOfService));
    let mut tested = tested.end().open();
    assert_eq!(tested.boot.marker, None, "a store that failed has not ended cleanly");
    assert_eq!(tested.get(&key(1)), Ok(record(b"before")));
    assert_eq!(tested.get(&key(3)), Ok(None));
}
