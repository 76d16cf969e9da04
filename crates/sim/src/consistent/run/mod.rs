//! The driver of a run with a consistent bucket, for any [`Workload`]. It advances the world, checks Raft after every
//! step, and injects faults until their time is up.

pub(crate) mod at_rest;
mod faults;
pub(crate) mod rescue;
mod situations;
pub(crate) mod workload;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use torc_core::base::id::GroupId;

use crate::checkers::{Violation, damage};
use crate::consistent::checkers::feed_space::Shortages;
use crate::consistent::checkers::raft::Members;
use crate::consistent::history::call::Call;
use crate::consistent::run::faults::Moment;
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
use crate::world::observations::Happening;

const STREAM: u64 = 42;
/// The time that the group has to converge after the last fault, in microseconds.
const REST_US_MAX: u64 = 200_000_000;
/// A run with more steps than this counts as not terminating.
const STEPS_MAX: u64 = 1_000_000;

/// A seed being run.
pub(crate) struct Run<W> {
    pub world: World,
    pub clients: W,
    /// Of the bucket's first group.
    pub members: Members,
    /// Of its others.
    siblings: BTreeMap<GroupId, Members>,
    shortages: Shortages,
    faults: Faults,
    operator: Operator,
    pub rng: Rng,
    ambushes: Vec<Moment>,
    /// See [`GroupPlan::idle_us`].
    idle_until_us: u64,
    /// The last long absence ends then.
    absence_until_us: u64,
    /// False once a majority is lost: a rescue begins another log.
    pub checks_raft: bool,
}

pub(crate) fn run_with<W: Workload>(
    plan: &GroupPlan,
    mut world: World,
    tells_trace: bool,
    play: fn(&mut Run<W>) -> Result<(), Violation>,
) -> Report {
    let until_us = world.setup.hostile_us;
    world
        .hosts
        .iter_mut()
        .for_each(|host| host.disk.page_records_max = plan.page_records_max);
    let mut run = Run {
        clients: W::begin(plan, &mut world),
        members: Members::new(world.setup.called_bucket()),
        faults: Faults::new(&mut world, until_us),
        operator: Operator::new(&mut world, until_us),
        rng: Rng::new(world.setup.seed, STREAM),
        ambushes: Vec::new(),
        idle_until_us: plan.idle_us,
        absence_until_us: 0,
        checks_raft: true,
        siblings: BTreeMap::new(),
        shortages: Shortages::default(),
        world,
    };
    let ended = catch_unwind(AssertUnwindSafe(|| play(&mut run)));
    let groups = (0..run.world.hosts.len()).map(|host| format!("host {host}: {:?}", views(host, &run.world)));
    let lines = run.clients.calls().iter().map(Call::to_string).chain(groups);
    let trace = tells_trace.then(|| lines.collect::<Vec<_>>().join("\n"));
    Report::of(&run.world, ended, trace.into_iter().collect())
}

impl<W: Workload> Run<W> {
    pub(crate) fn play(&mut self) -> Result<(), Violation> {
        if self.idle_until_us > 0 {
            self.let_times_part()?;
        }
        self.go_on_for(self.world.setup.hostile_us - self.world.now_us)?;
        self.stop_faults();
        let give_up_us = self.world.now_us + REST_US_MAX;
        loop {
            self.go_on_for(1_000_000)?;
            match self.judge() {
                Err(found) if ["rest", "expiry"].contains(&found.property) && self.world.now_us < give_up_us => {}
                verdict => return verdict,
            }
        }
    }

    /// Founds the groups, and lets hours pass in which every other host is down. A group's time stands still there, so
    /// it goes on from one value or the other, as the next election turns out.
    fn let_times_part(&mut self) -> Result<(), Violation> {
        self.go_on_for(3_000_000)?;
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

    pub(crate) fn go_on_for(&mut self, us: u64) -> Result<(), Violation> {
        let until_us = self.world.now_us + us;
        self.look()?;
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
                Some(Alarm::Redis(..) | Alarm::HotKeyWorkload(_) | Alarm::Leaver(..) | Alarm::Gc) | None => {}
            }
            self.look()?;
            if self.world.trace.steps() > STEPS_MAX {
                return Violation::new("bounds", format!("the run has taken {STEPS_MAX} steps and goes on"));
            }
        }
        Ok(())
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = &Members> {
        [&self.members].into_iter().chain(self.siblings.values())
    }

    fn groups_mut(&mut self) -> impl Iterator<Item = &mut Members> {
        [&mut self.members].into_iter().chain(self.siblings.values_mut())
    }

    /// True for the child of a split that was reassigned: it has left the map, and has never committed an entry.
    fn was_replaced(&self, members: &Members) -> bool {
        let mapped = self
            .world
            .ring
            .cluster()
            .all_groups_of(self.world.setup.called_bucket());
        members.log.is_empty() && !mapped.contains(&members.group())
    }

    /// True if the loss of a disk could cost some group its majority.
    fn is_harmed(&self) -> bool {
        let mut children = self.world.ring.cluster().splits().map(|(_, child, _)| child);
        let is_harmed = |members: &Members| members.harmed_at.is_some() && !self.was_replaced(members);
        self.groups().any(is_harmed) || children.any(|child| !self.siblings.contains_key(&child))
    }

    fn tend(&mut self) {
        self.operator.tend(&mut self.world);
        self.note_recoveries();
        self.look_for_situations();
    }

    fn note_recoveries(&mut self) {
        let world = &self.world;
        let mut lost = world.standing(Standing::Gone).chain(world.standing(Standing::GivenUp));
        if self.checks_raft && lost.all(|host| world.is_removed(host)) {
            self.members.tend(world);
            self.siblings.values_mut().for_each(|members| members.tend(world));
        }
    }

    /// Checks the effects of the last event.
    fn look(&mut self) -> Result<(), Violation> {
        while let Some(host) = self.world.take_stepped() {
            self.shortages.check(host, &mut self.world)?;
            if !self.checks_raft {
                continue;
            }
            let mut views = BTreeMap::from_iter(views(host, &self.world).into_iter().map(|view| (view.id, view)));
            for &group in views.keys().filter(|group| **group != self.members.group()) {
                self.siblings
                    .entry(group)
                    .or_insert_with(|| self.members.sibling(group));
            }
            let mut changes = Vec::new();
            for members in [&mut self.members].into_iter().chain(self.siblings.values_mut()) {
                // A node that has restarted may know an older map.
                let view = views.remove(&members.group());
                if view.is_some() || !self.world.setup.kind.is_split() {
                    let change = members.check(host, view, &mut self.world)?;
                    changes.extend(change.map(|change| (members.group(), change)));
                }
            }
            changes
                .into_iter()
                .for_each(|(group, (before, after))| self.on_change(host, group, before, after));
            self.interrupt_clearing(host);
        }
        for happening in std::mem::take(&mut self.world.happenings) {
            match happening {
                Happening::Replied(request, outcome) => {
                    (self.clients).on_reply(request, &outcome, &mut self.members, &mut self.world)?;
                }
                Happening::HungUp(request) => self.clients.on_hung_up(request, &self.members, &mut self.world)?,
                Happening::Noticed(host, notice) => damage::check(host, &notice, &self.world)?,
                _ => {}
            }
        }
        Ok(())
    }
}
