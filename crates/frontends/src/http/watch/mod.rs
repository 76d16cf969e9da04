//! Watches: the changes of a consistent bucket as server-sent events. A watch's only state is a *revision*, the counter
//! that rises with each write to the bucket, so it can resume at any node. The server polls the bucket's *change feed*,
//! its log of recent writes; this module says which bucket and keys a request watches, and what the client is sent.

mod audience;
pub mod events;

use bytes::Bytes;
use http::header::{CACHE_CONTROL, CONNECTION, HeaderName, HeaderValue};
use torc_core::base::id::BucketId;
use torc_core::base::limits::PARTITION_KEY_BYTES_MAX;
use torc_core::model::bucket::{Api, Mode, TABLES_BUCKET_ID};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Certainty, Outcome};
use torc_txn::feed::Refusal;
use torc_txn::{Job, Replies};

use crate::http::data::consistent::failed;
use crate::http::reply::HttpReply;
use crate::http::reply::problem::{Code, Problem, needs_agreement};
use crate::http::request::Request;
use crate::http::request::headers::only;
use crate::http::request::query::{Query, revision};

pub use audience::{Audience, Selection};

static LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    pub bucket: BucketId,
    pub filter: Filter,
    pub start: Start,
    /// True if the bucket is divided among several Raft groups.
    pub is_split: bool,
}

/// Where in the bucket's changes a watch starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Now,
    /// The changes after the reply that showed this revision. In a split bucket some of them may have lower revisions.
    Revision(u64),
    /// Exactly the changes after the event with this revision.
    Event(u64),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Filter {
    Key(Bytes),
    Prefix(Bytes),
}

impl Watch {
    pub(crate) fn parse(bucket: &str, query: Query, request: &Request<'_>) -> Result<Self, Problem> {
        let bucket = request.bucket(bucket)?;
        if bucket.mode == Mode::Available {
            return Err(needs_agreement("a watch", &bucket));
        } else if bucket.id == TABLES_BUCKET_ID {
            return Err(Problem::new(
                Code::WrongMode,
                "the changes of a table are read with DynamoDB Streams",
            ));
        } else if bucket.api == Api::Etcd {
            let text = "the changes of this bucket are read with etcd's watches";
            return Err(Problem::new(Code::WrongMode, text));
        }
        let filter = match (query.key, query.prefix) {
            (key, prefix) if key.len().max(prefix.len()) > PARTITION_KEY_BYTES_MAX => {
                let text = format!("a watch's key or prefix can have {PARTITION_KEY_BYTES_MAX} bytes");
                return Err(Problem::bad_request(text));
            }
            (key, prefix) if key.is_empty() => Filter::Prefix(prefix),
            (key, prefix) if prefix.is_empty() => Filter::Key(key),
            _ => {
                return Err(Problem::bad_request(
                    "a watch has a 'key' or a 'prefix'; give one of them",
                ));
            }
        };
        let last = only(request.headers, &LAST_EVENT_ID)?.filter(|id| !id.is_empty());
        let last = last.map(|id| revision_in(id, bucket.id));
        let start = last.transpose()?.map(Start::Event).or(query.from.map(Start::Revision));
        Ok(Self {
            bucket: bucket.id,
            filter,
            start: start.unwrap_or(Start::Now),
            is_split: bucket.groups > 0,
        })
    }

    /// The status and headers of the event stream. The connection serves no later request, because it belongs to the
    /// credentials that opened the watch.
    #[must_use]
    pub fn head() -> HttpReply {
        let mut reply = HttpReply::text("text/event-stream", Bytes::new());
        reply.headers.extend([
            (CACHE_CONTROL, HeaderValue::from_static("no-cache")),
            (CONNECTION, HeaderValue::from_static("close")),
        ]);
        reply
    }
}

fn revision_in(id: &HeaderValue, bucket: BucketId) -> Result<u64, Problem> {
    let parts = id.to_str().ok().and_then(|id| id.split_once('@'));
    match parts.and_then(|(own, of)| revision(own).zip(revision(of))) {
        Some((revision, of)) if of == u64::from(bucket.0) => Ok(revision),
        Some(_) => Err(gone("the bucket of that event was dropped or replaced".into())),
        None => Err(Problem::bad_request(
            "Last-Event-ID is no id of an event of a watch; give a revision as 'from'",
        )),
    }
}

fn gone(why: String) -> Problem {
    let text = format!("{why}; read or list the keys again, and watch from the revision of that answer");
    Problem::new(Code::RevisionGone, text)
}

/// Adds an explanation to a `RevisionGone` error. In a split bucket a watch starts reading below the client's
/// `revision`, so it can fail although the feed still has that revision.
#[must_use]
pub fn gone_below(revision: u64, mut problem: Problem) -> Problem {
    if problem.code == Code::RevisionGone {
        let why = "in a split bucket, changes with lower revisions may follow";
        problem.message = format!("{why} {revision}, and {}", problem.message);
    }
    problem
}

/// A call to the change feed, which may wait `wait_ms` for changes.
#[must_use]
pub fn call(bucket: BucketId, job: Job, wait_ms: u32) -> Command {
    Command::Call(Call {
        bucket,
        job,
        wait_ms: wait_ms.into(),
        options: Options::default(),
    })
}

/// Reads the outcome of a [`call`].
///
/// # Errors
/// What the watcher is told, unless the call is repeated.
pub fn read<T>(outcome: Outcome, read: impl FnOnce(&Replies) -> Result<T, Refusal>) -> Result<T, Problem> {
    match outcome {
        Outcome::Replies(replies, _) => read(&replies).map_err(refused),
        // Another bucket may have its name now.
        Outcome::Failed(failure) if failure.cause == Cause::NoSuchBucket => {
            Err(gone("the bucket was dropped or replaced".into()))
        }
        Outcome::Failed(mut failure) => {
            failure.certainty = Certainty::NotApplied;
            Err(failed(failure))
        }
        outcome => panic!("{outcome:?} is no outcome of a call"),
    }
}

#[must_use]
pub fn refused(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::TooOld { floor } => gone(format!(
            "the change feed has all changes only after revision {floor}: it begins with the first watch, and is kept \
             for `feed_seconds`"
        )),
        Refusal::TooNew { last } => gone(format!(
            "the bucket has come only to revision {last}, so this is another's"
        )),
        Refusal::DiskFull => Problem::new(
            Code::DiskFull,
            "the bucket's disks are full or lack files; see `torc doctor`",
        ),
        Refusal::Unreadable => Problem::new(Code::Unavailable, "the bucket's leader can't read a record; ask again"),
        Refusal::Malformed => gone("a record of the change feed is damaged".into()),
    }
}
