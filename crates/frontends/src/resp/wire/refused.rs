//! Redis error replies: each is the line as the client sees it, with a prefix such as `ERR` first. The core's failures
//! become such lines here.

use std::borrow::Cow;

use torc_core::model::outcome::{Cause, Certainty, Failure};

use crate::quotas::{full, too_many_requests};
use torc_redis::JobLimits;

use crate::errors::NO_MEMORY;

/// An error line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Refused(pub Cow<'static, str>);

impl Refused {
    /// An unknown or incomplete option.
    pub(crate) const SYNTAX: Self = Self(Cow::Borrowed("ERR syntax error"));
    /// Not a number.
    pub(crate) const NOT_AN_INTEGER: Self = Self(Cow::Borrowed("ERR value is not an integer or out of range"));
    /// The key holds the other type.
    pub(crate) const WRONG_TYPE: Self = Self(Cow::Borrowed(
        "WRONGTYPE Operation against a key holding the wrong kind of value",
    ));
    /// A key with several values.
    pub(crate) const SIBLINGS: Self = Self(Cow::Borrowed("SIBLINGS use TORC.GET"));

    /// An error with this text.
    pub(crate) fn of(words: impl Into<Cow<'static, str>>) -> Self {
        Self(words.into())
    }

    /// The wrong number of arguments.
    pub(crate) fn arity(name: &str) -> Self {
        Self(format!("ERR wrong number of arguments for '{name}' command").into())
    }

    /// No such bucket.
    pub(crate) fn no_bucket(name: &str) -> Self {
        Self(format!("NOBUCKET there is no bucket '{name}'").into())
    }

    /// A command or transaction that is too large for one request to a consistent bucket's leader.
    pub(crate) fn job_too_large(what: &str, limits: JobLimits) -> Self {
        Self::of(format!(
            "TOOLARGE a {what} in a consistent bucket may have {} bytes; split it",
            limits.job_bytes
        ))
    }
}

impl From<torc_redis::Error> for Refused {
    fn from(error: torc_redis::Error) -> Self {
        Self(error.into_text())
    }
}

/// The error line for a failure that the core reports.
pub(crate) fn of_failure(failure: &Failure) -> Cow<'static, str> {
    if failure.certainty == Certainty::Unknown {
        return format!("UNKNOWN {}; the write may still appear", words(&failure.cause)).into();
    }
    let prefix = match &failure.cause {
        Cause::WrongType => return Refused::WRONG_TYPE.0,
        Cause::Siblings => return Refused::SIBLINGS.0,
        Cause::Redis(line) => return line.clone().into(),
        Cause::BadRequest(_) | Cause::BadContext(_) | Cause::RequestIdReused => "ERR",
        Cause::NoSuchBucket => "NOBUCKET",
        Cause::WrongMode(_) => "WRONGMODE",
        Cause::TooManySiblings { .. } => "TOOMANYSIBLINGS",
        Cause::ValueTooLarge { .. } | Cause::KeyTooLarge { .. } | Cause::ResultTooLarge { .. } => "TOOLARGE",
        Cause::Busy { .. } | Cause::NoMemory | Cause::TooManyRequests { .. } => "BUSY",
        Cause::Full { .. } => "OOM command not allowed when used memory > 'maxmemory':",
        // `Unavailable` is transient, like a lack of replicas, and clients that retry recognise that by the prefix.
        Cause::NotEnoughReplicas { .. } | Cause::Deadline { .. } | Cause::Unavailable(_) => "NOREPLICAS",
        Cause::DiskFull => "DISKFULL",
        Cause::ReadOnly => "READONLY",
    };
    format!("{prefix} {}", words(&failure.cause)).into()
}

fn words(cause: &Cause) -> Cow<'static, str> {
    match cause {
        Cause::BadRequest(text)
        | Cause::BadContext(text)
        | Cause::WrongMode(text)
        | Cause::Redis(text)
        | Cause::Unavailable(text) => text.clone().into(),
        Cause::NoSuchBucket => "there is no such bucket".into(),
        Cause::TooManySiblings { limit, actual } => format!(
            "the put would leave {actual} siblings; the key may have {limit}, by their number or their bytes: read, \
             merge, put with the context"
        )
        .into(),
        Cause::ValueTooLarge { limit, actual } => {
            format!("the value would have {actual} bytes; the bucket allows {limit}").into()
        }
        Cause::KeyTooLarge { limit, actual } => format!("the key has {actual} bytes; {limit} are allowed").into(),
        Cause::ResultTooLarge { limit } => {
            format!("the result is larger than the {limit} bytes that one command may gather; use SCAN, HSCAN or SSCAN")
                .into()
        }
        Cause::Busy { retry_after_ms } => {
            format!("too many requests are in flight; try again after {retry_after_ms} ms").into()
        }
        Cause::NoMemory => NO_MEMORY.into(),
        Cause::NotEnoughReplicas { needed, answered: 0, n } => format!(
            "{needed} of {n} replicas are needed, and no answer came: they or their leader are down, cut off or busy, \
             or their copies are damaged or lost; see `torc doctor`"
        )
        .into(),
        Cause::NotEnoughReplicas { needed, answered, n } => {
            format!("{needed} of {n} replicas are needed and {answered} can answer").into()
        }
        Cause::Deadline { needed, answered, n } => {
            format!("{needed} of {n} replicas are needed and {answered} answered before the deadline").into()
        }
        Cause::DiskFull => {
            "the disks of all replicas of the key are full, or their memory buckets, or they lack files".into()
        }
        Cause::ReadOnly => torc_txn::READ_ONLY.into(),
        Cause::Full { limit } => full(*limit).into(),
        Cause::TooManyRequests { limit, retry_after_ms } => too_many_requests(*limit, *retry_after_ms).into(),
        Cause::RequestIdReused => "the request id was used for another request".into(),
        Cause::WrongType => "Operation against a key holding the wrong kind of value".into(),
        Cause::Siblings => "the key has several values".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_has_the_prefix_of_its_cause_and_unknown_comes_first() {
        let line = |cause: Cause, certainty| of_failure(&Failure { cause, certainty }).into_owned();
        let too_few = Cause::NotEnoughReplicas {
            needed: 2,
            answered: 1,
            n: 3,
        };
        assert_eq!(
            line(too_few, Certainty::NotApplied),
            "NOREPLICAS 2 of 3 replicas are needed and 1 can answer"
        );
        let late = Cause::Deadline {
            needed: 2,
            answered: 1,
            n: 3,
        };
        assert!(line(late.clone(), Certainty::NotApplied).starts_with("NOREPLICAS "));
        assert!(line(late, Certainty::Unknown).starts_with("UNKNOWN "));
        assert_eq!(
            line(Cause::Unavailable("no replica can stamp".into()), Certainty::NotApplied),
            "NOREPLICAS no replica can stamp"
        );
        assert!(line(Cause::WrongType, Certainty::NotApplied).starts_with("WRONGTYPE Operation"));
        assert!(line(Cause::DiskFull, Certainty::NotApplied).starts_with("DISKFULL "));
        assert_eq!(
            line(Cause::Redis("ERR own words".into()), Certainty::NotApplied),
            "ERR own words"
        );
    }
}
