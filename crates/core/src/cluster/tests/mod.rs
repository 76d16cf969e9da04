//! Tests of members, buckets and the moves of one partition.

mod change_requests;
pub(crate) mod histories;
mod machines;
mod planning;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{BucketId, NodeId, PartitionId};
use crate::base::random::Random;
use crate::cluster::ring::Wanted;
use crate::cluster::{
    Answer, Cluster, Command, Copies, Member, Part, PartId, PlacementId, Refusal, Replicas, Stage, Step,
};
use crate::model::bucket::{Bucket, Conflict};

pub(super) const PLACE: PartId = PartId {
    placement: PlacementId(1),
    partition: PartitionId(0),
};

pub(super) fn member(number: u32) -> Member {
    Member {
        features: 1,
        ..Member::named(&format!("n{number}"))
    }
}

pub(super) fn copies(replicas: &[u32]) -> Copies {
    Copies {
        replicas: replicas.iter().map(|node| NodeId(*node)).collect(),
        fallbacks: Replicas::new(),
    }
}

/// Stands in for the cluster group: the state, and the index of the last command that was applied to it.
pub(super) struct Group {
    pub(super) cluster: Cluster,
    pub(super) index: u64,
}

impl Group {
    /// Nodes 1 to 5, and a bucket whose partitions are all on nodes 1, 2 and 3.
    pub(super) fn new(partitions: u16) -> Self {
        let mut group = Self {
            cluster: Cluster::new(partitions),
            index: 0,
        };
        for number in 1..=5 {
            assert_eq!(
                group.apply(Command::Join(NodeId(number), member(number))),
                Ok(Answer::Done)
            );
        }
        let bucket = Bucket::available(BucketId(0), "carts", Conflict::Siblings);
        let replicas = vec![copies(&[1, 2, 3]); usize::from(partitions)];
        let expected = group.cluster.epoch();
        assert_eq!(
            group.apply(Command::Create {
                expected,
                wanted: Wanted::Copies(bucket.n),
                bucket,
                replicas
            }),
            Ok(Answer::Bucket(BucketId(1)))
        );
        group
    }

    pub(super) fn apply(&mut self, command: Command) -> Result<Answer, Refusal> {
        self.index += 1;
        self.cluster.apply(self.index, command)
    }

    pub(super) fn plan(&mut self, replicas: &[u32]) -> Result<Answer, Refusal> {
        let goals = vec![(PLACE, copies(replicas))];
        let expected = self.cluster.epoch();
        self.apply(Command::Plan { expected, goals })
    }

    pub(super) fn describe(&mut self, node: u32, member: Member) -> Result<Answer, Refusal> {
        let expected = self.cluster.epoch();
        let id = NodeId(node);
        self.apply(Command::Describe { expected, id, member })
    }

    pub(super) fn resize(&mut self, bucket: u32, copies: u8) -> Result<Answer, Refusal> {
        let command = self.cluster.to_resize(BucketId(bucket), Wanted::Copies(copies));
        self.apply(command.ok_or(Refusal::Unknown)?)
    }

    pub(super) fn call_off(&mut self) -> Result<Answer, Refusal> {
        let expected = self.cluster.epoch();
        self.apply(Command::CallOff { expected })
    }

    pub(super) fn part(&self) -> &Part {
        self.cluster.part(PLACE).expect("the bucket has a placement")
    }

    pub(super) fn step(&mut self, step: Step) -> Result<Answer, Refusal> {
        let expected = self.part().epoch;
        let place = PLACE;
        self.apply(Command::Steps(vec![(place, expected, step)]))
    }
}

fn nodes(nodes: &[u32]) -> Replicas {
    nodes.iter().map(|node| NodeId(*node)).collect()
}

const SWAP: Step = Step::Join {
    source: Some(NodeId(1)),
    target: Some(NodeId(4)),
};

#[test]
fn a_replica_hands_over_to_another_in_three_steps() {
    let mut group = Group::new(1);
    assert_eq!(group.step(SWAP), Err(Refusal::NotNext), "nobody has planned it");
    group.plan(&[4, 2, 3]).expect("they are members");
    group.step(SWAP).expect("it is the next step");
    assert_eq!(group.part().readers(), nodes(&[1, 2, 3]));
    assert_eq!(group.part().next_replicas(), nodes(&[4, 2, 3]));
    assert_eq!(group.step(Step::Finish), Err(Refusal::NotNext));
    group.step(Step::Switch).expect("it is the next step");
    assert_eq!(group.part().readers(), nodes(&[4, 2, 3]));
    group.step(Step::Finish).expect("it is the next step");
    assert_eq!(group.part().replicas, nodes(&[4, 2, 3]));
    assert_eq!(
        group.plan(&[1, 2, 3]),
        Err(Refusal::Moving),
        "its old copy is still there"
    );
    assert_eq!(group.resize(1, 2), Err(Refusal::Moving));
    group.step(Step::Clear(NodeId(1))).expect("it was a replica");
    assert!(group.part().is_at_rest());
    group.plan(&[3, 2, 4]).expect("only the order is another");
    assert_eq!(group.part().outgoing_first(), Some(NodeId(4)));
    group.step(Step::Switch).expect("it is the next step");
    assert_eq!(group.part().replicas, nodes(&[3, 2, 4]));
    group.resize(1, 2).expect("nothing moves");
}

#[test]
fn a_step_that_is_proposed_again_is_refused() {
    let mut group = Group::new(1);
    group.plan(&[4, 5, 3]).expect("they are members");
    let expected = group.part().epoch;
    let command = Command::Steps(vec![(PLACE, expected, SWAP)]);
    group.apply(command.clone()).expect("it is the next step");
    assert_eq!(group.apply(command), Err(Refusal::Stale));
    let source = Some(NodeId(2));
    let target = Some(NodeId(5));
    let second = Step::Join { source, target };
    assert_eq!(
        group.step(second),
        Err(Refusal::NotNext),
        "one replica changes at a time"
    );
    // A plan that the step has overtaken holds only if it fits the step.
    for (replicas, verdict) in [([1, 2, 5], Err(Refusal::Stale)), ([4, 2, 5], Ok(Answer::Done))] {
        let goals = vec![(PLACE, copies(&replicas))];
        assert_eq!(group.apply(Command::Plan { expected, goals }), verdict);
    }
}

#[test]
fn a_change_is_called_off_until_reads_ask_the_new_replicas() {
    let mut group = Group::new(1);
    for is_switched in [false, true] {
        group.plan(&[4, 2, 3]).expect("they are members");
        group.step(SWAP).expect("it is the next step");
        if is_switched {
            group.step(Step::Switch).expect("it is the next step");
        }
        group.call_off().expect("it always may be");
        assert_eq!(
            group.part().change.map(|change| change.stage),
            is_switched.then_some(Stage::Leaving)
        );
        if !is_switched {
            assert_eq!(group.part().former, nodes(&[4]), "it took part in writes");
            group.step(Step::Clear(NodeId(4))).expect("it was to be a replica");
        }
    }
}

#[test]
fn a_node_joins_once_and_never_returns_when_it_was_removed() {
    let mut group = Group::new(1);
    assert_eq!(group.apply(Command::Join(NodeId(2), member(2))), Err(Refusal::Stale));
    let twin = Member {
        address: "elsewhere".into(),
        ..member(2)
    };
    assert_eq!(
        group.apply(Command::Join(NodeId(6), twin.clone())),
        Err(Refusal::NameTaken)
    );
    group.apply(Command::Remove(NodeId(2))).expect("it is a member");
    assert_eq!(group.apply(Command::Join(NodeId(2), member(2))), Err(Refusal::Stale));
    assert!(group.cluster.was_removed(NodeId(2)));
    assert!(
        group.cluster.members().any(|(id, _)| id == NodeId(2)),
        "it is still a replica"
    );
    assert_eq!(group.plan(&[1, 2, 4]), Err(Refusal::Unknown), "it can't be one again");
    group.plan(&[1, 4, 3]).expect("they are members");
    let source = Some(NodeId(2));
    let target = Some(NodeId(4));
    for step in [Step::Join { source, target }, Step::Switch, Step::Finish] {
        group.step(step).expect("it is the next step");
    }
    assert!(group.part().is_at_rest(), "nobody waits for it");
    assert!(group.cluster.members().all(|(id, _)| id != NodeId(2)));
    assert_eq!(group.apply(Command::Join(NodeId(6), twin)), Ok(Answer::Done));
}

#[test]
fn nobody_waits_for_a_target_that_is_gone() {
    let mut group = Group::new(1);
    group.plan(&[4, 2, 3]).expect("they are members");
    group.step(SWAP).expect("it is the next step");
    group.apply(Command::Remove(NodeId(4))).expect("it is a member");
    assert!(group.part().is_at_rest());
    assert_eq!(group.part().replicas, nodes(&[1, 2, 3]));
}

#[test]
fn a_member_keeps_its_name_and_place() {
    let mut group = Group::new(1);
    let moved = Member {
        rack: "rack2".into(),
        ..member(1)
    };
    assert_eq!(group.describe(1, moved), Err(Refusal::Invalid));
    let stronger = Member {
        capacity: 9,
        ..member(1)
    };
    assert_eq!(group.describe(1, stronger), Ok(Answer::Done));
}

#[test]
fn what_was_decided_and_is_said_again_late_changes_nothing() {
    let mut group = Group::new(1);
    let expected = group.cluster.epoch();
    let stronger = Member {
        capacity: 2,
        ..member(1)
    };
    let describe = Command::Describe {
        expected,
        id: NodeId(1),
        member: stronger,
    };
    let id = BucketId(1);
    let wanted = Wanted::Copies(2);
    let resize = group.cluster.to_resize(id, wanted).expect("it is a bucket");
    let bucket = Bucket::available(BucketId(0), "flags", Conflict::Lww);
    let create = Command::Create {
        expected,
        wanted: Wanted::Copies(bucket.n),
        bucket,
        replicas: Vec::new(),
    };
    let commands = [describe, resize, create, Command::CallOff { expected }];
    let fresh = group.cluster.clone();
    for command in &commands {
        group.cluster = fresh.clone();
        group.apply(command.clone()).expect("nothing has changed since");
        group.apply(Command::Join(NodeId(6), member(6))).expect("it is new");
        assert_eq!(group.apply(command.clone()), Err(Refusal::Stale), "{command:?}");
    }
}

#[test]
fn a_fallback_that_is_none_any_more_says_that_it_keeps_nothing() {
    let mut group = Group::new(1);
    let plan = |group: &mut Group, fallback: u32| {
        let fallbacks = nodes(&[fallback]);
        let goals = vec![(
            PLACE,
            Copies {
                fallbacks,
                ..copies(&[1, 2, 3])
            },
        )];
        let expected = group.cluster.epoch();
        group.apply(Command::Plan { expected, goals })
    };
    plan(&mut group, 4).expect("they are members");
    assert!(group.part().is_at_rest());
    plan(&mut group, 5).expect("they are members");
    assert_eq!(group.part().former, nodes(&[4]));
    assert_eq!(plan(&mut group, 4), Err(Refusal::Moving));
}

#[test]
fn a_bucket_gets_no_more_copies_than_there_are_nodes_for_them() {
    let mut group = Group::new(1);
    let idle = Member {
        capacity: 0,
        ..member(5)
    };
    group.describe(5, idle).expect("it may leave");
    assert_eq!(group.resize(1, 5), Err(Refusal::TooFewNodes));
    let id = BucketId(1);
    let wanted = Wanted::ByDc(BTreeMap::from([("dc1".into(), 3), ("dc2".into(), 1)]));
    let resize = group.cluster.to_resize(id, wanted).expect("it is a bucket");
    assert_eq!(group.apply(resize), Err(Refusal::TooFewNodes));
    group.resize(1, 4).expect("there are four");
}

#[test]
fn a_feature_is_on_once_all_members_have_it_and_then_for_ever() {
    let mut group = Group::new(1);
    let newer = |number| Member {
        features: 3,
        ..member(number)
    };
    for number in 1..=4 {
        group.describe(number, newer(number)).expect("it is a member");
    }
    group
        .apply(Command::Join(NodeId(6), member(6)))
        .expect("one member still lacks the feature");
    for number in [5, 6] {
        group.describe(number, newer(number)).expect("it is a member");
    }
    assert_eq!(group.apply(Command::Join(NodeId(7), member(7))), Err(Refusal::TooOld));
}

#[test]
fn a_feature_is_on_when_the_last_member_that_lacks_it_is_removed() {
    let mut group = Group::new(1);
    for number in 1..=4 {
        let newer = Member {
            features: 3,
            ..member(number)
        };
        group.describe(number, newer).expect("it is a member");
    }
    group.apply(Command::Remove(NodeId(5))).expect("it is a member");
    assert_eq!(group.cluster.features(), 3);
}

/// If the rescue removed them one after another, the first removal would call the goal off, since the other replicas
/// would still seem alive.
#[test]
fn a_rescue_that_removes_all_replicas_leaves_the_target_its_copy() {
    let mut group = Group::new(1);
    let mut bucket = Bucket::available(BucketId(0), "pairs", Conflict::Lww);
    bucket.n = 2;
    let create = Command::Create {
        expected: group.cluster.epoch(),
        wanted: Wanted::Copies(2),
        bucket,
        replicas: vec![copies(&[4, 5])],
    };
    group.apply(create).expect("it is new");
    let place = PartId {
        placement: PlacementId(2),
        ..PLACE
    };
    let expected = group.cluster.epoch();
    let goals = vec![(place, copies(&[1, 2]))];
    group
        .apply(Command::Plan { expected, goals })
        .expect("they are members");
    let rescued = group.cluster.rescued(NodeId(2), &nodes(&[1, 4, 5]));
    assert_eq!(rescued.part(place).expect("it stays").goal, Some(nodes(&[2])));
}

#[test]
fn buckets_share_a_placement_until_one_changes_its_copies() {
    let mut group = Group::new(2);
    let mut bucket = Bucket::available(BucketId(0), "flags", Conflict::Lww);
    let create = |group: &mut Group, bucket: &Bucket| {
        let expected = group.cluster.epoch();
        group.apply(Command::Create {
            wanted: Wanted::Copies(bucket.n),
            expected,
            bucket: bucket.clone(),
            replicas: Vec::new(),
        })
    };
    assert_eq!(create(&mut group, &bucket), Ok(Answer::Bucket(BucketId(2))));
    assert_eq!(create(&mut group, &bucket), Err(Refusal::NameTaken));
    group.resize(2, 2).expect("nothing moves");
    let placements: Vec<PlacementId> = group.cluster.buckets().map(|(_, placement)| *placement).collect();
    assert_eq!(placements, [PlacementId(1), PlacementId(2)]);
    let own = PartId {
        placement: placements[1],
        ..PLACE
    };
    assert!(group.cluster.part(own).is_some());
    group.apply(Command::Drop(BucketId(2))).expect("it is there");
    assert_eq!(group.cluster.part(own), None);
    assert_eq!(
        create(&mut group, &bucket),
        Ok(Answer::Bucket(BucketId(3))),
        "no id is given twice"
    );
    bucket.n = 5;
    bucket.name = "wide".into();
    assert_eq!(
        create(&mut group, &bucket),
        Err(Refusal::Invalid),
        "nobody has said where it is to be"
    );
}

#[test]
fn voters_are_few_and_far_apart_and_stay() {
    for seed in 0..500 {
        let mut random = Random::new(seed);
        let mut cluster = Cluster::new(1);
        let count = 1 + random.below(12) as u32;
        for number in 1..=count {
            let dc = format!("dc{}", random.below(3)).into();
            let rack = format!("rack{}", random.below(3)).into();
            let member = Member {
                dc,
                rack,
                ..member(number)
            };
            cluster
                .apply(u64::from(number), Command::Join(NodeId(number), member))
                .expect("it is new");
        }
        let voters = cluster.voters(&[], |_| false, |_| false);
        assert_eq!(voters.len(), [1, 1, 3, 3, 5][count.min(5) as usize - 1]);
        let dc_of = |node: &NodeId| {
            cluster
                .members()
                .find(|(id, _)| id == node)
                .map(|(_, member)| member.dc.clone())
        };
        let dcs =
            |nodes: &mut dyn Iterator<Item = NodeId>| nodes.map(|node| dc_of(&node)).collect::<BTreeSet<_>>().len();
        let all = dcs(&mut cluster.members().map(|(id, _)| id));
        assert_eq!(dcs(&mut voters.iter().copied()), all.min(voters.len()));
        let sorted = |mut nodes: Vec<NodeId>| {
            nodes.sort_unstable();
            nodes
        };
        let again = cluster.voters(&voters, |_| false, |_| false);
        assert_eq!(sorted(again), sorted(voters.clone()), "nothing has changed");
        let away = voters[0];
        let others = cluster.voters(&voters, |node| node == away, |_| false);
        assert_eq!(others.contains(&away), count as usize == voters.len(), "{others:?}");
    }
}
