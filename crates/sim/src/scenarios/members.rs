//! Scenarios in which members come and go. A *move* copies a partition's replica from a *source* node to a *target*,
//! towards a *goal*: the replicas that the partition is to have. The *voters* form the Raft group that decides on
//! moves.

use torc_core::base::features;
use torc_core::base::time::Time;
use torc_core::cluster::scaling::{Action, Limits, Scaler, ScalingMode, Times};
use torc_core::cluster::{Arrival, Command, Member, Planner, PlannerTask, Stage};
use torc_core::gossip::member::Usage;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::protocol::effect::Input;

use crate::scenarios::fixture::{A, B, Fixture, SOURCE, TARGET, VOTERS, goal, id};

/// A replica is removed while it is paused, so its connections are still open, and its partition has not changed yet.
/// When it resumes, its copy must count for no quorum, and its process must end.
pub(crate) fn a_removed_node_returns(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.keep_news_from(&[SOURCE]);
    fixture.world.pause(SOURCE, 200_000);
    fixture.decide(|_| Command::Remove(id(SOURCE)));
    fixture.pass_ms(200);
    let outcome = fixture.ask(SOURCE, fixture.to_write(Some("v"), Quorum), &[B]);
    assert!(
        !matches!(outcome, Some(Outcome::Written(_))),
        "its copy counts for no quorum"
    );
    fixture.world.dial();
    fixture.until(|fixture| fixture.world.hosts[SOURCE].node.is_none());
}

/// The operator first asks for a rescue (founding the voters' group again) at a survivor with outdated news, which
/// names a replica that has deleted its copy since. The value must survive.
pub(crate) fn the_voters_are_lost_while_a_replica_leaves(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A]);
    fixture.put(A, "v", All, &[]);
    fixture.keep_news_from(&[B]);
    fixture.move_to(&[SOURCE]);
    fixture.decide(goal(&[TARGET], &[]));
    fixture.until_known(Stage::Leaving, &[TARGET]);
    VOTERS.for_each(|voter| fixture.world.destroy(voter));
    for _ in 0..2 {
        fixture.pass_ms(15_000);
        assert_eq!(fixture.get(TARGET, All, &[]), ["v"]);
        fixture.world.step(B, Input::Rescue(VOTERS.map(id).collect()));
        fixture.keep_news_from(&[]);
    }
    fixture.come_to_rest();
    assert_eq!(fixture.get(B, All, &[]), ["v"]);
}

/// A node has the snapshot of a rescue, and no message from the new leader yet. It must offer no second rescue, or two
/// groups would decide.
pub(crate) fn a_node_hears_of_a_rescue_and_of_no_leader(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A]);
    VOTERS.for_each(|voter| fixture.world.destroy(voter));
    fixture.pass_ms(15_000);
    assert!(fixture.node(B).rescue_plan().is_ok());
    fixture.keep_news_from(&[B]);
    fixture.world.step(A, Input::Rescue(VOTERS.map(id).collect()));
    fixture.pass_ms(100);
    let snapshot = fixture.node(A).snapshot();
    fixture.world.step(B, Input::Snapshot(Box::new(snapshot)));
    fixture.pass_ms(100);
    assert!(fixture.node(B).ring().cluster().was_removed(id(0)));
    assert!(fixture.node(B).rescue_plan().is_err());
}

/// Lost messages have made the failure detector patient, and then both peers are lost. The operator can remove them
/// only once the survivor calls them dead, which must not take minutes.
pub(crate) fn a_survivor_has_had_a_bad_network(seed: u64) {
    let mut fixture = Fixture::founded(seed, 3, 3);
    fixture.world.network.plan.loss = 700;
    fixture.pass_ms(60_000);
    fixture.world.network.calm();
    fixture.until(|fixture| fixture.node(0).liveness_view().away.is_empty());
    (1..3).for_each(|host| fixture.world.destroy(host));
    fixture.pass_ms(120_000);
    assert_eq!(fixture.node(0).liveness_view().dead.len(), 2);
}

/// The source is lost, so the target has the last copy. No abort of the move, long absence of the target or other plan
/// may make the target delete it.
pub(crate) fn the_only_replica_is_removed_in_a_move(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.put(SOURCE, "v", All, &[]);
    fixture.decide(goal(&[TARGET], &[]));
    fixture.until(|fixture| fixture.world.believed(TARGET, &fixture.name()).is_some());
    fixture.kill(TARGET);
    fixture.lose(SOURCE);
    let node = id(TARGET);
    fixture.propose(|expected| Command::Spare { expected, node });
    fixture.decide(|expected| Command::CallOff { expected });
    fixture.decide(|expected| Command::ChangeRequest {
        expected,
        capacities: vec![(node, 0)],
        removed: Vec::new(),
        awaited: 0,
    });
    fixture.replan();
    fixture.start(TARGET);
    fixture.come_to_rest();
    assert_eq!(fixture.get(A, All, &[]), ["v"]);
}

/// The goal must outlast the removal of one of its two targets, or the other target would delete the last copy.
pub(crate) fn all_replicas_and_a_target_are_removed(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, SOURCE]);
    fixture.put(SOURCE, "v", All, &[]);
    fixture.kill(B);
    fixture.decide(goal(&[B, TARGET], &[]));
    fixture.until(|fixture| fixture.world.believed(TARGET, &fixture.name()).is_some());
    fixture.kill(TARGET);
    [B, A, SOURCE].into_iter().for_each(|host| fixture.world.destroy(host));
    fixture.decide(|expected| Command::ChangeRequest {
        expected,
        capacities: Vec::new(),
        removed: [B, A, SOURCE].map(id).to_vec(),
        awaited: 0,
    });
    fixture.start(TARGET);
    fixture.come_to_rest();
    assert_eq!(fixture.get(TARGET, All, &[]), ["v"]);
}

/// A *fallback* keeps the only copy of an acknowledged write, as a *hint* for the lost replica. If the new goal
/// dismissed the fallback at once, the fallback would find no living replica, and drop that write.
pub(crate) fn the_only_replica_is_removed_while_a_hint_waits(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    fixture.is_strict = false;
    fixture.decide(goal(&[SOURCE], &[A]));
    fixture.kill(SOURCE);
    fixture.put(A, "v", One, &[]);
    fixture.lose(SOURCE);
    fixture.keep_news_from(&[TARGET]);
    fixture.decide(goal(&[TARGET], &[B]));
    fixture.pass_ms(3_000);
    fixture.keep_news_from(&[]);
    fixture.come_to_rest();
    assert_eq!(fixture.get(TARGET, All, &[]), ["v"]);
}

/// The fallback with the only copy of a write was dismissed before the replica was lost, and the last plan has left the
/// partition out. The fallback must keep its hint, and must not block the plan that makes it the replica.
pub(crate) fn a_dismissed_fallback_has_the_last_hint_and_no_successor(seed: u64) {
    let mut fixture = Fixture::new(seed, &[SOURCE]);
    let successor = if seed.is_multiple_of(2) { TARGET } else { A };
    fixture.is_strict = false;
    fixture.decide(goal(&[SOURCE], &[A]));
    fixture.kill(SOURCE);
    fixture.put(A, "v", One, &[]);
    fixture.decide(goal(&[SOURCE], &[]));
    fixture.lose(SOURCE);
    fixture.decide(|expected| Command::Plan {
        expected,
        goals: Vec::new(),
    });
    fixture.pass_ms(15_000);
    fixture.decide(goal(&[successor], &[]));
    fixture.come_to_rest();
    fixture.pass_ms(3_000);
    assert_eq!(fixture.get(successor, All, &[]), ["v"]);
}

/// The two nodes ask different members at the same moment, and then ask again. One must be admitted, and the other
/// refused.
pub(crate) fn two_nodes_join_under_one_name(seed: u64) {
    let mut fixture = Fixture::founded(seed, 3, 3);
    let ask = |fixture: &Fixture, host: usize| {
        let address = format!("machine{host}").into();
        let member = Member {
            address,
            features: features::ALL,
            ..Member::named("n4")
        };
        fixture.world.cluster_at(host).expect("it runs").admit(&member)
    };
    for host in [1, 2] {
        let Arrival::New(command) = ask(&fixture, host) else {
            panic!("the name is free")
        };
        fixture.world.step(host, Input::Propose(Box::new(command)));
    }
    fixture.pass_ms(1_000);
    let answers = [1, 2].map(|host| ask(&fixture, host));
    let is_one_refused = answers.iter().any(|answer| matches!(answer, Arrival::Refused(_)));
    assert!(
        is_one_refused && answers.contains(&Arrival::Known(id(3))),
        "{answers:?}"
    );
}

/// The autoscaler and the planner, as the cluster group's leader runs them. Nothing may make it remove a node.
pub(super) struct Autoscaler {
    scaler: Scaler,
    planner: Planner,
}

impl Autoscaler {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            scaler: Scaler::new(ScalingMode::Apply, limits, Time(0)),
            planner: Planner::default(),
        }
    }

    pub(super) fn check(&mut self, fixture: &mut Fixture) {
        let now = Time(fixture.world.now_us);
        let leader = fixture.node(0);
        let cluster = leader.ring().cluster();
        let liveness = leader.liveness_view();
        let mut command = self.planner.check(now, cluster, &liveness).and_then(PlannerTask::work);
        match self.scaler.check(now, leader.group().is_leading(), cluster, &liveness) {
            Some(Action::Propose(change_request)) => command = Some(change_request),
            Some(Action::Execute(order)) => {
                (0..order.nodes).for_each(|host| fixture.world.add(host));
                self.scaler.on_executed(&order);
            }
            Some(Action::Drain(change_request)) => panic!("it flaps at {now:?}: {change_request:?}"),
            None => {}
        }
        if let Some(command) = command {
            fixture.propose(|_| command);
        }
        fixture.world.dial();
    }
}

/// Three nodes would be 80 % and 30 % busy in turns. The leader learns that by gossip. The cluster must grow to five
/// nodes, and not shrink in between.
pub(crate) fn the_load_swings_across_the_thresholds(seed: u64) {
    let mut fixture = Fixture::founded(seed, 3, 3);
    let times = Times {
        grow_after_ms: 6_000,
        rest_ms: 20_000,
        shrink_after_ms: 60_000,
    };
    let mut autoscaler = Autoscaler::new(Limits {
        times,
        ..Limits::new(3, 5)
    });
    for second in 0..200 {
        let busy_percent = [240, 90][second / 20 % 2] / fixture.world.ring.members().len() as u8;
        for node in fixture.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
            node.set_usage(Usage {
                busy_percent,
                is_ready: true,
                ..Usage::default()
            });
        }
        autoscaler.check(&mut fixture);
        fixture.pass_ms(1_000);
    }
    assert!(fixture.cluster().is_settled() && fixture.world.ring.members().len() == 5);
}
