//! The simulated operator changes the ring (members, buckets, and the places of replicas) while clients work and faults
//! strike. It also does what a cluster can't do alone: it removes lost nodes, and *rescues* (founds again) the
//! cluster's Raft group if that has lost its majority.
//!
//! Leaves, removals, new capacities and rescues are the core's orders, as at a server. Its other commands stand for a
//! planner's, or for requests that nobody repeats: each is proposed once, and many get lost. The *calm* is the time
//! after the faults have stopped. A *planner* runs on the leader, and decides which replicas move.

use torc_core::base::id::NodeId;
use torc_core::base::time::Time;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Command, Copies, Obstacle, Part, PartId, Phase, Planner, Replicas};
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::model::quorum::QuorumSize;
use torc_core::orders::{RescueEvent, RescueOrder, RescuePlanning};
use torc_core::protocol::effect::Input;

use crate::coverage::Situation;
use crate::excuses::Excuse;
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::ring_changes::{Action, RingPlan};
use crate::workloads::live_removal::{LiveRemoval, RemovalProgress};
use crate::workloads::member_orders::MemberOrders;
use crate::workloads::orders::{Progress, Running};
use crate::workloads::scratch;
use crate::world::World;
use crate::world::events::{Alarm, Event};
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;

/// A separate random stream, so that it shifts no other draws.
const STREAM: u64 = 32;
/// How often the operator and the planners look at the cluster, in microseconds.
const TEND_US: u64 = 250_000;
/// Shortest and longest time between two actions while clients rest, in microseconds: tombstone GC needs minutes
/// without a change.
const REST_GAP_US: (u64, u64) = (20_000_000, 300_000_000);

/// How long the host is away that [`Operator::catch`] stops, in microseconds: longer than tombstone GC takes.
const CAUGHT_US: u64 = 230_000_000;

/// How long a node that was removed or given up may go on running in the calm, in microseconds.
const RETURN_US: u64 = 10_000_000;

#[derive(Debug)]
pub(crate) struct Operator {
    /// The cluster can bear the loss of a node now.
    pub may_lose: bool,
    rng: Rng,
    /// By host.
    planners: Vec<Planner>,
    orders: MemberOrders,
    /// The removal of the host that was given up.
    removal: Option<LiveRemoval>,
    /// The friend of the last host that was given up.
    friend: Friend,
    /// The operator begins no rescue while it waits for another.
    rescue: Option<OpenRescue>,
    /// [`Self::catch`] has struck, which it does once in a run.
    has_caught: bool,
    /// No action is done before then.
    idle_until_us: u64,
    until_us: u64,
}

/// The one peer that reaches a host again while that is being removed, and that hears late of the removal.
#[derive(Clone, Copy, Debug, Default)]
struct Friend {
    host: usize,
    /// How much later the cluster group's messages reach it, in microseconds.
    late_us: u64,
    /// It stays that late until then, so that no later message brings it the news sooner.
    late_until_us: u64,
}

#[derive(Debug)]
enum OpenRescue {
    Planning(Running<RescuePlanning>),
    Agreed(Running<RescueOrder>),
}

impl Operator {
    /// An operator that begins soon, and wants the cluster at rest from `until_us` on.
    #[must_use]
    pub(crate) fn new(world: &mut World, until_us: u64) -> Self {
        let begins_us = world.setup.ring.as_ref().map_or(until_us, |plan| plan.gap_us.1);
        world.schedule(begins_us, Event::Outside(Alarm::Ring));
        world.schedule(begins_us, Event::Outside(Alarm::Tend));
        Self {
            rng: Rng::new(world.setup.seed, STREAM),
            planners: world.hosts.iter().map(|_| Planner::default()).collect(),
            orders: MemberOrders::default(),
            removal: None,
            friend: Friend::default(),
            rescue: None,
            has_caught: false,
            may_lose: true,
            idle_until_us: 0,
            until_us,
        }
    }

    /// Does the next action.
    pub(crate) fn change_ring(&mut self, world: &mut World) {
        let Some(plan) = world.setup.ring.clone() else {
            return;
        };
        if world.now_us >= self.until_us {
            return;
        }
        for host in 0..world.hosts.len() {
            let is_late = self.rng.percent(35) && !leads(host, world);
            world.hosts[host].hears_late_us = u64::from(is_late) * self.rng.below(plan.late_us_max);
        }
        self.delay_friend(world);
        if world.now_us >= self.idle_until_us
            && let Some(command) = self.draw(&plan, world)
        {
            self.propose(command, world);
        }
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        let (low, high) = if world.now_us < world.setup.hostile_us {
            plan.gap_us
        } else {
            REST_GAP_US
        };
        world.schedule(world.now_us + self.rng.between(low, high), Event::Outside(Alarm::Ring));
    }

    /// Partitions move once more, in the calm.
    pub(crate) fn move_again(&mut self, world: &mut World) {
        let command = self.plan(Self::moved, world);
        self.propose(command, world);
    }

    fn draw(&mut self, plan: &RingPlan, world: &mut World) -> Option<Command> {
        let host = self.rng.index(world.hosts.len());
        let expected = world.ring.epoch().number;
        match self.rng.pick(&plan.actions) {
            Action::Reorder => return Some(self.plan(Self::reordered, world)),
            Action::Move => return Some(self.plan(Self::moved, world)),
            Action::Abort => return Some(Command::CallOff { expected }),
            Action::Bucket => return Some(scratch::make_or_drop(&mut self.rng, world)),
            Action::Resize => {
                let bucket = world.setup.buckets[self.rng.index(world.setup.buckets.len())].id;
                let bucket = if world.setup.kind.has_tables() {
                    TABLES_BUCKET_ID
                } else {
                    bucket
                };
                return world
                    .ring
                    .cluster()
                    .to_resize(bucket, Wanted::Copies(self.rng.between(copies_min(world), 5) as u8));
            }
            Action::Join => {
                let spare = world.standing(Standing::Spare).next()?;
                world.add(spare);
            }
            Action::Leave if self.may_go(host, world) => {
                let asked = self.pick_running(world)?;
                self.orders.leave(asked, world.hosts[host].id, world);
            }
            Action::Lose | Action::GiveUp if !self.may_lose => {}
            // The ring after the next rescue could have a lower version than one that only this host knows, and the
            // checkers follow the highest.
            Action::Lose | Action::GiveUp if world.is_rescued && !world.is_ring_known_beside(host) => {
                world.coverage.excuse(Excuse::RescuerSpared);
            }
            Action::Lose if self.may_go(host, world) => world.destroy(host),
            Action::GiveUp if self.may_go(host, world) && is_never_alone(plan, world) => self.give_up(host, world),
            Action::Leave | Action::Lose | Action::GiveUp => {}
        }
        None
    }

    /// True if a host may leave or be lost: another running member must stay. Small clusters seldom lose a node, or
    /// most runs would end with a single one.
    fn may_go(&mut self, host: usize, world: &World) -> bool {
        let holds = |host: &usize| {
            world
                .ring
                .member(world.hosts[*host].id)
                .is_some_and(|member| member.capacity > 0)
        };
        let holders: Vec<usize> = world.standing(Standing::Wanted).filter(holds).collect();
        let is_spared = holders.len() <= 3 && (self.rng.percent(85) || copies_min(world) > 1);
        let others = holders
            .iter()
            .filter(|other| **other != host && world.hosts[**other].node.is_some());
        holders.contains(&host) && others.count() > 0 && !is_spared && world.standing(Standing::GivenUp).count() == 0
    }

    /// Cuts a host off, to be removed while it still runs. Only its link to one friend comes back with the removal.
    fn give_up(&mut self, host: usize, world: &mut World) {
        world.trace.event(world.now_us, host, || "is given up".into());
        world.hosts[host].standing = Standing::GivenUp;
        self.friend = Friend {
            host: self.rng.index(world.hosts.len()),
            late_us: self.rng.below(5_000_000),
            late_until_us: 0,
        };
        for peer in (0..world.hosts.len()).filter(|peer| ![host, self.friend.host].contains(peer)) {
            world.network.sever(host, peer);
        }
        self.removal = Some(LiveRemoval::begin(host, world));
    }

    fn advance_removal(&mut self, world: &mut World) {
        match self.removal.as_mut().map(|removal| removal.advance(world)) {
            // Nothing would end a delay that begins in the calm.
            Some(RemovalProgress::Reconnected) if world.now_us < self.until_us => {
                self.friend.late_until_us = world.now_us + self.friend.late_us;
                self.delay_friend(world);
            }
            Some(RemovalProgress::Removed) => self.removal = None,
            Some(RemovalProgress::Reconnected | RemovalProgress::Waiting) | None => {}
        }
    }

    fn delay_friend(&self, world: &mut World) {
        if world.now_us < self.friend.late_until_us {
            world.hosts[self.friend.host].hears_late_us = self.friend.late_us;
        }
    }

    /// Switches off the hosts that were given up. The cluster group may have no majority without such a host, and may
    /// be rescued only once that is gone for good.
    fn switch_off_given_up(&mut self, world: &mut World) {
        for host in Vec::from_iter(world.standing(Standing::GivenUp)) {
            world.destroy(host);
        }
        self.removal = None;
        world.end_isolation();
    }

    /// A plan for about half of the partitions.
    fn plan(&mut self, goal_of: fn(&mut Self, &Part, &World) -> Option<Copies>, world: &World) -> Command {
        let mut goals = Vec::new();
        for (placement, placed) in world.ring.cluster().placements() {
            for (partition, part) in world.ring.partitions().all().zip(&placed.parts) {
                if part.change.is_none() && self.rng.percent(50) {
                    goals.extend(goal_of(self, part, world).map(|goal| (PartId { placement, partition }, goal)));
                }
            }
        }
        let expected = world.ring.epoch().number;
        Command::Plan { expected, goals }
    }

    fn reordered(&mut self, part: &Part, _: &World) -> Option<Copies> {
        let mut replicas = part.replicas.clone();
        let fallbacks = part.fallbacks.clone();
        let first = self.rng.index(replicas.len());
        replicas[..=first].rotate_right(1);
        part.goal.is_none().then_some(Copies { replicas, fallbacks })
    }

    fn moved(&mut self, part: &Part, world: &World) -> Option<Copies> {
        let is_free = |node: &NodeId| !part.replicas.contains(node) && !part.former.contains(node);
        let mut free: Replicas = world
            .ring
            .members()
            .iter()
            .map(|member| member.id)
            .filter(is_free)
            .collect();
        let first = self.rng.index(free.len().max(1));
        free.rotate_left(first);
        let mut replicas = part.replicas.clone();
        replicas[self.rng.index(part.replicas.len())] = free.pop()?;
        if !free.is_empty() && self.rng.percent(20) {
            replicas[0] = free.remove(0);
        }
        free.truncate(replicas.len());
        Some(Copies {
            replicas,
            fallbacks: free,
        })
    }

    fn pick_running(&mut self, world: &World) -> Option<usize> {
        let running: Vec<usize> = (0..world.hosts.len())
            .filter(|host| world.hosts[*host].node.is_some())
            .collect();
        (!running.is_empty()).then(|| self.rng.pick(&running))
    }

    pub(crate) fn propose(&mut self, command: Command, world: &mut World) {
        if let Some(host) = self.pick_running(world) {
            world.step(host, Input::Propose(Box::new(command)));
        }
    }

    /// Asks a host for the plan of a rescue, if the operator would agree to what the host offers now.
    fn begin_rescue(&mut self, host: usize, world: &mut World) {
        let node = if self.rescue.is_none() {
            world.hosts[host].node.as_ref()
        } else {
            None
        };
        if let Some(Ok(lost)) = node.map(|node| node.rescue_plan())
            && agrees_to_rescue(host, &lost, world)
        {
            self.rescue = OpenRescue::Planning(Running::new(host, RescuePlanning::default(), world)).advance(world);
        }
    }

    /// The periodic work: advances the orders, uses the scratch bucket, sometimes rescues the cluster, runs the
    /// planners and removes lost nodes.
    pub(crate) fn tend(&mut self, world: &mut World) {
        world.schedule(world.now_us + TEND_US, Event::Outside(Alarm::Tend));
        self.orders.advance(world);
        self.rescue = self.rescue.take().and_then(|open| open.advance(world));
        if world.now_us < world.setup.hostile_us {
            scratch::ask(&mut self.rng, world);
            self.catch(world);
        }
        if self.rng.percent(25) {
            let host = self.rng.index(world.hosts.len());
            self.begin_rescue(host, world);
        }
        if !world.setup.has_planner() {
            return;
        }
        world.dial();
        (0..world.hosts.len()).for_each(|host| self.run_planner(host, world));
        self.repair(world);
        self.advance_removal(world);
        if is_removed_node_reached(world) {
            world.coverage.met.insert(Situation::RemovedNodeReached);
        }
    }

    /// Sets a trap for tombstone GC. Shortly before clients delete their keys, a host that is no replica of what it
    /// holds goes away for minutes. Or its disk is copied, and restored once the tombstones are collected.
    fn catch(&mut self, world: &mut World) {
        if self.has_caught || world.setup.tombstone_gc.is_none() || world.now_us < world.setup.hostile_us / 2 {
            return;
        }
        let holds_for_others = |host: &usize| {
            let disk = &world.hosts[*host].disk;
            disk.hints() > 0 || disk.all_names().iter().any(|name| !world.takes_writes(*host, name))
        };
        let Some(host) = world.standing(Standing::Wanted).find(holds_for_others) else {
            return;
        };
        self.has_caught = true;
        if self.rng.percent(60) || world.hosts.iter().any(|host| host.has_old_disk) {
            self.idle_until_us = world.now_us + CAUGHT_US;
            world.kill(host, Death::Process, CAUGHT_US);
        } else {
            world.setup.restored = host;
            world.hosts[host].copy = Some(world.hosts[host].disk.copy());
        }
    }

    fn run_planner(&mut self, host: usize, world: &mut World) {
        let this = &world.hosts[host];
        let node = if leads(host, world) && !this.is_paused {
            this.node.as_ref()
        } else {
            None
        };
        let Some(node) = node else {
            self.planners[host] = Planner::default();
            return;
        };
        let now = Time(world.now_us);
        let task = self.planners[host].check(now, node.ring().cluster(), &node.liveness_view());
        if let Some(command) = task.and_then(|task| task.work()) {
            world.step(host, Input::Propose(Box::new(command)));
        }
    }

    /// Lost nodes are removed. In the calm, removed ones are switched off, and a change that can't end is taken back.
    fn repair(&mut self, world: &mut World) {
        let is_return_over = world.now_us > self.until_us + RETURN_US;
        if is_return_over {
            self.switch_off_given_up(world);
        }
        let lost = world.standing(Standing::Gone).chain(world.standing(Standing::GivenUp));
        if let Some(host) = lost.filter(|host| !world.is_removed(*host)).min() {
            if self.rng.percent(25) {
                self.remove(host, world);
            }
            return;
        }
        if world.now_us < self.until_us {
            return;
        }
        for host in 0..world.hosts.len() {
            if is_return_over && world.is_removed(host) && world.hosts[host].standing != Standing::Gone {
                world.destroy(host);
            }
        }
        let is_stuck = matches!(
            world.ring.cluster().phase(),
            Phase::Aborted | Phase::Blocked(Obstacle::TooFewNodes { .. })
        );
        if is_stuck
            && self.rng.percent(25)
            && let Some(asked) = self.pick_running(world)
        {
            self.orders.reset_capacities(asked, world);
        }
    }

    /// Orders the removal of a host's node at a random host.
    fn remove(&mut self, host: usize, world: &mut World) {
        let Some(asked) = self.pick_running(world) else {
            return;
        };
        match self.removal.as_mut().filter(|removal| removal.host == host) {
            Some(removal) => removal.order_at(asked, world),
            None => self.orders.remove(asked, world.hosts[host].id, world),
        }
    }
}

impl OpenRescue {
    /// Runs the rescue until it waits; `None` once it is over. The operator agrees to no loss in a bucket here.
    fn advance(self, world: &mut World) -> Option<Self> {
        match self {
            Self::Planning(mut planning) => {
                let lost = match planning.poll(world) {
                    Progress::Waiting => return Some(Self::Planning(planning)),
                    Progress::Reported(plan) => plan.lost.ok()?,
                    Progress::Died => return None,
                };
                let host = planning.host;
                if !agrees_to_rescue(host, &lost, world) {
                    return None;
                }
                world
                    .trace
                    .event(world.now_us, host, || format!("rescues the group without {lost:?}"));
                // The order founds the group in its first step, which follows at once.
                world.is_rescued = true;
                let order = RescueOrder::new(Some(lost), Vec::new());
                Self::Agreed(Running::new(host, order, world)).advance(world)
            }
            Self::Agreed(mut order) => loop {
                match order.poll(world) {
                    Progress::Waiting => return Some(Self::Agreed(order)),
                    Progress::Reported(RescueEvent::Ended(_)) | Progress::Died => return None,
                    Progress::Reported(_) => {}
                }
            },
        }
    }
}

/// True if a host that was given up runs although it was removed, and some peer would still ask it.
fn is_removed_node_reached(world: &World) -> bool {
    let mut removed = world.standing(Standing::GivenUp).filter(|host| world.is_removed(*host));
    removed.any(|host| {
        let mut nodes = world.hosts.iter().filter_map(|other| other.node.as_ref());
        (world.running_id(host)).is_some_and(|id| nodes.any(|peer| peer.id() != id && peer.is_reachable(id)))
    })
}

/// The fewest replicas that a bucket may be given. Nobody can repair the only copy of a record, so runs that damage
/// records keep at least two.
fn copies_min(world: &World) -> u64 {
    if world.setup.keeps_three_voters() {
        return 3;
    }
    1 + u64::from(world.setup.faults.contains(&FaultKind::BitFlip))
}

fn leads(host: usize, world: &World) -> bool {
    world.hosts[host]
        .node
        .as_ref()
        .is_some_and(|node| node.group().is_leading())
}

/// True if no node is a quorum alone. One that was removed without knowing it would answer and acknowledge for itself.
fn is_never_alone(plan: &RingPlan, world: &World) -> bool {
    let mut buckets = world.setup.buckets.iter();
    let stay = world.ring.members().len() > 2 && !plan.actions.contains(&Action::Resize);
    stay && buckets.all(|bucket| world.ring.copies(bucket.id) > 1 && ![bucket.r, bucket.w].contains(&QuorumSize::One))
}

/// True if the operator agrees that a host rescues the cluster group without these members: only after a disk was lost,
/// and if they are all gone for good.
fn agrees_to_rescue(host: usize, lost: &[NodeId], world: &World) -> bool {
    // As the docs say, the operator does not repeat a rescue at a node that has yet to hear of it.
    let is_behind = world
        .cluster_at(host)
        .is_some_and(|known| known.epoch() < world.ring.epoch().number);
    if world.is_rescued && is_behind && world.is_ring_known_beside(host) {
        world.coverage.excuse(Excuse::RescueNotRepeated);
        return false;
    }
    let is_gone = |node: &NodeId| world.hosts[world.index_of(*node)].standing == Standing::Gone;
    world.has_lost_disk && !world.hosts[host].is_paused && !world.is_removed(host) && lost.iter().all(is_gone)
}
