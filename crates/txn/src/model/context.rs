//! What the driver tells a job about its circumstances: the time, the bucket's settings and the cluster's state.

use crate::model::limits::JobLimits;
use crate::model::size_limit::Size;
use crate::model::slots::SlotRange;

/// The circumstances of a job. They stay the same while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JobContext {
    /// The group's time, rounded down. Keys expire by it. It may step back a little between leaders.
    pub time_ms: u64,
    /// The leader's calendar, for what clients give or see as a date.
    pub wall_ms: u64,
    /// The leader's clock is far from its peers'. `wall_ms` may then be late, so nothing may be deleted by it.
    pub is_wall_unsound: bool,
    /// All randomness of the job comes from it.
    pub seed: u64,
    /// New revisions are above this. A rescue raises it.
    pub revision_min: u64,
    /// The bucket's limit for a string or an element.
    pub value_bytes_max: u32,
    /// How much the job may write and answer.
    pub limits: JobLimits,
    /// For new keys that get no ttl from their operation.
    pub default_ttl_ms: Option<u64>,
    /// The bucket's limit.
    pub size: Size,
    /// What clients are notified of, in the language's own bits; 0 for nothing.
    pub events: u16,
    /// Only with `events`: a bit for each Redis database whose bucket this is.
    pub databases: u16,
    /// Operations that add data are refused.
    pub is_full: bool,
    /// The group can do without this leader's disk, so the feed stays although `is_full` is set.
    pub majority_has_room: bool,
    /// Some member could not read a stream's consumer groups, or the expiry of a hash's fields.
    pub has_old_members: bool,
    /// Some member would not keep the feed, so no topic may be opened.
    pub lacks_feed: bool,
    /// No member is of a release before 0.4.0, which would misread the newer records and requests of split buckets.
    pub has_split_recovery: bool,
    /// A job that finds nothing may wait.
    pub may_wait: bool,
    /// A key whose ttl has ended stays. For a reader that can't log its deletion.
    pub keeps_expired: bool,
    /// The most records that a job of background work should read, because clients wait meanwhile. It counts records
    /// of up to 1 KiB. `None` is no limit.
    pub background_records_max: Option<u32>,
    /// `None` in a whole bucket.
    pub split: Option<Split>,
    /// The bucket may have been split before this node has heard of it. Its own records tell.
    pub may_split: bool,
    pub asker: Asker,
}

/// Who has sent a job to its group's leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Asker {
    /// The driver's number for the node.
    pub node: u32,
    /// Since when the client waits, by the leader's monotonic clock.
    pub since_us: i64,
    /// The same by its calendar.
    pub since_wall_ms: u64,
    pub blocking: Blocking,
}

/// Whether a job's client blocks until there is an element.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Blocking {
    #[default]
    No,
    Yes,
    /// It does, and the job's last run has ended with such a wait.
    AfterWait,
}

impl JobContext {
    /// The records of a page of background work, which has so many at most.
    pub(crate) fn background_page(&self, records_max: u32) -> u32 {
        self.background_records_max
            .map_or(records_max, |records| records.clamp(1, records_max))
    }
}

/// What the cluster knows of a split bucket's group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Split {
    /// The same in all its groups.
    pub salt: u64,
    /// The group has got these slots, and may have given some away since. Empty until then.
    pub slots: SlotRange,
}
