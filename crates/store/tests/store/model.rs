//! Random operations against a map, across restarts, stops and memory budgets.

use std::collections::BTreeMap;

use proptest::prelude::*;
use torc_core::bucket::{Durability, StorageClass};
use torc_core::id::BucketId;
use torc_core::key::RecordKey;
use torc_core::storage::{StoreOp, StoreReply};

use crate::harness::{Tested, all_of, directory, key_in, open_with, record, small, value_of, write};

#[derive(Clone, Debug)]
enum Step {
    /// Some names get a value of this length each, or are removed; the next step need not wait for it.
    Commit(Vec<((u32, u64), Option<usize>)>, bool),
    Get(u32, u64),
    Scan(u32, u32, usize),
    Stop,
    Drop,
}

fn name() -> impl Strategy<Value = (u32, u64)> {
    (1_u32..4, 0_u64..60)
}

fn step() -> impl Strategy<Value = Step> {
    let bytes = prop_oneof![4 => 0_usize..200, 2 => 3_900_usize..4_300, 1 => 60_000_usize..70_000];
    let write = (name(), proptest::option::weighted(0.8, bytes));
    let bytes_max = prop_oneof![Just(1_usize), Just(10_000), Just(1 << 20)];
    prop_oneof![
        12 => (proptest::collection::vec(write, 1..6), any::<bool>()).prop_map(|(writes, sync)| Step::Commit(writes, sync)),
        8 => name().prop_map(|(bucket, number)| Step::Get(bucket, number)),
        3 => (1_u32..4, 1_u32..40, bytes_max).prop_map(|(bucket, records, bytes)| Step::Scan(bucket, records, bytes)),
        1 => Just(Step::Stop),
        1 => Just(Step::Drop),
    ]
}

/// What a store must hold.
type Model = BTreeMap<RecordKey, Vec<u8>>;

fn check_scan(tested: &mut Tested, model: &Model, bucket: u32, records_max: u32, bytes_max: usize) {
    let mut range = all_of(BucketId(bucket));
    let mut found = Vec::new();
    loop {
        let page = tested.page(range.clone(), records_max, bytes_max);
        assert!(page.records.len() <= records_max as usize);
        assert!(page.next.as_ref().is_none_or(|next| *next > range.start));
        found.extend(page.records.into_iter().map(|(key, record)| (key, value_of(&record))));
        match page.next {
            Some(next) => range.start = next,
            None => break,
        }
    }
    let of_bucket = model.iter().filter(|entry| entry.0.bucket() == BucketId(bucket));
    let expected: Vec<_> = of_bucket.map(|(key, value)| (key.clone(), value.clone())).collect();
    assert_eq!(found, expected);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_store_holds_what_a_map_would_hold(steps in proptest::collection::vec(step(), 1..120)) {
        let dir = directory();
        let mut model = Model::new();
        let mut tested = open_with(small(dir.path())).expect("opens");
        let mut waiting = Vec::new();
        for (number, step) in steps.into_iter().enumerate() {
            if !matches!(step, Step::Commit(..)) {
                for token in waiting.drain(..) {
                    prop_assert_eq!(tested.wait(token), StoreReply::Done);
                }
            }
            match step {
                Step::Commit(names, sync) => {
                    let writes = names.into_iter().map(|((bucket, name), bytes)| {
                        let (key, value) = (key_in(BucketId(bucket), name), bytes.map(|bytes| vec![number as u8; bytes]));
                        let write = write(&key, value.as_deref().map(record), StorageClass::Disk);
                        match value {
                            Some(value) => model.insert(key, value),
                            None => model.remove(&key),
                        };
                        write
                    });
                    let writes = writes.collect();
                    let durability = if sync { Durability::Synced } else { Durability::Buffered };
                    waiting.push(tested.submit(StoreOp::Commit { writes, durability, is_cold: waiting.len() % 2 == 1 }));
                }
                Step::Get(bucket, number) => {
                    let key = key_in(BucketId(bucket), number);
                    prop_assert_eq!(tested.get(&key), Ok(model.get(&key).cloned()));
                }
                Step::Scan(bucket, records_max, bytes_max) => {
                    check_scan(&mut tested, &model, bucket, records_max, bytes_max);
                }
                Step::Stop => {
                    tested.stop();
                    tested = open_with(small(dir.path())).expect("opens");
                    prop_assert!(tested.boot.marker.is_some());
                }
                Step::Drop => {
                    drop(tested);
                    tested = open_with(small(dir.path())).expect("opens");
                    prop_assert!(tested.boot.marker.is_none());
                }
            }
        }
        for token in waiting {
            prop_assert_eq!(tested.wait(token), StoreReply::Done);
        }
        for bucket in 1..4 {
            check_scan(&mut tested, &model, bucket, 7, 20_000);
        }
    }
}
