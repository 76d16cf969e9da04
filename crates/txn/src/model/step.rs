//! The requests and replies between a database and the driver that does its IO.

use bytes::Bytes;

use crate::model::events::Deleted;
use crate::model::job::{Job, Replies};
use crate::model::names::Name;
use crate::model::page::{Page, Range};
use crate::model::redirect::Redirect;

/// What the database needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The latest record of this name.
    Get(Name),
    /// A page of the latest records.
    Scan(Range),
    /// The job has worked for about a millisecond, and lets the node do other things.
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
    /// The type and key of each collection that got elements. Jobs that wait for one of them should run again.
    pub signals: Vec<Bytes>,
    /// Channels and messages, to be sent once the writes are committed.
    pub published: Vec<(Bytes, Bytes)>,
    /// Counts for the metrics.
    pub deleted: Deleted,
    /// The answer may be sent before the writes are committed or the leader is confirmed: the caller validates it
    /// later.
    pub is_provisional: bool,
    /// All jobs that wait should run again.
    pub wakes_all: bool,
    /// The sweep has work that should not wait.
    pub wakes_sweep: bool,
    /// Work that the sweep can't do within its group. The node runs these jobs as it would a client's, once all that
    /// the sweep has seen is committed. They may fail, and nobody is told.
    pub jobs: Vec<Job>,
}

/// How a job has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The job has run, now or earlier.
    Answered(Replies),
    /// The job waits for one of these signals. No answer is stored; the driver runs the job again.
    Waits(Vec<Bytes>),
    /// The job would wait, but its time to wait is over.
    TimedOut(Replies),
    /// The job has met a lock, and runs again at this signal.
    Blocked(Bytes),
    /// The job needs slots that the group lacks. This call has done nothing, and never will.
    Redirected(Redirect),
    /// The job did not run now, and its answer is not known: the caller has made a later call, or the record is
    /// unreadable.
    Stale,
    /// A step of the expiry sweep is over.
    Swept {
        /// More is due at once.
        is_more: bool,
    },
}
