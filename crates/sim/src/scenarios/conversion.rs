//! Scenarios of a bucket that is replaced by its copy, under its own name.

use torc_core::model::outcome::Outcome as Answer;
use torc_redis::Reply;
use torc_txn::feed;
use torc_txn::follow::{Call, Outcome, Step, Stop};

use crate::scenarios::fixture::Fixture;
use crate::scenarios::follower_link::{Fate, job_of};
use crate::scenarios::source_bucket::{SOURCE, call_in, number_of, text_of, undisturbed};
use crate::scenarios::split_bucket::STRONG;

/// Clients that know only the old bucket count, block, watch and scan. By the seed, the command dies once.
pub(crate) fn a_bucket_is_converted_under_load(seed: u64) {
    let mut fixture = Fixture::with_source(3 * seed + 2);
    let pairs = Vec::from_iter((0..200).map(|number| format!("key{number} x"))).join(" ");
    fixture.line_in(SOURCE, &format!("MSET {pairs}"));
    let scan = |fixture: &mut Fixture, cursor: &str| {
        let Reply::Array(page) = fixture.line_in(SOURCE, &format!("SCAN {cursor} COUNT 100 MATCH key*")) else {
            panic!("the scan has failed");
        };
        let Reply::Array(keys) = &page[1] else {
            panic!("no keys")
        };
        (text_of(&page[0]), Vec::from_iter(keys.iter().map(text_of)))
    };
    let (mut cursor, mut scanned) = scan(&mut fixture, "0");
    let blocked = fixture.send_to(STRONG, job_of("BLPOP queue 0"), u64::MAX);
    let watched = fixture.send_to(STRONG, feed::Call::Watch { kept_ms: 60_000 }.job(), 0);
    fixture.await_outcome(watched);
    let mut increments = Vec::new();
    let mut count = |fixture: &mut Fixture| increments.push(fixture.send_to(STRONG, job_of("INCR count"), 0));
    let dies_at = 5 + seed as usize % 25;
    let die = |fixture: &mut Fixture, number: usize, _: &str, _: &Step| {
        count(fixture);
        match number.cmp(&dies_at) {
            std::cmp::Ordering::Less => Fate::Answered,
            std::cmp::Ordering::Equal => Fate::AnswerLost,
            std::cmp::Ordering::Greater => Fate::Held,
        }
    };
    _ = fixture.command([SOURCE; 2], die, |it| it.convert());
    if fixture.id_of(SOURCE) == STRONG {
        let go_on = |fixture: &mut Fixture, _: usize, _: &str, _: &Step| {
            count(fixture);
            Fate::Answered
        };
        fixture
            .command([SOURCE; 2], go_on, |it| it.convert())
            .expect("nothing fails");
    }
    count(&mut fixture);
    fixture.until(|fixture| increments.iter().all(|request| fixture.outcomes.contains_key(request)));
    let counted = increments
        .iter()
        .map(|request| number_of(fixture.reply_to(*request).expect("none fails")));
    let mut counted = Vec::from_iter(counted);
    counted.sort_unstable();
    assert_eq!(counted, Vec::from_iter(1..=increments.len() as i64));
    fixture.line_in(SOURCE, "RPUSH queue work");
    fixture.until(|fixture| fixture.outcomes.contains_key(&blocked));
    assert!(matches!(fixture.reply_to(blocked), Some(Reply::Array(popped)) if text_of(&popped[1]) == "work"));
    let read = fixture.send_to(STRONG, feed::Watcher::after(1).job(), 0);
    let Answer::Replies(replies, _) = fixture.await_outcome(read) else {
        panic!("the watcher gets no answer");
    };
    assert!(matches!(
        feed::Refusal::check(&replies),
        Err(feed::Refusal::TooOld { .. })
    ));
    while cursor != "0" {
        let (next, keys) = scan(&mut fixture, &cursor);
        cursor = next;
        scanned.extend(keys);
    }
    assert_eq!(std::collections::BTreeSet::from_iter(scanned).len(), 200);
    fixture.split(SOURCE, 2);
}

/// A conversion dies after it has retired the bucket, and an operator drops the copy.
pub(crate) fn a_conversion_is_aborted_without_its_copy(seed: u64) {
    let mut fixture = Fixture::with_source(3 * seed + 2);
    let mut is_dead = false;
    let die = |_: &mut Fixture, _: usize, _: &str, step: &Step| {
        is_dead |= matches!(call_in(step), Some(Call::Open { .. }));
        if is_dead { Fate::Held } else { Fate::Answered }
    };
    assert!(matches!(
        fixture.command([SOURCE; 2], die, |it| it.convert()),
        Err(Stop::Undecided(_))
    ));
    let copy = fixture.cluster().find(SOURCE).copy.expect("it has one");
    fixture.take(SOURCE, &Step::Discard(copy)).expect("it is dropped");
    assert_eq!(
        fixture.command([SOURCE; 2], undisturbed, |it| it.abort()),
        Ok(Outcome::Aborted)
    );
    assert_eq!(fixture.line_in(SOURCE, "INCR count"), Reply::Integer(1));
}
