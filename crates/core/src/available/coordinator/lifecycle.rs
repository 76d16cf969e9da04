//! The lifecycle that all operations share: what each starts with, and how it says that it has ended.

use crate::base::id::OpId;
use crate::base::time::Time;
use crate::model::outcome::{Failure, Outcome};
use crate::site::Site;
use crate::site::local::Origin;

/// An operation that has begun, or `None` if it was over at once. An invalid command is refused, and has done nothing.
pub(crate) type Started<T> = Result<Option<Box<T>>, Failure>;

/// What every operation has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Meta {
    /// The operation's id, carried by every message about it.
    pub id: OpId,
    /// Who awaits the operation's outcome.
    pub origin: Origin,
    /// When the operation times out.
    pub deadline: Time,
}

impl Meta {
    /// Ends the operation with this outcome.
    pub(crate) fn finish(self, outcome: Outcome, site: &mut Site) -> OperationProgress {
        site.finish(self.origin, outcome);
        OperationProgress::Done
    }

    pub(crate) fn fail(self, failure: Failure, site: &mut Site) -> OperationProgress {
        self.finish(Outcome::Failed(failure), site)
    }
}

/// Whether an operation goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OperationProgress {
    /// It waits for more.
    Continue,
    /// It is over; its outcome, if anybody awaits one, was given.
    Done,
}

impl OperationProgress {
    /// The operation, unless its first step has ended it.
    pub(crate) fn keep<T>(self, operation: Box<T>) -> Option<Box<T>> {
        (self == Self::Continue).then_some(operation)
    }
}
