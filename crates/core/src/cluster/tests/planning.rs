//! Tests of the planner, which turns changes of the membership into moves of partitions. The nodes take the steps of
//! those moves in random order.

mod data_centres;
mod disturbed;

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::id::{BucketId, NodeId};
use crate::base::random::Random;
use crate::base::time::Time;
use crate::cluster::ring::{Ring, Wanted};
use crate::cluster::tests::histories::next_steps;
use crate::cluster::tests::{Group, member};
use crate::cluster::{
    ChangeRequest, Cluster, Command, Conditions, Duty, LivenessView, Member, Objection, Obstacle, Phase, Planner,
    Refusal, RingPlan, Step,
};
use crate::gossip::member::Usage;
use crate::model::bucket::{Bucket, Conflict};

const TICK_MS: u64 = 250;

struct World {
    group: Group,
    planner: Planner,
    liveness: LivenessView,
    now: Time,
    random: Random,
    /// Of ten proposals of the planner, so many are lost.
    lost_of_ten: u64,
    /// Replicas that were copied.
    copied: u32,
}

impl World {
    fn new(nodes: u32, seed: u64) -> Self {
        let cluster = Cluster::found(7, 16, (1..=nodes).map(member).collect(), Bucket::initial());
        Self {
            group: Group { cluster, index: 1 },
            planner: Planner::default(),
            liveness: LivenessView::default(),
            now: Time(0),
            random: Random::new(seed),
            lost_of_ten: 0,
            copied: 0,
        }
    }

    fn join_in(&mut self, rack: &str) {
        let number = self.group.cluster.last_node + 1;
        let rack = rack.into();
        let join = Command::Join(NodeId(number), Member { rack, ..member(number) });
        self.group.apply(join).expect("it is new");
    }

    fn join(&mut self) {
        self.join_in("rack1");
    }

    fn change_request(&mut self, fill: impl FnOnce(&mut ChangeRequest)) -> Result<(), Objection> {
        let mut change_request = ChangeRequest::default();
        fill(&mut change_request);
        let preview = change_request.preview(&self.group.cluster, &self.liveness)?;
        self.group.apply(preview.command).expect("it was tried");
        Ok(())
    }

    /// Steps are taken between each plan and its entry.
    fn pass_ms(&mut self, ms: u64) {
        for _ in 0..ms / TICK_MS {
            self.now = self.now.plus_ms(TICK_MS);
            let cluster = Arc::new(self.group.cluster.clone());
            let task = self.planner.check(self.now, &cluster, &self.liveness);
            self.liveness.voters = cluster.voters(&self.liveness.voters, |_| false, |_| false);
            (0..4).for_each(|_| self.step());
            if let Some(command) = task.and_then(|task| task.work())
                && self.random.below(10) >= self.lost_of_ten
            {
                let _ = self
                    .group
                    .apply(Command::from_bytes(&command.to_bytes()).expect("it can be read"));
            }
        }
    }

    fn step(&mut self) {
        let steps = next_steps(&self.group.cluster);
        let Some(Command::Steps(drawn)) = steps.get(self.random.below(steps.len() as u64) as usize) else {
            return;
        };
        let (place, _, step) = drawn[0];
        let change = self.group.cluster.part(place).and_then(|part| part.change);
        let (source, target) = change.map_or((None, None), |change| (change.source, change.target));
        let needed = match step {
            Step::Join { source, target } => [source, target],
            Step::Switch => [source, target],
            Step::Finish => [source, None],
            Step::Clear(node) | Step::Ready(node) => [Some(node), None],
        };
        if !needed.iter().flatten().any(|node| self.liveness.away.contains(node)) {
            self.group.apply(Command::Steps(drawn.clone())).expect("it is next");
            self.copied += u32::from(step == Step::Switch && target.is_some());
        }
    }

    /// Returns how many replicas each member holds.
    fn settle(&mut self) -> Vec<u32> {
        let end = self.now.plus_ms(200_000);
        while !self.group.cluster.is_settled() {
            assert!(self.now < end, "it does not settle: {:?}", self.group.cluster);
            self.pass_ms(TICK_MS);
        }
        let cluster = &self.group.cluster;
        assert_eq!(
            RingPlan::new(cluster, &Conditions::default()).map(|plan| plan.goals),
            Ok(Vec::new())
        );
        cluster.shares().values().map(|share| share.holds).collect()
    }

    fn kill(&mut self, node: u32) {
        self.liveness.away.insert(NodeId(node));
        self.liveness.dead.insert(NodeId(node));
    }

    fn measure(&mut self, node: u32, data_bytes: u64, free_bytes: u64) {
        let usage = Usage {
            data_bytes,
            free_bytes,
            is_ready: true,
            ..Usage::default()
        };
        self.liveness.usage.insert(NodeId(node), usage);
    }
}

fn names(numbers: &[u32]) -> Vec<String> {
    numbers.iter().map(|number| format!("n{number}")).collect()
}

#[test]
fn joins_close_together_make_one_goal_and_leavers_are_removed_when_drained() {
    let mut world = World::new(3, 1);
    for _ in 0..3 {
        world.join();
        world.pass_ms(750);
        assert!(world.group.cluster.is_at_rest());
    }
    assert_eq!((world.settle(), world.copied), (vec![8; 6], 24));
    world
        .change_request(|change_request| change_request.leave = names(&[1, 2, 5]))
        .expect("three stay");
    assert_eq!((world.settle(), world.copied), (vec![16; 3], 48));
}

/// If each repeat began a new plan, it would restart the leaver's last second too, and the node would never leave.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_change_request_that_a_script_repeats_decides_nothing_and_the_change_ends() {
    type Fill = fn(&mut ChangeRequest);
    let change_requests: [(Fill, bool, u32); 8] = [
        (|change_request| change_request.leave = names(&[4]), false, 0),
        (|change_request| change_request.remove = names(&[4]), true, 0),
        (
            |change_request| change_request.replace = [("n4".into(), None)].into(),
            false,
            1,
        ),
        (
            |change_request| change_request.replace = [("n4".into(), None)].into(),
            true,
            1,
        ),
        (
            |change_request| change_request.replace = [("n4".into(), Some("n1".into()))].into(),
            false,
            0,
        ),
        (
            |change_request| change_request.capacity = [("n4".into(), 3)].into(),
            false,
            0,
        ),
        (|change_request| change_request.expect_nodes = 6, false, 2),
        (|_| (), false, 0),
    ];
    for (number, (fill, is_dead, joins)) in change_requests.into_iter().enumerate() {
        let mut world = World::new(4, 1);
        if is_dead {
            world.kill(4);
        }
        world.change_request(fill).expect("nothing is in the way");
        world.liveness.away.clear();
        for tick in 0..400 {
            let before = world.group.cluster.clone();
            let answer = world.change_request(fill);
            assert!(
                answer.is_ok() || before.member(NodeId(4)).is_none(),
                "{number}: {answer:?}"
            );
            assert_eq!(world.group.cluster, before, "change request {number}, tick {tick}");
            if (10..10 + joins).contains(&tick) {
                assert_eq!(before.nodes_awaited(), 10 + joins - tick);
                world.join();
            }
            world.pass_ms(TICK_MS);
        }
        assert!(world.group.cluster.is_settled(), "change request {number}");
    }
}

#[test]
fn a_repeated_abort_or_change_of_a_bucket_decides_nothing() {
    let mut world = World::new(5, 1);
    let resize = |world: &mut World| {
        let command = world.group.cluster.to_resize(BucketId(1), Wanted::Copies(4));
        world
            .group
            .apply(command.expect("it is a bucket"))
            .expect("there are nodes");
    };
    let abort = |world: &mut World| _ = world.group.call_off();
    for order in [resize, abort] {
        order(&mut world);
        for _ in 0..4 {
            world.pass_ms(TICK_MS);
            let before = world.group.cluster.clone();
            order(&mut world);
            assert_eq!(world.group.cluster, before);
        }
    }
}

/// The node that was asked had not heard of the abort yet.
#[test]
fn a_change_request_that_only_seems_to_be_under_way_is_refused() {
    let mut world = World::new(4, 1);
    world
        .change_request(|change_request| change_request.leave = names(&[4]))
        .expect("three stay");
    let change_request = ChangeRequest {
        leave: names(&[4]),
        ..ChangeRequest::default()
    };
    let repeat = change_request
        .preview(&world.group.cluster, &world.liveness)
        .expect("three stay");
    world.group.call_off().expect("it always may be");
    assert_eq!(world.group.apply(repeat.command), Err(Refusal::Stale));
}

#[test]
fn copies_rise_to_what_buckets_want_as_nodes_join() {
    let mut world = World::new(1, 1);
    for holds in [vec![16; 2], vec![16; 3], vec![12; 4]] {
        world.join();
        assert_eq!(world.settle(), holds);
    }
}

#[test]
fn a_plan_waits_five_minutes_for_nodes_that_were_announced() {
    let mut world = World::new(3, 1);
    world
        .change_request(|change_request| change_request.expect_nodes = 6)
        .expect("nothing is in the way");
    world.join();
    world.pass_ms(290_000);
    assert_eq!((world.copied, world.group.cluster.nodes_awaited()), (0, 2));
    assert_eq!(world.settle(), [12; 4]);
}

/// If the leave stood although it no longer fits, there would be no plan at all, and half of the keys would lack a
/// quorum.
#[test]
fn a_leaver_stays_if_a_rescue_leaves_too_few_nodes() {
    let mut world = World::new(4, 1);
    world
        .change_request(|change_request| change_request.leave = names(&[4]))
        .expect("three stay");
    world.group.cluster = world.group.cluster.rescued(NodeId(4), &[NodeId(1), NodeId(2)]);
    world.group.index = world.group.cluster.epoch();
    assert_eq!(world.settle(), [16; 2]);
}

#[test]
fn an_abort_undoes_a_leave_and_holds_under_a_new_leader() {
    let mut world = World::new(4, 1);
    world
        .change_request(|change_request| change_request.leave = names(&[4]))
        .expect("three stay");
    while world.copied < 3 {
        world.pass_ms(TICK_MS);
    }
    world.group.call_off().expect("it always may be");
    let copied = world.copied;
    world.planner = Planner::default();
    world.group.cluster = Cluster::from_bytes(&world.group.cluster.to_bytes()).expect("it can be read");
    world.pass_ms(60_000);
    assert_eq!((world.group.cluster.phase(), world.copied), (Phase::Aborted, copied));
    world.change_request(|_| ()).expect("nothing is in the way");
    assert_eq!(world.settle(), [12; 4]);
}

#[test]
fn moves_to_a_dead_target_are_called_off_after_five_minutes_and_planned_again_when_it_returns() {
    let mut world = World::new(3, 1);
    let target = NodeId(4);
    world.join();
    world.pass_ms(1_500);
    world.liveness.away.insert(target);
    let duties = |world: &World| Vec::from_iter(world.group.cluster.waits(&world.liveness).into_keys());
    world.pass_ms(290_000);
    assert_eq!(duties(&world), [(target, Duty::Take)]);
    world.pass_ms(40_000);
    assert_eq!(duties(&world), [(target, Duty::Clear)]);
    world.liveness.away.clear();
    assert_eq!(world.settle(), [12; 4]);
}

#[test]
fn a_replaced_node_hands_its_share_to_its_successor_alone() {
    let mut world = World::new(4, 1);
    assert_eq!(
        world.change_request(|change_request| change_request.remove = names(&[2])),
        Err(Objection::Running("n2".into()))
    );
    world.kill(2);
    assert_eq!(
        world.change_request(|change_request| change_request.leave = names(&[2])),
        Err(Objection::Away("n2".into()))
    );
    world
        .change_request(|change_request| change_request.replace = BTreeMap::from([("n2".into(), None)]))
        .expect("it is a member");
    world.liveness.away.clear();
    world.pass_ms(60_000);
    world.join();
    assert_eq!((world.settle(), world.copied), (vec![12; 4], 12));
}

/// A node that restarts between the plan and its confirmation must not be removed for good if the plan lets it hand
/// over.
#[test]
fn only_a_dead_node_is_removed_and_only_if_that_was_agreed() {
    let mut world = World::new(4, 1);
    let replace = |world: &mut World, agreed: &[u32]| {
        world.change_request(|change_request| {
            change_request.replace.insert("n2".into(), None);
            change_request.removes = Some(names(agreed).into_iter().collect());
        })
    };
    world.liveness.away.insert(NodeId(2));
    assert_eq!(replace(&mut world, &[2]), Err(Objection::InDoubt("n2".into())));
    world.kill(2);
    assert_eq!(replace(&mut world, &[]), Err(Objection::Refused(Refusal::Stale)));
    assert_eq!(replace(&mut world, &[2]), Ok(()));
}

#[test]
fn two_replacements_wait_for_two_nodes_and_the_group_keeps_three_voters() {
    let mut world = World::new(3, 1);
    for name in names(&[2, 3]) {
        world
            .change_request(|change_request| change_request.replace = [(name, None)].into())
            .expect("a successor comes");
    }
    for awaited in [2, 1] {
        world.pass_ms(10_000);
        assert_eq!(
            (world.group.cluster.nodes_awaited(), world.liveness.voters.len()),
            (awaited, 3)
        );
        world.join();
    }
    assert_eq!((world.settle(), world.copied), (vec![16; 3], 32));
}

/// If the plan counted the leaver as staying and the command did not, the cluster would wait for a node that nobody has
/// announced.
#[test]
fn a_replacement_during_a_leave_waits_for_one_node() {
    let mut world = World::new(4, 1);
    world
        .change_request(|change_request| change_request.leave = names(&[4]))
        .expect("three stay");
    world.kill(3);
    world
        .change_request(|change_request| change_request.replace = [("n3".into(), None)].into())
        .expect("a successor comes");
    assert_eq!(world.group.cluster.nodes_awaited(), 1);
    world.liveness.away.clear();
    world.join();
    assert_eq!(world.settle(), [16; 3]);
}

#[test]
fn a_voter_that_is_down_goes_first_when_there_are_to_be_fewer() {
    let cluster = World::new(4, 1).group.cluster;
    let now = [1, 2, 3, 4].map(NodeId);
    let keeps_first = |now: &[NodeId]| cluster.voters(now, |_| false, |node| node == now[0]).contains(&now[0]);
    assert!(!keeps_first(&now) && keeps_first(&now[..3]));
}

#[test]
fn a_dead_node_is_removed_even_if_its_copies_find_no_room() {
    let mut world = World::new(4, 1);
    (1..=3).for_each(|node| world.measure(node, 1_200, 0));
    world.kill(4);
    world
        .change_request(|change_request| change_request.remove = names(&[4]))
        .expect("it is lost anyway");
    world.pass_ms(20_000);
    assert!(matches!(
        world.group.cluster.phase(),
        Phase::Blocked(Obstacle::Full { .. })
    ));
}

/// One bucket has all its replicas in a data centre that is lost. The other buckets must still get a plan, and their
/// replicas back.
#[test]
fn a_bucket_without_a_place_does_not_keep_the_others_from_being_repaired() {
    let mut world = World::new(3, 1);
    let far = Member {
        dc: "dc2".into(),
        ..member(4)
    };
    world.group.apply(Command::Join(NodeId(4), far)).expect("it is new");
    world.settle();
    let bucket = Bucket::available(BucketId(0), "far", Conflict::Siblings);
    let create = world
        .group
        .cluster
        .to_create(bucket, Wanted::ByDc([("dc2".into(), 1)].into()));
    world.group.apply(create).expect("it has a node");
    world.kill(4);
    world
        .change_request(|change_request| change_request.remove = names(&[4]))
        .expect("it is lost anyway");
    world.liveness.away.clear();
    world.pass_ms(60_000);
    let cluster = &world.group.cluster;
    let holds = Vec::from_iter(cluster.shares().values().map(|share| share.holds));
    assert_eq!(holds, [16; 4], "the lost node is named by that bucket alone");
    assert_eq!(
        cluster.phase(),
        Phase::Blocked(Obstacle::TooFewNodes { wanted: 1, left: 0 })
    );
}

/// The first command sets the leaver's capacity to 0; the successor must inherit the one before, not get 1.
#[test]
fn a_successor_that_is_named_later_gets_the_capacity_that_the_leaver_had() {
    let mut world = World::new(4, 1);
    world
        .change_request(|change_request| change_request.capacity = [("n2".into(), 4)].into())
        .expect("a member");
    world.settle();
    world
        .change_request(|change_request| change_request.replace = [("n2".into(), None)].into())
        .expect("a member");
    world.join();
    world
        .change_request(|change_request| change_request.replace = [("n2".into(), Some("n5".into()))].into())
        .expect("members");
    assert_eq!(world.group.cluster.members[&NodeId(5)].capacity, 4);
}

#[test]
fn a_join_that_would_fill_a_disk_is_blocked_until_there_is_room() {
    let mut world = World::new(3, 1);
    world.join();
    (1..=3).for_each(|node| world.measure(node, 1_600, 0));
    world.pass_ms(3_000);
    world.measure(4, 0, 1_199);
    world.pass_ms(3_000);
    let full = Obstacle::Full {
        node: NodeId(4),
        bytes: 1_200,
        free: 1_199,
    };
    assert_eq!(world.group.cluster.phase(), Phase::Blocked(full));
    assert_eq!(world.change_request(|_| ()), Err(Objection::Obstacle(full)));
    world.measure(4, 0, 1_200);
    assert_eq!(world.settle(), [12; 4]);
}

#[test]
fn a_node_may_stop_only_if_the_others_make_every_quorum() {
    let mut world = World::new(3, 1);
    let ring = Ring::of(Arc::new(world.group.cluster.clone()));
    let verdict = |world: &World, node| {
        world
            .liveness
            .may_stop(&[NodeId(node)], &ring)
            .map_err(|needed| needed.unfit)
    };
    (1..=2).for_each(|node| world.measure(node, 0, 0));
    assert_eq!((verdict(&world, 1), verdict(&world, 3)), (Err(vec![NodeId(3)]), Ok(())));
    world.measure(3, 0, 0);
    assert_eq!(verdict(&world, 1), Ok(()));
    world.liveness.away.insert(NodeId(2));
    assert_eq!(verdict(&world, 1), Err(vec![NodeId(2)]));
}
