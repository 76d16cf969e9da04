//! A group that has lost records still takes what replaces them, and never passes its loss on as an absence.

use bytes::Bytes;

use crate::fuzzing::group;
use crate::model::feed::calls::Refusal;
use crate::model::feed::records::Topic;
use crate::model::names::{self, Name};
use crate::model::slots::SlotRange;
use crate::protocol::effects::Effects;
use crate::protocol::requests::{Reply, Request};
use crate::tests::groups::{ask, lock};

fn commit(group: &mut crate::database::memory::Memory, effects: Effects) -> Reply {
    let held = lock(group, SlotRange::ALL);
    let others = Vec::new();
    ask(group, Request::Decide { held, others, effects })
}

#[test]
fn a_transaction_writes_into_a_gap() {
    let mut group = group(SlotRange::ALL);
    let name = names::element(1, 7, &[b"part"]);
    group.gaps.insert(name.clone());
    let effects = Effects {
        revision: 5,
        writes: vec![(name.clone(), Some("v".into()))],
        ..Effects::default()
    };
    assert_eq!(commit(&mut group, effects), Reply::Done);
    assert_eq!(group.records[&name], "v");
}

#[test]
fn a_child_with_a_gap_is_cleared() {
    let mut child = group(SlotRange::default());
    child.gaps.insert(names::element(1, 7, &[b"part"]));
    let mut reply = Reply::More(Name::new());
    while let Reply::More(from) = reply {
        reply = ask(&mut child, Request::Clear { attempt: 1, from });
    }
    assert_eq!(reply, Reply::Done);
}

#[test]
fn a_group_that_has_lost_a_shared_record_does_not_call_it_absent() {
    let mut group = group(SlotRange::ALL);
    group.lost.insert(names::start_of(b"\0\x01T"));
    let held = lock(&mut group, SlotRange::ALL);
    let from = Bytes::new();
    let reply = ask(&mut group, Request::Shared { held, from, bytes: 100 });
    assert_eq!(reply, Reply::Refused(Refusal::Unreadable));
}

#[test]
fn a_feed_whose_topic_was_lost_is_opened_again() {
    let mut group = group(SlotRange::ALL);
    let mark = |revision| Effects {
        revision,
        feed_kept_ms: 60_000,
        ..Effects::default()
    };
    commit(&mut group, mark(5));
    group.records.remove(&Topic::BUCKET.name()).expect("the feed is on");
    commit(&mut group, mark(6));
    let tail = Request::Tail {
        after: 6,
        revision_min: 0,
    };
    assert!(matches!(ask(&mut group, tail), Reply::Tail { .. }));
}
