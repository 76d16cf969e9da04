//! Fault injection for a consistent bucket: which host a fault hits, and when. Some faults target the leader. An
//! *ambush* is a fault that waits for a moment at which a member of a Raft group is vulnerable.
//!
//! A disk is lost or damaged only if the group has been at its full strength since the last loss, with all voters
//! caught up. It may be in any state by then. In a *split*, a parent group hands some of its keys to a new one.

use torc_core::base::id::{CLUSTER_GROUP, GroupId};
use torc_core::cluster::group_view::MemberView;
use torc_core::model::key::RecordKey;

use crate::consistent::checkers::raft::RaftChecker;
use crate::consistent::run::ConsistentRun;
use crate::consistent::run::workload::Workload;
use crate::consistent::views::view;
use crate::coverage::{Harm, SplitEvent};
use crate::setup::FaultKind;
use crate::world::events::{Alarm, Event};
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;

/// Recognizes a moment at which a member is vulnerable, from its view before and after a step.
pub(crate) type Trigger = fn(MemberView, MemberView) -> bool;

const TRIGGERS: [Trigger; 8] = [
    |before, after| after.is_leading && after.last > before.last,
    |before, after| after.is_leading && after.committed > before.committed,
    |before, after| after.is_leading && !before.is_leading,
    |before, after| after.term > before.term,
    |before, after| after.applied > before.applied,
    |before, after| after.is_voter != before.is_voter,
    |before, after| after.is_caught_up != before.is_caught_up,
    |_, after| !after.is_caught_up,
];

impl<W: Workload> ConsistentRun<W> {
    /// Strikes the leader or a random host, or lays an ambush, and schedules the next fault.
    pub(super) fn on_fault(&mut self) {
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        if self.world.now_us >= self.world.setup.hostile_us {
            return;
        }
        let (low, high) = self.world.setup.fault_gap_us;
        self.world.schedule(
            self.world.now_us + self.rng.between(low, high),
            Event::Outside(Alarm::Fault),
        );
        let has_absences = self.world.setup.group.as_ref().is_some_and(|plan| plan.has_absences);
        if has_absences && self.world.now_us >= self.absence_until_us {
            return self.begin_absence();
        }
        let anybody = self.rng.index(self.world.hosts.len());
        match self.rng.below(5) {
            0 | 1 => self.ambushes.push(self.rng.pick(&TRIGGERS)),
            2 => self.strike(self.leader().unwrap_or(anybody)),
            _ => self.strike(anybody),
        }
    }

    /// Takes one host away for longer than a split waits for it, or than it may serve stale reads. It is away from all
    /// groups, from one, or from the cluster's own group, so that it misses changes of which group serves which keys.
    fn begin_absence(&mut self) {
        let host = self.rng.index(self.world.hosts.len());
        let now_us = self.world.now_us;
        let for_us = self.rng.between(7_000_000, 14_000_000);
        self.absence_until_us = now_us + for_us;
        let groups = Vec::from_iter(self.groups().map(RaftChecker::group));
        let group = match self.rng.below(5) {
            0 | 1 => return self.world.kill(host, Death::Process, for_us),
            2 | 3 => CLUSTER_GROUP,
            _ => self.rng.pick(&groups),
        };
        self.world.network.group_cuts.insert((host, group), now_us + for_us);
        (self.world.trace).event(now_us, host, || format!("is cut off in {group:?} for {for_us} us"));
    }

    /// A member's view has changed. An ambush hits that member, or the leader on which it depends.
    pub(super) fn on_change(&mut self, host: usize, group: GroupId, before: MemberView, after: MemberView) {
        // Some runs begin with idle hours. No fault strikes before they end: the struck host would be back at once, and
        // would be simulated through all those hours.
        if after.is_leading && after.last > before.last && self.world.now_us >= self.idle_until_us {
            self.cut_off_in(group, host);
            self.strike_split(group, host);
        }
        if let Some(at) = self
            .ambushes
            .iter()
            .position(|is_triggered| is_triggered(before, after))
        {
            self.ambushes.swap_remove(at);
            let victim = match self.leader() {
                Some(leader) if self.rng.percent(30) => Some(leader),
                _ => None,
            };
            self.strike(victim.unwrap_or(host));
        }
    }

    /// Sometimes cuts a leader that has just logged an entry off from its group, and from nothing else. Until it steps
    /// down it still talks to other groups and to coordinators, as it would in a cluster so large that they share no
    /// nodes.
    fn cut_off_in(&mut self, group: GroupId, host: usize) {
        let setup = &self.world.setup;
        let now_us = self.world.now_us;
        let per_mille = setup.group.as_ref().map_or(0, |plan| plan.group_cuts);
        if per_mille > 0 && now_us < setup.hostile_us && self.rng.below(1_000) < per_mille {
            let until_us = now_us + self.rng.between(500_000, 5_000_000);
            self.note_harm(Harm::IsCutOff, self.stages_at(host, |raft| raft.group() == group));
            self.world.network.group_cuts.insert((host, group), until_us);
            (self.world.trace).event(now_us, host, || format!("is cut off in {group:?} until {until_us}"));
        }
    }

    /// Aims extra faults at a split, which is over too soon to meet many others. They hit a leader that has just logged
    /// a step of it, some other host, or the cluster group.
    fn strike_split(&mut self, group: GroupId, host: usize) {
        let setup = &self.world.setup;
        let now_us = self.world.now_us;
        let per_mille = setup.group.as_ref().map_or(0, |plan| plan.split_strikes);
        let is_its_split = |(parent, child, _)| parent == group || child == group;
        let is_aimed_at =
            per_mille > 0 && now_us < setup.hostile_us && self.world.ring.cluster().splits().any(is_its_split);
        if !is_aimed_at || self.rng.below(1_000) >= per_mille {
            return;
        }
        self.note_recoveries();
        let hosts = self.world.hosts.len();
        match self.rng.below(8) {
            0 => {
                let until_us = now_us + self.rng.between(500_000, 5_000_000);
                (self.world.network.group_cuts).extend((0..hosts).map(|host| ((host, CLUSTER_GROUP), until_us)));
                (self.world.trace).event(now_us, host, || format!("the cluster group is down until {until_us}"));
                self.world.split_meets(SplitEvent::ClusterGroupDown);
            }
            1 | 2 => {
                let anybody = self.rng.index(hosts);
                self.strike(anybody);
            }
            _ => self.strike(host),
        }
    }

    /// The operator does its next action, which may be to lose a node.
    pub(super) fn change_ring(&mut self) {
        let wanted: Vec<usize> = self.world.standing(Standing::Wanted).collect();
        self.operator.may_lose = !self.is_harmed();
        self.operator.change_ring(&mut self.world);
        if let Some(host) = wanted
            .into_iter()
            .find(|host| self.world.hosts[*host].standing != Standing::Wanted)
        {
            self.note_loss(host);
        }
    }

    /// Sometimes crashes a host that is removing its replica: it has dropped its log and still has records.
    pub(super) fn interrupt_clearing(&mut self, host: usize) {
        let setup = &self.world.setup;
        let disk = &self.world.hosts[host].disk;
        let is_clearing = disk
            .durable()
            .logs
            .get(&self.first_group.group())
            .is_some_and(|log| log.head.len() == 1);
        if is_clearing && self.world.now_us < setup.hostile_us && !setup.is_calm() && self.rng.percent(3) {
            self.world.kill(host, Death::Machine, 10_000);
        }
    }

    fn leader(&self) -> Option<usize> {
        // Faults aim at one group after another.
        let turn = (self.world.now_us / 100_000) as usize % (1 + self.other_groups.len());
        let group = self.groups().nth(turn)?.group();
        let leadership = |host| {
            Some((
                view(host, group, &self.world)?
                    .copy
                    .filter(|copy| copy.is_leading)?
                    .term,
                host,
            ))
        };
        (0..self.world.hosts.len())
            .filter_map(leadership)
            .max()
            .map(|leadership| leadership.1)
    }

    fn strike(&mut self, host: usize) {
        let kind = self.rng.pick(&self.world.setup.faults);
        let down_us = self.rng.log_between(1_000, 6_000_000);
        let stages = self.stages_at(host, |_| self.world.setup.kind.is_split());
        match kind {
            FaultKind::Wipe | FaultKind::Restore | FaultKind::BitFlip if self.is_harmed() => {}
            FaultKind::Wipe if self.world.hosts[host].node.is_some() && self.world.is_ring_known_beside(host) => {
                self.world.kill(host, Death::Wipe, down_us);
                self.world.split_meets(SplitEvent::LostDisk);
                self.note_loss(host);
            }
            FaultKind::Restore => self.restore(down_us),
            FaultKind::BitFlip => self.damage(host),
            FaultKind::ClockJump => self.jump_clock(),
            _ => {
                if self.leader() == Some(host) {
                    self.clients.only_read_at(self.rng.percent(60).then_some(host));
                }
                self.world
                    .trace
                    .event(self.world.now_us, host, || format!("is struck by {kind:?}"));
                self.faults.inflict(kind, host, down_us, &mut self.world);
            }
        }
        if kind == FaultKind::PowerLoss {
            self.world.split_meets(SplitEvent::PowerLoss);
        }
        if self.world.hosts[host].node.is_none() {
            self.note_harm(Harm::Dies, stages);
        } else if kind == FaultKind::DiskFull {
            self.note_harm(Harm::HasFullDisk, stages);
        }
    }

    /// An outage is counted by the clocks of a majority of the voters, and a sole voter has to trust its own. So one
    /// host's clock jumps, by as much as an hour, where the groups have several voters.
    fn jump_clock(&mut self) {
        let offset_ms = self.rng.pick(&[-3_600_000, -3_000, 0, 3_000, 3_600_000]);
        let setup = &self.world.setup;
        if setup.nodes > 1 && setup.buckets.iter().all(|bucket| bucket.n > 1) {
            self.world.hosts[setup.restored].clock.offset_ms = offset_ms;
        }
    }

    /// Copies a disk, or restores that copy. It is restored only once all peers remember a later boot, since nothing
    /// else can tell a node that its disk is old.
    fn restore(&mut self, down_us: u64) {
        let host = self.world.setup.restored;
        let world = &mut self.world;
        let Some(copy) = &world.hosts[host].copy else {
            world.hosts[host].copy = Some(world.hosts[host].disk.copy());
            return world.kill(host, Death::Process, 10_000);
        };
        let remembers = |peer: usize| {
            let memory = world.hosts[peer].disk.durable().peers.get(&world.hosts[host].id);
            peer == host || memory.is_some_and(|memory| memory.incarnation > copy.incarnation)
        };
        let is_possible = world.hosts[host].node.is_some() && world.is_ring_known_beside(host);
        if is_possible && world.standing(Standing::Wanted).all(remembers) {
            world.restore(host, down_us);
            if world.hosts[host].node.is_none() {
                world.split_meets(SplitEvent::RestoredDisk);
            }
            self.note_loss(host);
        }
    }

    /// Damages one record, or a file with many.
    fn damage(&mut self, host: usize) {
        let disk = &mut self.world.hosts[host].disk;
        disk.sync_in_background();
        let names = disk.all_names();
        let from = &names[self.rng.index(names.len())..];
        let Some(first) = from.first() else { return };
        let last = self.rng.percent(40).then(|| &from[self.rng.index(from.len())]);
        let is_done = match last {
            Some(last) => disk.corrupt(first, last),
            None => disk.flip_bit(first),
        };
        if is_done {
            self.world.trace.event(self.world.now_us, host, || {
                format!("has damage from {first:?} to {last:?}")
            });
            let damaged = GroupId::of(first.bucket())..=GroupId::of(last.unwrap_or(first).bucket());
            self.note_harm(
                Harm::HasDamage,
                self.stages_at(host, |raft| damaged.contains(&raft.group())),
            );
            self.groups_mut().for_each(RaftChecker::on_harm);
            if self.rng.percent(60) {
                self.world.scrub(host);
            }
            // The records before the damage are intact, so each of them can spare one copy.
            if names.len().is_multiple_of(2) {
                self.damage_others(host, &names[..names.len() - from.len()]);
            }
        }
    }

    /// Gives every other host damage too, each in another of these records, so that all must repair one another.
    fn damage_others(&mut self, damaged: usize, names: &[RecordKey]) {
        let others = (0..self.world.hosts.len()).filter(|host| *host != damaged);
        for (host, name) in others.zip(names.iter().rev()) {
            let disk = &mut self.world.hosts[host].disk;
            disk.sync_in_background();
            if disk.flip_bit(name) {
                self.world
                    .trace
                    .event(self.world.now_us, host, || format!("has damage in {name:?}"));
                self.world.scrub(host);
            }
        }
    }

    fn note_loss(&mut self, host: usize) {
        let node = self.world.hosts[host].id;
        self.groups_mut().for_each(|raft| raft.on_loss(host, node));
        self.groups_mut().for_each(RaftChecker::on_harm);
    }
}
