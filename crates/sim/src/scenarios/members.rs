//! Scenarios in which members come and go.

use torc_core::base::time::Time;
use torc_core::cluster::scaling::{Action, Limits, Scaler, ScalingMode, Times};
use torc_core::cluster::{Arrival, Chore, Command, Member, Planner, Stage};
use torc_core::gossip::member::Usage;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::protocol::effect::Input;

use crate::scenarios::fixture::{A, B, SOURCE, Set, TARGET, VOTERS, goal, id};

/// It was paused, so its connections are open, and its partition has not changed yet.
pub(crate) fn a_removed_node_returns(seed: u64) {
    let mut set = Set::new(seed, &[A, B, SOURCE]);
    set.keep_news_from(&[SOURCE]);
    set.world.pause(SOURCE, 200_000);
    set.decide(|_| Command::Remove(id(SOURCE)));
    set.pass_ms(200);
    let outcome = set.ask(SOURCE, set.to_write(Some("v"), Quorum), &[B]);
    assert!(
        !matches!(outcome, Some(Outcome::Written(_))),
        "its copy counts for no quorum"
    );
    set.world.dial();
    set.until(|set| set.world.hosts[SOURCE].node.is_none());
}

/// The operator first asks a survivor whose ring names a replica that has cleaned up since.
pub(crate) fn the_voters_are_lost_while_a_replica_leaves(seed: u64) {
    let mut set = Set::new(seed, &[A]);
    set.put(A, "v", All, &[]);
    set.keep_news_from(&[B]);
    set.move_to(&[SOURCE]);
    set.decide(goal(&[TARGET], &[]));
    set.until_known(Stage::Leaving, &[TARGET]);
    VOTERS.for_each(|voter| set.world.destroy(voter));
    for _ in 0..2 {
        set.pass_ms(15_000);
        assert_eq!(set.get(TARGET, All, &[]), ["v"]);
        set.world.step(B, Input::Rescue(VOTERS.map(id).collect()));
        set.keep_news_from(&[]);
    }
    set.come_to_rest();
    assert_eq!(set.get(B, All, &[]), ["v"]);
}

/// No abort, long absence of the target or other plan may make the target clean up the last copy.
pub(crate) fn the_only_replica_is_removed_in_a_move(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.put(SOURCE, "v", All, &[]);
    set.decide(goal(&[TARGET], &[]));
    set.until(|set| set.world.believed(TARGET, &set.name()).is_some());
    set.kill(TARGET);
    set.lose(SOURCE);
    let node = id(TARGET);
    set.propose(|expected| Command::Spare { expected, node });
    set.decide(|expected| Command::CallOff { expected });
    set.decide(|expected| Command::ChangeRequest {
        expected,
        capacities: vec![(node, 0)],
        removed: Vec::new(),
        awaited: 0,
    });
    set.replan();
    set.start(TARGET);
    set.come_to_rest();
    assert_eq!(set.get(A, All, &[]), ["v"]);
}

/// If the goal became void, the other target would clean up the last copy.
pub(crate) fn all_replicas_and_a_target_are_removed(seed: u64) {
    let mut set = Set::new(seed, &[A, SOURCE]);
    set.put(SOURCE, "v", All, &[]);
    set.kill(B);
    set.decide(goal(&[B, TARGET], &[]));
    set.until(|set| set.world.believed(TARGET, &set.name()).is_some());
    set.kill(TARGET);
    [B, A, SOURCE].into_iter().for_each(|host| set.world.destroy(host));
    set.decide(|expected| Command::ChangeRequest {
        expected,
        capacities: Vec::new(),
        removed: [B, A, SOURCE].map(id).to_vec(),
        awaited: 0,
    });
    set.start(TARGET);
    set.come_to_rest();
    assert_eq!(set.get(TARGET, All, &[]), ["v"]);
}

/// If the plan dismissed the fallback, it would find no living replica, and drop an acknowledged write.
pub(crate) fn the_only_replica_is_removed_while_a_hint_waits(seed: u64) {
    let mut set = Set::new(seed, &[SOURCE]);
    set.is_strict = false;
    set.decide(goal(&[SOURCE], &[A]));
    set.kill(SOURCE);
    set.put(A, "v", One, &[]);
    set.lose(SOURCE);
    set.keep_news_from(&[TARGET]);
    set.decide(goal(&[TARGET], &[B]));
    set.pass_ms(3_000);
    set.keep_news_from(&[]);
    set.come_to_rest();
    assert_eq!(set.get(TARGET, All, &[]), ["v"]);
}

/// Each asks another member at the same moment, and asks again.
pub(crate) fn two_nodes_join_under_one_name(seed: u64) {
    let mut set = Set::founded(seed, 3, 3);
    let ask = |set: &Set, host: usize| {
        let address = format!("machine{host}").into();
        let member = Member {
            address,
            features: torc_core::base::features::FEED,
            ..Member::named("n4")
        };
        set.world.cluster_at(host).expect("it runs").admit(&member)
    };
    for host in [1, 2] {
        let Arrival::New(command) = ask(&set, host) else {
            panic!("the name is free")
        };
        set.world.step(host, Input::Propose(Box::new(command)));
    }
    set.pass_ms(1_000);
    let answers = [1, 2].map(|host| ask(&set, host));
    let is_one_refused = answers.iter().any(|answer| matches!(answer, Arrival::Refused(_)));
    assert!(
        is_one_refused && answers.contains(&Arrival::Known(id(3))),
        "{answers:?}"
    );
}

/// Three nodes would be 80 % and 30 % busy in turns. The leader learns that by gossip, and runs the autoscaler and the
/// planner.
pub(crate) fn the_load_swings_across_the_thresholds(seed: u64) {
    let mut set = Set::founded(seed, 3, 3);
    let times = Times {
        grow_after_ms: 6_000,
        rest_ms: 20_000,
        shrink_after_ms: 60_000,
    };
    let mut scaler = Scaler::new(
        ScalingMode::Apply,
        Limits {
            times,
            ..Limits::new(3, 5)
        },
        Time(0),
    );
    let mut planner = Planner::default();
    for second in 0..200 {
        let busy_percent = [240, 90][second / 20 % 2] / set.world.ring.members().len() as u8;
        for node in set.world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
            node.set_usage(Usage {
                busy_percent,
                is_ready: true,
                ..Usage::default()
            });
        }
        let (now, leader) = (
            Time(set.world.now_us),
            set.world.hosts[0].node.as_ref().expect("it runs"),
        );
        let (cluster, survey) = (leader.ring().cluster(), leader.survey());
        let mut command = planner.look(now, cluster, &survey).and_then(Chore::work);
        match scaler.look(now, leader.group().is_leading(), cluster, &survey) {
            Some(Action::Propose(change_request)) => command = Some(change_request),
            Some(Action::Execute(order)) => {
                (0..order.nodes).for_each(|host| set.world.add(host));
                scaler.on_executed(&order);
            }
            Some(Action::Drain(change_request)) => panic!("it flaps after {second} s: {change_request:?}"),
            None => {}
        }
        if let Some(command) = command {
            set.propose(|_| command);
        }
        set.world.dial();
        set.pass_ms(1_000);
    }
    assert!(set.cluster().is_settled() && set.world.ring.members().len() == 5);
}
