//! Backpressure at a replica whose disk is backlogged. Replicated writes are refused: the sender retries if it needs
//! this replica, and anti-entropy brings the rest. Writes that this node coordinates and has yet to *stamp* (give a dot
//! or timestamp) wait in order, because no other node has them yet.

use crate::available::eligibility::is_fast_enough;
use crate::available::replica::held::JobId;
use crate::available::replica::service::LocalReplica;
use crate::available::replica::writes::{Purpose, WriteJob};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::storage::Uncached;
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::backlog::Account;

/// The granularity of the waiting writes' timeouts, in microseconds: each check scans all of them.
const SLOT_US: u64 = 16_000;

/// How long a write may wait to be stamped.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StampWait {
    since: Time,
    until: Time,
}

impl StampWait {
    /// Half of the time that is left. The other half is for the write itself, so that it does not begin only to time
    /// out.
    #[must_use]
    pub(crate) fn of(now: Time, deadline: Time) -> Self {
        let half = now.0 + deadline.0.saturating_sub(now.0) / 2;
        let until = Time(half.next_multiple_of(SLOT_US));
        Self { since: now, until }
    }
}

impl Purpose {
    /// The backlog account to which the commits of such writes are charged.
    pub(super) fn account(self) -> Account {
        match self {
            Self::Stamp => Account::Stamped,
            Self::Merge | Self::Repair => Account::Merged,
            Self::Rebuild | Self::Gc => Account::Copied,
        }
    }
}

impl LocalReplica {
    /// True if a write may load its records.
    pub(super) fn may_begin(&self, id: JobId, purpose: Purpose, site: &Site) -> bool {
        let is_paced = purpose.account() == Account::Copied;
        self.may_commit(id, purpose, site) && (is_paced || !site.backlog.is_full(Account::Loading))
    }

    /// True if a write may go to the store. Checked again once its records are loaded: a short value may make a long
    /// record.
    pub(super) fn may_commit(&self, id: JobId, purpose: Purpose, site: &Site) -> bool {
        let has_capacity = !site.backlog.is_full(purpose.account());
        match purpose {
            Purpose::Stamp => {
                let is_next = self.unstamped.first_key_value().is_none_or(|(first, _)| id < *first);
                is_next && (has_capacity || active(Mutant::StampsUnbounded))
            }
            Purpose::Merge | Purpose::Repair => has_capacity || active(Mutant::MergesUnbounded),
            // These callers limit themselves, by waiting for their earlier writes.
            Purpose::Rebuild | Purpose::Gc => true,
        }
    }

    /// Handles a write that does not fit the backlog: queues it if it is to be stamped here, and refuses it otherwise.
    /// The write must hold no record and have had no effect.
    pub(super) fn push_back(&mut self, id: JobId, job: WriteJob, site: &mut Site) {
        if job.purpose == Purpose::Stamp {
            let until = job.stamp_wait.until;
            self.unstamped_due = Some(self.unstamped_due.map_or(until, |due| due.min(until)));
            self.unstamped.insert(id, job);
            return;
        }
        site.stats.merges_refused += 1;
        if let Some(asker) = job.asker {
            asker.refuse_as(Refusal::Busy, site);
        }
    }

    /// Starts writes that wait to be stamped, while the backlog allows.
    pub(crate) fn stamp_waiting(&mut self, site: &mut Site) {
        while let Some((&id, _)) = self.unstamped.first_key_value()
            && !site.backlog.is_full(Account::Stamped)
            && !site.backlog.is_full(Account::Loading)
            && let Some(job) = self.unstamped.remove(&id)
        {
            self.begin(id, job, site, &mut Uncached);
        }
    }

    /// When the next waiting write may time out.
    #[must_use]
    pub(crate) fn due(&self) -> Time {
        self.unstamped_due.unwrap_or(Time::NEVER)
    }

    /// Refuses the writes that have waited too long.
    pub(crate) fn turn_away_late(&mut self, site: &mut Site) {
        let now = site.now.time;
        if now < self.due() {
            return;
        }
        let late = self.unstamped.extract_if(.., |_, job| job.stamp_wait.until <= now);
        for asker in late.filter_map(|(_, job)| job.asker) {
            site.stats.busy += 1;
            asker.refuse_as(Refusal::Busy, site);
        }
        self.unstamped_due = self.unstamped.values().map(|job| job.stamp_wait.until).min();
    }

    /// Hands over waiting writes that a faster replica can stamp. A write that was stamped here before must finish
    /// here.
    pub(crate) fn hand_over_waiting(&mut self, site: &mut Site) {
        let is_better_elsewhere = |job: &WriteJob| {
            let replicas = job.changes.first().map(|(key, _)| site.routing.replicas_of(key));
            job.asker.is_some_and(|asker| asker.attempt == 1)
                && replicas.is_some_and(|replicas| !is_fast_enough(&replicas, site))
        };
        let handed = self.unstamped.extract_if(.., |_, job| is_better_elsewhere(job));
        let askers: Vec<_> = handed.filter_map(|(_, job)| job.asker).collect();
        askers.into_iter().for_each(|asker| asker.refuse(site));
    }

    /// How long the oldest waiting write has waited, in milliseconds.
    #[must_use]
    pub(crate) fn longest_wait_ms(&self, now: Time) -> u64 {
        let first = self.unstamped.first_key_value();
        first.map_or(0, |(_, job)| job.stamp_wait.since.ms_until(now))
    }
}
