//! Long values in value files: what is answered without them, and their space.

use std::sync::Arc;

use torc_core::base::random::Random;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::{Durability, StorageClass};
use torc_core::model::causality::{LwwRecord, Payload, Record, Value};
use torc_core::model::hashes::HashRange;
use torc_core::model::key::RecordKey;
use torc_core::model::outline::ScanFronts;
use torc_core::model::storage::{CachedRecords, PageSize, Range, ScanPage, StoreError, StoreOp, StoreReply};
use torc_core::model::summary::{Detail, Summarize};

use crate::harness::{BLOB_FILES, BUCKET, Dir, Tested, VALUE_FILES, all_of, commit, key, record, scan, write};

fn noise(seed: u64) -> Vec<u8> {
    let mut random = Random::new(seed);
    (0..600 + seed % 600)
        .flat_map(|_| random.next_u64().to_le_bytes())
        .collect()
}

/// A long record of an available bucket. Summaries leave out those without a clock.
fn stamped(seed: u64) -> Option<Arc<Record>> {
    let mut record = LwwRecord {
        payload: Payload::Value(Value::plain(noise(seed).into())),
        ..LwwRecord::default()
    };
    record.timestamp.hlc = Hlc(1);
    Some(Record::Lww(record).into())
}

fn flushed(tested: Tested) -> Tested {
    tested.stop().flush().open()
}

/// Opens a store of format 8 in the newest format, and waits for its conversion.
fn upgraded(tested: Tested) -> Tested {
    let mut dir = tested.stop();
    dir.options.writes_format_8 = false;
    let mut tested = dir.open();
    tested.until(|store| store.stats().unconverted_bytes == 0);
    tested
}

/// The pages that listings, counts, Merkle trees and `SCAN` ask for.
fn listings(tested: &mut Tested) -> Vec<ScanPage> {
    let class = StorageClass::Disk;
    let summary = |detail| {
        StoreOp::Summarize(Box::new(Summarize {
            range: all_of(BUCKET),
            class,
            records_max: 30,
            detail,
            clears: Vec::new(),
        }))
    };
    let fronts = ScanFronts {
        range: all_of(BUCKET),
        records_max: 30,
        infix: Default::default(),
    };
    let hashes = HashRange::new(all_of(BUCKET), class, (30, 100_000));
    let others = [
        StoreOp::ScanFronts(Box::new(fronts)),
        StoreOp::HashRange(Box::new(hashes)),
    ];
    let details = [Detail::Keys, Detail::FirstFields, Detail::Count(Wall(1))];
    let asked = details.map(summary).into_iter().chain(others);
    asked.map(|op| tested.page(op)).collect()
}

#[test]
fn fronts_leave_out_the_names_without_the_infix_and_count_them_towards_the_page() {
    let mut tested = Dir::in_memory().open();
    let name = |at: u64| RecordKey::new(BUCKET, at, b"r", ["a:cart:1", "a:user:1"][at as usize % 2].as_bytes());
    let records = (0..10).map(|at| write(name(at), Some(Record::plain("value".into()).into())));
    tested.run([commit(records, Durability::Synced)]);
    let ask = ScanFronts {
        range: all_of(BUCKET),
        records_max: 6,
        infix: ":user:".into(),
    };
    let check = |tested: &mut Tested| {
        let page = tested.page(StoreOp::ScanFronts(Box::new(ask.clone())));
        assert!(page.records.iter().map(|(key, _)| key).eq(&[1, 3, 5].map(name)));
        assert_eq!((&page.next, &page.damaged), (&Some(name(6).to_bytes()), &Vec::new()));
        assert_eq!(ask.reduce(tested.ask(ask.scan())), StoreReply::Page(page));
    };
    check(&mut tested);
    check(&mut flushed(tested));
}

/// Replicas compare these pages, and each may have its records elsewhere.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn listings_are_alike_wherever_the_records_lie_and_need_no_value_file() {
    let mut tested = Dir::in_memory().fit_for(BLOB_FILES).open();
    tested.run([commit(
        (0..20).map(|at| write(key(at), stamped(at))),
        Durability::Synced,
    )]);
    let plain = (20..40).map(|at| write(key(at), Some(Record::plain(noise(at).into()).into())));
    tested.run([commit(plain, Durability::Synced)]);
    let in_log = listings(&mut tested);
    assert!(in_log[0].records.len() >= 10);
    let mut tested = flushed(tested);
    assert!(listings(&mut tested) == in_log, "in blob files");
    let dir = upgraded(tested).stop();
    for file in dir.files(VALUE_FILES) {
        std::fs::write(&file, vec![0; file.metadata().expect("there").len() as usize]).expect("writable");
    }
    let mut tested = dir.open();
    assert!(listings(&mut tested) == in_log, "in value files");
    assert_eq!(tested.get(&key(1)), Err(StoreError::Damaged));
}

/// A pipeline of `HGETALL` on such keys would hold up the node's thread for seconds.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_key_of_many_bytes_is_scanned_by_another_thread_wherever_it_lies() {
    let keys = [(1, 1_000_000), (20, 10_000), (100, 2_000), (5, 10_000)];
    let head = |hash: usize| RecordKey::new(BUCKET, hash as u64, b"k", b"");
    let mut tested = Dir::in_memory().fit_for(BLOB_FILES).open();
    for (hash, (fields, bytes)) in keys.into_iter().enumerate() {
        let field = |at: u8| write(head(hash).with_sort_key(&[1, at]), record(&vec![at; bytes]));
        tested.run([commit((0..fields).map(field), Durability::Synced)]);
    }
    let check = |tested: &mut Tested, place: &str| {
        for (hash, (fields, bytes)) in keys.into_iter().enumerate() {
            let range = Range {
                bucket: BUCKET,
                start: head(hash).to_bytes(),
                end: Some(head(hash).with_sort_key(&[2]).to_bytes()),
            };
            let size = PageSize {
                records_max: 200,
                bytes_max: 4 << 20,
            };
            let at_hand = tested.store.page_at_hand(&range, StorageClass::Disk, size);
            let is_small = usize::from(fields) * bytes < 64 << 10;
            assert_eq!(at_hand.is_some(), is_small, "{fields} fields {place}");
            let page = tested.page(scan(range, size.records_max, size.bytes_max, false));
            let found = page.records.into_iter().map(|(_, record)| Some(record));
            assert!(
                found.eq((0..fields).map(|at| record(&vec![at; bytes]))),
                "{fields} fields {place}"
            );
        }
    };
    check(&mut tested, "in the log");
    let mut tested = flushed(tested);
    check(&mut tested, "in blob files");
    check(&mut upgraded(tested).stop().open(), "in value files");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_outline_is_read_in_place_of_a_long_record_and_is_never_cached_as_that() {
    let mut tested = Dir::in_memory().open();
    let plain = |value: &[u8]| Some(Record::plain(value.to_vec().into()).into());
    let head = RecordKey::new(BUCKET, 1, b"k", b"");
    let writes = [write(key(2), plain(&noise(1))), write(head.clone(), stamped(2))];
    tested.run([commit(writes, Durability::Synced)]);
    let mut tested = flushed(tested);
    let ask = Summarize {
        range: Range {
            bucket: BUCKET,
            start: head.to_bytes(),
            end: Some(head.with_sort_key(&[2]).to_bytes()),
        },
        class: StorageClass::Disk,
        records_max: 8,
        detail: Detail::Keys,
        clears: Vec::new(),
    };
    // A cache may admit a record only when it is read again.
    for _ in 0..3 {
        let front = tested.ask(StoreOp::GetOutline(key(2)));
        assert_eq!(front, StoreReply::Record(plain(&noise(1)[..64])));
        let summary = tested.store.summary_at_hand(&ask).expect("it is within one key");
        assert_eq!(summary.records.len(), 1);
    }
    assert_eq!(tested.get(&key(2)), Ok(plain(&noise(1))));
    assert_eq!(tested.get(&head), Ok(stamped(2)));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn the_space_of_overwritten_values_comes_back_under_writes() {
    let mut tested = Dir::in_memory().open();
    tested.fill(0..6_000, noise);
    tested = flushed(tested);
    tested.until(|store| store.stats().values_bytes > 0);
    let live_bytes = tested.store.stats().values_bytes;
    for round in 1..6 {
        tested.fill(0..6_000, |at| noise(at + 600 * round));
    }
    tested.until(|store| store.stats().cleaner_read_bytes > 0 && store.stats().values_bytes < live_bytes * 3 / 2);
    flushed(tested).holds(0..6_000, |at| noise(at + 3_000));
}
