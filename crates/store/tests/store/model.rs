//! A model-based test: random operations against a map, across restarts, in three buckets on disk and one in memory.

use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Durability;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{StoreOp, Write};

use crate::harness::{Dir, IN_MEMORY, Tested, all_of, record, scan, write};

#[derive(Clone, Debug)]
enum Step {
    /// The next commit does not wait for this one.
    Commit(Vec<Write>, Durability, bool),
    Get(RecordKey),
    Scan(u32, usize),
    Restart {
        is_clean: bool,
    },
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
    prop_oneof![
        12 => commit.prop_map(|(writes, durability, is_cold)| Step::Commit(writes, durability, is_cold)),
        8 => key().prop_map(Step::Get),
        2 => (1_u32..40, bytes_max).prop_map(|(records, bytes)| Step::Scan(records, bytes)),
        2 => any::<bool>().prop_map(|is_clean| Step::Restart { is_clean }),
    ]
}

/// The records of all buckets, read page by page.
fn all(tested: &mut Tested, records_max: u32, bytes_max: usize) -> Vec<(RecordKey, Arc<Record>)> {
    let mut found = Vec::new();
    for mut range in [1, 2, 3, 4].map(BucketId).map(all_of) {
        loop {
            let page = tested.page(scan(range.clone(), records_max, bytes_max, false));
            assert!(page.records.len() <= records_max as usize);
            found.extend(page.records);
            let Some(next) = page.next else { break };
            assert!(next > range.start);
            range.start = next;
        }
    }
    found
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_store_holds_what_a_map_would_hold(steps in vec(step(), 1..120)) {
        let mut tested = Dir::in_memory().open();
        let (mut model, mut commits) = (BTreeMap::new(), Vec::new());
        for step in steps.into_iter().chain([Step::Scan(7, 20_000)]) {
            if !matches!(step, Step::Commit(..)) {
                tested.run(commits.drain(..));
            }
            match step {
                Step::Commit(writes, durability, is_cold) => {
                    model.extend(writes.iter().cloned().map(|write| (write.key, write.record)));
                    commits.push(StoreOp::Commit { writes, durability, is_cold });
                }
                Step::Get(key) => prop_assert_eq!(tested.get(&key), Ok(model.get(&key).cloned().flatten())),
                Step::Scan(records_max, bytes_max) => {
                    let expected = model.iter().filter_map(|(key, record)| Some((key.clone(), record.clone()?)));
                    prop_assert_eq!(all(&mut tested, records_max, bytes_max), Vec::from_iter(expected));
                }
                Step::Restart { is_clean } => {
                    tested = if is_clean { tested.stop() } else { tested.end() }.open();
                    model.retain(|key, _| key.bucket() != IN_MEMORY);
                    prop_assert_eq!(tested.boot.marker.is_some(), is_clean);
                }
            }
        }
    }
}
