//! The order of blocked clients.

use crate::database::memory::Memory;
use crate::fuzzing::group;
use crate::model::answers::CallId;
use crate::model::context::Blocking;
use crate::model::slots::{SlotRange, slot_of};
use crate::protocol::blocking::Rank;
use crate::protocol::requests::Request;
use crate::state::locking::CLAIM_MS;
use crate::tests::groups::ask;

fn rank(since_wall_ms: u64) -> Rank {
    Rank { since_wall_ms, id: 0 }
}

/// A group in which the client of rank 5, who has waited since 100, claims a key.
fn claimed() -> Memory {
    let mut one = group(SlotRange::ALL);
    one.context.asker.since_us = 100;
    ask(&mut one, Request::Serves);
    one.database.tx.state().claim(rank(5), b"queue");
    one
}

fn holds_up(one: &Memory, since_us: i64, rank: Rank) -> bool {
    let state = &mut *one.database.tx.state();
    let claims = &state.group().locks.claims;
    !claims.ahead_of(&SlotRange::ALL.into(), since_us, rank).is_empty()
}

#[test]
fn a_client_yields_only_to_one_that_is_earlier_by_both_arrival_and_rank() {
    let one = claimed();
    assert!(holds_up(&one, 101, rank(6)));
    assert!(!holds_up(&one, 99, rank(6)) && !holds_up(&one, 101, rank(4)) && !holds_up(&one, 101, rank(5)));
}

/// A later call of the claimant may seem to have arrived after this job, and would then wait for the job.
#[test]
fn a_job_within_the_group_yields_by_both_arrival_and_rank_too() {
    let one = claimed();
    let state = &mut *one.database.tx.state();
    let name = state.root.head_name(b"queue");
    state.context.asker.since_us = 101;
    state.context.asker.blocking = Blocking::Yes;
    for (since_wall_ms, is_held_up) in [(6, true), (4, false)] {
        state.context.asker.since_wall_ms = since_wall_ms;
        assert_eq!(state.claim_against(slot_of(b"queue"), &name).is_some(), is_held_up);
    }
}

#[test]
fn a_claim_ends_when_its_call_is_cancelled() {
    let mut one = claimed();
    let own = CallId::default();
    assert!(!one.database.on_cancelled(CallId { number: 1, ..own }));
    assert!(one.database.on_cancelled(own));
    one.sweep();
    assert!(!holds_up(&one, 101, rank(6)));
}

#[test]
fn a_claim_expires_although_it_is_made_again() {
    let mut one = claimed();
    one.pass(CLAIM_MS - 1);
    one.sweep();
    one.database.tx.state().claim(rank(5), b"queue");
    assert!(holds_up(&one, 101, rank(6)));
    one.pass(1);
    one.sweep();
    assert!(!holds_up(&one, 101, rank(6)));
}
