//! The part of a run that is about tombstone GC, which *collects* (removes) deleted and expired records: operators
//! trigger it, hosts stay away for longer than it takes, and an older copy of a disk is restored after it.

use torc_core::protocol::work::Work;

use crate::available::{AvailableRun, ROUND_US};
use crate::checkers::Violation;
use crate::setup::GcPlan;
use crate::world::events::{Alarm, Event};
use crate::world::lifecycle::Death;

/// The longest that tombstone GC takes in a calm cluster, in microseconds.
const GC_US: u64 = 260_000_000;

/// How long an absent host stays down after the clients have stopped, in microseconds.
const AWAY_US: u64 = 230_000_000;

impl AvailableRun {
    /// Triggers tombstone GC at every host, and schedules the next time.
    pub(super) fn trigger_tombstone_gc(&mut self) {
        let Some(plan) = self.world.setup.tombstone_gc.clone() else {
            return;
        };
        // `hostile_us` ends the first phase of the run, in which clients work and faults strike.
        let is_hostile = self.world.now_us < self.hostile_us + plan.faulty_us;
        if is_hostile && self.world.now_us >= self.hostile_us / 2 {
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

    /// Makes the copy of a disk that is restored much later, and stops the host that is to be away for minutes.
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
            self.world.kill(host, Death::Process, self.hostile_us / 2 + AWAY_US);
        }
    }

    /// Lets tombstone GC collect all dead records, and then restores the old copy of a disk.
    pub(super) fn gc_in_calm(&mut self) -> Result<(), Violation> {
        self.run_for(GC_US)?;
        if self.world.setup.ring.is_some() {
            self.move_after_tombstone_gc()?;
        }
        let host = self.world.setup.restored;
        if self.world.hosts[host].copy.is_some() {
            self.world.restore(host, 1_000_000);
            self.check_effects()?;
            self.run_for(5_000_000)?;
        }
        self.become_whole()?;
        self.heal_unread()
    }

    /// Moves partitions once more, to replicas and fallbacks that took no part in the earlier rounds of tombstone GC.
    /// Then all nodes reconnect, and so compare which rounds they have agreed to.
    fn move_after_tombstone_gc(&mut self) -> Result<(), Violation> {
        self.operator.move_again(&mut self.world);
        self.run_for(ROUND_US)?;
        self.become_whole()?;
        for host in 0..self.world.hosts.len() {
            (0..host).for_each(|peer| self.world.connect(host, peer));
        }
        self.run_for(ROUND_US)
    }
}
