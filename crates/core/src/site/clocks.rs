//! A node's clocks. Its wall clock is unhealthy while it is far from its peers' clocks, and then it gives writes no
//! dots or timestamps. Times to live follow the peers' clocks from a much smaller difference on. Its hybrid clock
//! leaves its highest reading on disk (the *mark*), from which it resumes after a crash.

use super::Site;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Now, Time, Wall};
use crate::model::bucket::StorageClass;
use crate::model::storage::{DiskSpace, Meta, StoreOp};
use crate::protocol::effect::Notice;
use crate::site::clock_offset::STEADY_MS;

/// A wall clock that moves this much more or less than the monotonic one has jumped.
const CLOCK_JUMP_MS: i64 = 500;
/// The stored mark of a node that commits nothing lags its hybrid clock by at most this many milliseconds. Nodes follow
/// a reading that is up to 60 s ahead of the majority's, so after a restart the highest mark is still followed.
const MARK_LAG_MS_MAX: u64 = 10_000;

/// What the machine says of the service that keeps its clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TimeService {
    /// It can't tell, as in a container.
    #[default]
    Absent,
    /// No service has set the clock, or the machine has not answered yet.
    Unsynchronized,
    Synchronized,
}

/// What the other nodes' clocks say of this one's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClockVerdict {
    /// A majority of the clocks that were heard agrees with it, or the cluster is too small to outvote it.
    Accepted,
    Outvoted,
    /// No majority agrees on any time so far.
    Open,
}

impl Site {
    /// Sets the current time; call this before handling each input. If the wall clock has jumped, its health is judged
    /// anew before any write gets a timestamp from it.
    pub fn enter(&mut self, now: Now) {
        let jumped = self.has_jumped(now);
        self.clock.pass_us(now.time.0.saturating_sub(self.now.time.0));
        self.now = now;
        if jumped {
            self.jumped_at = Some(now.time);
            self.judge_clock();
        }
    }

    /// True if the wall clock has diverged from the monotonic one since the last call of `enter`.
    #[must_use]
    pub(crate) fn has_jumped(&self, now: Now) -> bool {
        let offset = |now: Now| now.wall.0 as i64 - (now.time.0 / 1_000) as i64;
        (offset(now) - offset(self.now)).abs() > CLOCK_JUMP_MS
    }

    /// True while the peers need frequent samples of this node's wall clock, to learn that it has jumped.
    #[must_use]
    pub(crate) fn has_just_jumped(&self) -> bool {
        (self.jumped_at).is_some_and(|at| self.now.time < at.plus_ms(2 * STEADY_MS))
    }

    /// Compares the clock with those of the peers; a node with an unhealthy one gives writes no versions.
    pub(crate) fn judge_clock(&mut self) {
        self.peers.choose_judges(self.now);
        let judges = self.peers.skews_of_judges(self.now);
        if self.clock_healthy && !judges.is_healthy() {
            let ms = judges.median_ms();
            self.notice(Notice::ClockSkew { ms });
        }
        self.clock_healthy = judges.is_healthy();
        self.clock_error_ms = judges.error_ms();
        let all = self.peers.skews_of_all(self.now);
        self.clock_agrees_with_all = all.is_healthy();
        self.expiry_error_ms = judges.expiry_error_ms();
        let date = all.cluster_date(&judges);
        self.cluster_clock_error_ms = date.error_ms;
        self.is_cluster_wall_disputed = date.is_disputed;
        self.clock_verdict = match all.has_majority_near() {
            Some(true) => ClockVerdict::Accepted,
            Some(false) => ClockVerdict::Outvoted,
            None if self.routing.members().len() < 3 => ClockVerdict::Accepted,
            None => ClockVerdict::Open,
        };
        let reached = self.peers.majority_hlc(self.clock.reported());
        self.clock.follow_majority(self.now.wall, reached);
    }

    /// Call this before records of these classes are handed to the store. The store keeps the order of its writes, so
    /// the mark is durable when they are, without a sync of its own.
    pub(crate) fn save_high_water_mark_before_commit(&mut self, classes: impl IntoIterator<Item = StorageClass>) {
        let is_on_disk = classes.into_iter().any(|class| class == StorageClass::Disk);
        if is_on_disk && !active(Mutant::CommitPassesClockMark) {
            self.save_high_water_mark(0);
        }
    }

    /// Renews the stored clock mark although this node has committed nothing. A write may be stored by a minority, and
    /// after a restart nodes follow only the marks of a majority. So a node also marks readings that it has only heard
    /// of. In an idle cluster the hybrid clocks stand still, unless they are ahead, and nothing is stored.
    pub(super) fn save_high_water_mark_if_lagging(&mut self) {
        let can_write = !self.out_of_service && self.health.space != DiskSpace::Gone;
        if can_write && !active(Mutant::ClockMarkOnlyWithCommits) {
            self.save_high_water_mark(MARK_LAG_MS_MAX);
        }
    }

    fn save_high_water_mark(&mut self, lag_ms: u64) {
        if let Some(mark) = self.clock.renew_high_water_mark(lag_ms) {
            self.ask_store(StoreOp::PutMeta(Meta::ClockMark(mark)));
        }
    }

    /// True if this node's clock is near enough to its peers'.
    #[must_use]
    pub fn is_clock_healthy(&self) -> bool {
        self.clock_healthy
    }

    /// True if this node may record a client's request id with the time of its wall clock. An id recorded by a slow
    /// clock looks expired to the other replicas once they are the majority, and they would apply a retry again.
    #[must_use]
    pub(crate) fn can_date_request_ids(&self) -> bool {
        !self.peers.may_clock_be_outvoted(self.now) || active(Mutant::DisputedClockDatesRequests)
    }

    /// The time by which expiry is judged: this node's clock, or its peers' if they differ from it.
    #[must_use]
    pub(crate) fn expiry_wall(&self) -> Wall {
        // If all clocks have stepped back, the estimates of the peers' clocks are too late for a moment.
        let is_in_doubt = self.expiry_error_ms < 0 && self.has_just_jumped();
        if is_in_doubt || active(Mutant::ExpiresByOwnClock) {
            return self.now.wall;
        }
        Wall(self.now.wall.0.saturating_add_signed(-self.expiry_error_ms))
    }

    #[must_use]
    pub(crate) fn clock_verdict(&self) -> ClockVerdict {
        self.clock_verdict
    }

    #[must_use]
    pub(crate) fn clock_jumped_at(&self) -> Option<Time> {
        self.jumped_at
    }

    /// The time from which times to live are counted: this node's clock, or its peers' if they differ from it.
    #[must_use]
    pub fn agreed_wall(&self) -> Wall {
        Wall(self.now.wall.0.saturating_add_signed(-self.clock_error_ms))
    }

    /// The time by which expired records are removed for good. None are unless all data centres agree with the clock.
    #[must_use]
    pub(crate) fn collection_wall(&self) -> Wall {
        if self.clock_healthy && self.clock_agrees_with_all {
            self.now.wall
        } else {
            Wall(0)
        }
    }

    /// True if half of the clocks are well behind [`Self::cluster_wall`], so that nothing may be deleted by it.
    #[must_use]
    pub(crate) fn is_cluster_wall_disputed(&self) -> bool {
        self.is_cluster_wall_disputed
    }

    /// As [`Self::agreed_wall`], by the clocks of all data centres. A Raft group has one time, wherever it is led.
    #[must_use]
    pub(crate) fn cluster_wall(&self) -> Wall {
        Wall(self.now.wall.0.saturating_add_signed(-self.cluster_clock_error_ms))
    }

    /// Takes note of a clock reading from another node.
    pub(crate) fn observe_hlc(&mut self, hlc: Hlc) {
        self.clock.observe(self.now.wall, hlc);
    }
}
