//! Counts an outage towards the group's time, so that what has expired meanwhile is gone at the first answer.
//!
//! A member that has restarted lacks the time for which it was down, until a leader tells it. If it stands for
//! election before that, it asks the voters for their estimates, and as the leader takes the latest time that a
//! majority has reached. So a minority of wrong clocks ends no ttl early. The time jumps before the term's first job,
//! and never later, since that would shorten the ttls of this term.
//!
//! Estimates are times of the group, not lengths of the outage, so no restart counts anything twice.

use std::collections::BTreeMap;

use crate::base::features;
use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::consistent::group_messages::send_about_group;
use crate::consistent::raft_log::RaftLog;
use crate::consistent::raft_log::calendar::{Calendar, Reading};
use crate::consistent::raft_log::clock::GroupClock;
use crate::model::bucket::Api;
use crate::protocol::consistent::{Estimate, GroupMessage, GroupTime, TimeReport};
use crate::raft::{MemberId, agreed};
use crate::site::Site;
use crate::site::clocks::{ClockVerdict, TimeService};

/// Estimates that differ by at most this many milliseconds agree. Messages take that long between data centres.
const TOLERANCE_MS: u64 = 500;
/// How long an election waits for further clocks if those at hand leave the time open, in milliseconds.
const CLOCKS_WAIT_MS: u64 = 5_000;
/// How long it waits for time services, in milliseconds. They take some seconds after a machine's start.
const TIME_SERVICE_WAIT_MS: u64 = 15_000;
/// How often a sole voter looks whether it has heard other nodes' clocks, in milliseconds.
const RETRY_MS: u64 = 50;

/// What a member knows of an outage that it has yet to count.
#[derive(Debug)]
pub(super) struct Outage {
    restarted_at: Time,
    /// Each voter's last report, and when it came.
    reports: BTreeMap<NodeId, (TimeReport, Time)>,
    /// Since when a majority has reported.
    majority_at: Time,
}

impl Outage {
    pub(super) fn new(now: Time) -> Self {
        Self {
            restarted_at: now,
            reports: BTreeMap::new(),
            majority_at: Time::NEVER,
        }
    }
}

impl RaftLog {
    /// True from a restart until the member leads or has a leader's time.
    pub(crate) fn has_restarted(&self) -> bool {
        self.outage.is_some()
    }

    /// False in etcd's buckets, whose leases and history don't age in an outage, and while release 0.5.0 may return.
    fn counts_outages(&self, site: &Site) -> bool {
        let is_of_etcd = (site.catalog.bucket(self.bucket())).is_some_and(|bucket| bucket.api == Api::Etcd);
        site.routing.ring().cluster().has_feature(features::RELEASE_0_6) && !is_of_etcd
    }

    /// The outage, if this member needs the voters' estimates of it.
    fn open_outage(&self, site: &Site) -> Option<&Outage> {
        // A saved date shows that outages count, although the ring that the node has started with may be older.
        let outage = self.outage.as_ref()?;
        (self.calendar.is_some() || self.counts_outages(site)).then_some(outage)
    }

    /// The calendar to save now. While an outage is uncounted, the time lags, and the saved reading must stay.
    pub(super) fn next_calendar(&self, site: &Site) -> Option<Calendar> {
        if self.outage.is_some() && !active(Mutant::SaveForgetsOutage) {
            return self.calendar;
        }
        // Other voters make up for a wrong clock. A sole voter has none.
        let is_wrong = is_outvoted(site) && !self.has_others();
        let reading = Reading {
            time_ms: self.time(site.now.time).ms(),
            date_ms: site.now.wall.0,
        };
        let is_synchronized = site.time_service == TimeService::Synchronized;
        (self.counts_outages(site) && !is_wrong).then(|| Calendar::after(self.calendar, reading, is_synchronized))
    }

    /// Saves the calendar if that on the disk would mislead a restart, as after a step of the wall clock.
    pub(crate) fn keep_calendar(&mut self, site: &mut Site) {
        let is_current = match (self.calendar, self.next_calendar(site)) {
            (Some(saved), Some(next)) => saved.agrees_with(next),
            (saved, next) => saved == next,
        };
        if !is_current && self.is_fit && !active(Mutant::ClockStepUnsaved) {
            self.save_time(site);
        }
    }

    fn own_estimate(&self, site: &Site) -> Estimate {
        let counted_ms = self.time(site.now.time).ms();
        if self.outage.is_none() {
            return Estimate::Known(counted_ms);
        }
        let Some(calendar) = self.calendar else {
            return Estimate::Unknown;
        };
        // A clock that no time service has ever kept is trusted, or outages would never count on such machines.
        let is_unset = calendar.is_synchronized && site.time_service == TimeService::Unsynchronized;
        if is_outvoted(site) && !active(Mutant::OutvotedClockCounts) {
            Estimate::Unknown
        } else if is_unset && self.has_others() && !active(Mutant::UnsetClockCounts) {
            Estimate::Pending
        } else {
            Estimate::Known(calendar.time_ms_at(site.now.wall).max(counted_ms))
        }
    }

    /// A voter's estimate as of now; `None` if it has not reported.
    fn estimate_of(&self, voter: MemberId, site: &Site) -> Option<Estimate> {
        if voter == self.member_id() || active(Mutant::OutageByOwnClock) {
            return Some(self.own_estimate(site));
        }
        let reports = &self.outage.as_ref()?.reports;
        let (report, at) = reports.get(&voter.node)?;
        if (report.member_id, report.era) != (voter, self.era) {
            return None;
        }
        let is_comparable = report.timeline == self.time(site.now.time).timeline || active(Mutant::OldTimelineCounts);
        Some(match report.estimate {
            _ if !is_comparable => Estimate::Unknown,
            Estimate::Known(time_ms) => Estimate::Known(time_ms.saturating_add(at.ms_until(site.now.time))),
            estimate => estimate,
        })
    }

    /// The latest time that a majority has reached, if the voters that may yet tell theirs have reached `open_ms`.
    fn agreed_ms(&self, open_ms: u64, site: &Site) -> u64 {
        agreed(self.raft.voters(), |voter| match self.estimate_of(voter, site) {
            Some(Estimate::Known(time_ms)) => time_ms,
            Some(Estimate::Unknown) => 0,
            Some(Estimate::Pending) | None => open_ms,
        })
    }

    /// Goes before each request for a vote.
    pub(super) fn request_time(&self, voter: NodeId, site: &mut Site) {
        if self.open_outage(site).is_some() {
            send_about_group(&[voter], self.group, GroupMessage::TimeRequest, site);
        }
    }

    pub(crate) fn on_time_request(&self, from: NodeId, site: &mut Site) {
        if self.is_member {
            let report = TimeReport {
                member_id: self.member_id(),
                era: self.era,
                timeline: self.time(site.now.time).timeline,
                estimate: self.own_estimate(site),
            };
            send_about_group(&[from], self.group, GroupMessage::TimeReport(report), site);
        }
    }

    pub(crate) fn on_time_report(&mut self, from: NodeId, report: TimeReport, site: &Site) {
        let now = site.now.time;
        let is_of_voter = report.member_id.node == from && self.raft.voters().contains(&report.member_id);
        let (Some(outage), true) = (&mut self.outage, is_of_voter) else {
            return;
        };
        outage.reports.insert(from, (report, now));
        let has_reported = |voter| u64::from(self.estimate_of(voter, site).is_some());
        if agreed(self.raft.voters(), has_reported) == 1
            && let Some(outage) = &mut self.outage
        {
            outage.majority_at = outage.majority_at.min(now);
        }
    }

    /// False while a candidate must ignore its votes, because further estimates may change the time.
    pub(super) fn may_count_votes(&self, site: &Site) -> bool {
        let Some(outage) = self.open_outage(site) else {
            return true;
        };
        let is_pending = |voter: &MemberId| self.estimate_of(*voter, site) == Some(Estimate::Pending);
        let wait_ms = if self.raft.voters().iter().any(is_pending) {
            TIME_SERVICE_WAIT_MS
        } else if active(Mutant::ThirdClockUnawaited) {
            0
        } else {
            CLOCKS_WAIT_MS
        };
        let open_ms = self.agreed_ms(u64::MAX, site) - self.agreed_ms(0, site);
        open_ms <= TOLERANCE_MS || site.now.time >= outage.majority_at.plus_ms(wait_ms)
    }

    /// The earliest time for an election. A sole voter first waits for other nodes, which may outvote its clock.
    pub(super) fn earliest_election(&self, site: &Site) -> Time {
        let now = site.now.time;
        let is_early = |outage: &Outage| now < outage.restarted_at.plus_ms(CLOCKS_WAIT_MS);
        let waits = self.outage.as_ref().is_some_and(is_early)
            && self.calendar.is_some()
            && !self.has_others()
            && site.clock_verdict() == ClockVerdict::Open;
        if waits { now.plus_ms(RETRY_MS) } else { Time(0) }
    }

    /// Adds the outage to the time of a member that has just been elected.
    pub(super) fn count_outage(&mut self, site: &Site) {
        if self.open_outage(site).is_some() && !active(Mutant::OutageUncounted) {
            let mut time = self.time(site.now.time);
            let agreed_ms = self.agreed_ms(0, site).min(GroupTime::MS_MAX);
            time.outage_ms += agreed_ms.saturating_sub(time.ms());
            let agrees = |voter| match self.estimate_of(voter, site) {
                Some(Estimate::Known(time_ms)) => u64::from(time_ms.abs_diff(time.ms()) <= TOLERANCE_MS),
                _ => 0,
            };
            if agreed(self.raft.voters(), agrees) == 0 {
                time.timeline = self.raft.term();
            }
            self.clock = GroupClock::at(time, site.now.time);
        }
        self.outage = None;
    }

    /// Follows the time in a message of the leader. A follower may always set its own back. It sets it forward only if
    /// its log `is_level`, which is to end in the leader's term: only then does the leader know all ttls in this log.
    pub(super) fn follow_time(&mut self, of_leader: GroupTime, is_level: bool, now: Time) {
        let is_ahead = || self.time(now).ms() > of_leader.ms();
        if active(Mutant::LogTimeIgnored) || (active(Mutant::HighestClockWins) && is_ahead()) {
            self.outage = None;
        } else if is_level {
            self.clock = GroupClock::at(of_leader, now);
            self.outage = None;
        } else {
            self.clock.set_back_to(of_leader, now);
        }
    }
}

/// True if the other nodes show this one's clock to be wrong. A time service knows better: theirs may be yet to run.
fn is_outvoted(site: &Site) -> bool {
    site.clock_verdict() == ClockVerdict::Outvoted && site.time_service != TimeService::Synchronized
}
