//! The requests and replies between a database and the driver that does its IO.

use bytes::Bytes;

use crate::eviction::Size;
use crate::model::events::Deleted;
use crate::model::job::{Job, Replies};
use crate::model::limits::JobLimits;
use crate::model::names::Name;
use crate::model::page::{Page, Range};
use crate::model::slots::SlotRange;
use crate::state::access::Redirect;

/// The circumstances of a job. They stay the same while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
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

impl Moment {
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

/// What the database needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The latest record of this name.
    Get(Name),
    /// A page of the latest records.
    Scan(Range),
    /// It has worked for about a millisecond, and lets the node do other things.
    Pause,
    /// The job is over.
    Done(Done),
}

/// The driver's answer to a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Given {
    /// At the beginning, after a pause, and after an abort.
    #[default]
    Nothing,
    /// After `Step::Get`.
    Record(Option<Bytes>),
    /// After `Step::Scan`.
    Page(Page),
}

/// The result of a job. The driver logs the writes, whatever the ending, or drops the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Done {
    /// What the caller learns.
    pub ending: Ending,
    /// Each record once; `None` deletes the record.
    pub writes: Vec<(Name, Option<Bytes>)>,
    /// The type and key of all that got elements. Jobs that wait for one of them should run again.
    pub signals: Vec<Bytes>,
    /// Channels and messages, to be sent once the writes are committed.
    pub published: Vec<(Bytes, Bytes)>,
    /// For the statistics.
    pub deleted: Deleted,
    /// The answer may leave before anything is committed: the caller checks it later.
    pub is_provisional: bool,
    /// All jobs that wait should run again.
    pub wakes_all: bool,
    /// The sweep has work that should not wait.
    pub wakes_sweep: bool,
    /// What the sweep can't do within its group. The node runs these as it would a client's, once all that the sweep
    /// has seen is committed. They may fail, and nobody is told.
    pub jobs: Vec<Job>,
}

/// How a job has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It has run, now or earlier.
    Answered(Replies),
    /// It waits for one of these signals. No answer is stored; the driver runs the job again.
    Waits(Vec<Bytes>),
    /// It would wait, and may not.
    TimedOut(Replies),
    /// It has met a lock, and runs again at this signal.
    Blocked(Bytes),
    /// It needs slots that the group lacks. This call has done nothing, and never will.
    Redirected(Redirect),
    /// It did not run now, and its answer is not known: the caller has made a later call, or the record is unreadable.
    Stale,
    /// A piece of the expiry sweep is over.
    Swept {
        /// More is due at once.
        is_more: bool,
    },
}
