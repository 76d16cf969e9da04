//! The copy of a split keeps up with the writers.

use crate::lines::pipeline;
use crate::split::Bucket;

/// A call of the split waits behind all that the clients have in flight. With pieces of a fixed size the writers would
/// stay ahead, until the split gave up and locked their slots for all that was left.
#[test]
fn a_split_ends_soon_although_each_of_its_calls_waits_behind_many_writes() {
    let mut bucket = Bucket::of_one_group();
    let mut keys = 0;
    let mut calls = 0;
    let mut more_keys = || {
        let pairs: String = (keys..keys + 750).map(|key| format!(" {{a}}{key} v")).collect();
        keys += 750;
        pipeline(&format!("MSET{pairs}"))
    };
    for _ in 0..8 {
        bucket.groups[0].call(&more_keys());
    }
    let mut written = 8 * 750;
    bucket.split(|parent| {
        calls += 1;
        assert!(calls < 50, "the writers stay ahead");
        let is_written = matches!(parent.call(&more_keys()).ending, torc_txn::Ending::Answered(_));
        written += if is_written { 750 } else { 0 };
    });
    assert_eq!(bucket.ask("DBSIZE"), written.to_string());
}
