//! Records, facts and scans, in one life and the next. What many of them do, `model.rs` tries.

use std::path::Path;
use std::process::Command;

use bytes::Bytes;
use torc_core::bucket::{Durability, StorageClass};
use torc_core::causality::{Context, Dot, Payload, Record, SiblingsRecord, Value, Version};
use torc_core::id::{ActorId, BucketId, Epoch, Life, NodeId, PartitionId};
use torc_core::key::RecordKey;
use torc_core::storage::{
    Generation, HintMemory, Holding, Meta, PeerMemory, Range, ScrubMemory, StoreError, StoreOp, StoreReply,
};
use torc_core::time::{Hlc, Wall};
use torc_store::FsyncFault;

use crate::harness::{all_of, commit, directory, get, key, marker, open, record, scan, write};

#[test]
fn a_record_with_siblings_comes_back_whole() {
    let dir = directory();
    let mut siblings = SiblingsRecord::default();
    for counter in 1..=3 {
        let (node, life, birth) = (NodeId(counter), Life(8), 1);
        let dot = Dot {
            actor: ActorId { node, life, birth },
            counter: 2,
        };
        let (data, content_type) = (format!("value {counter}").into(), "text/plain".into());
        let payload = Payload::Value(Value { data, content_type });
        let version = Version {
            payload,
            written_at: Hlc(u64::from(counter)),
            expires_at: None,
        };
        siblings.put(&Context::new(), dot, version);
    }
    let record = Some(Record::Siblings(siblings).into());
    let mut tested = open(dir.path());
    let writes = vec![write(&key(1), record.clone(), StorageClass::Disk)];
    tested.write(writes, Durability::Synced);
    assert_eq!(tested.ask(get(&key(1))), StoreReply::Record(record.clone()), "cached");
    drop(tested);
    let mut tested = open(dir.path());
    assert_eq!(tested.ask(get(&key(1))), StoreReply::Record(record), "from disk");
}

/// Few sort keys are read on the spot, many by the reader, and all if the scan may wait: the page is the same.
#[test]
fn a_key_with_few_or_many_sort_keys_is_listed_whole() {
    let dir = directory();
    let mut tested = open(dir.path());
    let bucket = BucketId(2);
    for (key, count) in [(&b"few"[..], 64_u16), (b"many", 300)] {
        let name = |sort: u16| RecordKey::new(bucket, 5, key, &sort.to_be_bytes());
        let names: Vec<RecordKey> = (0..count).map(name).collect();
        let writes: Vec<_> = names.iter().map(|name| (name, &b"v"[..])).collect();
        assert_eq!(tested.ask(commit(&writes, Durability::Synced)), StoreReply::Done);
        let (start, end) = (names[0].to_bytes(), torc_core::key::after_prefix(names[0].group()));
        let range = Range { bucket, start, end };
        for may_wait in [false, true] {
            let token = tested.submit(scan(range.clone(), StorageClass::Disk, 1_000, usize::MAX, may_wait));
            assert_eq!(tested.is_answered_on_the_spot(token), count == 64 && !may_wait);
            let StoreReply::Page(page) = tested.wait(token) else {
                panic!("a page")
            };
            let found: Vec<RecordKey> = page.records.into_iter().map(|record| record.0).collect();
            assert_eq!((&found, page.next), (&names, None));
        }
        let page = tested.page(range, 50, 1 << 20);
        assert_eq!((page.records.len(), page.next), (50, Some(names[50].to_bytes())));
    }
}

#[test]
fn memory_buckets_are_read_and_scanned_as_well_and_keep_nothing() {
    let dir = directory();
    let mut tested = open(dir.path());
    let text = b"in memory only";
    let class = StorageClass::Memory;
    tested.fill(class, 0..101, |_| text.to_vec());
    let on_disk = write(&key(200), Some(record(b"on disk")), StorageClass::Disk);
    tested.write(vec![write(&key(100), None, class), on_disk], Durability::Synced);
    let get = || StoreOp::Get { key: key(5), class };
    assert_eq!(tested.ask(get()), StoreReply::Record(Some(record(text))));
    assert_eq!(tested.get(&key(5)), Ok(None), "the disk knows nothing of it");
    let StoreReply::Page(page) = tested.ask(scan(all_of(BucketId(2)), class, 60, usize::MAX, false)) else {
        panic!("a page")
    };
    assert_eq!(page.records.len(), 60);
    assert!(page.records.is_sorted_by(|a, b| a.0 < b.0) && page.next.is_some());
    assert_eq!(tested.store.stats().memory_entries, 100);
    tested.stop();
    assert_eq!([&text[..], b"on disk"].map(|text| files_with(dir.path(), text)), [0, 1]);
    let mut tested = open(dir.path());
    assert_eq!(tested.ask(get()), StoreReply::Record(None));
    assert_eq!(tested.get(&key(200)), Ok(Some(b"on disk".to_vec())));
}

/// How many files under `dir` hold `text`.
fn files_with(dir: &Path, text: &[u8]) -> usize {
    let text = String::from_utf8_lossy(text);
    let found = Command::new("grep")
        .args(["-rl", &text])
        .arg(dir)
        .output()
        .expect("starts");
    found.stdout.iter().filter(|&&byte| byte == b'\n').count()
}

#[test]
fn facts_and_heads_are_found_at_the_next_boot() {
    let dir = directory();
    let mut tested = open(dir.path());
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
        reaped: 8,
        epoch: Epoch(7),
    };
    let hint = |number: u64, text: &[u8]| HintMemory {
        home: NodeId(8),
        key: key(number),
        record: record(text),
        since: Wall(7),
    };
    let scrub = |position: Option<&'static [u8]>, ended| {
        let (position, begun) = (position.map(Bytes::from_static), Wall(5));
        ScrubMemory { position, begun, ended }
    };
    for fact in [
        Meta::Peer(NodeId(8), memory),
        Meta::Hint(Box::new(hint(1, b"first"))),
        Meta::Hint(Box::new(hint(2, b"delivered"))),
        Meta::Hint(Box::new(hint(1, b"changed"))),
        Meta::Delivered(NodeId(8), key(2)),
        Meta::Reaped(PartitionId(300), BucketId(70_000), generation),
        Meta::Holding(PartitionId(1), BucketId(1), Some(Holding::Rebuilding)),
        Meta::Holding(PartitionId(2), BucketId(1), Some(Holding::Rebuilding)),
        Meta::Holding(PartitionId(1), BucketId(1), Some(Holding::Complete)),
        Meta::Scrub(scrub(None, None)),
        Meta::Scrub(scrub(Some(b"\x01\x02"), Some(Wall(6)))),
        // A peer has seen a higher one than the disk held.
        Meta::Incarnation(41),
    ] {
        assert_eq!(tested.ask(StoreOp::PutMeta(fact)), StoreReply::Done);
    }
    let mut heads = Vec::new();
    for (bucket, hash, at) in [(2, 0, 11), (2, 200 << 56, 12), (3, 0, 13), (u32::MAX - 1, u64::MAX, 14)] {
        let head = RecordKey::new(BucketId(bucket), hash, b"", b"");
        let cleared_at = Hlc(at);
        let record = Record::partition_head(cleared_at);
        let record = write(&head, Some(record.into()), StorageClass::Disk);
        tested.write(vec![record], Durability::Synced);
        heads.push((head, cleared_at));
    }
    tested.stop();
    let tested = open(dir.path());
    let boot = &tested.boot;
    assert_eq!((boot.incarnation, boot.lineage.len()), (42, 2));
    assert_eq!(boot.lineage.iter().position(|boot| *boot == first[0]), Some(0));
    assert_eq!((boot.marker, &boot.trees[..]), (Some(marker()), &b"trees"[..]));
    assert_eq!(boot.peers, [(NodeId(8), memory)]);
    assert_eq!(boot.hints, [hint(1, b"changed")]);
    assert_eq!(boot.generations, [(PartitionId(300), BucketId(70_000), generation)]);
    let place = |partition| (PartitionId(partition), BucketId(1));
    let holdings = [(place(1), Holding::Complete), (place(2), Holding::Rebuilding)];
    assert_eq!(boot.holdings, holdings);
    assert_eq!(boot.scrub, scrub(Some(b"\x01\x02"), Some(Wall(6))));
    assert_eq!(boot.cleared, heads);
    drop(tested);
    let boot = open(dir.path()).boot;
    assert_eq!(boot.incarnation, 43);
    assert_eq!(boot.marker, None, "taken by the boot before");
    assert!(boot.trees.is_empty(), "they went with the marker");
}

#[test]
fn reads_of_known_and_of_absent_keys_are_answered_from_the_cache() {
    let dir = directory();
    let mut tested = open(dir.path());
    tested.put(&key(1), b"v");
    for _ in 0..10 {
        assert_eq!(tested.get(&key(1)), Ok(Some(b"v".to_vec())));
        assert_eq!(tested.get(&key(2)), Ok(None));
    }
    let stats = tested.store.stats();
    assert_eq!((stats.cache_hits, stats.cache_misses), (19, 1));
}

#[test]
fn after_a_failed_sync_everything_is_refused_until_the_store_is_opened_again() {
    let dir = directory();
    let mut tested = open(dir.path());
    assert_eq!(tested.put(&key(1), b"before"), StoreReply::Done);
    tested.store.faults().fsync = FsyncFault::Fail;
    let failed = StoreReply::Failed(StoreError::OutOfService);
    assert_eq!(tested.put(&key(2), b"lost?"), failed);
    tested.store.faults().fsync = FsyncFault::Ok;
    for op in [
        commit(&[(&key(3), b"after")], Durability::Synced),
        get(&key(1)),
        StoreOp::PutMeta(Meta::Incarnation(9)),
        scan(all_of(BucketId(2)), StorageClass::Disk, 1, 1, false),
    ] {
        assert_eq!(tested.ask(op), failed);
    }
    assert_eq!(tested.store.stop(Some(marker()), b""), Err(StoreError::OutOfService));
    drop(tested);
    let mut tested = open(dir.path());
    assert_eq!(tested.boot.marker, None, "a store that failed has not ended cleanly");
    assert_eq!(tested.get(&key(1)), Ok(Some(b"before".to_vec())));
    assert_eq!(tested.get(&key(3)), Ok(None));
}
