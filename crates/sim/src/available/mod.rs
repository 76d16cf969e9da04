//! Simulation of available (Dynamo-style) buckets. In the *hostile* phase clients work while faults strike. Then the
//! faults stop, and the cluster comes to *rest*: all nodes are ready, and no partition moves. Every key is read at all
//! replicas, and the checkers give their verdict.

mod cluster_group;
mod final_reads;
mod merging;
mod observations;
mod tombstone_gc;

use std::panic::{AssertUnwindSafe, catch_unwind};

use torc_core::base::id::RequestId;
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;
use torc_core::protocol::work::Work;

use crate::checkers::dots::Dots;
use crate::checkers::quorums::StrictRead;
use crate::checkers::reading_first::Stamps;
use crate::checkers::shares::ShareSteps;
use crate::checkers::{
    Violation, bounds, clearing, convergence, durability, expiry, hints, liveness, moving, outcomes, request_ids,
    resurrection, scrubbing,
};
use crate::faults::Faults;
use crate::history::History;
use crate::history::puts::WriteFate;
use crate::history::reads::Shown;
use crate::report::Report;
use crate::rng::Rng;
use crate::workloads::abandoned_keys::AbandonedKeys;
use crate::workloads::hot_key::HotKeyWorkload;
use crate::workloads::key_value::KeyValueClients;
use crate::workloads::merging::MergingClients;
use crate::workloads::operator::Operator;
use crate::workloads::redis::RedisClients;
use crate::world::World;
use crate::world::events::{Alarm, Event};
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;

/// The random stream for proposals to the cluster's Raft group. It is separate, so that it shifts no other draws.
const DECISIONS_STREAM: u64 = 33;
/// A node trusts its clock again this long after its peers' clocks have come right, in microseconds.
const CLOCKS_SETTLE_US: u64 = 45_000_000;
/// How long anti-entropy is given to make replicas equal, in microseconds: rounds begin every five seconds.
const HEAL_US_MAX: u64 = 60_000_000;
/// How often the replicas are compared meanwhile, in microseconds.
const ROUND_US: u64 = 1_000_000;
/// How long the cluster may take to end all rebuilds and moves, in microseconds.
const REBUILD_US_MAX: u64 = 400_000_000;
/// A run with more steps than this counts as not terminating.
const STEPS_MAX: u64 = 3_000_000;

/// Plays a run with available buckets. With `keeps_trace`, the report has every key's puts as text.
pub(crate) fn run(world: World, keeps_trace: bool) -> Report {
    let mut run = AvailableRun::new(world);
    let ended = catch_unwind(AssertUnwindSafe(|| run.play()));
    let merged = &run.merging.history;
    let traces = match merged.keys.len() {
        _ if !keeps_trace => Vec::new(),
        0 => Vec::from_iter((0..run.history.keys.len()).map(|key| run.history.trace_of(key))),
        keys => Vec::from_iter((0..keys).map(|key| merged.trace_of(key))),
    };
    Report::of(&run.world, ended, traces)
}

/// A seed being run.
struct AvailableRun {
    world: World,
    history: History,
    clients: KeyValueClients,
    redis: RedisClients,
    hot_key: HotKeyWorkload,
    abandoned_keys: AbandonedKeys,
    merging: MergingClients,
    faults: Faults,
    dots: Dots,
    share_steps: ShareSteps,
    stamps: Stamps,
    operator: Operator,
    decisions_rng: Rng,
    /// The last entry of the cluster group that each host has been seen to know.
    decisions_known: Vec<u64>,
    hostile_us: u64,
    /// The long absences, which begin halfway through the hostile phase, have begun.
    is_half_over: bool,
    /// The last answer that no special workload has claimed. The final reads find theirs here.
    last_reply: Option<(RequestId, Outcome)>,
}

impl AvailableRun {
    fn new(mut world: World) -> Self {
        let mut history = History::new(&world);
        let hostile_us = world.setup.hostile_us;
        let faulty_us = world.setup.tombstone_gc.as_ref().map_or(0, |plan| plan.faulty_us);
        if let Some(plan) = &world.setup.tombstone_gc {
            let at = plan.every_us;
            world.schedule(at, Event::Outside(Alarm::Gc));
        }
        // A run about merging has no other clients.
        let others_us = if world.setup.merging.is_some() { 0 } else { hostile_us };
        Self {
            operator: Operator::new(&mut world, hostile_us + faulty_us),
            decisions_rng: Rng::new(world.setup.seed, DECISIONS_STREAM),
            decisions_known: vec![0; world.hosts.len()],
            clients: KeyValueClients::new(&mut world, &history, others_us),
            redis: RedisClients::new(&mut world, others_us),
            hot_key: HotKeyWorkload::new(&mut world, others_us),
            abandoned_keys: AbandonedKeys::new(&mut world, others_us),
            merging: MergingClients::new(&mut history, &mut world, hostile_us + faulty_us),
            faults: Faults::new(&mut world, hostile_us + faulty_us),
            world,
            history,
            dots: Dots::default(),
            share_steps: ShareSteps::default(),
            stamps: Stamps::default(),
            hostile_us,
            is_half_over: false,
            last_reply: None,
        }
    }

    fn play(&mut self) -> Result<(), Violation> {
        self.run_until(self.hostile_us)?;
        if self.world.setup.pauses_anti_entropy {
            (0..self.world.hosts.len()).for_each(|host| self.world.pause_work(host, Work::AntiEntropy, false));
        }
        // Clients rest, with an occasional fault, for as long as tombstone GC takes.
        let faulty_us = self.world.setup.tombstone_gc.as_ref().map_or(0, |plan| plan.faulty_us);
        self.run_for(faulty_us)?;
        self.calm()?;
        self.agree()?;
        self.heal_unread()?;
        if self.world.setup.tombstone_gc.is_some() {
            self.gc_in_calm()?;
        }
        self.rest()?;
        self.scrub_everything()?;
        let shown = self.read_everything()?;
        // Tombstone GC goes on at rest, and a commit of it may be under way just now.
        if self.world.setup.tombstone_gc.is_some() && bounds::check_rest(&self.world).is_err() {
            self.run_for(100_000)?;
        }
        if self.world.setup.merging.is_some() {
            self.judge_rest()?;
            return self.judge_merging();
        }
        self.judge(&shown)?;
        self.check_listings(shown)
    }

    /// Leaves the cluster alone for minutes, so that a deleted value that would come back by itself has the time to.
    fn rest(&mut self) -> Result<(), Violation> {
        self.run_for(self.world.setup.rest_us)?;
        self.become_whole()?;
        self.heal_unread()
    }

    /// Runs the world until a time.
    fn run_until(&mut self, until_us: u64) -> Result<(), Violation> {
        while let Some(alarm) = self.world.advance(until_us) {
            match alarm {
                None => {}
                Some(Alarm::Client(client, wait)) => {
                    self.clients
                        .on_alarm(client, wait, &mut self.history, &mut self.world)?;
                }
                Some(Alarm::Redis(client, wait)) => {
                    self.redis.on_alarm(client, wait, &mut self.history, &mut self.world)?
                }
                Some(Alarm::HotKeyWorkload(turn)) => self.hot_key.on_alarm(turn, &mut self.world)?,
                Some(Alarm::AbandonedKeys(client, wait)) => {
                    self.abandoned_keys
                        .on_alarm(client, wait, &mut self.history, &mut self.world)?
                }
                Some(Alarm::Merging) => self.merging.on_alarm(&self.history, &mut self.world),
                Some(Alarm::Fault) => {
                    self.decide()?;
                    self.faults.strike(&self.history, &mut self.world);
                }
                Some(Alarm::Gc) => self.trigger_tombstone_gc(),
                Some(Alarm::Ring) => self.operator.change_ring(&mut self.world),
                Some(Alarm::Tend) => self.operator.tend(&mut self.world),
                Some(Alarm::Repair(index)) => self.faults.repair(index, &mut self.world),
            }
            self.check_effects()?;
            if self.world.trace.steps() > STEPS_MAX {
                return Violation::new("bounds", format!("the run has taken {STEPS_MAX} steps and goes on"));
            }
        }
        Ok(())
    }

    /// Stops the faults, and waits until every host runs and the cluster is at rest.
    fn calm(&mut self) -> Result<(), Violation> {
        self.faults.stop(&mut self.world);
        (0..self.world.hosts.len()).for_each(|host| self.world.heal(host));
        for host in 0..self.world.hosts.len() {
            self.world.pause_work(host, Work::Hints, false);
        }
        self.check_effects()?;
        let late_us = self.world.setup.network.tail_us_max.max(CLOCKS_SETTLE_US);
        let tail_is_used = self.world.setup.network.tail > 0;
        let rest_us = if tail_is_used { late_us } else { CLOCKS_SETTLE_US };
        // Whoever was being stopped or was down has come back by now.
        self.run_for(15_000_000)?;
        self.world.dial();
        self.run_for(rest_us)?;
        self.become_whole()
    }

    /// Waits until every node is ready, every move is over and every client has its answer.
    fn become_whole(&mut self) -> Result<(), Violation> {
        let give_up_us = self.world.now_us + REBUILD_US_MAX;
        while self.drop_lost() || !self.is_whole() {
            if self.world.now_us > give_up_us {
                return Violation::new("availability", self.why_not_whole());
            }
            self.restart_failed();
            self.run_for(1_000_000)?;
        }
        Ok(())
    }

    /// The operator accepts the lost ranges that nodes report, since their keys give errors until then. False if there
    /// are none.
    fn drop_lost(&mut self) -> bool {
        let has_lost = |host: &usize| {
            let node = self.world.hosts[*host].node.as_ref();
            node.is_some_and(|node| node.losses() > node.lost_records())
        };
        let hosts = Vec::from_iter(self.world.standing(Standing::Wanted).filter(has_lost));
        for host in &hosts {
            self.world.step(*host, Input::DropLost);
        }
        !hosts.is_empty()
    }

    fn run_for(&mut self, us: u64) -> Result<(), Violation> {
        self.run_until(self.world.now_us + us)
    }

    /// Waits until all replicas hold the same. Nobody reads a key meanwhile, so anti-entropy alone must see to that.
    fn heal_unread(&mut self) -> Result<(), Violation> {
        let give_up_us = self.world.now_us + HEAL_US_MAX;
        loop {
            self.run_for(ROUND_US)?;
            self.become_whole()?;
            match hints::check_rest(&self.world).and_then(|()| convergence::check(&self.world)) {
                Err(found) if self.world.now_us >= give_up_us => {
                    return Violation::new("healing", format!("without any read {}", found.what));
                }
                Err(_) => {}
                Ok(()) => return Ok(()),
            }
        }
    }

    /// Scrubs every disk, in half of the runs. In the other half, reads alone must repair all damage.
    fn scrub_everything(&mut self) -> Result<(), Violation> {
        if self.world.setup.seed.is_multiple_of(2) {
            return Ok(());
        }
        for host in 0..self.world.hosts.len() {
            self.world.scrub(host);
        }
        self.run_for(20_000_000)?;
        self.become_whole()?;
        scrubbing::check(&self.world)
    }

    /// Restarts the nodes whose stores failed while the faults were ending, as an operator would.
    fn restart_failed(&mut self) {
        for host in 0..self.world.hosts.len() {
            if self.world.hosts[host].disk.is_out_of_service {
                self.world.kill(host, Death::Process, 50_000);
            }
        }
    }

    fn is_whole(&self) -> bool {
        self.clients.are_done()
            && self.redis.are_done()
            && self.hot_key.is_done()
            && self.abandoned_keys.are_done()
            && self.merging.are_done()
            && moving::unrest(&self.world).is_none()
            && self.world.standing(Standing::Wanted).all(|host| {
                self.world.hosts[host]
                    .node
                    .as_ref()
                    .is_some_and(|node| node.readiness().is_ok())
            })
    }

    fn why_not_whole(&self) -> String {
        let mut words = String::from("the cluster does not come to rest:");
        for index in self.world.standing(Standing::Wanted) {
            let why = self.world.hosts[index]
                .node
                .as_ref()
                .map_or_else(|| Err("is down".to_owned()), |node| node.readiness());
            if let Err(why) = why {
                words.push_str(&format!(" host {index}: {why};"));
            }
        }
        words.extend(moving::unrest(&self.world));
        words.push_str(&format!("; the group: {:?}", self.groups()));
        words
    }

    /// Runs the final checkers of nodes and stores.
    fn judge_rest(&self) -> Result<(), Violation> {
        bounds::check_rest(&self.world)?;
        liveness::check_rest(&self.world)?;
        hints::check_rest(&self.world)?;
        convergence::check_repaired(&self.history, &self.world)
    }

    /// Runs the final checkers. `shown` is what the last read of each key has returned.
    fn judge(&mut self, shown: &[Shown]) -> Result<(), Violation> {
        self.judge_rest()?;
        let n = self.world.setup.copies(&self.world.setup.buckets[1]);
        for (key, shown) in shown.iter().enumerate() {
            let read = StrictRead {
                started_us: self.world.now_us,
                ended_us: self.world.now_us,
                r: n,
                shown: shown.clone(),
            };
            clearing::check_read(&self.history, key, &read, &self.world)?;
            outcomes::check(&self.history, key, shown)?;
            expiry::check(&self.history, key, shown, &self.world)?;
            durability::check(&self.history, key, shown, &self.world)?;
            resurrection::check(&self.history, key, shown, &self.world)?;
            request_ids::check_end(&self.history, key, shown)?;
        }
        for id in 0..self.history.puts.len() {
            request_ids::check_once(&self.history, id)?;
            if self.history.puts[id].fate == WriteFate::Pending {
                return Violation::new("bounds", format!("put {id} was never answered"));
            }
            self.world.trace.fold(self.history.puts[id].fate as u64);
        }
        Ok(())
    }
}
