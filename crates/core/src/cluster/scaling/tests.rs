//! Tests of the autoscaler together with the planner, with partitions that move at once.

use std::sync::Arc;

use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::cluster::scaling::{Action, Limits, Order, Scaler, ScalingMode, State, Times};
use crate::cluster::tests::histories::next_steps;
use crate::cluster::{Arrival, Cluster, Command, LivenessView, Member, Planner, PlannerTask};
use crate::gossip::member::Usage;
use crate::model::bucket::Bucket;

struct World {
    cluster: Cluster,
    planner: Planner,
    liveness: LivenessView,
    /// The autoscalers of two nodes.
    scalers: [Scaler; 2],
    leader: usize,
    now: Time,
    /// Free space on the disk of each node, which holds a megabyte.
    free_bytes: u64,
    executor_fails: bool,
    orders: Vec<Order>,
}

fn scaler(mode: ScalingMode, now: Time) -> Scaler {
    let times = Times {
        grow_after_ms: 18_000,
        rest_ms: 30_000,
        shrink_after_ms: 60_000,
    };
    Scaler::new(
        mode,
        Limits {
            times,
            ..Limits::new(1, 9)
        },
        now,
    )
}

impl World {
    fn new(mode: ScalingMode, names: &[&str]) -> Self {
        let members = names.iter().map(|name| Member::named(name)).collect();
        Self {
            cluster: Cluster::found(7, 16, members, Bucket::initial()),
            planner: Planner::default(),
            liveness: LivenessView::default(),
            scalers: [(); 2].map(|()| scaler(mode, Time(0))),
            leader: 0,
            now: Time(0),
            free_bytes: 1 << 30,
            executor_fails: false,
            orders: Vec::new(),
        }
    }

    fn apply(&mut self, command: Command) {
        self.cluster
            .apply(self.cluster.epoch() + 1, command)
            .expect("it is sound");
    }

    fn join(&mut self, member: &Member) {
        let Arrival::New(join) = self.cluster.admit(member) else {
            panic!("it is not new")
        };
        self.apply(join);
    }

    /// `load` is in percent of what one node can do.
    fn pass(&mut self, seconds: u64, load: usize) {
        for _ in 0..seconds {
            self.now = self.now.plus_ms(1_000);
            let busy_percent = (load / self.cluster.members().count()).min(100) as u8;
            let usage = Usage {
                busy_percent,
                data_bytes: 1 << 20,
                free_bytes: self.free_bytes,
                is_ready: true,
                ..Usage::default()
            };
            self.liveness.usage = self.cluster.members().map(|(id, _)| (id, usage)).collect();
            while let Some(step) = next_steps(&self.cluster).pop() {
                self.apply(step);
            }
            let task = self
                .planner
                .check(self.now, &Arc::new(self.cluster.clone()), &self.liveness);
            task.and_then(PlannerTask::work)
                .into_iter()
                .for_each(|command| self.apply(command));
            (0..2).for_each(|at| self.check(at));
        }
    }

    fn check(&mut self, at: usize) {
        match self.scalers[at].check(self.now, at == self.leader, &self.cluster, &self.liveness) {
            Some(Action::Propose(command)) => self.apply(command),
            Some(Action::Drain(change_request)) => {
                if let Ok(preview) = change_request.preview(&self.cluster, &self.liveness) {
                    self.apply(preview.command);
                }
            }
            Some(Action::Execute(order)) => {
                assert!(
                    order.nodes >= self.cluster.members().count(),
                    "{order:?} stops a member"
                );
                if !self.executor_fails {
                    self.scalers[at].on_executed(&order);
                }
                self.orders.push(order);
            }
            None => {}
        }
    }

    fn ordered(&self) -> Vec<usize> {
        self.orders.iter().map(|order| order.nodes).collect()
    }

    fn state(&self) -> State {
        self.scalers[self.leader].state()
    }
}

const THREE: [&str; 3] = ["t-0", "t-1", "t-2"];

#[test]
fn nothing_moves_until_all_ordered_nodes_have_come_and_a_new_leader_orders_the_same() {
    let mut world = World::new(ScalingMode::Apply, &THREE);
    world.pass(40, 240);
    world.join(&Member::named("t-3"));
    world.leader = 1;
    world.scalers[1] = scaler(ScalingMode::Apply, world.now);
    world.pass(100, 240);
    assert_eq!((world.ordered(), world.state()), (vec![5, 5], State::Changing(5)));
    assert_eq!(world.cluster.shares()[&NodeId(4)].holds, 0);
    world.join(&Member::named("t-4"));
    world.pass(200, 240);
    assert_eq!((world.ordered(), world.state()), (vec![5, 5], State::Watching));
}

/// The leader may be among those that go. Three stay, although `min` is 1: the buckets have three replicas.
#[test]
fn the_highest_ordinals_are_drained_and_then_named_by_the_next_leader() {
    for has_restarted in [false, true] {
        let mut world = World::new(ScalingMode::Apply, &["t-10", "t-9", "t-0", "t-1", "t-2"]);
        world.pass(61, 10);
        assert_eq!((world.ordered(), world.state()), (vec![5], State::Changing(3)));
        world.leader = usize::MAX;
        world.pass(10, 10);
        if has_restarted {
            world.scalers[1] = scaler(ScalingMode::Apply, world.now);
        }
        world.leader = 1;
        world.pass(200, 10);
        assert_eq!(world.ordered(), [5, 3]);
        assert_eq!(world.orders[1].members, THREE.map(Arc::from).into());
        assert_eq!(world.orders[1].removed.len(), if has_restarted { 0 } else { 2 });
    }
}

#[test]
fn an_order_is_repeated_until_it_is_taken_and_taken_back_if_nobody_comes() {
    let mut world = World::new(ScalingMode::Apply, &THREE);
    world.executor_fails = true;
    world.pass(50, 240);
    world.executor_fails = false;
    world.pass(400, 150);
    assert_eq!(world.ordered(), [5, 5, 5, 3]);
}

#[test]
fn nothing_is_done_while_a_node_is_away_or_after_an_abort() {
    let mut world = World::new(ScalingMode::Apply, &THREE);
    world.liveness.away.insert(NodeId(2));
    world.pass(100, 240);
    assert_eq!((world.ordered(), world.state()), (vec![], State::Missing(NodeId(2))));
    world.liveness.away.clear();
    world.pass(40, 240);
    world.apply(Command::CallOff {
        expected: world.cluster.epoch(),
    });
    world.pass(400, 300);
    assert_eq!(world.ordered(), [5]);
}

#[test]
fn in_mode_propose_and_over_two_data_centres_the_number_is_only_told() {
    for (mode, dc) in [(ScalingMode::Propose, "dc1"), (ScalingMode::Apply, "dc2")] {
        let mut world = World::new(mode, &THREE);
        world.join(&Member {
            dc: dc.into(),
            ..Member::named("t-3")
        });
        world.pass(100, 320);
        assert_eq!((world.ordered(), world.state()), (vec![], State::Proposing(7)));
    }
}

#[test]
fn a_leader_that_was_paused_gives_no_order_at_once() {
    let mut world = World::new(ScalingMode::Apply, &THREE);
    world.pass(20, 150);
    world.now = world.now.plus_ms(30_000);
    world.pass(2, 150);
    assert_eq!(world.orders, []);
    world.pass(2, 150);
    assert_eq!(world.ordered(), [3]);
}

#[test]
fn no_node_leaves_if_the_others_lack_room() {
    let mut world = World::new(ScalingMode::Apply, &["a", "b", "c", "d"]);
    world.free_bytes = 0;
    world.pass(100, 10);
    assert!(world.cluster.is_settled());
    assert_eq!(world.ordered(), [4]);
}

/// Otherwise the autoscaler would wait for the ring to settle, which only more nodes can bring about.
#[test]
fn a_change_that_waits_for_disk_space_does_not_keep_the_cluster_from_growing() {
    let mut world = World::new(ScalingMode::Apply, &THREE);
    world.free_bytes = 0;
    world.join(&Member::named("t-3"));
    world.pass(100, 10);
    assert_eq!(world.state(), State::Hot(NodeId(4)));
    world.pass(40, 400);
    assert_eq!(world.ordered(), [4, 8]);
}
