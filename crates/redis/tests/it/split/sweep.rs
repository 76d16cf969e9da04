//! The tasks of the sweep that only split buckets have.

use std::collections::BTreeSet;

use super::Bucket;
use crate::lines::{ask, records_in};
use crate::sweep::failing;

#[test]
fn aborted_cleanups_after_a_flush_and_a_split_are_reported_until_they_succeed() {
    let mut reported = BTreeSet::new();
    for steps in 0..10 {
        let mut bucket = Bucket::of_one_group();
        ask(&mut bucket.groups[0], "SET a 1; SET b 1");
        bucket.split(|_| {});
        bucket.release_copy();
        assert_eq!(bucket.ask("FLUSHDB"), "OK");
        let parent = &mut bucket.groups[0];
        parent.abort_after = Some(steps);
        parent.sweep_once();
        reported.extend(failing(parent));
        parent.sweep();
        assert!(failing(parent).is_empty());
        assert_eq!(records_in(parent, b'H'), 0);
    }
    assert!(reported.contains("cleanup of flushed keys"), "{reported:?}");
    assert!(reported.contains("cleanup of moved slots"), "{reported:?}");
}
