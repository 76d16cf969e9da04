//! Fault injection: each kind of fault that the setup allows strikes random hosts at random times. The history of the
//! run works out what a fault destroys, so none has to be avoided for a checker's sake, with four exceptions:
//!
//! - At most a minority of clocks is off at once, since a node can trust only their median.
//! - At most one replica of a record is damaged at once.
//! - Only one host's disk is ever replaced by an older copy, since a node learns of that from peers that remember its
//!   later boots, and two old disks could vouch for one another.
//! - The last disk that knows the newest ring is not wiped.

use torc_core::model::storage::{DiskSpace, StoreError};

use crate::excuses::Excuse;
use crate::history::History;
use crate::rng::Rng;
use crate::setup::FaultKind;
use crate::world::World;
use crate::world::data_centres::dc_of;
use crate::world::disk::SyncMode;
use crate::world::events::{Alarm, Event};
use crate::world::image::Records;
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;
use crate::world::observations::{LossKind, Observation};

/// A slow peer's messages take at most so many microseconds more.
pub(crate) const SLOW_PEER_US_MAX: u64 = 2_000_000;
/// How much rarer faults are while clients rest.
const REST_FACTOR: u64 = 100;

/// Decides when a whole data centre is cut off.
const DATA_CENTRES_STREAM: u64 = 20;
/// Decides how full a full disk is.
const SPACES_STREAM: u64 = 21;
/// The full disks that have no space at all, in percent. The others are only below their watermark.
const GONE_PERCENT: u64 = 30;

/// A fault that lasts until it is repaired, with the links or the host that it affects.
#[derive(Debug)]
enum Ongoing {
    Cut(Vec<(usize, usize)>),
    Severed(Vec<(usize, usize)>),
    Clock(usize, i64),
    Sync(usize),
    Slow(usize),
    Reads(usize),
    Full(usize),
    ForeignNode(usize),
}

#[derive(Debug)]
pub(crate) struct Faults {
    rng: Rng,
    /// Decides when a whole data centre is cut off.
    data_centres_rng: Rng,
    /// Decides how full a full disk is.
    spaces_rng: Rng,
    /// Indexed by the number in `Alarm::Repair`; `None` once the fault has ended.
    ongoing: Vec<Option<Ongoing>>,
    until_us: u64,
}

impl Faults {
    /// Schedules the first fault. None begins after `until_us`.
    #[must_use]
    pub(crate) fn new(world: &mut World, until_us: u64) -> Self {
        let mut rng = Rng::new(world.setup.seed, 5);
        if !world.setup.faults.is_empty() {
            let at = 500_000 + rng.below(2_000_000);
            world.schedule(at, Event::Outside(Alarm::Fault));
        }
        Self {
            data_centres_rng: Rng::new(world.setup.seed, DATA_CENTRES_STREAM),
            spaces_rng: Rng::new(world.setup.seed, SPACES_STREAM),
            rng,
            ongoing: Vec::new(),
            until_us,
        }
    }

    /// The next fault strikes.
    pub(crate) fn strike(&mut self, history: &History, world: &mut World) {
        if world.now_us >= self.until_us {
            return;
        }
        let kind = self.rng.pick(&world.setup.faults);
        self.begin(kind, history, world);
        let (low, high) = world.setup.fault_gap_us;
        // Faults are rare while clients rest.
        let factor = if world.now_us < world.setup.hostile_us {
            1
        } else {
            REST_FACTOR
        };
        let at = world.now_us + self.rng.between(low, high) * factor;
        world.schedule(at, Event::Outside(Alarm::Fault));
    }

    /// Ends the ongoing fault with this index.
    pub(crate) fn repair(&mut self, index: usize, world: &mut World) {
        match self.ongoing[index].take() {
            None => {}
            Some(Ongoing::Cut(ways)) => ways.iter().for_each(|&(from, to)| world.network.repair(from, to)),
            Some(Ongoing::Severed(pairs)) => {
                for (a, b) in pairs {
                    world.network.join(a, b);
                    world.connect(a, b);
                }
            }
            Some(Ongoing::Clock(host, by_ms)) => world.hosts[host].clock.offset_ms -= by_ms,
            Some(Ongoing::Sync(host)) => {
                world.hosts[host].disk.mode = SyncMode::Honest;
                if world.hosts[host].disk.is_out_of_service {
                    world.kill(host, Death::Process, 50_000);
                } else {
                    world.tell_health(host);
                }
            }
            Some(Ongoing::Slow(host)) => world.network.slow_down(host, 0),
            Some(Ongoing::Reads(host)) => world.hosts[host].disk.failing_reads = 0,
            Some(Ongoing::Full(host)) => {
                world.hosts[host].disk.space = DiskSpace::Enough;
                world.hosts[host].disk.is_full = false;
                world.tell_health(host);
            }
            Some(Ongoing::ForeignNode(host)) => world.hosts[host].has_foreign_node = false,
        }
    }

    /// Ends all ongoing faults, and makes the network reliable.
    pub(crate) fn stop(&mut self, world: &mut World) {
        world.network.calm();
        for index in 0..self.ongoing.len() {
            self.repair(index, world);
        }
    }

    fn begin(&mut self, kind: FaultKind, history: &History, world: &mut World) {
        let host = world.setup.victim.unwrap_or_else(|| self.rng.index(world.hosts.len()));
        let down_us_max = if world.setup.victim.is_some() {
            60_000
        } else {
            10_000_000
        };
        let down_us = self.rng.log_between(5_000, down_us_max);
        if kind == FaultKind::BitFlip && !self.rng.percent(30) {
            return self.flip(history, world);
        }
        self.inflict(kind, host, down_us, world);
    }

    /// A fault strikes a host. If it ends the host's process, that starts again after `down_us`.
    pub(crate) fn inflict(&mut self, kind: FaultKind, host: usize, down_us: u64, world: &mut World) {
        match kind {
            FaultKind::Crash => {
                let death = self.rng.pick(&[Death::Process, Death::Machine, Death::Machine]);
                let struck = if death == Death::Machine {
                    world.hosts_beside(host)
                } else {
                    host..host + 1
                };
                struck.for_each(|host| world.kill(host, death, down_us));
            }
            FaultKind::PowerLoss => {
                for host in 0..world.hosts.len() {
                    let down_us = self.rng.log_between(5_000, 5_000_000);
                    world.kill(host, Death::Machine, down_us);
                }
            }
            FaultKind::CleanStop => world.stop(host),
            FaultKind::Pause => {
                let high = if self.rng.percent(5) { 150_000_000 } else { 10_000_000 };
                let for_us = self.rng.log_between(10_000, high);
                world.pause(host, for_us);
            }
            FaultKind::Cut => self.cut(host, world),
            FaultKind::Disconnect => self.sever(host, world),
            FaultKind::ClockJump => self.jump(host, world),
            FaultKind::Wipe if world.is_ring_known_beside(host) => world.kill(host, Death::Wipe, down_us),
            FaultKind::Wipe => world.kill(host, Death::Machine, down_us),
            FaultKind::Restore => self.restore(down_us, world),
            FaultKind::BitFlip => self.corrupt(host, world),
            FaultKind::LyingSync => self.sync(host, SyncMode::Lying, world),
            FaultKind::FailingSync => self.sync(host, SyncMode::Failing, world),
            FaultKind::SlowSync => {
                let more_us = self.rng.log_between(20_000, 2_000_000);
                self.sync(host, SyncMode::Slow(more_us), world);
                world.tell_health(host);
            }
            FaultKind::SlowPeer => {
                let more_us = self.rng.log_between(20_000, SLOW_PEER_US_MAX);
                world
                    .trace
                    .event(world.now_us, host, || format!("its messages take {more_us} us more"));
                world.network.slow_down(host, more_us);
                self.last(Ongoing::Slow(host), 8_000_000, world);
            }
            FaultKind::FailingReads => self.fail_reads(host, world),
            FaultKind::DiskFull => {
                world.hosts[host].disk.space = if self.spaces_rng.percent(GONE_PERCENT) {
                    DiskSpace::Gone
                } else {
                    DiskSpace::Scarce
                };
                world.hosts[host].was_full = true;
                let disk = &mut world.hosts[host].disk;
                disk.is_full = disk.space == DiskSpace::Gone && self.spaces_rng.percent(50);
                world.tell_health(host);
                self.last(Ongoing::Full(host), 8_000_000, world);
            }
            FaultKind::ForeignNode => {
                world.hosts[host].has_foreign_node = true;
                self.last(Ongoing::ForeignNode(host), 6_000_000, world);
            }
        }
    }

    /// Takes the next step with the one host whose disk is ever replaced: first a copy is made, and later it is
    /// restored.
    fn restore(&mut self, down_us: u64, world: &mut World) {
        let host = world.setup.restored;
        match world.hosts[host].copy {
            // Mostly the copy is made by a clean stop, so that it has the clean-shutdown marker in it.
            None if self.rng.percent(70) => world.stop(host),
            None => world.hosts[host].copy = Some(world.hosts[host].disk.copy()),
            Some(_) => world.restore(host, down_us),
        }
    }

    /// Lets a fault last for a random time of up to `us_max`.
    fn last(&mut self, ongoing: Ongoing, us_max: u64, world: &mut World) {
        let index = self.ongoing.len();
        self.ongoing.push(Some(ongoing));
        let at = world.now_us + self.rng.log_between(50_000, us_max);
        world.schedule(at, Event::Outside(Alarm::Repair(index)));
    }

    /// Some or all of a host's peers.
    fn peers(&mut self, host: usize, world: &World) -> Vec<usize> {
        let others = (0..world.hosts.len()).filter(|&other| other != host);
        if self.rng.percent(40) {
            others.collect()
        } else {
            others.filter(|_other| self.rng.percent(50)).collect()
        }
    }

    fn cut(&mut self, host: usize, world: &mut World) {
        let way = self.rng.below(3);
        let mut ways = Vec::new();
        let mut pairs: Vec<(usize, usize)> = self.peers(host, world).into_iter().map(|peer| (host, peer)).collect();
        let dcs = world.setup.dcs;
        if dcs > 1 && self.data_centres_rng.percent(50) {
            // Cuts the host's whole data centre off from all others.
            let is_near = |other: &usize| dc_of(*other, dcs) == dc_of(host, dcs);
            let (near, far): (Vec<usize>, Vec<usize>) = (0..world.hosts.len()).partition(is_near);
            pairs = near
                .iter()
                .flat_map(|&one| far.iter().map(move |&other| (one, other)))
                .collect();
        }
        for (one, other) in pairs {
            if way != 1 {
                ways.push((one, other));
            }
            if way != 0 {
                ways.push((other, one));
            }
        }
        ways.iter().for_each(|&(from, to)| world.network.cut(from, to));
        self.last(Ongoing::Cut(ways), 10_000_000, world);
    }

    fn sever(&mut self, host: usize, world: &mut World) {
        let pairs: Vec<(usize, usize)> = self.peers(host, world).into_iter().map(|peer| (host, peer)).collect();
        for &(a, b) in &pairs {
            world.network.sever(a, b);
            world.disconnect(a, b);
        }
        self.last(Ongoing::Severed(pairs), 10_000_000, world);
    }

    fn jump(&mut self, host: usize, world: &mut World) {
        let is_off = |ongoing: &Option<Ongoing>| matches!(ongoing, Some(Ongoing::Clock(..)));
        let off = self.ongoing.iter().filter(|ongoing| is_off(ongoing)).count();
        // A host that has yet to join can't outvote this clock.
        let counts = |other: &usize| *other == host || *other < world.setup.nodes || world.hosts[*other].boot > 0;
        if 2 * (off + 1) >= world.standing(Standing::Wanted).filter(counts).count() {
            world.coverage.excuse(Excuse::NoClockMajority);
            return;
        }
        let far_ms = self.rng.log_between(500, 3_600_000) as i64;
        let by_ms = if self.rng.percent(50) { far_ms } else { -far_ms };
        world
            .trace
            .event(world.now_us, host, || format!("its clock jumps by {by_ms} ms"));
        world.hosts[host].clock.offset_ms += by_ms;
        self.last(Ongoing::Clock(host, by_ms), 20_000_000, world);
    }

    fn sync(&mut self, host: usize, mode: SyncMode, world: &mut World) {
        if world.hosts[host].disk.mode == SyncMode::Honest && !world.hosts[host].disk.is_out_of_service {
            world
                .trace
                .event(world.now_us, host, || format!("its syncs become {mode:?}"));
            world.hosts[host].disk.mode = mode;
            self.last(Ongoing::Sync(host), 8_000_000, world);
        }
    }

    /// Makes some or all reads fail for a while, as with an I/O error or too many open files. The data on the disk
    /// stays intact.
    fn fail_reads(&mut self, host: usize, world: &mut World) {
        if world.hosts[host].disk.failing_reads > 0 {
            return;
        }
        let percent = self.rng.pick(&[20, 60, 100]);
        world
            .trace
            .event(world.now_us, host, || format!("{percent} of 100 reads fail"));
        world.hosts[host].disk.failing_reads = percent;
        self.last(Ongoing::Reads(host), 8_000_000, world);
    }

    /// Damages a file of the store. That affects many records at once, and nobody can tell any more which names in its
    /// range are absent.
    fn corrupt(&mut self, host: usize, world: &mut World) {
        let has_copies = world.ring.available().all(|bucket| world.ring.copies(bucket) > 1);
        let is_damaged = world.hosts.iter().any(|host| host.disk.has_damage());
        let names: Vec<_> = world.hosts[host].disk.copy().records.into_keys().collect();
        if !has_copies || is_damaged || names.is_empty() {
            return;
        }
        let one = self.rng.index(names.len());
        let other = self.rng.index(names.len());
        let first = names[one].clone().min(names[other].clone());
        let last = names[one].clone().max(names[other].clone());
        let before: Records = names
            .iter()
            .filter(|name| (&first..=&last).contains(name))
            .filter_map(|name| Some((name.clone(), world.believed(host, name)?.clone())))
            .collect();
        if world.hosts[host].disk.corrupt(&first, &last) {
            world.trace.event(world.now_us, host, || {
                format!("a file with {first:?} to {last:?} is damaged")
            });
            let loss = LossKind::Known;
            world.observations.push(Observation::Lost {
                host,
                before,
                hints: Vec::new(),
                loss,
            });
            if self.rng.percent(40) {
                world.scrub(host);
            }
        }
    }

    /// Damages one replica of a random key, if it has other replicas and none of them is damaged.
    fn flip(&mut self, history: &History, world: &mut World) {
        let key = &history.keys[self.rng.index(history.keys.len())];
        let host = key.replicas[self.rng.index(key.replicas.len())];
        let is_damaged = key
            .replicas
            .iter()
            .any(|&replica| world.hosts[replica].disk.is_damaged(&key.name));
        if is_damaged || key.replicas.len() == 1 {
            return;
        }
        let Some(record) = world.current(host, &key.name).cloned() else {
            return;
        };
        if world.hosts[host].disk.flip_bit(&key.name) {
            world.trace.event(world.now_us, host, || {
                format!("{:?}: {}", key.name, StoreError::Damaged)
            });
            let before = Records::from([(key.name.clone(), record)]);
            world.observations.push(Observation::Lost {
                host,
                before,
                hints: Vec::new(),
                loss: LossKind::Known,
            });
            if self.rng.percent(40) {
                world.scrub(host);
            }
        }
    }
}
