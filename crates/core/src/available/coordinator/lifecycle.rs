//! The lifecycle that all operations share: what each starts with, and how it says that it has ended.

use crate::base::id::OpId;
use crate::base::time::Time;
use crate::site::local::Origin;

/// What every operation has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Meta {
    /// Its id, carried by every message about it.
    pub id: OpId,
    /// Who awaits its outcome.
    pub origin: Origin,
    /// When it gives up.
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
