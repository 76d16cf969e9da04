//! Counts of clients' requests by operation and *verdict*: done, refused, failed or unknown. Each protocol counts a
//! request when it writes the answer, and judges it by that answer. The core's outcome can't tell: a job (the commands
//! sent to a consistent bucket at once) that has run may be full of errors.

use std::sync::atomic::{AtomicU64, Ordering};

use torc_core::model::command::{Command, PutAction};
use torc_core::model::outcome::{Cause, Certainty, Outcome};
use torc_dynamodb::{DynamoDb, Response};
use torc_redis::{Redis, RedisReplies, Reply};
use torc_txn::{Language, LanguageId};

use crate::dynamodb::error_name;
use crate::http::HttpReply;
use crate::quotas;

/// The counts of one node, shared by its threads.
#[derive(Debug, Default)]
pub struct RequestCounts([[AtomicU64; Verdict::ALL.len()]; Operation::ALL.len()]);

impl RequestCounts {
    #[inline]
    pub fn add(&self, operation: Operation, verdict: Verdict, count: u64) {
        self.0[operation as usize][verdict as usize].fetch_add(count, Ordering::Relaxed);
    }

    pub fn get(&self, operation: Operation, verdict: Verdict) -> u64 {
        self.0[operation as usize][verdict as usize].load(Ordering::Relaxed)
    }
}

/// The operations that are told apart in metrics and logs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Operation {
    /// Read one record.
    Get,
    /// Write one record.
    Put,
    /// Delete one record.
    Delete,
    /// Read-modify-write of a Redis key.
    Update,
    /// Read of a Redis key.
    View,
    /// List the sort keys under one partition key.
    List,
    /// List the keys of a bucket.
    Keys,
    /// Delete all keys of a bucket.
    Clear,
    /// Run several operations at once.
    Batch,
    /// Show what each replica holds for a key.
    Inspect,
    /// Merge exported records into a bucket.
    Import,
    /// Run commands in a consistent bucket.
    Call,
    /// What is refused before it is one of those, and data commands that are none of them.
    Other,
}

impl Operation {
    pub const ALL: [Self; 13] = [
        Self::Get,
        Self::Put,
        Self::Delete,
        Self::Update,
        Self::View,
        Self::List,
        Self::Keys,
        Self::Clear,
        Self::Batch,
        Self::Inspect,
        Self::Import,
        Self::Call,
        Self::Other,
    ];

    /// The operation of a command.
    pub fn of(command: &Command) -> Self {
        match command {
            Command::Get(_) => Self::Get,
            Command::Put(put) if put.action == PutAction::Delete => Self::Delete,
            Command::Put(_) => Self::Put,
            Command::Update(_) => Self::Update,
            Command::View(_) => Self::View,
            Command::List(_) => Self::List,
            Command::Keys(_) => Self::Keys,
            Command::Clear(_) => Self::Clear,
            Command::Batch(_) => Self::Batch,
            Command::Call(_) => Self::Call,
            Command::Inspect(_) => Self::Inspect,
            Command::Import(_) => Self::Import,
        }
    }

    /// Its name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Update => "update",
            Self::View => "view",
            Self::List => "list",
            Self::Keys => "keys",
            Self::Clear => "clear",
            Self::Batch => "batch",
            Self::Inspect => "inspect",
            Self::Import => "import",
            Self::Call => "call",
            Self::Other => "other",
        }
    }
}

/// What became of a request, from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Verdict {
    Done,
    /// The request itself was at fault.
    Refused,
    /// The cluster could not serve it, and nothing was applied.
    Failed,
    /// Nobody can tell whether it was applied.
    Unknown,
}

impl Verdict {
    pub const ALL: [Self; 4] = [Self::Done, Self::Refused, Self::Failed, Self::Unknown];

    /// Its name in metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }

    /// The verdict on the text of a Redis error.
    pub(crate) fn of_redis_error(line: &[u8]) -> Self {
        match line.split(|byte| *byte == b' ').next().unwrap_or_default() {
            b"UNKNOWN" => Self::Unknown,
            b"BUSY" | b"OOM" if quotas::is_named_in(line) => Self::Refused,
            b"NOREPLICAS" | b"BUSY" | b"DISKFULL" | b"OOM" | b"IOERR" | b"TRYAGAIN" | b"CLUSTERDOWN" => Self::Failed,
            // A slow leader is no mistake of the client.
            _ if line.starts_with(b"ERR the command was stopped") => Self::Failed,
            _ => Self::Refused,
        }
    }

    /// The verdict on a leader's reply to a Redis or memcached command; for a transaction, the worst of its commands.
    pub fn of_reply(reply: &Reply) -> Self {
        match reply {
            Reply::Error(line) => Self::of_redis_error(line),
            Reply::Array(inner) => inner.iter().map(Self::of_reply).max().unwrap_or(Self::Done),
            _ => Self::Done,
        }
    }

    /// The verdict on an answer of the HTTP port. An absent key is an answer like any other.
    pub fn of_http(reply: &HttpReply) -> Self {
        let has = |field: &str| memchr::memmem::find(&reply.body, field.as_bytes()).is_some();
        match reply.status.as_u16() {
            ..400 => Self::Done,
            404 if !has(r#""error":"no_such_bucket""#) => Self::Done,
            429 | 500.. if has(r#""outcome":"unknown""#) => Self::Unknown,
            429 | 507 if quotas::is_named_in(&reply.body) => Self::Refused,
            429 | 500.. => Self::Failed,
            _ => Self::Refused,
        }
    }

    pub fn of_dynamodb(response: &Response) -> Self {
        match response.status {
            200 => Self::Done,
            500 => Self::Unknown,
            503 => Self::Failed,
            _ if quotas::is_named_in(&response.body) => Self::Refused,
            _ if error_name(response) == Some("ThrottlingException") => Self::Failed,
            _ => Self::Refused,
        }
    }

    pub fn of_etcd(error: Option<&torc_etcd::Error>) -> Self {
        use torc_etcd::{Code, Error};
        match error {
            None => Self::Done,
            Some(error) if *error == Error::TIMED_OUT => Self::Unknown,
            Some(error) if [Error::NO_SPACE, Error::TOO_MANY_REQUESTS].contains(error) => Self::Failed,
            Some(error) if matches!(error.code, Code::Unavailable | Code::Internal | Code::DataLoss) => Self::Failed,
            Some(_) => Self::Refused,
        }
    }

    /// The worst verdict on any part of an outcome whose jobs are in this language. It decodes their replies.
    pub fn of(outcome: &Outcome, language: LanguageId) -> Self {
        let worst = |all: &mut dyn Iterator<Item = Self>| all.max().unwrap_or(Self::Done);
        let failure = match outcome {
            Outcome::Failed(failure) => failure,
            Outcome::Batch(parts) => return worst(&mut parts.iter().map(|part| Self::of(part, language))),
            Outcome::Parts(parts) => return worst(&mut parts.iter().map(|(_, part)| Self::of(part, language))),
            Outcome::Replies(replies, _) if language == Redis::ID => {
                return worst(&mut replies.decode().iter().flatten().map(Self::of_reply));
            }
            Outcome::Replies(replies, _) if language == DynamoDb::ID => {
                return Self::of_dynamodb(&Response::of(replies));
            }
            Outcome::Replies(replies, _) if language == torc_etcd::Etcd::ID => {
                return Self::of_etcd(torc_etcd::Reply::of(replies).err().as_ref());
            }
            _ => return Self::Done,
        };
        Self::of_failure(failure)
    }

    #[must_use]
    pub fn of_failure(failure: &torc_core::model::outcome::Failure) -> Self {
        if failure.certainty == Certainty::Unknown {
            return Self::Unknown;
        }
        match failure.cause {
            Cause::Busy { .. }
            | Cause::NoMemory
            | Cause::NotEnoughReplicas { .. }
            | Cause::Deadline { .. }
            | Cause::DiskFull
            | Cause::Unavailable(_) => Self::Failed,
            Cause::BadRequest(_)
            | Cause::ReadOnly
            | Cause::Full { .. }
            | Cause::TooManyRequests { .. }
            | Cause::BadContext(_)
            | Cause::NoSuchBucket
            | Cause::WrongMode(_)
            | Cause::TooManySiblings { .. }
            | Cause::ValueTooLarge { .. }
            | Cause::KeyTooLarge { .. }
            | Cause::RequestIdReused
            | Cause::WrongType
            | Cause::Redis(_)
            | Cause::Siblings
            | Cause::ResultTooLarge { .. } => Self::Refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_and_verdicts_stand_at_their_own_place_in_their_lists() {
        for (index, operation) in Operation::ALL.into_iter().enumerate() {
            assert_eq!(operation as usize, index);
        }
        for (index, verdict) in Verdict::ALL.into_iter().enumerate() {
            assert_eq!(verdict as usize, index);
        }
    }

    #[test]
    fn a_redis_error_is_judged_by_its_whole_first_word() {
        assert_eq!(Verdict::of_redis_error(b"BUSYGROUP it exists"), Verdict::Refused);
        assert_eq!(Verdict::of_redis_error(b"BUSY too many"), Verdict::Failed);
    }
}
