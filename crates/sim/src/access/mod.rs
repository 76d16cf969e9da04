//! Simulation of access control. While faults strike (the *hostile* phase), an operator takes an unencrypted cluster to
//! TLS node by node, *secures* it (gives it a certificate authority, so that it may have users), changes its users, and
//! removes and wipes nodes. Then the faults stop, and the cluster must end up secured, with the same users everywhere.
//!
//! Some runs begin with one node, which must secure its cluster without the operator.

mod checkers;
mod clients;
mod machines;
mod requests;
mod secrets;

use std::mem::take;
use std::panic::{AssertUnwindSafe, catch_unwind};

use torc_core::protocol::effect::Notice;

use crate::access::checkers::dismissal;
use crate::access::checkers::revocation::Revocation;
use crate::access::checkers::secrecy::Secrecy;
use crate::access::checkers::users::{self, Users};
use crate::access::machines::Machines;
use crate::access::requests::Requests;
use crate::checkers::Violation;
use crate::faults::Faults;
use crate::report::Report;
use crate::rng::Rng;
use crate::setup::access::AccessPlan;
use crate::world::World;
use crate::world::events::{Alarm, Event};
use crate::world::observations::Observation;

/// The number of this module's random stream, which keeps its draws independent of all others.
const STREAM: u64 = 91;
/// How often hosts dial and advance their orders, in microseconds.
const TEND_US: u64 = 250_000;
/// The time by which all peers have noticed a restart, in microseconds.
const NOTICED_US: u64 = 2_500_000;
/// The time that the cluster has to come to rest after the last fault, in microseconds.
const REST_US_MAX: u64 = 200_000_000;

/// A seed being run.
struct AccessRun {
    world: World,
    plan: AccessPlan,
    rng: Rng,
    faults: Faults,
    machines: Machines,
    requests: Requests,
    secrecy: Secrecy,
    revocation: Revocation,
    users: Users,
    /// The operator makes no request before this time, in microseconds.
    waits_until_us: u64,
}

pub(crate) fn run(plan: AccessPlan, mut world: World) -> Report {
    let seed = world.setup.seed;
    let until_us = world.setup.hostile_us;
    for alarm in [Alarm::Ring, Alarm::Tend] {
        world.schedule(TEND_US, Event::Outside(alarm));
    }
    let mut run = AccessRun {
        plan,
        rng: Rng::new(seed, STREAM),
        faults: Faults::new(&mut world, until_us),
        machines: Machines::new(seed),
        requests: Requests::new(seed),
        secrecy: Secrecy::default(),
        revocation: Revocation::default(),
        users: Users::default(),
        waits_until_us: 0,
        world,
    };
    let ended = catch_unwind(AssertUnwindSafe(|| run.play()));
    Report::of(&run.world, ended, Vec::new())
}

impl AccessRun {
    fn play(&mut self) -> Result<(), Violation> {
        self.run_for(self.world.setup.hostile_us)?;
        self.faults.stop(&mut self.world);
        (0..self.world.hosts.len()).for_each(|host| self.world.heal(host));
        let give_up_us = self.world.now_us + REST_US_MAX;
        loop {
            let host = self.rng.index(self.world.hosts.len());
            self.machines.advance(host, &mut self.world);
            if !self.world.ring.cluster().is_secured() && self.world.now_us >= self.waits_until_us {
                self.requests.ask(host, &mut self.world)?;
            }
            self.run_for(1_000_000)?;
            let verdict = if self.machines.is_removing() {
                Violation::new("removal", "the removal of a node that is cut off does not end".into())
            } else if self.world.is_upgrading() {
                Violation::new("rest", "the upgrade has not ended".into())
            } else {
                dismissal::check(&self.world).and_then(|()| users::check_rest(&self.world))
            };
            if verdict.is_ok() || self.world.now_us >= give_up_us {
                return verdict;
            }
        }
    }

    fn run_for(&mut self, us: u64) -> Result<(), Violation> {
        let until_us = self.world.now_us + us;
        self.check_effects()?;
        while let Some(alarm) = self.world.advance(until_us) {
            let is_hostile = self.world.now_us < self.world.setup.hostile_us;
            match alarm {
                Some(Alarm::Fault) if is_hostile => self.strike(),
                Some(Alarm::Ring) if is_hostile => self.act()?,
                Some(Alarm::Repair(index)) => self.faults.repair(index, &mut self.world),
                Some(Alarm::Tend) => self.tend()?,
                Some(_) | None => {}
            }
            self.check_effects()?;
        }
        Ok(())
    }

    fn wake(&mut self, alarm: Alarm, (low, high): (u64, u64)) {
        let at = self.world.now_us + self.rng.between(low, high);
        self.world.schedule(at, Event::Outside(alarm));
    }

    fn strike(&mut self) {
        let kind = self.rng.pick(&self.world.setup.faults);
        let host = self.rng.index(self.world.hosts.len());
        let down_us = self.rng.log_between(5_000, 10_000_000);
        self.faults.inflict(kind, host, down_us, &mut self.world);
        self.wake(Alarm::Fault, self.world.setup.fault_gap_us);
    }

    /// True from the first order to secure the cluster until every member knows that it is secured.
    fn is_securing(&self) -> bool {
        let mut hosts = self
            .world
            .ring
            .members()
            .iter()
            .map(|member| self.world.index_of(member.id));
        let knows = |host| self.world.cluster_at(host).is_some_and(|cluster| cluster.is_secured());
        self.requests.has_begun() && !hosts.all(knows)
    }

    /// Takes the operator's next action.
    fn act(&mut self) -> Result<(), Violation> {
        let is_securing = self.is_securing();
        let host = self.rng.index(self.world.hosts.len());
        let world = &mut self.world;
        match self.rng.below(100) {
            0..25 => self.machines.advance(host, world),
            25..29 if self.plan.has_late_downgrades => self.machines.go_back(host, world),
            25..29 if !is_securing => {
                self.machines.go_back(host, world);
                self.waits_until_us = world.now_us + NOTICED_US;
            }
            29..33 => self.machines.remove(host, world),
            33..35 => self.machines.wipe(host, world),
            35..50 => self.requests.duplicate(host, world),
            50.. if world.now_us >= self.waits_until_us => self.requests.ask(host, world)?,
            _ => {}
        }
        self.wake(Alarm::Ring, (1_000, self.plan.gap_us_max));
        Ok(())
    }

    /// The periodic work: hosts dial missing peers and advance their orders, and a client sends a batch.
    fn tend(&mut self) -> Result<(), Violation> {
        self.wake(Alarm::Tend, (TEND_US, TEND_US));
        for host in 0..self.world.hosts.len() {
            self.world.call_missing(host, self.rng.percent(25));
        }
        self.machines.tend(&mut self.world);
        for host in 0..self.world.hosts.len() {
            self.requests.advance(host, &mut self.world)?;
            self.requests.secure_alone(host, &mut self.world)?;
        }
        clients::send_batch(self.requests.drawn, &mut self.rng, &self.world)
    }

    /// Checks the effects of the last event.
    fn check_effects(&mut self) -> Result<(), Violation> {
        for observation in take(&mut self.world.observations) {
            if let Observation::Noticed(host, Notice::Decided { .. }) = observation {
                self.requests.advance(host, &mut self.world)?;
            }
        }
        for sent in take(&mut self.world.handshakes().sent) {
            self.secrecy.on_sent(&sent);
        }
        for host in take(&mut self.world.handshakes().admitted) {
            self.revocation.on_new_disk(host);
        }
        while let Some(host) = self.world.take_stepped() {
            let Some(cluster) = self.world.cluster_at(host) else {
                continue;
            };
            if self.secrecy.on_state((host, self.world.hosts[host].boot), cluster) {
                let access = cluster.access().map(|access| &**access);
                self.revocation.check(host, access)?;
                self.users.check(host, access)?;
            }
        }
        self.secrecy.check()
    }
}
