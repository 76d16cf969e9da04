//! Storing checkpoints, and asking for them.

use crate::database::memory::Memory;
use crate::fuzzing::{group, reply_to};
use crate::model::feed::calls::Checkpoint;
use crate::model::slots::SlotRange;
use crate::participant::checkpoints::{BURST, EVERY_MS, KEPT_MS_MIN};
use crate::protocol::checkpoints::{Alignment, GroupRevisions};
use crate::protocol::requests::{Reply, Request};
use crate::tests::sweep::{failing, sweep_for};

fn align(group: &mut Memory, alignment: Alignment) -> GroupRevisions {
    match reply_to(&Request::Align(alignment).job(), group) {
        Some(Reply::Revisions(revisions)) => revisions,
        other => panic!("{other:?} has no revisions"),
    }
}

fn store(group: &mut Memory, since: u64, start: u64) {
    let alignment = Alignment {
        kept_ms: 0,
        revision_min: since,
        checkpoint: Some(Checkpoint { since, start }),
    };
    align(group, alignment);
}

fn start_for(group: &mut Memory, revision: u64) -> u64 {
    match reply_to(&Request::Rewind(revision).job(), group) {
        Some(Reply::Checkpoint(checkpoint)) => checkpoint.start,
        other => panic!("{other:?} is no checkpoint"),
    }
}

#[test]
fn a_revision_has_the_last_checkpoint_before_it_until_the_next_one_is_old() {
    let mut group = group(SlotRange::ALL);
    store(&mut group, 10, 7);
    group.pass(10 * KEPT_MS_MIN);
    store(&mut group, 20, 19);
    store(&mut group, 20, 18);
    store(&mut group, 30, 29);
    group.change_leader();
    let starts = |group: &mut Memory| [9, 10, 19, 20, 99].map(|revision| start_for(group, revision));
    assert_eq!(starts(&mut group), [0, 7, 7, 19, 29]);

    group.pass(KEPT_MS_MIN + 1);
    store(&mut group, 40, 39);
    assert_eq!(starts(&mut group), [0, 0, 0, 0, 39]);
    assert_eq!(start_for(&mut group, 30), 29);
}

#[test]
fn a_group_asks_for_checkpoints_only_while_its_feed_has_changes_that_none_covers() {
    let mut group = group(SlotRange::ALL);
    let asks = |group: &mut Memory| {
        group.pass(EVERY_MS);
        !group.sweep_once().jobs.is_empty()
    };
    // The beginning of a split takes a revision.
    group.call(&Request::Begin(8_192).job());
    assert!(!asks(&mut group));
    let keep = Alignment {
        kept_ms: 3_600_000,
        ..Alignment::default()
    };
    assert_eq!(align(&mut group, keep).changed, 1);
    assert!(asks(&mut group));
    store(&mut group, 2, 1);
    assert_eq!(align(&mut group, keep).changed, 1);
    assert!(!asks(&mut group));
    group.call(&Request::Begin(8_192).job());
    assert!(asks(&mut group));
}

#[test]
fn a_checkpoint_that_is_asked_for_in_vain_is_reported_until_one_is_made() {
    for changes_again in [false, true] {
        let mut group = group(SlotRange::ALL);
        group.call(&Request::Begin(8_192).job());
        let keep = Alignment {
            kept_ms: 3_600_000,
            ..Alignment::default()
        };
        align(&mut group, keep);
        // Nobody runs the jobs that the sweep submits.
        for _ in 0..400 {
            group.pass(100);
            group.sweep();
        }
        assert_eq!(failing(&group), ["making of checkpoints for watches"]);
        assert!(group.database().sweep_failures()[0].failing_ms > 30_000);
        store(&mut group, 2, 1);
        if changes_again {
            group.call(&Request::Begin(8_192).job());
        }
        sweep_for(&mut group, 1);
        assert!(failing(&group).is_empty());
    }
}

#[test]
fn after_a_burst_of_permits_there_is_one_a_second() {
    let mut group = group(SlotRange::ALL);
    let turns = |group: &mut Memory| {
        let replies = (0..3 * BURST).map(|_| reply_to(&Request::CheckpointPermit.job(), group));
        replies.filter(|reply| *reply == Some(Reply::Done)).count() as u64
    };
    assert_eq!(turns(&mut group), BURST);
    group.pass(EVERY_MS);
    assert_eq!(turns(&mut group), 1);
    group.pass(100 * EVERY_MS);
    assert_eq!(turns(&mut group), BURST);
}

#[test]
fn a_checkpoint_has_these_bytes_for_ever() {
    let mut group = group(SlotRange::ALL);
    store(&mut group, 10, 7);
    let name = b"\0\0F\0\0\0\0\0\x40\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x0a\0\0\0\0";
    assert_eq!(group.records[&name[..]], b"\x07\xe8\x07"[..]);
}
