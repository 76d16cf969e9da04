//! Errors that any operation may meet at the leader. Most texts are Torc's own.

use crate::limits::JOB_WORK_MAX;
use crate::protocol::error::{Error, ErrorKind};

pub(crate) fn no_table() -> Error {
    Error::new(ErrorKind::ResourceNotFound, "Requested resource not found")
}

pub(crate) fn disk_full() -> Error {
    let text = "The disk is nearly full or lacks files, and nothing was written; free space, or see `torc doctor`";
    Error::new(ErrorKind::ServiceUnavailable, text)
}

pub(crate) fn indexes_behind() -> Error {
    let text = "Global indexes are far behind their tables, and nothing was written; try again, and see `torc status`";
    Error::new(ErrorKind::Throttling, text)
}

pub(crate) fn damaged() -> Error {
    let text = "A record cannot be read, and nothing was written; see `torc status` and the nodes' logs";
    Error::new(ErrorKind::ServiceUnavailable, text)
}

pub(crate) fn too_much_work() -> Error {
    Error::validation(format!(
        "The request needs more than {JOB_WORK_MAX} units of work, and nothing was written; use fewer or smaller \
         items, or shorter conditions"
    ))
}

pub(crate) fn unreadable_reply() -> Error {
    let text = "The leader's reply cannot be read; the request may have been applied";
    Error::new(ErrorKind::InternalServerError, text)
}

/// The error for a job that the database has refused or aborted.
fn refused(error: torc_txn::Error) -> Error {
    use torc_txn::Error as Cause;
    match error {
        Cause::WritesTooLarge { bytes_max } => Error::validation(format!(
            "The request would write more than {bytes_max} bytes, with its indexes; split it"
        )),
        Cause::RepliesTooLarge { bytes_max, .. } => Error::validation(format!(
            "The reply would have more than {bytes_max} bytes; ask for less"
        )),
        Cause::Stopped { after_ms } => Error::new(
            ErrorKind::ServiceUnavailable,
            format!("The request was stopped after {after_ms} ms, and nothing was written; try again, or ask for less"),
        ),
        Cause::ReadOnly => Error::new(
            ErrorKind::ServiceUnavailable,
            format!("The request was not applied: {}", torc_txn::READ_ONLY),
        ),
        Cause::Malformed => Error::new(
            ErrorKind::ServiceUnavailable,
            "The leader cannot read the request, and nothing was written; see `torc status` and the nodes' logs",
        ),
        _ => damaged(),
    }
}

impl From<torc_txn::Error> for Error {
    fn from(error: torc_txn::Error) -> Self {
        refused(error)
    }
}

impl From<Error> for torc_txn::SweepError {
    fn from(error: Error) -> Self {
        if error == damaged() {
            Self::Damaged
        } else {
            Self::Other(error.message)
        }
    }
}
