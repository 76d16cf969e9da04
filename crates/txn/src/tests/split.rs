//! The child's side of a split.

use crate::fuzzing::{group, reply_to};
use crate::model::names::{self, Name};
use crate::model::slots::SlotRange;
use crate::protocol::requests::{Reply, Request};
use crate::protocol::split::Piece;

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

    let (attempt, mut from) = (1, Name::new());
    // The heads are on the last page.
    while let Reply::More(next) = ask(Request::Clear { attempt, from }) {
        assert_eq!(ask(take(attempt, Vec::new())), Reply::Keys(1));
        from = next;
    }
    assert_eq!(ask(take(attempt, Vec::new())), Reply::Keys(0));
}
