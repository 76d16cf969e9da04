//! A model-based test: random operations against a map, across restarts, in three buckets on disk and one in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Durability;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{Direction, Range, StoreOp, Write};

use crate::harness::{Dir, IN_MEMORY, Tested, all_of, class_of, record, write};

#[derive(Clone, Debug)]
enum Step {
    /// The next commit does not wait for this one.
    Commit(Vec<Write>, Durability, bool),
    Get(RecordKey),
    /// Most records and bytes of a page, and the bounds in each bucket.
    Scan(u32, usize, Option<(u64, u64)>),
    Restart {
        is_clean: bool,
    },
    /// From the next restart on, a store of format 8 writes value files, and converts its blob files.
    Upgrade,
}

fn step() -> impl Strategy<Value = Step> {
    let key = || (1_u32..5, 0_u64..60).prop_map(|(bucket, at)| RecordKey::new(BucketId(bucket), at << 58, b"k", b""));
    let bytes = prop_oneof![4 => 0_usize..200, 2 => 3_900_usize..4_300, 1 => 60_000_usize..70_000];
    let record = (any::<u8>(), bytes).prop_map(|(byte, bytes)| record(&vec![byte; bytes]));
    let record = prop_oneof![4 => record, 1 => Just(None)];
    let write = (key(), record).prop_map(|(key, record)| write(key, record));
    let durability = prop_oneof![Just(Durability::Synced), Just(Durability::Buffered)];
    let commit = (vec(write, 1..6), durability, any::<bool>());
    let bytes_max = prop_oneof![Just(1_usize), Just(10_000), Just(1 << 20)];
    let scan = (1_u32..40, bytes_max, proptest::option::of((0_u64..40, 20_u64..61)));
    prop_oneof![
        12 => commit.prop_map(|(writes, durability, is_cold)| Step::Commit(writes, durability, is_cold)),
        8 => key().prop_map(Step::Get),
        2 => scan.prop_map(|(records, bytes, bounds)| Step::Scan(records, bytes, bounds)),
        2 => any::<bool>().prop_map(|is_clean| Step::Restart { is_clean }),
        1 => Just(Step::Upgrade),
    ]
}

fn range_of(bucket: BucketId, bounds: Option<(u64, u64)>) -> Range {
    let name = |at: u64| RecordKey::new(bucket, at << 58, b"k", b"").to_bytes();
    bounds.map_or(all_of(bucket), |(start, end)| Range {
        bucket,
        start: name(start),
        end: Some(name(end)),
    })
}

/// The records of a range, read page by page.
fn all(
    tested: &mut Tested,
    mut rest: Range,
    direction: Direction,
    records_max: u32,
    bytes_max: usize,
) -> Vec<(RecordKey, Arc<Record>)> {
    let mut found = Vec::new();
    let class = class_of(rest.bucket);
    let is_background = false;
    loop {
        let range = rest.clone();
        let page = tested.page(StoreOp::Scan {
            range,
            direction,
            class,
            records_max,
            bytes_max,
            is_background,
        });
        assert!(page.records.len() <= records_max as usize);
        found.extend(page.records);
        let Some(next) = page.next else { return found };
        match direction {
            Direction::Forwards => assert!(std::mem::replace(&mut rest.start, next.clone()) < next),
            Direction::Backwards => assert!(rest.end.replace(next.clone()).is_none_or(|end| next < end)),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
    fn a_store_holds_what_a_map_would_hold(steps in vec(step(), 1..120), is_old in any::<bool>()) {
        let mut dir = Dir::in_memory();
        dir.options.writes_format_8 = is_old;
        let mut tested = dir.open();
        let mut model = BTreeMap::new();
        let mut commits = Vec::new();
        for step in steps.into_iter().chain([Step::Scan(7, 20_000, None)]) {
            if !matches!(step, Step::Commit(..)) {
                tested.run(commits.drain(..));
            }
            match step {
                Step::Commit(writes, durability, is_cold) => {
                    model.extend(writes.iter().cloned().map(|write| (write.key, write.record)));
                    commits.push(StoreOp::Commit { writes, durability, is_cold });
                }
                Step::Get(key) => prop_assert_eq!(tested.get(&key), Ok(model.get(&key).cloned().flatten())),
                Step::Scan(records_max, bytes_max, bounds) => {
                    for bucket in [1, 2, 3, 4].map(BucketId) {
                        let (start, end) = bounds.unwrap_or((0, 60));
                        let is_within = |key: &RecordKey| (start..end).contains(&(key.hash64() >> 58));
                        let held = model.iter().filter(|(key, _)| key.bucket() == bucket && is_within(key));
                        let held = held.filter_map(|(key, record)| Some((key.clone(), record.clone()?)));
                        for direction in [Direction::Forwards, Direction::Backwards] {
                            let found = all(&mut tested, range_of(bucket, bounds), direction, records_max, bytes_max);
                            prop_assert_eq!(found, Vec::from_iter(direction.over(held.clone())));
                        }
                    }
                }
                Step::Upgrade => tested.dir.options.writes_format_8 = false,
                Step::Restart { is_clean } => {
                    tested = if is_clean { tested.stop() } else { tested.end() }.open();
                    model.retain(|key, _| key.bucket() != IN_MEMORY);
                    prop_assert_eq!(tested.boot.marker.is_some(), is_clean);
                }
            }
        }
    }
}
