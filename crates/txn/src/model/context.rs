//! What the driver tells a job about its circumstances: the time, the bucket's settings and the cluster's state.

use crate::model::limits::JobLimits;
use crate::model::size_limit::Size;
use crate::model::slots::SlotRange;
use crate::model::write_fence::WriteFence;

/// The circumstances of a job. They stay the same while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobContext {
    /// The group's time, rounded down. Keys expire by it. It may step back a little between leaders.
    pub time_ms: u64,
    /// The part of `time_ms` for which the group has been down. Feeds don't age by it.
    pub outage_ms: u64,
    /// The leader's wall clock, for the times that clients give or see.
    pub wall_ms: u64,
    /// No majority of the nodes' clocks confirms `wall_ms`. It may then be ahead, so nothing may be deleted by it.
    pub is_wall_clock_skewed: bool,
    /// All randomness of the job comes from it.
    pub seed: u64,
    /// New revisions are above this. A *rescue*, which refounds a group that has lost its majority, raises it.
    pub revision_min: u64,
    /// The bucket's limit for a string or an element.
    pub value_bytes_max: u32,
    /// How much the job may write and answer.
    pub limits: JobLimits,
    /// For new keys that get no ttl from their operation.
    pub default_ttl_ms: Option<u64>,
    /// For how long an etcd bucket keeps its history, if not for the usual time.
    pub history_ms: Option<u64>,
    /// By how many milliseconds the job may run longer than usual, if it runs a script.
    pub extra_job_ms: u32,
    /// The bucket's size limit.
    pub size: Size,
    /// What clients are notified of, in the language's own bits; 0 for nothing.
    pub events: u16,
    /// Only with `events`: a bit for each Redis database whose bucket this is.
    pub databases: u16,
    /// The bucket's fence, as far as this node has heard.
    pub fence: WriteFence,
    /// The leader's disk is full, so operations that add data are refused.
    pub is_full: bool,
    /// The group can commit without this leader's disk, so the change feed keeps its records although `is_full` is set.
    pub majority_has_room: bool,
    /// No member runs a release before 0.6.0, or can go back to one.
    pub has_release_0_6: bool,
    /// The job may wait for an element or a lock. False once its time to wait is over.
    pub may_wait: bool,
    /// What the job writes is not logged. It is a stale read, which the leader repeats if it writes, as by deleting an
    /// expired key. Or it has only [passing locks](crate::Tx::is_passing).
    pub is_unlogged: bool,
    /// The most records that a job of background work should read, because clients wait meanwhile. It counts records
    /// of up to 1 KiB. `None` is no limit.
    pub background_records_max: Option<u32>,
    /// `None` in an unsplit bucket.
    pub split: Option<Split>,
    /// The bucket begins unsplit, and may have been split without this node having heard of it. The group's own records
    /// tell.
    pub may_split: bool,
    /// It is the bucket of DynamoDB's tables, which has neither keys nor watchers.
    pub has_tables: bool,
    /// Not 0 in a bucket that has replaced another one. The tag tells the two buckets' cursors apart.
    pub cursor_tag: u16,
    pub asker: Asker,
}

/// Who has sent a job to its group's leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Asker {
    /// The driver's number for the node.
    pub node: u32,
    /// Since when the client waits, by the leader's monotonic clock.
    pub since_us: i64,
    /// The same instant by the leader's wall clock.
    pub since_wall_ms: u64,
    pub blocking: Blocking,
}

/// Whether a job's client blocks until a key has an element, as with `BLPOP`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Blocking {
    #[default]
    No,
    Yes,
    /// The client blocks, and the job's last run has ended by waiting for an element.
    AfterWait,
}

impl JobContext {
    /// True in a bucket of keys whose operator has not asked for groups. It keeps the guarantees of one group where it
    /// can.
    #[inline]
    pub(crate) fn keeps_guarantees(&self) -> bool {
        self.may_split && !self.has_tables
    }

    /// True if the group can take no writes until it frees space, so that history has to go early.
    pub fn must_free_space(&self) -> bool {
        self.is_full && !self.majority_has_room
    }

    /// How many records a page of background work should have, at most `records_max`.
    pub(crate) fn background_page(&self, records_max: u32) -> u32 {
        self.background_records_max
            .map_or(records_max, |records| records.clamp(1, records_max))
    }
}

/// What the cluster knows of a split bucket's group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Split {
    /// The seed for hashing keys. It is the same in all groups of the bucket.
    pub salt: u64,
    /// The slots that the cluster's map gives the group, which may have given some away since. Empty while the group is
    /// being split off.
    pub slots: SlotRange,
}
