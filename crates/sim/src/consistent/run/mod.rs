//! The driver of a run with a consistent bucket, for any [`Workload`]. It advances the simulated world, checks Raft
//! after every step, and injects faults until their time is up.

pub(crate) mod at_rest;
mod faults;
pub(crate) mod rescue;
mod situations;
pub(crate) mod workload;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use torc_core::base::id::GroupId;
use torc_core::model::bucket::{Bucket, Splitting};

use crate::checkers::{Violation, damage};
use crate::consistent::checkers::feed_space::FeedSpaceChecker;
use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::history::call::Call;
use crate::consistent::run::faults::Trigger;
use crate::consistent::run::workload::Workload;
use crate::consistent::views::views;
use crate::faults::Faults;
use crate::report::Report;
use crate::rng::Rng;
use crate::setup::consistent::GroupPlan;
use crate::workloads::operator::Operator;
use crate::world::World;
use crate::world::events::{Alarm, Event};
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;
use crate::world::observations::Observation;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 42;
/// The stream for the sizes of the nodes' record tables.
const TABLES_STREAM: u64 = 43;
/// The time that the cluster has to come to rest after the last fault, in microseconds. It includes the time to find
/// lost nodes dead, and to remove them.
const REST_US_MAX: u64 = 200_000_000;
/// A run with more steps than this counts as not terminating.
const STEPS_MAX: u64 = 1_000_000;

/// The state of one run, which follows from its seed.
pub(crate) struct ConsistentRun<W> {
    pub world: World,
    pub clients: W,
    pub first_group: RaftChecker,
    other_groups: BTreeMap<GroupId, RaftChecker>,
    feed_space: FeedSpaceChecker,
    faults: Faults,
    operator: Operator,
    pub rng: Rng,
    /// Faults that are due, but strike only at a certain change in a Raft member, such as winning an election.
    ambushes: Vec<Trigger>,
    /// Until then no client calls and no fault strikes; see [`GroupPlan::idle_us`].
    idle_until_us: u64,
    /// When the last long absence of a host ends, in microseconds.
    absence_until_us: u64,
    /// False once a majority is lost, since the group is then founded again with another log.
    pub checks_raft: bool,
}

pub(crate) fn run_with<W: Workload>(
    plan: &GroupPlan,
    mut world: World,
    keeps_trace: bool,
    play: fn(&mut ConsistentRun<W>) -> Result<(), Violation>,
) -> Report {
    // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
    let until_us = world.setup.hostile_us;
    let mut tables = Rng::new(world.setup.seed, TABLES_STREAM);
    for host in &mut world.hosts {
        host.disk.page_records_max = plan.page_records_max;
        // A record table holds only what is pinned, or a few records, or some dozens, or all.
        host.disk.table_bytes_max = tables.pick(&[0, 2 << 10, 8 << 10, 1 << 20]);
    }
    let mut run = ConsistentRun {
        clients: W::begin(plan, &mut world),
        first_group: RaftChecker::new(world.setup.called_bucket()),
        faults: Faults::new(&mut world, until_us),
        operator: Operator::new(&mut world, until_us),
        rng: Rng::new(world.setup.seed, STREAM),
        ambushes: Vec::new(),
        idle_until_us: plan.idle_us,
        absence_until_us: 0,
        checks_raft: true,
        other_groups: BTreeMap::new(),
        feed_space: FeedSpaceChecker::default(),
        world,
    };
    let ended = catch_unwind(AssertUnwindSafe(|| play(&mut run)));
    let groups = (0..run.world.hosts.len()).map(|host| format!("host {host}: {:?}", views(host, &run.world)));
    let lines = run.clients.calls().iter().map(Call::to_string).chain(groups);
    let trace = keeps_trace.then(|| lines.collect::<Vec<_>>().join("\n"));
    Report::of(&run.world, ended, trace.into_iter().collect())
}

impl<W: Workload> ConsistentRun<W> {
    pub(crate) fn play(&mut self) -> Result<(), Violation> {
        if self.idle_until_us > 0 {
            self.let_group_times_diverge()?;
        }
        self.run_for(self.world.setup.hostile_us - self.world.now_us)?;
        self.stop_faults();
        let give_up_us = self.world.now_us + REST_US_MAX;
        loop {
            self.run_for(1_000_000)?;
            match self.judge() {
                Err(found) if ["rest", "expiry"].contains(&found.property) && self.world.now_us < give_up_us => {}
                verdict => return verdict,
            }
        }
    }

    /// Founds the groups, and then lets hours pass in which every second host is down and the others are paused. The
    /// clocks of the former are as far ahead when they go down, so they count no outage. Afterwards the groups' times
    /// may differ by hours, depending on whether each elects a restarted host or a paused one.
    fn let_group_times_diverge(&mut self) -> Result<(), Violation> {
        self.run_for(3_000_000)?;
        let lead_ms = ((self.idle_until_us - self.world.now_us) / 1_000).cast_signed();
        (self.world.hosts.iter_mut().step_by(2)).for_each(|host| host.clock.offset_ms += lead_ms);
        self.run_for(1_500_000)?;
        (self.world.hosts.iter_mut().step_by(2)).for_each(|host| host.clock.offset_ms -= lead_ms);
        let idle_us = self.idle_until_us - self.world.now_us;
        for host in 0..self.world.hosts.len() {
            match host % 2 {
                0 => self.world.kill(host, Death::Process, idle_us),
                _ => self.world.pause(host, idle_us),
            }
        }
        Ok(())
    }

    fn stop_faults(&mut self) {
        self.ambushes.clear();
        self.faults.stop(&mut self.world);
        (0..self.world.hosts.len()).for_each(|host| self.world.heal(host));
    }

    pub(crate) fn run_for(&mut self, us: u64) -> Result<(), Violation> {
        let until_us = self.world.now_us + us;
        self.check_effects()?;
        while let Some(alarm) = self.world.advance(until_us) {
            match alarm {
                Some(alarm @ (Alarm::Fault | Alarm::Ring | Alarm::Tend)) if self.world.now_us < self.idle_until_us => {
                    self.world.schedule(self.idle_until_us, Event::Outside(alarm));
                }
                Some(Alarm::Client(client, wait)) => self.clients.on_alarm(client, wait, &mut self.world),
                Some(Alarm::Fault) => self.on_fault(),
                Some(Alarm::Repair(index)) => self.faults.repair(index, &mut self.world),
                Some(Alarm::Ring) => self.change_ring(),
                Some(Alarm::Tend) => self.tend(),
                Some(Alarm::Redis(..) | Alarm::HotKeyWorkload(_) | Alarm::AbandonedKeys(..)) => {}
                Some(Alarm::Merging | Alarm::Gc) | None => {}
            }
            self.check_effects()?;
            if self.world.trace.steps() > STEPS_MAX {
                return Violation::new("bounds", format!("the run has taken {STEPS_MAX} steps and goes on"));
            }
        }
        Ok(())
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &RaftChecker> {
        [&self.first_group].into_iter().chain(self.other_groups.values())
    }

    fn groups_mut(&mut self) -> impl Iterator<Item = &mut RaftChecker> {
        [&mut self.first_group]
            .into_iter()
            .chain(self.other_groups.values_mut())
    }

    /// True for a group that a split was to add, but for which another was chosen: the cluster no longer lists it, and
    /// it has never committed an entry.
    fn was_replaced(&self, raft: &RaftChecker) -> bool {
        let mapped = self
            .world
            .ring
            .cluster()
            .all_groups_of(self.world.setup.called_bucket());
        raft.log.is_empty() && !mapped.contains(&raft.group())
    }

    /// True if the loss of a disk could cost some group its majority.
    fn is_harmed(&self) -> bool {
        let mut children = self.world.ring.cluster().splits().map(|(_, child, _)| child);
        let is_harmed = |raft: &RaftChecker| raft.harmed_at.is_some() && !self.was_replaced(raft);
        self.groups().any(is_harmed) || children.any(|child| !self.other_groups.contains_key(&child))
    }

    fn tend(&mut self) {
        self.operator.tend(&mut self.world);
        self.ask_for_groups();
        self.note_recoveries();
        self.note_situations();
    }

    /// Gives a bucket that has begun whole its groups, as `torc bucket set --groups` does, once that is due.
    fn ask_for_groups(&mut self) {
        let first_split = self.world.setup.group.as_ref().and_then(|plan| plan.first_split);
        let Some((_, groups)) = first_split.filter(|(at_us, _)| *at_us <= self.world.now_us) else {
            return;
        };
        let cluster = self.world.ring.cluster();
        let id = self.world.setup.called_bucket();
        let found = cluster
            .buckets()
            .find(|(bucket, _)| bucket.id == id && bucket.groups < groups);
        if let Some(((old, _), wanted)) = found.zip(cluster.wanted_by(id)) {
            let splitting = Splitting::AsSet;
            let command = cluster.to_adjust(
                Bucket {
                    groups,
                    splitting,
                    ..old.clone()
                },
                wanted.clone(),
            );
            self.operator.propose(command, &mut self.world);
        }
    }

    fn note_recoveries(&mut self) {
        let world = &self.world;
        let mut lost = world.standing(Standing::Gone).chain(world.standing(Standing::GivenUp));
        if self.checks_raft && lost.all(|host| world.is_removed(host)) {
            self.first_group.tend(world);
            self.other_groups.values_mut().for_each(|raft| raft.tend(world));
        }
    }

    /// Checks the effects of the last event.
    fn check_effects(&mut self) -> Result<(), Violation> {
        while let Some(host) = self.world.take_stepped() {
            self.feed_space.check(host, &mut self.world)?;
            if !self.checks_raft {
                continue;
            }
            let mut views = BTreeMap::from_iter(views(host, &self.world).into_iter().map(|view| (view.id, view)));
            for &group in views.keys().filter(|group| **group != self.first_group.group()) {
                self.other_groups
                    .entry(group)
                    .or_insert_with(|| self.first_group.sibling(group));
            }
            let mut changes = Vec::new();
            for raft in [&mut self.first_group]
                .into_iter()
                .chain(self.other_groups.values_mut())
            {
                // A node that has restarted may not know of this group yet.
                let view = views.remove(&raft.group());
                if view.is_some() || !self.world.setup.kind.is_split() {
                    let change = raft.check(host, view, &mut self.world)?;
                    changes.extend(change.map(|change| (raft.group(), change)));
                }
            }
            changes
                .into_iter()
                .for_each(|(group, (before, after))| self.on_change(host, group, before, after));
            self.interrupt_clearing(host);
        }
        for observation in std::mem::take(&mut self.world.observations) {
            match observation {
                Observation::Replied(request, outcome) => {
                    (self.clients).on_reply(request, &outcome, &mut self.first_group, &mut self.world)?;
                }
                Observation::HungUp(request) => self.clients.on_hung_up(request, &self.first_group, &mut self.world)?,
                Observation::Noticed(host, notice) => damage::check(host, &notice, &self.world)?,
                _ => {}
            }
        }
        Ok(())
    }
}
