//! Scenarios in which a member of a cluster of three proposes the join of a calling node, through a [`JoinOrder`]. The
//! caller is answered when the order ends, and calls again unless it has joined.

use torc_core::base::features;
use torc_core::cluster::{Arrival, Command, Member};
use torc_core::orders::JoinOrder;

use crate::scenarios::fixture::{EVER_US, Fixture, id};
use crate::scenarios::orders::{event_within, lose_proposal, next_event, three_with_duplicates};
use crate::workloads::orders::Running;
use crate::world::lifecycle::Death;

/// So many calls of a second each outlast an election.
const CALLS_MAX: usize = 20;

fn caller(name: &str) -> Member {
    Member {
        features: features::ALL,
        ..Member::named(name)
    }
}

fn arrival(name: &str, host: usize, fixture: &Fixture) -> Arrival {
    fixture.node(host).ring().cluster().admit(&caller(name))
}

#[track_caller]
fn call(name: &str, host: usize, fixture: &Fixture) -> Running<JoinOrder> {
    let Arrival::New(command) = arrival(name, host, fixture) else {
        panic!("{name} is not new")
    };
    Running::new(host, JoinOrder::new(caller(name), command), &fixture.world)
}

/// Each call must be answered, so that a later one reaches the next leader.
pub(crate) fn a_join_is_lost_and_the_leader_dies(seed: u64) {
    let (mut fixture, [leader, follower, _]) = three_with_duplicates(seed);
    let mut order = call("n4", follower, &fixture);
    lose_proposal(&mut order, &mut fixture);
    fixture.world.kill(leader, Death::Process, EVER_US);
    for _ in 0..CALLS_MAX {
        assert_eq!(event_within(1_100, &mut order, &mut fixture), Some(()));
        if arrival("n4", follower, &fixture) == Arrival::Known(id(3)) {
            return;
        }
        order = call("n4", follower, &fixture);
    }
    panic!("the node does not join");
}

/// The winner must be a member when it is answered. The loser must be answered before the order's timeout, and then get
/// the next id.
pub(crate) fn two_nodes_are_proposed_for_one_id(seed: u64) {
    let (mut fixture, [_, quick, slow]) = three_with_duplicates(seed);
    fixture.world.network.slow_down(slow, 100_000);
    let mut loser = call("n5", slow, &fixture);
    assert_eq!(event_within(1, &mut loser, &mut fixture), None);
    next_event(&mut call("n4", quick, &fixture), &mut fixture);
    assert_eq!(arrival("n4", quick, &fixture), Arrival::Known(id(3)));
    assert_eq!(event_within(500, &mut loser, &mut fixture), Some(()));
    next_event(&mut call("n5", slow, &fixture), &mut fixture);
    assert_eq!(arrival("n5", slow, &fixture), Arrival::Known(id(4)));
}

/// A node calls two members, joins through one, and is removed. The other's proposal must not bring it back.
pub(crate) fn a_join_arrives_after_the_removal(seed: u64) {
    let (mut fixture, [leader, quick, slow]) = three_with_duplicates(seed);
    fixture.world.network.slow_down(slow, 1_000_000);
    assert_eq!(event_within(1, &mut call("n4", slow, &fixture), &mut fixture), None);
    fixture.world.network.slow_down(slow, 0);
    next_event(&mut call("n4", quick, &fixture), &mut fixture);
    fixture.decide(|_| Command::Remove(id(3)));
    fixture.pass_ms(2_000);
    assert!(matches!(arrival("n4", leader, &fixture), Arrival::New(_)));
}
