//! Scenarios in which an operator's order meets lost messages, late news and other decisions. An *order* is the state
//! machine that proposes a command to the cluster's Raft group, and retries until it gets a *verdict*, the command's
//! result. Here the command gives the first of three members another address.

use torc_core::access::Change;
use torc_core::cluster::backups::JobChange;
use torc_core::cluster::{Answer, Command, Member};
use torc_core::orders::{ChangeEvent, ChangeOrder, Failure, Order, Proposal};

use crate::scenarios::fixture::{Fixture, id};
use crate::workloads::orders::{Progress, Running};

/// Longer than all waits of an order together, in milliseconds.
const ORDER_MS_MAX: u64 = 60_000;

/// A cluster of three, with the hosts of the cluster group's leader and of a follower.
fn three(seed: u64) -> (Fixture, usize, usize) {
    let fixture = Fixture::founded(seed, 3, 3);
    let mut nodes = fixture.world.hosts.iter().map(|host| host.node.as_ref());
    let leader = nodes.position(|node| node.is_some_and(|node| node.group().is_leading()));
    let leader = leader.expect("the group has a leader");
    (fixture, leader, (leader + 1) % 3)
}

/// A cluster of three whose network repeats half of all messages, and its hosts. The first leads the cluster group.
pub(super) fn three_with_duplicates(seed: u64) -> (Fixture, [usize; 3]) {
    let (mut fixture, leader, follower) = three(seed);
    fixture.world.network.plan.duplicates = 500;
    (fixture, [leader, follower, (follower + 1) % 3])
}

fn readdress(fixture: &Fixture, address: &str) -> Command {
    let member = Member {
        address: address.into(),
        ..fixture.cluster().member(id(0)).expect("it is a member").clone()
    };
    Command::Describe {
        expected: fixture.cluster().epoch(),
        id: id(0),
        member,
    }
}

fn address(fixture: &Fixture) -> &str {
    &fixture.cluster().member(id(0)).expect("it is a member").address
}

fn propose_at(host: usize, fixture: &Fixture) -> Running<Proposal> {
    Running::new(host, Proposal::new(readdress(fixture, "new")), &fixture.world)
}

/// Runs an order until it reports, for at most so many milliseconds.
pub(super) fn event_within<O: Order>(ms: u64, order: &mut Running<O>, fixture: &mut Fixture) -> Option<O::Event> {
    for _ in 0..ms {
        if let Progress::Reported(event) = order.poll(&mut fixture.world) {
            return Some(event);
        }
        fixture.pass_ms(1);
    }
    None
}

#[track_caller]
pub(super) fn next_event<O: Order>(order: &mut Running<O>, fixture: &mut Fixture) -> O::Event {
    event_within(ORDER_MS_MAX, order, fixture).expect("the order reports in time")
}

/// Polls a follower's order once, and drops what that proposes.
#[track_caller]
pub(super) fn lose_proposal<O: Order>(order: &mut Running<O>, fixture: &mut Fixture) {
    let others = [1, 2].map(|step| (order.host + step) % 3);
    for other in others {
        fixture.world.network.cut(order.host, other);
    }
    assert!(matches!(order.poll(&mut fixture.world), Progress::Waiting));
    fixture.pass_ms(50);
    for other in others {
        fixture.world.network.repair(order.host, other);
    }
}

/// The network drops the first proposal. The order must propose again, and succeed.
pub(crate) fn the_first_proposal_is_lost(seed: u64) {
    let (mut fixture, _, follower) = three(seed);
    let mut order = propose_at(follower, &fixture);
    lose_proposal(&mut order, &mut fixture);
    assert_eq!(next_event(&mut order, &mut fixture), Ok(Answer::Done));
    assert_eq!(address(&fixture), "new");
}

/// Two members need only one voter. The leader has just heard from the removed node, and must not count on its vote.
pub(crate) fn a_voter_of_three_is_removed_just_after_its_death(seed: u64) {
    for step in [1, 2] {
        let (mut fixture, leader, _) = three(seed);
        fixture.lose((leader + step) % 3);
        fixture.pass_ms(5_000);
        let command = Command::Job {
            number: fixture.cluster().backups().last_number,
            change: JobChange::NeedFull,
        };
        fixture.decide(|_| command);
    }
}

/// A script may send its next request to any node, so the order must not report success before a slow member knows of
/// the change.
pub(crate) fn a_member_hears_late_of_the_decision(seed: u64) {
    let (mut fixture, leader, follower) = three(seed);
    fixture.world.hosts[follower].hears_late_us = 200_000;
    let mut order = propose_at(leader, &fixture);
    assert_eq!(next_event(&mut order, &mut fixture), Ok(Answer::Done));
    let node = fixture.world.hosts[follower].node.as_ref().expect("it runs");
    assert_eq!(node.ring().epoch().number, fixture.cluster().epoch());
}

/// The group applies the command, and the node that has proposed it hears nothing any more. The order must report an
/// unknown outcome.
pub(crate) fn the_verdict_is_lost(seed: u64) {
    let (mut fixture, leader, follower) = three(seed);
    let mut order = propose_at(follower, &fixture);
    for other in [leader, (follower + 1) % 3] {
        fixture.world.network.cut(other, follower);
    }
    assert_eq!(next_event(&mut order, &mut fixture), Err(Failure::Unknown));
    assert_eq!(address(&fixture), "new");
}

/// Another decision makes the order's command stale. The order must ask for the command to be built again, and succeed.
pub(crate) fn another_decision_comes_first(seed: u64) {
    let (mut fixture, leader, _) = three(seed);
    let mut order = Running::new(leader, ChangeOrder::retried(), &fixture.world);
    assert_eq!(next_event(&mut order, &mut fixture), ChangeEvent::Build);
    order.on_built(readdress(&fixture, "new"), &fixture.world);
    let other = readdress(&fixture, "other");
    fixture.decide(|_| other);
    assert_eq!(next_event(&mut order, &mut fixture), ChangeEvent::Build);
    order.on_built(readdress(&fixture, "new"), &fixture.world);
    let end = next_event(&mut order, &mut fixture);
    assert_eq!(end, ChangeEvent::Ended(Ok(Answer::Done)));
    assert_eq!(address(&fixture), "new");
}

/// The repeat of a proposal is refused as stale, and no verdict on the first copy comes. That is also what a node sees
/// whose first copy was applied while it lagged, so a swap or a change of users must not be made again.
pub(crate) fn only_a_repeat_gets_a_verdict(seed: u64) {
    for (order, failure) in [
        (ChangeOrder::at_most_once(), Failure::Unknown),
        (ChangeOrder::once(), Failure::Unknown),
        (ChangeOrder::of_users(Change::FinishRotation), Failure::Contended),
    ] {
        let (mut fixture, _, follower) = three(seed);
        let mut order = Running::new(follower, order, &fixture.world);
        assert_eq!(next_event(&mut order, &mut fixture), ChangeEvent::Build);
        order.on_built(readdress(&fixture, "new"), &fixture.world);
        lose_proposal(&mut order, &mut fixture);
        let other = readdress(&fixture, "other");
        fixture.decide(|_| other);
        assert_eq!(next_event(&mut order, &mut fixture), ChangeEvent::Ended(Err(failure)));
    }
}
