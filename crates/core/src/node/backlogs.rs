//! The backlogs of background work, as operators see them. All estimates of remaining time that a node reports come
//! from here. The *expiry sweep* is the deletion of expired keys by the leaders of consistent buckets.

use torc_txn::follow::Role;
use torc_txn::{Database, SweepFailure};

use super::Node;
use crate::base::id::BucketId;
use crate::protocol::work::Work;
use crate::site::background::WorkBacklog;

/// The name of the expiry sweep, beside those of [`Work`].
pub const SWEEP: &str = "sweep";

impl Node {
    /// The backlog of one kind of work. Paused work has no estimate of its remaining time.
    #[must_use]
    pub fn backlog(&self, work: Work) -> WorkBacklog {
        let background = &self.site.background;
        let backlog = background.backlog(work, self.site.now.time);
        let is_rebuilding = || work == Work::Transfers && !self.rebuilding().is_empty();
        let goes_on = !background.pace(work).paused || self.is_run_going(work) || is_rebuilding();
        WorkBacklog {
            seconds_left: if goes_on { backlog.seconds_left } else { None },
            ..backlog
        }
    }

    /// What the expiry sweep has left in the groups that this node leads.
    #[must_use]
    pub fn sweep_backlog(&self) -> WorkBacklog {
        self.site.background.sweep.backlog(self.site.now.time)
    }

    /// The failing tasks of the sweep, in the groups that this node leads.
    #[must_use]
    pub fn sweep_failures(&self) -> Vec<(BucketId, SweepFailure)> {
        self.consistent.sweep_failures()
    }

    /// The buckets whose first group this node leads, and that are not open.
    #[must_use]
    pub fn buckets_not_open(&self) -> Vec<BucketId> {
        let is_first = |database: &Database| database.group_slots().is_none_or(|slots| slots.first == 0);
        let led = self.consistent.led(&self.site);
        let found = led.filter(|(_, database)| database.role() != Role::Open && is_first(database));
        found.map(|(bucket, _)| bucket).collect()
    }

    /// The backlogs of all kinds of work and of the expiry sweep, by their names.
    #[must_use]
    pub fn backlogs(&self) -> Vec<(&'static str, WorkBacklog)> {
        let of_work = Work::ALL.into_iter().map(|work| (work.name(), self.backlog(work)));
        of_work.chain([(SWEEP, self.sweep_backlog())]).collect()
    }

    /// Samples the backlog of the expiry sweep. Runs with the housekeeping.
    pub(super) fn check_sweeps(&mut self) {
        let backlog = self.consistent.sweep_backlog();
        let trend = &mut self.site.background.sweep;
        trend.set(backlog.records);
        trend.set_lag_ms(backlog.lag_ms);
    }
}
