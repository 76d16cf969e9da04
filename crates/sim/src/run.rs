//! The run of one seed: clients and faults go on for a while, faults stop, the cluster comes to rest, every key is read
//! at all replicas, and the checkers give their verdict.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use torc_core::base::id::RequestId;
use torc_core::model::causality::Record;
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::node::Node;
use torc_core::protocol::effect::Notice;
use torc_core::protocol::work::Work;

use crate::checkers::dots::Dots;
use crate::checkers::forgetting::{self, Forgot};
use crate::checkers::quorums::StrictRead;
use crate::checkers::reading_first::Stamps;
use crate::checkers::{
    Violation, bounds, causality, clearing, convergence, damage, durability, expiry, hints, liveness, moving, outcomes,
    request_ids, resurrection, scrubbing, tombstone_gc,
};
use crate::coverage::Situation;
use crate::history::shown::Shown;
use crate::history::{Fate, History};
use crate::rng::Rng;
use crate::setup::{GcPlan, Setup};
use crate::workloads::clients::Clients;
use crate::workloads::hot_key::HotKeyWorkload;
use crate::workloads::leavers::Leavers;
use crate::workloads::operator::Operator;
use crate::workloads::redis::RedisClients;
use crate::world::disk::Changed;
use crate::world::faults::Faults;
use crate::world::image::Records;
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;
use crate::world::{Alarm, Event, Happening, Loss, World};

/// A separate random stream, so that it shifts no other draws.
const DECISIONS_STREAM: u64 = 33;
/// A node trusts its clock again this long after its peers' clocks have come right, in microseconds.
const CLOCKS_SETTLE_US: u64 = 45_000_000;
/// How long anti-entropy is given to make replicas equal, in microseconds: rounds begin every five seconds.
const HEAL_US_MAX: u64 = 60_000_000;
/// How often that is checked, in microseconds.
const ROUND_US: u64 = 1_000_000;
/// Everything must be rebuilt, and have moved, this long after that, in microseconds.
const REBUILD_US_MAX: u64 = 400_000_000;
/// The longest that tombstone GC takes in a calm cluster, in microseconds.
const GC_US: u64 = 260_000_000;
/// How much longer than clients go on a host is away, in microseconds.
const AWAY_US: u64 = 230_000_000;
/// A run with more steps than this does not end.
const STEPS_MAX: u64 = 3_000_000;

/// What became of a seed.
#[derive(Debug)]
pub struct Report {
    pub seed: u64,
    /// A hash of everything that happened.
    pub hash: u64,
    /// The steps of all nodes.
    pub steps: u64,
    /// What was broken, if anything.
    pub violation: Option<Violation>,
    /// Empty unless the run is about a split bucket.
    pub met: BTreeSet<Situation>,
    /// The last steps of each node, if a text trace was kept.
    pub last_steps: Vec<Vec<String>>,
    /// All that happened to the nodes, if a text trace was kept.
    pub befell: Vec<String>,
    /// Every key's puts, if a text trace was kept.
    pub traces: Vec<String>,
}

/// Runs a seed, and keeps so many steps of each node as text.
#[must_use]
pub fn run(seed: u64, steps_kept: usize) -> Report {
    let world = World::new(Setup::draw(seed), steps_kept);
    if let Some(plan) = world.setup.access {
        return crate::access::run(plan, world);
    }
    if let Some(plan) = world.setup.group.clone() {
        return crate::consistent::run(&plan, world, steps_kept > 0);
    }
    let mut run = Run::new(world);
    let ended = catch_unwind(AssertUnwindSafe(|| run.play()));
    let keys = if steps_kept > 0 { run.history.keys.len() } else { 0 };
    Report::of(
        &run.world,
        ended,
        (0..keys).map(|key| run.history.trace_of(key)).collect(),
    )
}

impl Report {
    pub(crate) fn of(world: &World, ended: std::thread::Result<Result<(), Violation>>, traces: Vec<String>) -> Self {
        let trace = &world.trace;
        Self {
            seed: world.setup.seed,
            hash: trace.hash(),
            steps: trace.steps(),
            violation: ended.map_or_else(|panic| Some(Violation::of_panic(&*panic)), Result::err),
            met: world.coverage.met.clone(),
            traces,
            last_steps: (0..world.hosts.len()).map(|host| trace.last_steps(host)).collect(),
            befell: trace.befell().to_vec(),
        }
    }
}

/// A seed being run.
pub(crate) struct Run {
    pub(crate) world: World,
    pub(crate) history: History,
    clients: Clients,
    redis: RedisClients,
    hot_key: HotKeyWorkload,
    leavers: Leavers,
    faults: Faults,
    dots: Dots,
    stamps: Stamps,
    operator: Operator,
    pub(crate) decisions_rng: Rng,
    /// The last entry of the cluster group that each host has shown to know.
    pub(crate) decisions_known: Vec<u64>,
    hostile_until_us: u64,
    is_half_over: bool,
    pub(crate) last_reply: Option<(RequestId, Outcome)>,
}

impl Run {
    fn new(mut world: World) -> Self {
        let history = History::new(&world);
        let hostile_until_us = world.setup.hostile_us;
        let faulty_us = world.setup.tombstone_gc.as_ref().map_or(0, |plan| plan.faulty_us);
        if let Some(plan) = &world.setup.tombstone_gc {
            let at = plan.every_us;
            world.schedule(at, Event::Outside(Alarm::Gc));
        }
        Self {
            operator: Operator::new(&mut world, hostile_until_us + faulty_us),
            decisions_rng: Rng::new(world.setup.seed, DECISIONS_STREAM),
            decisions_known: vec![0; world.hosts.len()],
            clients: Clients::new(&mut world, &history, hostile_until_us),
            redis: RedisClients::new(&mut world, hostile_until_us),
            hot_key: HotKeyWorkload::new(&mut world, hostile_until_us),
            leavers: Leavers::new(&mut world, hostile_until_us),
            faults: Faults::new(&mut world, hostile_until_us + faulty_us),
            world,
            history,
            dots: Dots::default(),
            stamps: Stamps::default(),
            hostile_until_us,
            is_half_over: false,
            last_reply: None,
        }
    }

    fn play(&mut self) -> Result<(), Violation> {
        self.go_on_until(self.hostile_until_us)?;
        if self.world.setup.compares_late {
            (0..self.world.hosts.len()).for_each(|host| self.world.pause_work(host, Work::AntiEntropy, false));
        }
        // Clients rest, with an occasional fault, for as long as tombstone GC takes.
        let faulty_us = self.world.setup.tombstone_gc.as_ref().map_or(0, |plan| plan.faulty_us);
        self.go_on_for(faulty_us)?;
        self.calm()?;
        self.agree()?;
        self.heal_unread()?;
        if self.world.setup.tombstone_gc.is_some() {
            self.gc_in_calm()?;
        }
        self.rest()?;
        self.check_upgraded()?;
        self.scrub_everything()?;
        let shown = self.read_everything()?;
        self.judge(&shown)?;
        self.list_everything(&shown)
    }

    /// Nobody touches anything for minutes: what comes back by itself has the time for it.
    fn rest(&mut self) -> Result<(), Violation> {
        self.go_on_for(self.world.setup.rest_us)?;
        self.become_whole()?;
        self.heal_unread()
    }

    /// Everything dead is collected; then the one disk that is ever replaced is restored from its old copy.
    fn gc_in_calm(&mut self) -> Result<(), Violation> {
        self.go_on_for(GC_US)?;
        if self.world.setup.ring.is_some() {
            self.move_after_tombstone_gc()?;
        }
        let host = self.world.setup.restored;
        if self.world.hosts[host].copy.is_some() {
            self.world.restore(host, 1_000_000);
            self.look()?;
            self.go_on_for(5_000_000)?;
        }
        self.become_whole()?;
        self.heal_unread()
    }

    /// New replicas and fallbacks have promised nothing to tombstone GC. All nodes meet anew, and compare their
    /// promises.
    fn move_after_tombstone_gc(&mut self) -> Result<(), Violation> {
        self.operator.move_again(&mut self.world);
        self.go_on_for(ROUND_US)?;
        self.become_whole()?;
        for host in 0..self.world.hosts.len() {
            (0..host).for_each(|peer| self.world.connect(host, peer));
        }
        self.go_on_for(ROUND_US)
    }

    /// Operators trigger tombstone GC, again and again.
    fn look_for_dead(&mut self) {
        let Some(plan) = self.world.setup.tombstone_gc.clone() else {
            return;
        };
        self.upgrade_a_member();
        let is_hostile = self.world.now_us < self.hostile_until_us + plan.faulty_us;
        if is_hostile && self.world.now_us >= self.hostile_until_us / 2 {
            self.begin_absences(&plan);
        }
        for host in 0..self.world.hosts.len() {
            if is_hostile && plan.hints_are_paused {
                self.world.pause_work(host, Work::Hints, true);
            }
            self.world.gc(host);
        }
        let at = self.world.now_us + plan.every_us;
        self.world.schedule(at, Event::Outside(Alarm::Gc));
    }

    /// A copy of a disk is put away for long, and a host goes away for long.
    fn begin_absences(&mut self, plan: &GcPlan) {
        let restored = self.world.setup.restored;
        if self.is_half_over {
            return;
        }
        self.is_half_over = true;
        if self.world.hosts[restored].copy.is_none() {
            self.world.hosts[restored].copy = Some(self.world.hosts[restored].disk.copy());
        }
        if let Some(host) = plan.away {
            self.world
                .kill(host, Death::Process, self.hostile_until_us / 2 + AWAY_US);
        }
    }

    /// Runs the world until a time.
    fn go_on_until(&mut self, until_us: u64) -> Result<(), Violation> {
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
                Some(Alarm::Leaver(client, wait)) => {
                    self.leavers
                        .on_alarm(client, wait, &mut self.history, &mut self.world)?
                }
                Some(Alarm::Fault) => {
                    self.decide()?;
                    self.faults.strike(&self.history, &mut self.world);
                }
                Some(Alarm::Gc) => self.look_for_dead(),
                Some(Alarm::Ring) => self.operator.change_ring(&mut self.world),
                Some(Alarm::Tend) => self.operator.tend(&mut self.world),
                Some(Alarm::Repair(index)) => self.faults.repair(index, &mut self.world),
            }
            self.look()?;
            if self.world.trace.steps() > STEPS_MAX {
                return Violation::new("bounds", format!("the run has taken {STEPS_MAX} steps and goes on"));
            }
        }
        Ok(())
    }

    /// Checks what the last event brought about.
    pub(crate) fn look(&mut self) -> Result<(), Violation> {
        while !self.world.happenings.is_empty() {
            for happening in std::mem::take(&mut self.world.happenings) {
                self.on_happening(happening)?;
            }
        }
        Ok(())
    }

    fn on_happening(&mut self, happening: Happening) -> Result<(), Violation> {
        match happening {
            Happening::Replied(request, outcome) => {
                if let Some(judged) = self
                    .redis
                    .on_reply(request, &outcome, &mut self.history, &mut self.world)
                {
                    return judged;
                }
                if let Some(judged) = self.hot_key.on_reply(request, &outcome, &mut self.world) {
                    return judged;
                }
                if let Some(judged) = self
                    .leavers
                    .on_reply(request, &outcome, &mut self.history, &mut self.world)
                {
                    return judged;
                }
                self.last_reply = Some((request, outcome.clone()));
                self.clients
                    .on_reply(request, outcome, &mut self.history, &mut self.world)
            }
            Happening::HungUp(request) => {
                self.redis.on_hung_up(request, &mut self.history, &mut self.world);
                self.hot_key.on_hung_up(request, &mut self.world);
                self.leavers.on_hung_up(request, &mut self.history, &mut self.world);
                self.clients.on_hung_up(request, &mut self.history, &mut self.world);
                Ok(())
            }
            Happening::Asked(name, record) => self.stamps.check(&mut self.history, &name, &record, &self.world),
            Happening::Applied(host, changed) | Happening::Kept(host, changed) => {
                self.history.learn(&changed);
                self.dots.check(&changed)?;
                self.hot_key.on_applied(&changed);
                causality::check(&self.history, host, &changed, &self.world)?;
                let forgot = forgetting::check(&self.history, host, &changed, &self.world)?;
                self.on_forgotten(forgot, host, &changed);
                Ok(())
            }
            Happening::Removed(host, name, record) => self.on_removed(host, name, record),
            Happening::Delivered(host, hint) => {
                hints::check_delivered(&self.history, host, &hint, &self.world)?;
                self.history.on_hint_gone(&hint.key, &self.world);
                if let Some(key) = self.history.key_of(&hint.key)
                    && self.world.is_removed(self.world.index_of(hint.replica))
                {
                    self.history.keys[key].handed_over.push((host, hint.record));
                }
                Ok(())
            }
            Happening::Lost {
                host,
                before,
                hints,
                loss,
            } => {
                for (name, record) in &before {
                    if self.world.believed(host, name) != Some(record) {
                        self.redis.on_lost(name);
                        self.hot_key.on_lost(name, &mut self.world);
                    }
                }
                self.history.on_lost(host, &before, loss, &self.world);
                self.history.on_hints_lost(&hints, &self.world);
                Ok(())
            }
            Happening::Moved => {
                for key in 0..self.history.keys.len() {
                    if self.history.follow(key, &self.world) {
                        moving::check(&self.history, key, &self.world)?;
                    }
                }
                Ok(())
            }
            Happening::Noticed(host, notice) => {
                damage::check(host, &notice, &self.world)?;
                if let Notice::ContextPruned { key, dropped } = notice {
                    self.history.on_pruned(host, &key, &dropped);
                }
                Ok(())
            }
        }
    }

    fn on_removed(&mut self, host: usize, name: RecordKey, record: Arc<Record>) -> Result<(), Violation> {
        let (this, place) = (&self.world.hosts[host], self.world.ring.partitions().place_of(&name));
        let is_clearing = this.disk.is_clearing(place);
        if this.node.as_ref().is_some_and(Node::is_settling) || (this.has_old_disk && is_clearing) {
            // Put aside by a host on an older disk: to it, and so to the cluster, this is lost.
            self.redis.on_lost(&name);
            self.hot_key.on_lost(&name, &mut self.world);
            let before = Records::from([(name, record)]);
            self.history.on_lost(host, &before, Loss::Known, &self.world);
            return Ok(());
        }
        // A node that reads don't ask may clean up: it has left, or restarts its transfer.
        if is_clearing
            && self
                .world
                .ring
                .replicas(place)
                .iter()
                .all(|replica| replica.node != this.id)
        {
            if let Some(key) = self.history.key_of(&name) {
                self.history.keys[key].cleared_out.push((self.world.now_us, record));
            }
            return Ok(());
        }
        self.history.on_collected(&name, &record);
        tombstone_gc::check_removed(&self.history, host, &name, &record, &self.world)
    }

    fn on_forgotten(&mut self, forgot: Forgot, host: usize, changed: &Changed) {
        let now_us = self.world.now_us;
        let trace = &mut self.world.trace;
        match forgot {
            Forgot::Nothing => {}
            Forgot::Pruned => trace.event(now_us, host, || format!("prunes {:?}", changed.key)),
            Forgot::Folded => {
                trace.event(now_us, host, || format!("folds {:?}", changed.key));
                self.history.on_folded(changed);
            }
        }
    }

    /// Faults stop, everybody is started, the cluster comes to rest.
    fn calm(&mut self) -> Result<(), Violation> {
        self.faults.stop(&mut self.world);
        (0..self.world.hosts.len()).for_each(|host| self.world.heal(host));
        for host in 0..self.world.hosts.len() {
            self.world.pause_work(host, Work::Hints, false);
        }
        self.look()?;
        let late_us = self.world.setup.network.tail_us_max.max(CLOCKS_SETTLE_US);
        let tail_is_used = self.world.setup.network.tail > 0;
        let rest_us = if tail_is_used { late_us } else { CLOCKS_SETTLE_US };
        // Whoever was being stopped or was down has come back by now.
        self.go_on_for(15_000_000)?;
        self.world.dial();
        self.go_on_for(rest_us)?;
        self.become_whole()
    }

    /// Waits until everybody is ready and every client has its answer.
    pub(crate) fn become_whole(&mut self) -> Result<(), Violation> {
        let give_up_us = self.world.now_us + REBUILD_US_MAX;
        while !self.is_whole() {
            if self.world.now_us > give_up_us {
                return Violation::new("availability", self.why_not_whole());
            }
            self.restart_failed();
            self.go_on_for(1_000_000)?;
        }
        Ok(())
    }

    pub(crate) fn go_on_for(&mut self, us: u64) -> Result<(), Violation> {
        self.go_on_until(self.world.now_us + us)
    }

    /// All replicas come to hold the same without anybody reading a key: anti-entropy alone must see to that.
    fn heal_unread(&mut self) -> Result<(), Violation> {
        let give_up_us = self.world.now_us + HEAL_US_MAX;
        loop {
            self.go_on_for(ROUND_US)?;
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

    /// Everybody reads all that it has on disk. In half of the runs nobody asks for it: then reads alone must repair.
    fn scrub_everything(&mut self) -> Result<(), Violation> {
        if self.world.setup.seed.is_multiple_of(2) {
            return Ok(());
        }
        for host in 0..self.world.hosts.len() {
            self.world.scrub(host);
        }
        self.go_on_for(20_000_000)?;
        self.become_whole()?;
        scrubbing::check(&self.world)
    }

    /// A store that failed while the faults were ending: its operator restarts the node.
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
            && self.leavers.are_done()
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

    fn judge(&mut self, shown: &[Shown]) -> Result<(), Violation> {
        bounds::check_rest(&self.world)?;
        liveness::check_rest(&self.world)?;
        hints::check_rest(&self.world)?;
        convergence::check_repaired(&self.history, &self.world)?;
        let n = self.world.setup.copies(&self.world.setup.buckets[1]);
        for (key, shown) in shown.iter().enumerate() {
            let read = StrictRead {
                started_us: self.world.now_us,
                ended_us: self.world.now_us,
                r: n,
                shown: shown.clone(),
            };
            clearing::check_read(&self.history, key, &read)?;
            outcomes::check(&self.history, key, shown)?;
            expiry::check(&self.history, key, shown, &self.world)?;
            durability::check(&self.history, key, shown, self.world.now_us)?;
            resurrection::check(&self.history, key, shown)?;
            request_ids::check_end(&self.history, key, shown)?;
        }
        for id in 0..self.history.puts.len() {
            request_ids::check_once(&self.history, id)?;
            if self.history.puts[id].fate == Fate::Pending {
                return Violation::new("bounds", format!("put {id} was never answered"));
            }
            self.world.trace.fold(self.history.puts[id].fate as u64);
        }
        Ok(())
    }
}
