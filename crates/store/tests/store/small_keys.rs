//! Scans of small keys, which the cache answers once it has seen the whole key.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_core::model::causality::codec;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{CachedRecords, Kept, PageSize, Range, ScanPage, StoreOp, Write};

use crate::harness::{BUCKET, Dir, Tested, commit, key, record, write};

/// The head for 0, and otherwise a field.
fn name(number: u64, field: u8) -> RecordKey {
    match field {
        0 => key(number),
        _ => key(number).with_sort_key(&[1, field]),
    }
}

/// A page of a key. Whatever the store lends of it in stored form must be the same.
fn page(tested: &mut Tested, number: u64, records_max: u32) -> Option<ScanPage> {
    let range = Range {
        bucket: BUCKET,
        start: key(number).to_bytes(),
        end: Some(key(number).with_sort_key(&[2]).to_bytes()),
    };
    let bytes_max = 1 << 20;
    let size = PageSize { records_max, bytes_max };
    let mut lent = Vec::new();
    let mut visit = |key: &RecordKey, kept: Kept<'_>| {
        let stored = match kept {
            Kept::Encoded(stored) => stored.to_vec(),
            Kept::Decoded(record) => codec::encode(record),
        };
        lent.push((key.clone(), stored));
    };
    let next = tested.store.lend_page(&range, StorageClass::Disk, size, &mut visit);
    let misses = tested.store.stats().cache_misses;
    let page = tested.store.page_at_hand(&range, StorageClass::Disk, size)?;
    assert_eq!(next.is_some(), tested.store.stats().cache_misses == misses);
    if let Some(next) = next {
        let stored = page
            .records
            .iter()
            .map(|(key, record)| (key.clone(), codec::encode(record)));
        assert_eq!((lent, next), (stored.collect(), page.next.clone()));
    }
    Some(page)
}

/// How many records a scan finds, and whether it had to go past the cache.
fn scanned(tested: &mut Tested, number: u64) -> (usize, bool) {
    let before = tested.store.stats().cache_misses;
    let page = page(tested, number, 300).expect("the key is small");
    (page.records.len(), tested.store.stats().cache_misses > before)
}

fn fields(number: u64, fields: std::ops::Range<u8>) -> StoreOp {
    let writes = fields.map(|field| write(name(number, field), record(b"v")));
    commit(writes, Durability::Buffered)
}

#[test]
fn a_key_is_scanned_once_and_then_follows_its_commits_until_it_has_too_many_records() {
    let mut tested = Dir::in_memory().open();
    tested.run([fields(1, 0..3)]);
    assert_eq!([(); 2].map(|()| scanned(&mut tested, 1)), [(3, true), (3, false)]);
    assert_eq!([(); 2].map(|()| scanned(&mut tested, 2)), [(0, true), (0, false)]);
    let add = |sort: &[u8]| commit([write(key(1).with_sort_key(sort), record(b"v"))], Durability::Buffered);
    tested.run([fields(1, 2..255), add(&[1, 255])]);
    assert_eq!(scanned(&mut tested, 1), (256, false));
    tested.run([add(&[1, 255, 1])]);
    assert!(page(&mut tested, 1, 300).is_none());
}

/// The scan does not see the commit, which has found no list to add its fields to.
#[test]
fn a_scan_beside_a_queued_commit_is_not_cached() {
    let mut tested = Dir::in_memory().open();
    tested.run([fields(1, 0..2)]);
    let token = torc_core::base::id::Token(1_000);
    assert_eq!(tested.store.gather(token, fields(1, 2..4)), None);
    scanned(&mut tested, 1);
    tested.store.write_out();
    tested.wait(token);
    assert_eq!(scanned(&mut tested, 1), (4, true));
}

fn writes() -> impl Strategy<Value = Vec<Write>> {
    let value = prop_oneof![4 => any::<u8>().prop_map(|byte| record(&[byte])), 1 => Just(None)];
    vec(
        (0_u64..3, 0_u8..6, value).prop_map(|(key, field, value)| write(name(key, field), value)),
        1..4,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    /// Commits may be cold, may remove records, and may be under way during a scan.
    #[test]
    fn pages_show_what_a_map_would(steps in vec((writes(), any::<bool>(), 0_u64..3, 1_u32..8), 1..100)) {
        let mut tested = Dir::in_memory().open();
        let mut model = BTreeMap::new();
        for (writes, is_cold, number, records_max) in steps {
            model.extend(writes.iter().cloned().map(|write| (write.key, write.record)));
            let token = tested.submit(StoreOp::Commit { writes, durability: Durability::Buffered, is_cold });
            page(&mut tested, number, 100);
            tested.wait(token);
            let of_key = model.iter().filter(|(name, _)| name.group() == key(number).group());
            let mut held = Vec::from_iter(of_key.filter_map(|(name, record)| Some((name.clone(), record.clone()?))));
            let rest = held.split_off(held.len().min(records_max as usize));
            let found = page(&mut tested, number, records_max).expect("the key is small");
            prop_assert_eq!(found.records, held);
            prop_assert!(rest.is_empty() || found.next.is_some_and(|next| next <= rest[0].0.as_bytes()));
        }
    }
}
