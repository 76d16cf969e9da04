//! Scenarios in which a node announces its new address through a [`RepeatedProposal`].

use std::cell::RefCell;

use torc_core::cluster::Member;
use torc_core::orders::{PROPOSE_EVERY_MS, RepeatedProposal};

use crate::scenarios::fixture::{EVER_US, Fixture, id};
use crate::scenarios::orders::{event_within, three_with_duplicates};
use crate::workloads::orders::Running;
use crate::world::lifecycle::Death;

/// Runs the order to its end, and returns how often it has proposed. `disturb` is called before each millisecond, with
/// the time that has passed.
#[track_caller]
fn announce(address: &str, host: usize, fixture: &mut Fixture, disturb: impl Fn(u64, &mut Fixture)) -> usize {
    let own = Member {
        address: address.into(),
        ..member(host, fixture).clone()
    };
    let wanted = RefCell::new(None);
    let mut proposals = 0;
    let order = RepeatedProposal::new(PROPOSE_EVERY_MS, || wanted.take().inspect(|_| proposals += 1));
    let mut order = Running::new(host, order, &fixture.world);
    for ms in 0..30_000 {
        disturb(ms, fixture);
        let cluster = fixture.node(host).ring().cluster();
        wanted.replace(cluster.own_proposal(id(host), &own, false, fixture.wall_after_ms(0)));
        if event_within(1, &mut order, fixture).is_some() {
            return proposals;
        }
    }
    panic!("the order does not end");
}

fn member(host: usize, fixture: &Fixture) -> &Member {
    fixture.cluster().member(id(host)).expect("it is a member")
}

/// The order must go on until the next leader has decided.
pub(crate) fn proposals_are_lost_and_the_leader_dies(seed: u64) {
    let (mut fixture, [leader, follower, _]) = three_with_duplicates(seed);
    fixture.world.network.cut(follower, leader);
    announce("new", follower, &mut fixture, |ms, fixture| {
        if ms == 700 {
            fixture.world.kill(leader, Death::Process, EVER_US);
        }
    });
    assert_eq!(&*member(follower, &fixture).address, "new");
}

/// Each proposal takes an entry of the log, so the node must keep to its interval until it hears of the decision.
pub(crate) fn the_node_hears_late_of_the_decision(seed: u64) {
    let (mut fixture, [_, follower, _]) = three_with_duplicates(seed);
    fixture.world.hosts[follower].hears_late_us = 700_000;
    let proposals = announce("new", follower, &mut fixture, |_, _| {});
    assert!((2..=4).contains(&proposals), "{proposals} proposals");
    assert_eq!(&*member(follower, &fixture).address, "new");
}

/// The first proposal arrives after the node has announced yet another address, which must stay.
pub(crate) fn a_proposal_is_overtaken(seed: u64) {
    let (mut fixture, [_, follower, _]) = three_with_duplicates(seed);
    announce("old", follower, &mut fixture, |ms, fixture| {
        let delay_us = if ms == 0 { 3_000_000 } else { 0 };
        fixture.world.network.slow_down(follower, delay_us);
    });
    announce("new", follower, &mut fixture, |_, _| {});
    fixture.pass_ms(3_000);
    assert_eq!(&*member(follower, &fixture).address, "new");
}

/// No proposal can be decided, and the order must not hold up the node's stop.
pub(crate) fn a_node_drains_without_a_majority(seed: u64) {
    let (mut fixture, [leader, follower, other]) = three_with_duplicates(seed);
    fixture.kill(leader);
    fixture.kill(other);
    let proposals = announce("new", follower, &mut fixture, |ms, fixture| {
        fixture.world.hosts[follower].is_closed = ms >= 700;
    });
    assert_eq!(proposals, 2);
}
