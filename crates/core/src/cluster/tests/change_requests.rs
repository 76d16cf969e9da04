//! Tests of change requests and the plans that they lead to.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{BucketId, NodeId};
use crate::base::random::Random;
use crate::cluster::ring::Wanted;
use crate::cluster::tests::histories::{places, settle};
use crate::cluster::tests::{Group, member};
use crate::cluster::{Answer, Cluster, Command, Conditions, Member, Move, Obstacle, PartId, RingPlan};
use crate::model::bucket::{Bucket, Conflict};

const PARTITIONS: u16 = 64;

/// So many nodes, one after another in each data centre, and a bucket of three replicas.
fn cluster(nodes: u32, dcs: u32) -> Group {
    let mut group = Group {
        cluster: Cluster::new(PARTITIONS),
        index: 0,
    };
    join(&mut group, 1..=nodes, dcs);
    let bucket = Bucket::available(BucketId(0), "carts", Conflict::Siblings);
    let replicas = group.cluster.place_new(&Wanted::Copies(3));
    let expected = group.cluster.epoch();
    let create = Command::Create {
        expected,
        wanted: Wanted::Copies(bucket.n),
        bucket,
        replicas,
    };
    assert_eq!(group.apply(create), Ok(Answer::Bucket(BucketId(1))));
    group
}

fn join(group: &mut Group, nodes: std::ops::RangeInclusive<u32>, dcs: u32) {
    for node in nodes {
        let dc = format!("dc{}", 1 + node % dcs).into();
        let answer = group.apply(Command::Join(NodeId(node), Member { dc, ..member(node) }));
        assert_eq!(answer, Ok(Answer::Done));
    }
}

fn plan(group: &Group) -> Result<RingPlan, Obstacle> {
    RingPlan::new(&group.cluster, &Conditions::default())
}

fn drain(group: &mut Group, node: u32) {
    let idle = Member {
        capacity: 0,
        ..group.cluster.members[&NodeId(node)].clone()
    };
    group.describe(node, idle).expect("it is a member");
}

/// Carries out the plan.
fn carry_out(group: &mut Group, plan: RingPlan) {
    let expected = group.cluster.epoch;
    let goals = plan.goals;
    group
        .apply(Command::Plan { expected, goals })
        .expect("it was made for this");
    settle(group, &mut Random::new(1));
}

/// How many partitions each node has, and of how many it is the primary replica.
fn loads(cluster: &Cluster) -> BTreeMap<NodeId, (usize, usize)> {
    let mut loads: BTreeMap<NodeId, (usize, usize)> = BTreeMap::new();
    for place in places(cluster) {
        let replicas = &cluster.part(place).expect("it is one of the cluster's").replicas;
        for (at, replica) in replicas.iter().enumerate() {
            let (held, led) = loads.entry(*replica).or_default();
            *held += 1;
            *led += usize::from(at == 0);
        }
    }
    loads
}

#[test]
fn three_nodes_that_join_at_once_take_half_of_all_copies_and_no_more_moves() {
    let mut group = cluster(3, 1);
    join(&mut group, 4..=6, 1);
    let plan = plan(&group).expect("there is room");
    assert_eq!(plan.moves.len(), 96);
    let is_pair =
        |next: &Move| next.source.is_some_and(|node| node.0 <= 3) && next.target.is_some_and(|node| node.0 > 3);
    assert!(plan.moves.iter().all(is_pair), "{:?}", plan.moves);
    carry_out(&mut group, plan);
    for (held, led) in loads(&group.cluster).into_values() {
        assert!(held == 32 && (10..=11).contains(&led), "{:?}", loads(&group.cluster));
    }
}

#[test]
fn a_node_leaves_once_others_have_all_that_it_had() {
    let mut group = cluster(4, 1);
    drain(&mut group, 2);
    let plan_to_leave = plan(&group).expect("three are left");
    assert_eq!(plan_to_leave.moves.len(), 48);
    assert!(plan_to_leave.moves.iter().all(|next| next.source == Some(NodeId(2))));
    carry_out(&mut group, plan_to_leave);
    group.apply(Command::Remove(NodeId(2))).expect("it is a member");
    assert_eq!(group.cluster.members().count(), 3, "nothing names it");
    drain(&mut group, 3);
    assert_eq!(plan(&group), Err(Obstacle::TooFewNodes { wanted: 3, left: 2 }));
    // Once it is lost there is no replica to keep.
    group.apply(Command::Remove(NodeId(3))).expect("it is a member");
    let plan = plan(&group).expect("two copies are all that there are");
    assert!(
        plan.moves
            .iter()
            .all(|next| (next.source, next.target) == (Some(NodeId(3)), None))
    );
    carry_out(&mut group, plan);
    assert_eq!(loads(&group.cluster).len(), 2);
}

#[test]
fn a_lost_node_is_replaced_and_nothing_else_moves() {
    let mut group = cluster(4, 1);
    group.apply(Command::Remove(NodeId(4))).expect("it is a member");
    join(&mut group, 5..=5, 1);
    let plan = plan(&group).expect("there is room");
    let is_replaced = |next: &Move| (next.source, next.target) == (Some(NodeId(4)), Some(NodeId(5)));
    assert!(
        plan.moves.len() == 48 && plan.moves.iter().all(is_replaced),
        "{:?}",
        plan.moves
    );
}

#[test]
fn a_bucket_gets_so_many_copies_in_each_data_centre() {
    let mut group = cluster(8, 2);
    let id = BucketId(1);
    let wanted = Wanted::ByDc(BTreeMap::from([("dc1".into(), 3), ("dc2".into(), 1)]));
    group
        .apply(group.cluster.to_resize(id, wanted).expect("it is a bucket"))
        .expect("nothing moves");
    let plan = plan(&group).expect("there are four nodes in each");
    carry_out(&mut group, plan);
    for place in places(&group.cluster) {
        let part = group.cluster.part(place).expect("it is one of the cluster's");
        let is_first = |node: &&NodeId| &*group.cluster.members[node].dc == "dc1";
        assert_eq!(
            (part.replicas.len(), part.replicas.iter().filter(is_first).count()),
            (4, 3)
        );
    }
    group.resize(1, 1).expect("nothing moves");
    let plan = RingPlan::new(&group.cluster, &Conditions::default()).expect("there is room");
    assert!(
        plan.moves.iter().filter(|next| next.target.is_some()).count() <= 32,
        "one of four replicas stays"
    );
}

#[test]
fn a_plan_that_would_fill_a_disk_is_refused() {
    let mut group = cluster(3, 1);
    join(&mut group, 4..=4, 1);
    let placement = places(&group.cluster)[0].placement;
    let mut conditions = Conditions {
        free: BTreeMap::from([(NodeId(1), 0), (NodeId(4), 4_800)]),
        partition_bytes: BTreeMap::from([(placement, 100)]),
        ..Conditions::default()
    };
    assert!(RingPlan::new(&group.cluster, &conditions).is_ok());
    conditions.free.insert(NodeId(4), 4_799);
    let full = Obstacle::Full {
        node: NodeId(4),
        bytes: 4_800,
        free: 4_799,
    };
    assert_eq!(RingPlan::new(&group.cluster, &conditions), Err(full));
}

/// If only the goals that a plan changes were counted, two change requests in a row could fill a disk.
#[test]
fn moves_that_are_under_way_count_against_a_disk() {
    let mut group = cluster(5, 1);
    drain(&mut group, 5);
    let expected = group.cluster.epoch;
    let goals = plan(&group).expect("there is room").goals;
    group
        .apply(Command::Plan { expected, goals })
        .expect("it was made for this");
    drain(&mut group, 4);
    let placement = places(&group.cluster)[0].placement;
    for node in [1, 2, 3].map(NodeId) {
        let bytes = u64::from(PARTITIONS) - loads(&group.cluster)[&node].0 as u64;
        let conditions = Conditions {
            free: BTreeMap::from([(node, 0)]),
            partition_bytes: BTreeMap::from([(placement, 1)]),
            ..Conditions::default()
        };
        assert_eq!(
            RingPlan::new(&group.cluster, &conditions),
            Err(Obstacle::Full { node, bytes, free: 0 })
        );
    }
}

#[test]
fn who_is_away_keeps_its_copies_and_gets_none() {
    let mut group = cluster(4, 1);
    join(&mut group, 5..=6, 1);
    let away = |nodes: &[u32]| Conditions {
        away: nodes.iter().copied().map(NodeId).collect::<BTreeSet<_>>(),
        ..Conditions::default()
    };
    let plan = RingPlan::new(&group.cluster, &away(&[1, 5])).expect("there is room");
    assert!(
        plan.moves.iter().all(|next| next.target == Some(NodeId(6))),
        "{:?}",
        plan.moves
    );
    // There is nobody else for what node 2 has.
    let mut group = cluster(3, 1);
    join(&mut group, 4..=4, 1);
    drain(&mut group, 2);
    let plan = RingPlan::new(&group.cluster, &away(&[4])).expect("there is room");
    assert_eq!((plan.goals.len(), plan.waiting.len()), (0, 64));
}

#[test]
fn replicas_stay_spread_while_they_change_one_by_one() {
    let mut group = cluster(12, 3);
    for node in [1, 2, 3, 5, 6, 7] {
        drain(&mut group, node);
    }
    let plan = plan(&group).expect("there is room");
    let dc = |node: NodeId| group.cluster.members[&node].dc.clone();
    let is_near = |next: &Move| next.source.map(dc) == next.target.map(dc);
    assert!(
        !plan.moves.is_empty() && plan.moves.iter().all(is_near),
        "{:?}",
        plan.moves
    );
    let PartId { placement, .. } = plan.goals[0].0;
    assert_eq!(group.cluster.placements[&placement].wanted, Wanted::Copies(3));
}
