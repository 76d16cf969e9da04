//! Why a command is refused. The texts are those that clients of Redis expect.

use std::borrow::Cow;

use crate::reply::Reply;

pub type Result<T> = std::result::Result<T, Error>;

/// The text of an error reply, its code first. The command has written nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(Cow<'static, str>);

impl Error {
    pub const SYNTAX: Self = Self::fixed("ERR syntax error");
    pub const WRONG_TYPE: Self = Self::fixed("WRONGTYPE Operation against a key holding the wrong kind of value");
    pub const NOT_AN_INTEGER: Self = Self::fixed("ERR value is not an integer or out of range");
    pub const NOT_A_FLOAT: Self = Self::fixed("ERR value is not a valid float");
    pub const NO_SUCH_KEY: Self = Self::fixed("ERR no such key");
    /// No client sees this: the job ends without a reply to the command.
    pub const OVER_REPLY_LIMIT: Self = Self::fixed("the reply exceeds the caller's limit");
    pub const FULL: Self =
        Self::fixed("DISKFULL the disk is nearly full, so nothing was written; delete keys or add space");
    pub const DAMAGED: Self = Self::fixed(
        "IOERR a record has a form that this version of Torc does not know, so nothing was written; check that all nodes \
         run the same version",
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
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        Self::error(error.0)
    }
}
