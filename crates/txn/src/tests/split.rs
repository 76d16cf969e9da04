//! Single steps of a split, at the child and at the parent.

use crate::database::memory::Memory;
use crate::fuzzing::{group, reply_to};
use crate::model::names::{self, Name};
use crate::model::slots::SlotRange;
use crate::protocol::requests::{Reply, Request};
use crate::protocol::split::Piece;
use crate::tests::groups::{ask, lock};

/// A rescue can end the child's log after any page.
#[test]
fn a_child_that_is_half_cleared_counts_the_keys_that_are_left() {
    let mut child = group(SlotRange::default());
    let mut ask = |request: Request| reply_to(&request.job(), &mut child).expect("it is answered");
    let take = |attempt, writes| {
        let piece = Piece {
            writes,
            ..Piece::default()
        };
        Request::Take { attempt, piece }
    };
    let head = (Name::copy_from_slice(&names::head(1, 0, b"a")), Some("head".into()));
    assert_eq!(ask(take(0, vec![head])), Reply::Keys(1));

    let attempt = 1;
    let mut from = Name::new();
    // The heads are on the last page.
    while let Reply::More(next) = ask(Request::Clear { attempt, from }) {
        assert_eq!(ask(take(attempt, Vec::new())), Reply::Keys(1));
        from = next;
    }
    assert_eq!(ask(take(attempt, Vec::new())), Reply::Keys(0));
}

/// Copies the upper slots to their end, writes so many of their records again, and asks for so many more pieces.
/// Returns the parent, and its reply to the handover.
fn hand_over_after(rewritten: usize, more_pieces: u64) -> (Memory, Reply) {
    let mut parent = group(SlotRange::ALL);
    let Reply::Begun { attempt, slots } = ask(&mut parent, Request::Begin(8_192)) else {
        panic!("it has those slots");
    };
    let is_last = |reply| matches!(reply, Reply::Piece(piece) if piece.backlog.is_some());
    let last = (1..100).find(|&number| is_last(ask(&mut parent, Request::Piece { attempt, number })));
    let last = last.expect("an empty group is soon copied");
    let name = |key: usize| Name::copy_from_slice(&names::head(1, names::place_in(9_000, 5), &key.to_be_bytes()));
    for key in 0..rewritten {
        parent.database.tx.state().record_for_copy(&[(name(key), None)]);
    }
    let held = lock(&mut parent, slots);
    let pieces = last + more_pieces;
    for number in last + 1..=pieces {
        ask(&mut parent, Request::Piece { attempt, number });
    }
    let reply = ask(
        &mut parent,
        Request::Hand {
            held,
            attempt,
            pieces,
            keys: 0,
        },
    );
    (parent, reply)
}

#[test]
fn rewritten_records_beyond_one_piece_hold_up_the_handover_until_the_next() {
    assert_eq!(hand_over_after(20_000, 1).1, Reply::Lost);
    assert!(matches!(hand_over_after(20_000, 2).1, Reply::Handed(_)));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_parent_that_cannot_track_all_writes_abandons_the_attempt_and_keeps_its_slots() {
    let (parent, reply) = hand_over_after(1_100_000, 0);
    let mut state = parent.database.tx.state();
    assert!(state.group().copy.is_none());
    assert_eq!((reply, state.group().slots()), (Reply::Lost, SlotRange::ALL));
}
