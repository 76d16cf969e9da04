//! What the tasks of the sweep, a leader's background work, report.

use std::fmt;

use crate::model::error::Error;

/// How one run of a [`SweepTask`](crate::SweepTask) has ended.
pub type SweepResult = Result<SweepProgress, SweepError>;

/// What a task that has not failed needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepProgress {
    /// Nothing more is due at once.
    Done,
    /// The task should run again at once.
    More,
    /// The task has not tried its work this time, so an earlier failure still stands.
    Waiting,
}

impl SweepProgress {
    pub fn more_if(is_more: bool) -> Self {
        if is_more { Self::More } else { Self::Done }
    }
}

/// Why background work has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SweepError {
    /// A record is missing or can't be decoded. The store can't know that, so the sweep counts the damage.
    Damaged,
    /// Any other cause, in words for the operator.
    Other(String),
}

impl From<Error> for SweepError {
    fn from(error: Error) -> Self {
        Self::Other(match error {
            Error::Damaged => return Self::Damaged,
            Error::Unreadable => "the store can't read a record".to_owned(),
            Error::Stopped { after_ms } => format!("a step was stopped after {after_ms} ms"),
            Error::WritesTooLarge { bytes_max } => format!("a step would write more than {bytes_max} bytes"),
            other => format!("the leader has refused a step: {other:?}"),
        })
    }
}

impl fmt::Display for SweepError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Damaged => "a record is missing or can't be decoded",
            Self::Other(cause) => cause,
        })
    }
}

/// A task that has failed, as a whole or at one item, and has not succeeded there since.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SweepFailure {
    /// The name of the task.
    pub task: &'static str,
    /// The cause of the last failure.
    pub error: SweepError,
    /// The time from the first failure to the last.
    pub failing_ms: u64,
}
