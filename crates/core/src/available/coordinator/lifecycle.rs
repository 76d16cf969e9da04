//! The lifecycle that all operations share: what each starts with, and how it says that it has ended.

use crate::base::id::OpId;
use crate::base::time::Time;
use crate::site::local::Origin;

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

/// Whether an operation goes on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OperationProgress {
    /// It waits for more.
    Continue,
    /// It is over; its outcome, if anybody awaits one, was given.
    Done,
}
