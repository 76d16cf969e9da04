//! Encodes the typed operations of [`torc_txn::kv`], and those of backups, as one-command jobs (requests to a bucket's
//! leader).
//!
//! Leaders of every release run these commands, and replay their stored answers, so their words must not change. The
//! handlers are in `commands/kv/` and `commands/backup/`.

use bytes::Bytes;
use torc_txn::feed::Keys;
use torc_txn::kv::{Found, Listing, Value, Write, Written};
use torc_txn::slots::tag_of;
use torc_txn::{ChangeCursor, Job, Replies};

use crate::commands::scripts::libraries::LIBRARIES;
use crate::jobs::encoding::JobBuilder;
use crate::protocol::reply::{RedisReplies, Reply};

/// The records that [`Operation::Export`] reads.
pub const EXPORTED: Keys = Keys {
    lasting_space: LIBRARIES,
};

/// An operation. The doc of each variant ends with the type of its result.
#[derive(Clone, Copy, Debug)]
pub enum Operation<'a> {
    /// The string at a key: `Option<Found>`.
    Get(&'a [u8]),
    /// Writes a string: [`Written`].
    Put(Write<'a>, Value<'a>),
    /// Deletes a key: [`Written`].
    Delete(Write<'a>),
    /// Lists up to this many keys from a cursor on: `Listing<Bytes>`.
    List(u32, Option<&'a [u8]>),
    /// Takes a lock, and returns its token unless another owner holds it: `Option<u64>`.
    Lock {
        name: &'a [u8],
        owner: &'a [u8],
        ttl_ms: u64,
    },
    /// Gives a lock a new ttl, and returns whether the token held it: `bool`.
    Renew { name: &'a [u8], token: u64, ttl_ms: u64 },
    /// Frees a lock, and returns whether the token held it: `bool`.
    Unlock { name: &'a [u8], token: u64 },
    /// Exports up to this many keys from a cursor on, each with an encoded [`Piece`](crate::Piece):
    /// `Listing<(Bytes, Bytes)>`.
    Export(u32, Option<&'a [u8]>),
    /// Imports one encoded piece (chunk) of a key, and returns false if the key exists and was left alone: `bool`.
    Import(&'a [u8], &'a [u8]),
    /// Lists the keys that have changed after a cursor, in the Raft group whose range of hash slots begins at this one.
    /// The job may wait until there are some: [`Changes`].
    Changed(u16, ChangeCursor),
}

/// What [`Operation::Changed`] finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The changed keys; `None` if they are unknown, so that any key may have changed.
    pub keys: Option<Vec<Bytes>>,
    pub next: ChangeCursor,
    /// The end of the group's range of slots, exclusive.
    pub end: u16,
}

/// Why the leader has refused an operation. Nothing was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The key holds no string.
    WrongKind,
    /// The request id was used for another write of the key.
    RequestIdReused,
    /// The disk or the bucket is full. The text is the leader's error message.
    DiskFull(String),
    /// The client has made a mistake.
    Invalid(String),
    /// The failure is not the client's mistake, and it may ask again.
    Unavailable(String),
}

/// A type that can be the result of an operation.
pub trait Output: Sized {
    /// `None` if the reply has another shape.
    fn of_reply(reply: Reply) -> Option<Self>;
}

impl Operation<'_> {
    /// The job for the leader.
    pub fn job(self) -> Job {
        // No quota may take a lock from its holder, or keep it there.
        let is_exempt = matches!(self, Self::Renew { .. } | Self::Unlock { .. });
        self.added_to(&JobBuilder::pipeline())
            .finish()
            .counting((!is_exempt).into())
    }

    /// Like [`Self::job`], for a read that is to return the bucket's revision too. See [`result_at_revision`].
    pub fn job_at_revision(self) -> Job {
        let mut builder = self.added_to(&JobBuilder::transaction(&[]));
        let key = match self {
            Self::Get(key) | Self::List(_, Some(key)) => key,
            _ => b"",
        };
        builder.push([&b"TORC.WATCH"[..], key]);
        builder.finish()
    }

    fn added_to(self, empty: &JobBuilder) -> JobBuilder {
        let of = |words: &[&[u8]]| {
            let mut builder = empty.clone();
            builder.push(words);
            builder
        };
        let digits = |number: u64| number.to_string().into_bytes();
        let page = |name: &[u8], count: u32, from: Option<&[u8]>| match from {
            Some(from) => of(&[name, &digits(count.into()), from]),
            None => of(&[name, &digits(count.into())]),
        };
        let change = |name: &[u8], write: Write<'_>, rest: &[&[u8]]| {
            let first = [
                name,
                write.key,
                write.if_match.0,
                write.if_none_match.0,
                write.request_id,
            ];
            of(&[&first[..], rest].concat())
        };
        match self {
            Self::Get(key) => of(&[b"TORC.KVGET", key]),
            Self::Put(write, value) => change(
                b"TORC.KVPUT",
                write,
                &[value.content_type, &digits(value.ttl_ms), value.data],
            ),
            Self::Delete(write) => change(b"TORC.KVDEL", write, &[]),
            Self::List(count, from) => page(b"TORC.KVKEYS", count, from),
            Self::Lock { name, owner, ttl_ms } => of(&[b"TORC.LOCK", name, &digits(ttl_ms), owner]),
            Self::Renew { name, token, ttl_ms } => of(&[b"TORC.RENEW", name, &digits(token), &digits(ttl_ms)]),
            Self::Unlock { name, token } => of(&[b"TORC.UNLOCK", name, &digits(token)]),
            Self::Export(count, from) => page(b"TORC.EXPORT", count, from),
            Self::Changed(first, cursor) => of(&[
                b"TORC.CHANGED",
                &tag_of(first),
                &digits(cursor.list),
                &digits(cursor.number),
            ]),
            Self::Import(key, piece) => of(&[b"TORC.IMPORT", key, piece]),
        }
    }
}

/// A pipeline with an [`Operation::Import`] of each key and piece. See [`results`].
pub fn import_job<'a>(pieces: impl IntoIterator<Item = (&'a [u8], &'a [u8])>) -> Job {
    let mut builder = JobBuilder::pipeline();
    for (key, piece) in pieces {
        builder.push([&b"TORC.IMPORT"[..], key, piece]);
    }
    builder.finish()
}

/// The [`result`] of each operation of a pipeline. A job that has ended early has fewer results than operations.
pub fn results<T: Output>(replies: &Replies) -> Vec<Option<Result<T, Refusal>>> {
    replies.decode().into_iter().flatten().map(result_of).collect()
}

/// The result of a job's one operation. The replies may come from another node: `None` if they have an unknown form.
pub fn result<T: Output>(replies: &Replies) -> Option<Result<T, Refusal>> {
    result_of(replies.decode()?.into_iter().next()?)
}

/// Like [`result`], with the bucket's revision unless the whole job was refused.
pub fn result_at_revision<T: Output>(replies: &Replies) -> Option<(Result<T, Refusal>, Option<u64>)> {
    match replies.decode()?.into_iter().next()? {
        error @ Reply::Error(_) => Some((result_of(error)?, None)),
        both => parts(both).and_then(|[reply, revision]| Some((result_of(reply)?, u64::of_reply(revision)))),
    }
}

fn result_of<T: Output>(reply: Reply) -> Option<Result<T, Refusal>> {
    match reply {
        Reply::Error(text) => Some(Err(refusal(&String::from_utf8_lossy(&text)))),
        reply => T::of_reply(reply).map(Ok),
    }
}

fn refusal(error: &str) -> Refusal {
    match error.split_once(' ').unwrap_or(("", error)) {
        ("WRONGTYPE", _) => Refusal::WrongKind,
        ("REUSED", _) => Refusal::RequestIdReused,
        ("DISKFULL" | "OOM", text) => Refusal::DiskFull(text.to_owned()),
        // A slow leader is no mistake of the client.
        ("ERR", text) if !text.starts_with("the command was stopped") => Refusal::Invalid(text.to_owned()),
        (_, text) => Refusal::Unavailable(text.to_owned()),
    }
}

fn parts<const N: usize>(reply: Reply) -> Option<[Reply; N]> {
    let Reply::Array(parts) = reply else { return None };
    parts.try_into().ok()
}

impl Output for u64 {
    fn of_reply(reply: Reply) -> Option<Self> {
        let Reply::Integer(number) = reply else { return None };
        number.try_into().ok()
    }
}

impl Output for bool {
    fn of_reply(reply: Reply) -> Option<Self> {
        u64::of_reply(reply).map(|number| number != 0)
    }
}

impl Output for Bytes {
    fn of_reply(reply: Reply) -> Option<Self> {
        let Reply::Bulk(bytes) = reply else { return None };
        Some(bytes)
    }
}

impl<T: Output> Output for Option<T> {
    fn of_reply(reply: Reply) -> Option<Self> {
        match reply {
            Reply::Nil => Some(None),
            reply => T::of_reply(reply).map(Some),
        }
    }
}

impl Output for (Bytes, Bytes) {
    fn of_reply(reply: Reply) -> Option<Self> {
        let [key, piece] = parts(reply)?;
        Bytes::of_reply(key).zip(Bytes::of_reply(piece))
    }
}

impl Output for Found {
    fn of_reply(reply: Reply) -> Option<Self> {
        let [revision, expires_ms, content_type, data] = parts(reply)?;
        Some(Self {
            revision: u64::of_reply(revision)?,
            expires_ms: Some(u64::of_reply(expires_ms)?).filter(|&ms| ms > 0),
            content_type: Bytes::of_reply(content_type)?,
            data: Bytes::of_reply(data)?,
        })
    }
}

impl Output for Written {
    fn of_reply(reply: Reply) -> Option<Self> {
        let [Reply::Integer(done @ (0 | 1)), revision] = parts(reply)? else {
            return None;
        };
        Some(Self {
            is_done: done == 1,
            revision: u64::of_reply(revision)?,
        })
    }
}

impl<T: Output> Output for Listing<T> {
    fn of_reply(reply: Reply) -> Option<Self> {
        let [next, Reply::Array(items)] = parts(reply)? else {
            return None;
        };
        Some(Self {
            items: items.into_iter().map(T::of_reply).collect::<Option<_>>()?,
            next: Output::of_reply(next)?,
        })
    }
}

impl Output for Changes {
    fn of_reply(reply: Reply) -> Option<Self> {
        let [list, number, keys, end] = parts(reply)?;
        let keys = match keys {
            Reply::Array(keys) => Some(keys.into_iter().map(Bytes::of_reply).collect::<Option<_>>()?),
            _ => None,
        };
        let list = u64::of_reply(list)?;
        let number = u64::of_reply(number)?;
        Some(Self {
            keys,
            next: ChangeCursor { list, number },
            end: u64::of_reply(end)?.try_into().ok()?,
        })
    }
}
