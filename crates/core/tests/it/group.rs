//! The cluster group inside nodes: who votes, how decisions spread, and that data requests never wait for it.

use torc_core::base::id::{NodeId, PartitionId};
use torc_core::base::limits::FRAME_BYTES_MAX;
use torc_core::cluster::{Command, Member, NoRescue, PartId, PlacementId, Snapshot, Step};
use torc_core::model::storage::{BootState, StoreHealth};
use torc_core::protocol::effect::Input;

use crate::cluster::{Cluster, DEFAULT};

/// Nodes that have run long enough to choose all their voters.
fn founded(count: usize) -> Cluster {
    let mut cluster = Cluster::new(count);
    let voters = [0, 1, 1, 3, 3, 5, 5, 5][count];
    cluster.run_until(|cluster| {
        let mut groups = cluster.nodes.values().map(|node| node.group());
        groups.all(|group| group.voters().count() == voters)
    });
    cluster
}

/// The capacity of the first member, as a node knows it.
fn capacity(cluster: &Cluster, at: NodeId) -> Option<u32> {
    let known = cluster.nodes[&at].group().cluster();
    known.members().next().map(|(_, member)| member.capacity)
}

/// A node wants the first member to have this capacity.
fn propose(cluster: &mut Cluster, by: NodeId, capacity: u32) {
    let known = cluster.nodes[&by].group().cluster();
    let (id, member) = known.members().next().expect("a member");
    let member = Member {
        capacity,
        ..member.clone()
    };
    let expected = known.epoch();
    let command = Command::Describe { expected, id, member };
    cluster.step(by, Input::Propose(Box::new(command)));
}

#[test]
fn what_any_node_proposes_all_come_to_know() {
    for count in 1..=7 {
        let mut cluster = founded(count);
        let last = cluster.names[count - 1];
        propose(&mut cluster, last, 7);
        cluster.run_until(|cluster| cluster.names.iter().all(|node| capacity(cluster, *node) == Some(7)));
        let mut known = cluster.nodes.values().map(|node| node.group().cluster());
        let first = known.next().expect("a node");
        assert!(known.all(|other| other == first), "{count} nodes");
    }
}

#[test]
fn a_proposal_that_nearly_fills_a_frame_becomes_no_entry() {
    let mut cluster = founded(3);
    let follower = cluster.nodes.values().find(|node| !node.group().is_leading());
    let follower = follower.expect("two of three").id();
    let placement = PlacementId(1);
    let partition = PartitionId(0);
    let steps = |count| Command::Steps(vec![(PartId { placement, partition }, u64::MAX, Step::Switch); count]);
    let step_bytes = steps(2).to_bytes().len() - steps(1).to_bytes().len();
    for (count, entries) in [(1, 1), (FRAME_BYTES_MAX / step_bytes - 10, 0)] {
        let last = |cluster: &Cluster| cluster.nodes[&follower].group().snapshot().start.at.index;
        cluster.run_for_ms(2_000);
        let before = last(&cluster);
        cluster.step(follower, Input::Propose(Box::new(steps(count))));
        cluster.run_for_ms(2_000);
        assert_eq!(last(&cluster) - before, entries);
    }
}

#[test]
fn without_a_majority_data_are_served_and_decisions_wait() {
    let mut cluster = founded(7);
    let voters: Vec<NodeId> = cluster.nodes[&cluster.names[0]].group().voters().collect();
    for voter in &voters[..3] {
        cluster.cut(*voter);
    }
    cluster.run_for_ms(10_000);
    let left = *cluster
        .names
        .iter()
        .find(|node| !cluster.down.contains(node))
        .expect("four");
    cluster.put(left, DEFAULT, "cart", "bread", None);
    assert_eq!(cluster.get(left, DEFAULT, "cart").siblings.len(), 1);
    propose(&mut cluster, left, 7);
    cluster.run_for_ms(10_000);
    assert_eq!(capacity(&cluster, left), Some(1), "three of five are away");
    cluster.repair();
    cluster.run_for_ms(10_000);
    propose(&mut cluster, left, 7);
    cluster.run_until(|cluster| cluster.names.iter().all(|node| capacity(cluster, *node) == Some(7)));
}

/// One that is cut off starts on an empty disk.
fn return_without_disk(cluster: &mut Cluster, node: NodeId) {
    let boot = BootState {
        incarnation: 1,
        lineage: vec![999],
        ..BootState::default()
    };
    cluster.restart(node, boot);
    cluster.bring_back(node);
}

/// Its old member id may have promised what it has forgotten, so it must not speak for that one.
#[test]
fn who_has_lost_its_disk_votes_again_as_another_member_id() {
    for lost in 0..3 {
        let mut cluster = founded(3);
        let by_id: Vec<NodeId> = cluster.nodes.keys().copied().collect();
        let lost = by_id[lost];
        propose(&mut cluster, lost, 7);
        cluster.run_for_ms(5_000);
        cluster.cut(lost);
        cluster.run_for_ms(5_000);
        return_without_disk(&mut cluster, lost);
        cluster.run_until(|cluster| capacity(cluster, lost) == Some(7));
        // It takes two of three: this one must vote again before another may go.
        cluster.run_for_ms(10_000);
        let other = by_id.into_iter().find(|node| *node != lost).expect("two others");
        cluster.cut(other);
        cluster.run_for_ms(10_000);
        propose(&mut cluster, lost, 9);
        cluster.run_until(|cluster| capacity(cluster, lost) == Some(9));
    }
}

/// Where the group is a voter short already, the new member id comes before the old one goes. Nobody answers for the
/// old one, this node least of all.
#[test]
fn who_has_two_member_ids_sends_nothing_to_itself() {
    let mut cluster = founded(5);
    let [node, first, witness] = [0, 1, 2].map(|at| cluster.names[at]);
    cluster.cut(node);
    cluster.cut(first);
    cluster.run_for_ms(5_000);
    cluster.is_slow = true;
    return_without_disk(&mut cluster, first);
    cluster.run_until(|cluster| cluster.nodes[&witness].group().voters().count() == 4);
    cluster.cut(first);
    return_without_disk(&mut cluster, node);
    cluster.run_until(|cluster| {
        let voters = cluster.nodes[&node].group().voters();
        voters.filter(|voter| *voter == node).count() == 2
    });
    for other in cluster.names.clone() {
        if other != node {
            cluster.cut(other);
        }
    }
    // It wants to lead, and asks all voters.
    cluster.run_for_ms(10_000);
}

#[test]
fn a_survivor_rescues_a_group_whose_majority_is_lost() {
    let mut cluster = founded(5);
    let lost = cluster.names[..3].to_vec();
    let left = cluster.names[3..].to_vec();
    assert_eq!(cluster.nodes[&left[0]].rescue_plan(), Err(NoRescue::HasLeader));
    lost.iter().for_each(|node| cluster.cut(*node));
    cluster.run_until(|cluster| left.iter().all(|node| cluster.nodes[node].rescue_plan().is_ok()));
    let before = cluster.ring().epoch();
    cluster.step(left[0], Input::Rescue(lost[..2].to_vec()));
    assert_eq!(
        cluster.ring().epoch(),
        before,
        "the operator has not agreed to lose the third"
    );
    // Both at the same moment.
    left.iter()
        .for_each(|node| cluster.step(*node, Input::Rescue(lost.clone())));
    cluster.run_for_ms(2_000);
    cluster.rebalance();
    cluster.repair();
    cluster.run_for_ms(5_000);
    assert_eq!(cluster.nodes[&left[0]].ring(), cluster.nodes[&left[1]].ring());
    assert_eq!(cluster.ring().members().len(), 2);
    assert!(!cluster.nodes[&left[0]].is_reachable(lost[0]));
    for key in (0..50).map(|number| format!("k{number}")) {
        cluster.put(left[0], DEFAULT, &key, "bread", None);
        assert_eq!(cluster.get(left[1], DEFAULT, &key).siblings.len(), 1);
    }
}

#[test]
fn a_node_without_a_vote_does_not_rescue_a_group_that_works() {
    let mut cluster = founded(7);
    cluster.run_for_ms(30_000);
    assert!(
        cluster
            .nodes
            .values()
            .all(|node| node.rescue_plan() == Err(NoRescue::HasLeader))
    );
}

/// If it led at once, it would write an entry of its own where the others have another one, and never learn of that
/// one.
#[test]
fn a_founder_on_a_disk_of_its_first_day_decides_nothing_by_itself() {
    let mut cluster = founded(3);
    let founder = cluster.names[0];
    let first_day = Snapshot::founding(cluster.newest().snapshot().cluster, founder, 1);
    propose(&mut cluster, founder, 7);
    cluster.run_for_ms(1_000);
    cluster.cut(founder);
    cluster.start(founder, &first_day.log_of_founder());
    cluster.run_for_ms(5_000);
    propose(&mut cluster, founder, 9);
    assert_eq!(capacity(&cluster, founder), Some(1));
    cluster.repair();
    cluster.run_until(|cluster| capacity(cluster, founder) == Some(7));
}

/// Otherwise an idle node with a failed store would stay ready, and `may-stop` would count on it.
#[test]
fn a_node_that_cannot_write_the_log_of_the_group_is_not_ready() {
    let mut cluster = founded(3);
    let node = cluster.names[2];
    cluster.run_for_ms(60_000);
    assert_eq!(cluster.nodes[&node].readiness(), Ok(()));
    cluster.failing.push(node);
    propose(&mut cluster, node, 2);
    cluster.run_for_ms(100);
    assert!(
        cluster.nodes[&node]
            .readiness()
            .is_err_and(|why| why.contains("out of service"))
    );
}

/// As leader it could apply nothing, so its planner would plan on an old cluster for ever, and no lost replica would be
/// replaced.
#[test]
fn a_leader_whose_store_has_failed_lets_another_lead() {
    let mut cluster = founded(3);
    let leader = cluster.nodes[&cluster.names[0]].group().leader().expect("a leader");
    cluster.failing.push(leader);
    propose(&mut cluster, leader, 2);
    cluster.run_for_ms(10_000);
    let leading = cluster.nodes.values().filter(|node| node.group().is_leading());
    let leading = Vec::from_iter(leading.map(|node| node.id()));
    assert!(leading.len() == 1 && leading != [leader], "{leading:?}");
}

/// Five voters are to become three. If the leader removed a healthy node first, because the one with the failed store
/// still answers, only two of the remaining four could write, and nothing would be decided any more.
#[test]
fn a_voter_whose_store_has_failed_counts_for_no_majority() {
    let mut cluster = founded(5);
    let [leader, failed, .., lost] = <[_; 5]>::try_from(cluster.names.clone()).expect("five");
    cluster.failing.push(failed);
    propose(&mut cluster, leader, 2);
    cluster.cut(lost);
    cluster.run_for_ms(10_000);
    cluster.step(leader, Input::Propose(Box::new(Command::Remove(lost))));
    cluster.run_for_ms(10_000);
    propose(&mut cluster, leader, 7);
    cluster.run_until(|cluster| capacity(cluster, leader) == Some(7));
}

/// Each entry waits for the leader's disk, so syncs of 20 s would hold up even the plan of a join.
#[test]
fn a_leader_whose_syncs_are_slow_hands_over() {
    let mut cluster = founded(3);
    let leader = cluster.nodes[&cluster.names[0]].group().leader().expect("a leader");
    let health = StoreHealth {
        slow: true,
        ..StoreHealth::default()
    };
    cluster.step(leader, Input::StoreHealth(health));
    cluster.run_until(|cluster| cluster.nodes[&leader].group().leader().is_some_and(|now| now != leader));
}
