//! A primary replica whose messages are late steps aside, and comes back once they are not. One that is merely
//! busy stays the primary.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::Quorum;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;
use crate::world::disk::SyncMode;

const NODES: usize = 3;

/// Three replicas, and the host of their primary.
fn with_primary(seed: u64) -> (Fixture, usize) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_setup(seed, NODES, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    fixture.is_strict = false;
    let primary = fixture.world.index_of(fixture.part().replicas[0]);
    (fixture, primary)
}

/// Clients of all nodes append to one key throughout. Each must get a length of its own, or an append was lost.
pub(crate) fn a_primary_is_late_for_a_while(seed: u64) {
    let (mut fixture, primary) = with_primary(seed);
    let other = (primary + 1) % NODES;
    let mut lengths = append_for_ms(&mut fixture, 500);
    let late_us = 43_000 + seed % 8 * 7_000;
    fixture.world.network.slow_down(primary, late_us);
    lengths.extend(append_for_ms(&mut fixture, 3_000));
    let began_us = fixture.world.now_us;
    lengths.push(length_in(&fixture.outcome_of(other, to_append(&fixture))));
    assert!(
        fixture.world.now_us - began_us < late_us,
        "updates still wait for the late node"
    );

    // The successor's updates now take long, so that some are under way when the primary returns.
    fixture.world.network.slow_down(primary, 0);
    for host in (0..NODES).filter(|host| *host != primary) {
        fixture.world.hosts[host].disk.mode = SyncMode::Slow(40_000);
    }
    lengths.extend(append_for_ms(&mut fixture, 12_000));
    assert_is_back_and_has_lost_nothing(&mut fixture, primary, lengths);
}

/// The primary has room for one forwarded command, and refuses the others. No two may get the same length.
pub(crate) fn a_primary_is_too_busy_for_some_appends(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_setup(seed, NODES, bucket, |setup| setup.backlog_bytes_max = 1);
    fixture.is_strict = false;
    let last = fixture.world.index_of(fixture.part().replicas[2]);
    let mut lengths = Vec::new();
    for _ in 0..10 {
        let requests = [(); 4].map(|()| fixture.world.request(last, to_append(&fixture)).expect("the host runs"));
        fixture.until(|fixture| requests.iter().all(|request| fixture.outcomes.contains_key(request)));
        let outcomes = requests.iter().map(|request| &fixture.outcomes[request]);
        lengths.extend(
            outcomes
                .filter(|outcome| !matches!(outcome, Outcome::Failed(_)))
                .map(length_in),
        );
        fixture.pass_ms(200);
    }
    assert!(
        (10..40).contains(&lengths.len()),
        "some are refused, but not all: {lengths:?}"
    );
    lengths.sort_unstable();
    assert!(lengths.windows(2).all(|pair| pair[0] < pair[1]), "{lengths:?}");
}

/// The primary finds itself late while an append reads. The successor gets one before the first has written.
pub(crate) fn a_primary_steps_aside_during_an_update(seed: u64) {
    let (mut fixture, primary) = with_primary(seed);
    let successor = fixture.world.index_of(fixture.part().replicas[1]);
    fixture.world.network.slow_down(primary, 100_000);
    // This slow append begins a measurement, which ends about a second later.
    fixture.outcome_of(primary, to_append(&fixture));
    fixture.pass_ms(950 + seed % 8 * 25);
    let first = fixture.world.request(primary, to_append(&fixture));
    fixture.pass_ms(180);
    let second = fixture.world.request(successor, to_append(&fixture));
    let requests = [first, second].map(|request| request.expect("all nodes run"));
    fixture.until(|fixture| requests.iter().all(|request| fixture.outcomes.contains_key(request)));
    assert_eq!(requests.map(|request| length_in(&fixture.outcomes[&request])), [2, 3]);
}

/// The primary's own updates are still on their way to its successor when that has handed the others back.
pub(crate) fn a_primary_returns_before_its_forwards_arrive(seed: u64) {
    let (mut fixture, primary) = with_primary(seed);
    fixture.world.network.slow_down(primary, 50_000);
    let mut lengths = append_for_ms(&mut fixture, 3_000);
    fixture.world.network.slow_down(primary, 0);
    fixture.world.network.forwards_late_us[primary] = 400_000;
    for host in &mut fixture.world.hosts {
        host.disk.mode = SyncMode::Slow(20_000);
    }
    lengths.extend(append_for_ms(&mut fixture, 12_000));
    assert_is_back_and_has_lost_nothing(&mut fixture, primary, lengths);
}

fn assert_is_back_and_has_lost_nothing(fixture: &mut Fixture, primary: usize, mut lengths: Vec<i64>) {
    let forwards = fixture.node(primary).stats().forwards;
    lengths.push(length_in(&fixture.outcome_of(primary, to_append(fixture))));
    assert_eq!(
        fixture.node(primary).stats().forwards,
        forwards,
        "the primary has not come back"
    );
    lengths.sort_unstable();
    let misplaced = (1..).zip(&lengths).find(|(expected, length)| expected != *length);
    assert_eq!(misplaced, None, "an append was lost or repeated");
}

/// The round trips of all nodes grow at once, as under a burst of load. A successor would be no faster.
pub(crate) fn all_nodes_are_late_for_a_while(seed: u64) {
    let (mut fixture, primary) = with_primary(seed);
    for host in 0..NODES {
        fixture.outcome_of(host, fixture.to_read(Quorum));
    }
    append_for_ms(&mut fixture, 500);
    (0..NODES).for_each(|host| fixture.world.network.slow_down(host, 25_000));
    let forwards = fixture.node(primary).stats().forwards;
    append_for_ms(&mut fixture, 4_000);
    assert_eq!(
        fixture.node(primary).stats().forwards,
        forwards,
        "the primary has stepped aside"
    );
}

fn to_append(fixture: &Fixture) -> Command {
    let Command::Get(get) = fixture.to_read(Quorum) else {
        unreachable!("it makes a get")
    };
    Command::Update(UpdateKey {
        target: get.target,
        update: Update::Append(Bytes::from("x")),
        options: get.options,
    })
}

/// Sends an append to each node every 20 ms, and returns the lengths that they answer.
fn append_for_ms(fixture: &mut Fixture, ms: u64) -> Vec<i64> {
    let mut requests = Vec::new();
    for _ in 0..ms / 20 {
        requests.extend((0..NODES).filter_map(|host| fixture.world.request(host, to_append(fixture))));
        fixture.pass_ms(20);
    }
    fixture.until(|fixture| requests.iter().all(|request| fixture.outcomes.contains_key(request)));
    requests
        .iter()
        .map(|request| length_in(&fixture.outcomes[request]))
        .collect()
}

fn length_in(outcome: &Outcome) -> i64 {
    match outcome {
        Outcome::Updated(UpdateReply::Integer(length), _) => *length,
        other => panic!("an append gave {other:?}"),
    }
}
