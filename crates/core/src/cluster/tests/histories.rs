//! Randomized tests of the cluster state: members come and go, buckets change, plans are made and called off, steps are
//! taken in any order, and commands arrive that are old, repeated or made up. None may break an invariant, and every
//! partition must reach the replicas that were planned for it (its *goal*).

use crate::base::id::{BucketId, NodeId, PartitionId};
use crate::base::random::Random;
use crate::cluster::ring::Wanted;
use crate::cluster::tests::{Group, member};
use crate::cluster::{
    Change, Cluster, Command, Conditions, Copies, Member, Part, PartId, Replicas, RingPlan, Stage, Step,
};
use crate::model::bucket::{Bucket, Conflict};

const PARTITIONS: u16 = 4;

pub(super) fn places(cluster: &Cluster) -> Vec<PartId> {
    let partitions = |placement| {
        (0..cluster.partitions)
            .map(PartitionId)
            .map(move |partition| PartId { placement, partition })
    };
    cluster.placements.keys().copied().flat_map(partitions).collect()
}

/// All steps that may be next.
pub(crate) fn next_steps(cluster: &Cluster) -> Vec<Command> {
    let mut commands = Vec::new();
    for place in places(cluster) {
        let part = cluster.part(place).expect("it is one of the cluster's");
        let mut steps: Vec<Step> = match part.change.map(|change| change.stage) {
            Some(Stage::Joining) => vec![Step::Switch],
            Some(Stage::Leaving) => vec![Step::Finish],
            None if part.lacks_only_order() => vec![Step::Switch],
            None => {
                let moves = cluster.moves(place).into_iter();
                moves
                    .map(|next| Step::Join {
                        source: next.source,
                        target: next.target,
                    })
                    .collect()
            }
        };
        steps.extend(part.former.iter().map(|node| Step::Clear(*node)));
        let expected = part.epoch;
        commands.extend(
            steps
                .into_iter()
                .map(|step| Command::Steps(vec![(place, expected, step)])),
        );
    }
    commands
}

/// Takes steps in any order until there is none. Each must be allowed, and there can't be many.
pub(super) fn settle(group: &mut Group, random: &mut Random) {
    let parts = places(&group.cluster).len();
    for taken in 0.. {
        let steps = next_steps(&group.cluster);
        if steps.is_empty() {
            break;
        }
        // A partition changes at most nine replicas, in three steps each, and every node cleans up once.
        assert!(taken < parts * 60, "a goal does not end");
        let step = steps[random.below(steps.len() as u64) as usize].clone();
        group
            .apply(step.clone())
            .unwrap_or_else(|refusal| panic!("{step:?}: {refusal}"));
    }
    for place in places(&group.cluster) {
        let part = group.cluster.part(place).expect("it is one of the cluster's");
        assert!(part.is_at_rest(), "{part:?} has no next step");
    }
}

fn any_node(random: &mut Random) -> NodeId {
    NodeId(1 + random.below(10) as u32)
}

fn any_bucket(random: &mut Random) -> BucketId {
    BucketId(1 + random.below(4) as u32)
}

fn any_wanted(random: &mut Random) -> Wanted {
    let copies = 1 + random.below(4) as u8;
    if random.chance(1, 3) {
        Wanted::ByDc([("dc1".into(), copies), ("dc2".into(), 1)].into())
    } else {
        Wanted::Copies(copies)
    }
}

fn any_member(random: &mut Random) -> Member {
    let number = 1 + random.below(14) as u32;
    Member {
        dc: format!("dc{}", 1 + number % 2).into(),
        capacity: random.below(4) as u32,
        ..member(number)
    }
}

/// Something that a node or a person could ask for, sensible or not.
fn any_command(random: &mut Random, group: &Group) -> Command {
    let cluster = &group.cluster;
    let expected = cluster.epoch().saturating_sub(u64::from(random.chance(1, 8)));
    let places = places(cluster);
    let any_place = PartId {
        placement: crate::cluster::PlacementId(1),
        partition: PartitionId(0),
    };
    let place = places
        .get(random.below(places.len() as u64) as usize)
        .copied()
        .unwrap_or(any_place);
    match random.below(40) {
        0..3 => Command::Join(NodeId(cluster.last_node + 1), any_member(random)),
        3 if random.chance(1, 3) => Command::Remove(any_node(random)),
        4 => {
            let id = any_node(random);
            let known = cluster.members.get(&id).cloned();
            let capacity = random.below(4) as u32;
            let member = known.map_or_else(|| any_member(random), |member| Member { capacity, ..member });
            Command::Describe { expected, id, member }
        }
        5 => {
            let mut bucket = Bucket::available(BucketId(0), &format!("b{}", random.below(4)), Conflict::Lww);
            bucket.n = 1 + random.below(4) as u8;
            let replicas = cluster.place_new(&Wanted::Copies(bucket.n));
            Command::Create {
                expected,
                wanted: Wanted::Copies(bucket.n),
                bucket,
                replicas,
            }
        }
        6 if random.chance(1, 3) => Command::Drop(any_bucket(random)),
        7 => cluster
            .to_resize(any_bucket(random), any_wanted(random))
            .unwrap_or(Command::Spare {
                expected,
                node: any_node(random),
            }),
        8 => Command::CallOff { expected },
        9..12 => {
            let away = (0..random.below(3)).map(|_| any_node(random)).collect();
            let conditions = Conditions {
                away,
                ..Conditions::default()
            };
            let goals = RingPlan::new(cluster, &conditions).map_or_else(|_| Vec::new(), |plan| plan.goals);
            Command::Plan { expected, goals }
        }
        12..15 => {
            let copies = Copies {
                replicas: (0..1 + random.below(4)).map(|_| any_node(random)).collect(),
                fallbacks: (0..random.below(3)).map(|_| any_node(random)).collect(),
            };
            let goals = vec![(place, copies)];
            Command::Plan { expected, goals }
        }
        15..18 => {
            let source = Some(any_node(random));
            let target = Some(any_node(random));
            let steps = [
                Step::Join { source, target },
                Step::Join { source, target: None },
                Step::Join { source: None, target },
                Step::Clear(any_node(random)),
                Step::Switch,
                Step::Finish,
            ];
            let expected = cluster.part(place).map_or(0, |part| part.epoch);
            let step = steps[random.below(6) as usize];
            Command::Steps(vec![(place, expected, step)])
        }
        _ => {
            let steps = next_steps(cluster);
            let step = steps.get(random.below(steps.len() as u64) as usize).cloned();
            step.unwrap_or(Command::CallOff { expected })
        }
    }
}

fn check(before: &Cluster, group: &Group, command: &Command) {
    let after = &group.cluster;
    let has_changed = before != after;
    assert_eq!(
        after.epoch(),
        if has_changed { group.index } else { before.epoch() },
        "{command:?}"
    );
    for place in places(after) {
        let part = after.part(place).expect("it is one of the cluster's");
        // A placement that is new has no past.
        if let Some(before) = before.part(place) {
            check_part(before, part, group, command);
        }
    }
}

fn check_part(before: &Part, after: &Part, group: &Group, command: &Command) {
    let is_distinct = |nodes: &Replicas| (1..nodes.len()).all(|at| !nodes[at..].contains(&nodes[at - 1]));
    let next = after.next_replicas();
    assert!(
        !next.is_empty() && is_distinct(&next) && is_distinct(&after.replicas),
        "{command:?}: {after:?}"
    );
    // All writes since the last change have gone to whom reads ask now.
    let mut readers = after.readers();
    let mut written = [before.replicas.clone(), before.next_replicas()];
    readers.sort_unstable();
    written.iter_mut().for_each(|side| side.sort_unstable());
    assert!(
        written.contains(&readers),
        "{command:?}: reads ask others than writes did: {before:?} {after:?}"
    );
    let serves = |node: &NodeId| next.contains(node) || after.replicas.contains(node) || after.fallbacks.contains(node);
    assert!(
        !after.former.iter().any(serves),
        "{command:?}: a node serves with an old copy: {after:?}"
    );
    // Whoever was or became a replica, or copied, is still in use or has to clean up.
    let goal = after.goal.iter().flatten();
    let stood_in = before.fallbacks.iter();
    let had = before
        .replicas
        .iter()
        .chain(before.goal.iter().flatten())
        .chain(&written[1])
        .chain(stood_in);
    let is_known = |node: &NodeId| {
        group
            .cluster
            .members()
            .any(|(id, member)| id == *node && !member.is_gone)
    };
    let has_use = |node: &NodeId| {
        let is_fallback_there = before.fallbacks.contains(node) && after.fallbacks.contains(node);
        is_fallback_there
            || next.contains(node)
            || after.replicas.contains(node)
            || goal.clone().any(|wanted| wanted == node)
    };
    for node in had.filter(|node| is_known(node) && !has_use(node)) {
        assert!(
            after.former.contains(node),
            "{command:?}: {node} keeps an old copy: {before:?} {after:?}"
        );
    }
    let replicas_of = |change: &Change| (change.source, change.target);
    let old = before.change.as_ref().map(replicas_of);
    let new = after.change.as_ref().map(replicas_of);
    assert!(
        old.is_none() || new.is_none() || old == new,
        "{command:?}: a change began before the last one had ended: {before:?} {after:?}"
    );
    if before.change.is_none() && after.change.is_some() {
        let sizes = [after.replicas.len(), after.goal.iter().flatten().count()];
        let range = sizes[0].min(sizes[1])..=sizes[0].max(sizes[1]);
        assert!(range.contains(&next.len()), "{command:?}: {after:?}");
    }
    let is_replica = |node: &NodeId| next.contains(node) || after.replicas.contains(node);
    assert!(
        !after.fallbacks.iter().any(is_replica),
        "{command:?}: a replica is a fallback: {after:?}"
    );
    assert!(
        !after
            .former
            .iter()
            .any(|node| goal.clone().any(|wanted| wanted == node)),
        "{command:?}: {after:?}"
    );
    assert_eq!(
        after.epoch == group.index,
        before != after,
        "{command:?}: requests must notice a change"
    );
    let is_known = |node: &NodeId| group.cluster.members().any(|(id, _)| id == *node);
    assert!(
        after.replicas.iter().chain(&next).chain(&after.former).all(is_known),
        "{command:?}: {after:?}"
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn no_history_makes_the_cluster_invalid_and_every_goal_ends() {
    let mut moved = 0;
    let mut planned = 0;
    for seed in 0..60 {
        let mut random = Random::new(seed);
        let mut group = Group::new(PARTITIONS);
        let mut done: Vec<Command> = Vec::new();
        for _ in 0..200 {
            let before = group.cluster.clone();
            let command = any_command(&mut random, &group);
            let is_done = group.apply(command.clone()).is_ok();
            assert!(
                is_done || group.cluster == before,
                "{command:?} was refused and has changed something"
            );
            check(&before, &group, &command);
            let once = group.cluster.clone();
            moved += u32::from(is_done && matches!(&command, Command::Steps(steps) if steps[0].2 == Step::Finish));
            if is_done {
                done.push(command);
            }
            let late = done.get(random.below(done.len() as u64) as usize);
            for again in done.last().into_iter().chain(late) {
                group.index += 1;
                let _ = group.cluster.apply(group.index, again.clone());
                assert!(group.cluster == once, "{again:?} has changed something twice");
            }
        }
        if random.chance(1, 2) {
            group.call_off().expect("it always may be");
        }
        settle(&mut group, &mut random);
        // The second plan names those as fallbacks that were replicas before the first.
        for _ in 0..2 {
            if let Ok(plan) = RingPlan::new(&group.cluster, &Conditions::default()) {
                assert_eq!(plan.waiting, [], "nothing moves, so nothing stands in the way");
                let expected = group.cluster.epoch;
                let goals = plan.goals;
                group
                    .apply(Command::Plan { expected, goals })
                    .expect("it was made for this");
                settle(&mut group, &mut random);
                planned += 1;
            }
        }
        if let Ok(plan) = RingPlan::new(&group.cluster, &Conditions::default()) {
            assert_eq!(plan.goals, [], "all is where it is to be");
        }
    }
    assert!(
        moved > 500 && planned > 50,
        "only {moved} replicas have changed, by {planned} plans"
    );
}
