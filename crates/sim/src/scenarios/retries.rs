//! A put is retried under its request id, at a replica that has missed the first attempt.

use torc_core::base::id::ClientRequestId;
use torc_core::base::limits::SHORT_ANSWER_BYTES_MAX;
use torc_core::model::command::PutContext;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, Quorum};

use crate::scenarios::fixture::{A, B, Fixture, SOURCE, TARGET, goal};

/// The fallback's hint is of a later delete, and lacks the request id. The retry must wait for the slow replica that
/// has the id, and get the first attempt's answer.
pub(crate) fn a_fallback_answers_before_the_replica(seed: u64) {
    assert_retry_is_recognized(seed, SHORT_ANSWER_BYTES_MAX);
    // Here the replica's record is too long for its first answer.
    assert_retry_is_recognized(seed, 0);
}

fn assert_retry_is_recognized(seed: u64, short_answer_bytes: usize) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.world.setup.short_answer_bytes = short_answer_bytes;
    fixture.is_strict = false;
    let put = fixture.to_write_with(Some("v"), Quorum, |put| put.request = ClientRequestId::parse("order-1"));
    let context_of = |outcome| match outcome {
        Outcome::Written(written) => written.context,
        other => panic!("a write gave {other:?}"),
    };
    fixture.kill(A);
    let first = context_of(fixture.outcome_of(B, put.clone()));
    fixture.start(A);
    fixture.decide(goal(&[A, B, SOURCE], &[TARGET]));
    fixture.kill(SOURCE);
    assert!(!fixture.holds(A), "the first attempt has reached all replicas");
    let delete = fixture.to_write_with(None, All, |delete| delete.context = PutContext::Seen(first.clone()));
    context_of(fixture.outcome_of(A, delete));
    fixture.world.network.slow_down(B, 10_000);
    assert_eq!(context_of(fixture.outcome_of(A, put)), first);
    assert!(fixture.get(A, Quorum, &[]).is_empty(), "the value is back");
}
