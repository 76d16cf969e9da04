//! Prepared transactions.

use crate::database::memory::Memory;
use crate::fuzzing::group;
use crate::model::limits::JobLimits;
use crate::model::names;
use crate::model::slots::SlotRange;
use crate::protocol::checkpoints::Alignment;
use crate::protocol::effects::Effects;
use crate::protocol::requests::{Reply, Request};
use crate::tests::groups::{ask, lock};

/// Locks slot 0, lets something happen, and prepares more than half of what a job may write.
fn prepare_large(group: &mut Memory, meanwhile: impl FnOnce(&mut Memory)) -> Reply {
    let held = lock(group, SlotRange { first: 0, end: 1 });
    meanwhile(group);
    let name = names::at_slot(b"\0\x01E", 0);
    let record = vec![0; JobLimits::LARGE.writes_bytes / 2];
    let effects = Effects {
        writes: vec![(name, Some(record.into()))],
        ..Effects::default()
    };
    ask(
        group,
        Request::Prepare {
            held,
            primary: 2,
            effects,
        },
    )
}

fn turn_feed_on(group: &mut Memory) -> bool {
    let alignment = Alignment {
        kept_ms: 1_000,
        revision_min: 0,
        checkpoint: None,
    };
    matches!(ask(group, Request::Align(alignment)), Reply::Revisions(_))
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn effects_that_no_entry_could_hold_twice_never_meet_the_feed() {
    let mut one = group(SlotRange::ALL);
    assert_eq!(prepare_large(&mut one, |_| {}), Reply::Done);
    assert!(!turn_feed_on(&mut one));
    one.change_leader();
    assert!(!turn_feed_on(&mut one));
    let txn = 1;
    let is_committed = true;
    ask(&mut one, Request::End { txn, is_committed });
    assert_eq!(prepare_large(&mut one, |one| assert!(turn_feed_on(one))), Reply::Lost);
}
