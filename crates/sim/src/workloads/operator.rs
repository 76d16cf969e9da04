//! The simulated operator changes the ring (members, buckets, and the places of replicas) while clients work and faults
//! strike. It also does what a cluster can't do alone: it removes lost nodes, and *rescues* (founds again) the
//! cluster's Raft group if that has lost its majority.
//!
//! Leaves, removals and rescues are the core's orders, as at a server. Its other commands stand for a planner's, or for
//! requests that nobody repeats: each is proposed once, and many get lost. The *calm* is the time after the faults have
//! stopped. A *planner* runs on the leader, and decides which replicas move.

use std::collections::BTreeMap;

use torc_core::base::id::NodeId;
use torc_core::base::time::Time;
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{ChangeRequest, Command, Copies, Objection, Obstacle, Part, PartId, Phase, Planner, Replicas};
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_core::model::quorum::QuorumSize;
use torc_core::orders::{ChangeEvent, ChangeOrder, RescueEvent, RescueOrder, RescuePlanning};
use torc_core::protocol::effect::Input;

use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::setup::ring_changes::{Action, RingPlan};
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

/// How long a removed node may go on running in the calm, in microseconds.
const RETURN_US: u64 = 10_000_000;

#[derive(Debug)]
pub(crate) struct Operator {
    /// The cluster can bear the loss of a node now.
    pub may_lose: bool,
    rng: Rng,
    /// By host.
    planners: Vec<Planner>,
    /// The leave or removal that each host is working on.
    departures: BTreeMap<usize, OpenDeparture>,
    /// The operator begins no rescue while it waits for another.
    rescue: Option<OpenRescue>,
    /// [`Self::catch`] has struck, which it does once in a run.
    has_caught: bool,
    /// No action is done before then.
    idle_until_us: u64,
    until_us: u64,
}

/// How a member goes.
#[derive(Clone, Copy, Debug)]
enum Departure {
    /// It hands over its replicas, unless the cluster has changed since the operator saw this epoch.
    Leave { seen: u64 },
    /// It is lost, and is removed at once.
    Remove,
}

#[derive(Debug)]
struct OpenDeparture {
    member: NodeId,
    departure: Departure,
    request: ChangeRequest,
    order: Running<ChangeOrder>,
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
            departures: BTreeMap::new(),
            rescue: None,
            has_caught: false,
            may_lose: true,
            idle_until_us: 0,
            until_us,
        }
    }

    /// Does the next action.
    pub(crate) fn change_ring(&mut self, world: &mut World) {
        let Some(plan) = world.setup.ring.clone().filter(|_| world.now_us < self.until_us) else {
            return;
        };
        for host in 0..world.hosts.len() {
            let is_late = self.rng.percent(35) && !leads(host, world);
            world.hosts[host].hears_late_us = u64::from(is_late) * self.rng.below(plan.late_us_max);
        }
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
                // Half of the leaves skip the order's checks, as one does that races with another change.
                if expected.is_multiple_of(2) {
                    return Some(change_request(vec![(world.hosts[host].id, 0)], world));
                }
                self.order_departure(world.hosts[host].id, Departure::Leave { seen: expected }, world);
            }
            Action::Lose | Action::GiveUp if !self.may_lose => {}
            // The ring after the next rescue could have a lower version than one that only this host knows, and the
            // checkers follow the highest.
            Action::Lose if world.is_rescued && !world.is_ring_known_beside(host) => {}
            Action::Lose if self.may_go(host, world) => world.destroy(host),
            Action::GiveUp if self.may_go(host, world) && is_never_alone(plan, world) => self.cut_off(host, world),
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

    /// Cuts a host off, to be removed while it still runs. One peer may still reach it, and hears late of its removal.
    fn cut_off(&mut self, host: usize, world: &mut World) {
        world
            .trace
            .event(world.now_us, host, || "is cut off and given up".into());
        world.hosts[host].standing = Standing::GivenUp;
        let friend = self.rng.index(world.hosts.len());
        world.hosts[friend].hears_late_us = self.rng.below(5_000_000);
        for peer in (0..world.hosts.len()).filter(|peer| ![host, friend].contains(peer)) {
            world.network.sever(host, peer);
            world.disconnect(host, peer);
        }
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
        let (mut replicas, fallbacks) = (part.replicas.clone(), part.fallbacks.clone());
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

    fn propose(&mut self, command: Command, world: &mut World) {
        if let Some(host) = self.pick_running(world) {
            world.step(host, Input::Propose(Box::new(command)));
        }
    }

    /// Gives a random host the order of `torc cluster leave` or `torc cluster remove`, unless it has one already.
    fn order_departure(&mut self, member: NodeId, departure: Departure, world: &mut World) {
        let host = self
            .pick_running(world)
            .filter(|host| !self.departures.contains_key(host));
        let name = world.ring.cluster().member(member).map(|known| known.name.to_string());
        let Some((host, name)) = host.zip(name) else {
            return;
        };
        let mut request = ChangeRequest::default();
        match departure {
            Departure::Leave { .. } => request.leave.push(name),
            Departure::Remove => request.remove.push(name),
        }
        let order = Running::new(host, ChangeOrder::of_members(request.clone()), world);
        let mut open = OpenDeparture {
            member,
            departure,
            request,
            order,
        };
        if open.advance(world) {
            self.departures.insert(host, open);
        }
    }

    /// Asks a host for the plan of a rescue, if the operator would agree to what the host offers now.
    fn begin_rescue(&mut self, host: usize, world: &mut World) {
        let node = world.hosts[host].node.as_ref().filter(|_| self.rescue.is_none());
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
        self.departures.retain(|_, open| open.advance(world));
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
        let Some(node) = this.node.as_ref().filter(|_| leads(host, world) && !this.is_paused) else {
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
            if world.is_removed(host)
                && world.hosts[host].standing != Standing::Gone
                && world.now_us > self.until_us + RETURN_US
            {
                world.destroy(host);
            }
        }
        let is_stuck = matches!(
            world.ring.cluster().phase(),
            Phase::Aborted | Phase::Blocked(Obstacle::TooFewNodes { .. })
        );
        if is_stuck && self.rng.percent(25) {
            let capacities = world.ring.members().iter().map(|member| (member.id, 1)).collect();
            self.propose(change_request(capacities, world), world);
        }
    }

    fn remove(&mut self, host: usize, world: &mut World) {
        let member = world.hosts[host].id;
        if world.hosts[host].standing == Standing::Gone {
            self.order_departure(member, Departure::Remove, world);
        } else {
            // No order removes a node that a peer still reaches. This command stands for one that was built while the
            // node seemed dead.
            self.propose(Command::Remove(member), world);
        }
    }
}

impl OpenDeparture {
    /// Runs the order until it waits. False once it is over.
    fn advance(&mut self, world: &mut World) -> bool {
        loop {
            match self.order.poll(world) {
                Progress::Waiting => return true,
                Progress::Reported(ChangeEvent::Build) => match self.build(world) {
                    Some(command) => self.order.on_built(command, world),
                    None => return false,
                },
                Progress::Reported(ChangeEvent::Ended(_)) | Progress::Died => return false,
            }
        }
    }

    fn build(&self, world: &World) -> Option<Command> {
        // The operator has judged a leave by the members of that epoch, and they may be fewer now.
        if let Departure::Leave { seen } = self.departure {
            world.ring.cluster().expect(seen).ok()?;
        }
        let node = world.hosts[self.order.host].node.as_ref()?;
        let preview = self.request.preview(node.ring().cluster(), &node.liveness_view());
        match (preview, self.departure) {
            (Ok(preview), _) => Some(preview.command),
            // No wait ends this objection, as when no member would be left to hold data. An operator would add a node
            // first, but the run may have no spare host, and must come to rest.
            (Err(Objection::Refused(_)), Departure::Remove) => Some(Command::Remove(self.member)),
            (Err(_), _) => None,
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

fn change_request(capacities: Vec<(NodeId, u32)>, world: &World) -> Command {
    Command::ChangeRequest {
        expected: world.ring.epoch().number,
        capacities,
        removed: Vec::new(),
        awaited: 0,
    }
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
        return false;
    }
    let is_gone = |node: &NodeId| world.hosts[world.index_of(*node)].standing == Standing::Gone;
    world.has_lost_disk && !world.hosts[host].is_paused && !world.is_removed(host) && lost.iter().all(is_gone)
}
