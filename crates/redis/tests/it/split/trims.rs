//! What a trim leaves to the sweep goes wherever its key goes.

use super::Bucket;
use crate::lines::{ask, records_in, tell};
use crate::trims::{assert_nothing_is_left, parts_in, zadd};

#[test]
fn a_new_group_finishes_a_trim_that_its_parent_sweeps_during_the_split() {
    let mut bucket = Bucket::of_one_group();
    ask(&mut bucket.groups[0], &zadd("a", 0..20_000));
    tell(
        &mut bucket.groups[0],
        "ZREMRANGEBYRANK a 0 18999; ZADD a 0 m1 -> 19000 1",
    );
    bucket.groups[0].change_leader();
    bucket.split(|parent| drop(parent.sweep_once()));
    let child = &mut bucket.groups[1];
    assert_eq!(records_in(child, b'N'), 1);
    tell(child, "ZSCORE a m2; ZRANK a m1; ZCARD a -> nil 0 1001");
    assert_nothing_is_left(child, "a", "ZPOPMIN a 7");
}

#[test]
fn a_transaction_trims_and_a_rename_takes_only_what_is_kept_to_another_group() {
    let mut bucket = Bucket::of_two_groups();
    ask(&mut bucket.groups[1], &zadd("a", 0..3_000));
    assert_eq!(bucket.ask("ZREMRANGEBYRANK a 0 1999"), "2000");
    assert_eq!(bucket.ask("COPY a b"), "1");
    assert_eq!(records_in(&bucket.groups[0], b'N'), 0);
    assert_nothing_is_left(&mut bucket.groups[1], "a", "ZPOPMIN a 7");
    assert_eq!(bucket.ask("ZREMRANGEBYRANK b 0 499"), "500");
    assert_eq!(bucket.ask("RENAME b d"), "OK");
    bucket.groups[0].sweep();
    assert_eq!(parts_in(&bucket.groups[0]), 0);
    tell(&mut bucket.groups[1], "ZRANK d m2501; ZCARD d -> 1 500");
    assert_nothing_is_left(&mut bucket.groups[1], "d", "ZPOPMIN d 7");
}
