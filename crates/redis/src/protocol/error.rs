//! Why a command is refused. The texts are those that clients of Redis expect.

use std::borrow::Cow;
use torc_txn::follow::Role;

use torc_txn::SweepError;
use torc_txn::limits::{HELD_BYTES_MAX, KEY_BYTES_MAX};

use crate::limits::{REPLY_DEPTH_MAX, REPLY_ITEMS_MAX};
use crate::protocol::reply::Reply;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// The text of an error reply, its code first. The command has written nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Cow<'static, str>);

impl Error {
    pub const SYNTAX: Self = Self::fixed("ERR syntax error");
    pub const WRONG_TYPE: Self = Self::fixed("WRONGTYPE Operation against a key holding the wrong kind of value");
    pub const NOT_AN_INTEGER: Self = Self::fixed("ERR value is not an integer or out of range");
    pub(crate) const NOT_A_FLOAT: Self = Self::fixed("ERR value is not a valid float");
    pub(crate) const NO_SUCH_KEY: Self = Self::fixed("ERR no such key");
    pub(crate) const FULL: Self = Self::fixed(
        "DISKFULL the disk is nearly full or lacks files, so nothing was written; free space, or see `torc doctor`",
    );
    pub(crate) const OUT_OF_ROOM: Self = Self::fixed(
        "OOM command not allowed when used memory > 'maxmemory'. The bucket has reached its bytes_max, and its \
         eviction policy finds no key to delete",
    );
    pub(crate) const DAMAGED: Self = Self::fixed(
        "IOERR a record has a form that this version of Torc does not know, so nothing was written; check that all \
         nodes run the same version",
    );

    pub const fn fixed(text: &'static str) -> Self {
        Self(Cow::Borrowed(text))
    }

    pub fn new(text: String) -> Self {
        Self(Cow::Owned(text))
    }

    pub fn arity(command: &str) -> Self {
        Self::new(format!("ERR wrong number of arguments for '{command}' command"))
    }

    /// Converts the error of a size check. `what` names the thing that was checked, such as `field`.
    #[cold]
    pub(crate) fn of_size(what: &str, error: torc_txn::Error) -> Self {
        match error {
            torc_txn::Error::ValueTooLong { bytes, bytes_max } => Self::new(format!(
                "ERR string exceeds maximum allowed size: the {what} has {bytes} bytes, and this bucket takes \
                 {bytes_max}; split the {what}, or raise the bucket's value_bytes_max"
            )),
            torc_txn::Error::AboveShare { bytes, bytes_max } => Self::new(format!(
                "ERR the {what} takes {bytes} bytes with its key, and its group's share of the bucket's bytes_max is \
                 {bytes_max}; split the {what}, or raise bytes_max"
            )),
            other => other.into(),
        }
    }

    /// The line that the client sees, without the leading `-`.
    pub fn into_text(self) -> Cow<'static, str> {
        self.0
    }
}

impl From<Error> for SweepError {
    fn from(error: Error) -> Self {
        if error == Error::DAMAGED {
            Self::Damaged
        } else {
            Self::Other(error.0.into_owned())
        }
    }
}

impl From<torc_txn::Error> for Error {
    #[cold]
    fn from(error: torc_txn::Error) -> Self {
        use torc_txn::Error as Cause;
        match error {
            Cause::WrongKind => Self::WRONG_TYPE,
            Cause::Malformed => Self::SYNTAX,
            Cause::Damaged => Self::DAMAGED,
            Cause::InRole(role @ Role::Loading) => Self::new(format!("LOADING {}", role.refusal())),
            Cause::InRole(role) => Self::new(format!("READONLY {}", role.refusal())),
            Cause::ReadOnly => Self::new(format!("READONLY {}", torc_txn::READ_ONLY)),
            Cause::RequestIdReused => Self::fixed("REUSED the request id was used for another write of this key"),
            Cause::OverReplyLimit => Self::fixed("ERR the reply exceeds the caller's limit"),
            Cause::OutOfReach => Self::fixed("ERR the command runs again in another group"),
            Cause::Unreadable => {
                Self::fixed("IOERR the leader could not read a record from its disk; the command has written nothing")
            }
            Cause::KeyTooLong { bytes } => Self::new(format!(
                "ERR the key has {bytes} bytes, and the limit is {KEY_BYTES_MAX}; use a shorter key"
            )),
            Cause::ValueTooLong { .. } | Cause::AboveShare { .. } => Self::of_size("value", error),
            Cause::WritesTooLarge { bytes_max } => Self::new(format!(
                "ERR a command, transaction or script may write {bytes_max} bytes, so nothing was written; do the \
                 work in smaller parts"
            )),
            Cause::RepliesTooLarge {
                bytes_max,
                with_writes_bytes_max,
            } => Self::new(format!(
                "ERR the reply is too large, so nothing was written: the limits are {bytes_max} bytes, \
                 {with_writes_bytes_max} with the writes, {REPLY_ITEMS_MAX} elements and {REPLY_DEPTH_MAX} levels; \
                 ask for less at a time"
            )),
            Cause::HoldsTooMuch => Self::new(format!(
                "ERR a command may use {HELD_BYTES_MAX} bytes of memory, so nothing was written; ask for less at a time"
            )),
            Cause::FlushesPending { count } => Self::new(format!(
                "TRYAGAIN the records of {count} earlier flushes are still being deleted; wait a moment"
            )),
            Cause::Stopped { after_ms } => Self::new(format!(
                "ERR the command was stopped after {after_ms} ms, the longest that one may take; it has written \
                 nothing. The bucket's script_seconds_max can allow more to a script that stays in one Raft group"
            )),
        }
    }
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Self::error(error.0)
    }
}
