//! Typed operations on strings: get, put, delete and list, with revisions, conditions and request ids; and locks.
//! A language runs each of them within [`Tx::operation`].

pub(crate) mod locks;
pub(crate) mod requests;

use bytes::Bytes;

use crate::kv::requests::IdempotentWrite;
use crate::model::error::{Error, Result};
use crate::model::head::{Head, Kind};
use crate::model::limits::{CONDITION_BYTES_MAX, KEY_BYTES_MAX, LABEL_BYTES_MAX};
use crate::tx::Tx;
use crate::tx::heads::Heads;

pub use crate::language::ListedPage;
pub use locks::{lock, renew, unlock};

/// The revisions that a condition names: none if it is empty, all if it is `*`, else those that stand between its
/// commas in decimal. It is text because the stored fingerprints of requests are made of that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Revisions<'a>(pub &'a [u8]);

/// The key of a put or a delete, with its conditions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Write<'a> {
    pub key: &'a [u8],
    /// Unless this is empty, the key must exist with one of these revisions.
    pub if_match: Revisions<'a>,
    /// The key must not exist with one of these revisions.
    pub if_none_match: Revisions<'a>,
    /// Unless this is empty, a retry of the write within an hour gets the first result.
    pub request_id: &'a [u8],
}

/// What a put writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value<'a> {
    pub data: &'a Bytes,
    pub content_type: &'a Bytes,
    /// 0 for the bucket's default.
    pub ttl_ms: u64,
}

/// What a get finds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The revision of the last write.
    pub revision: u64,
    /// When the key expires, in milliseconds since 1970.
    pub expires_ms: Option<u64>,
    pub content_type: Bytes,
    pub data: Bytes,
}

/// The result of a put or a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// False if a condition did not hold.
    pub is_done: bool,
    /// The revision of the write. If a condition failed: the key's revision, or 0 if there is no key.
    pub revision: u64,
}

/// A page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing<T> {
    /// The page may be short, or empty, although more items follow.
    pub items: Vec<T>,
    /// Where the next page begins; `None` after the last one.
    pub next: Option<Bytes>,
}

impl Revisions<'_> {
    /// True if no condition was given.
    pub fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// True if the condition names this revision.
    pub fn contains(self, revision: u64) -> bool {
        match self.0 {
            b"" => false,
            b"*" => true,
            list => {
                let digits = revision.to_string();
                list.split(|&byte| byte == b',').any(|named| named == digits.as_bytes())
            }
        }
    }
}

/// The string at a key.
pub async fn get(tx: &Tx, key: &[u8]) -> Result<Option<Found>> {
    let Some(head) = tx.head_of(key, Kind::String).await? else {
        return Ok(None);
    };
    let head = tx.joined(head).await?;
    Ok(Some(Found {
        revision: head.revision,
        expires_ms: head.expiry.map(|expiry| expiry.wall_ms),
        content_type: head.content_type,
        data: head.body,
    }))
}

/// Replaces whatever a key holds with a string.
pub async fn put(tx: &Tx, write: Write<'_>, value: Value<'_>) -> Result<Written> {
    change(tx, write, Some(value)).await
}

/// Deletes whatever a key holds.
pub async fn delete(tx: &Tx, write: Write<'_>) -> Result<Written> {
    change(tx, write, None).await
}

/// At most `count` keys of all kinds, in the order of their hashes. `from` is the `next` of the page before.
pub async fn list(tx: &Tx, count: u32, from: Option<&[u8]>) -> Result<Listing<Bytes>> {
    // A watch begins at the revision of the first page. A coordinator that locks nothing has made a checkpoint for it.
    if from.is_none() && !tx.is_passing() {
        tx.align_revisions()?;
    }
    let mut heads = Heads::new(tx, count, from)?.of_fronts();
    let mut items = Vec::new();
    while let Some((key, record)) = heads.next(tx).await? {
        heads.bytes += key.len();
        let head = tx.meet_front(&key, &record).await?;
        items.extend(head.filter(|head| !tx.hides(head)).map(|_| key));
    }
    let next = heads.rest;
    Ok(Listing { items, next })
}

/// A failed condition is stored under the request id too: a late first attempt must not pass after its repeat failed.
async fn change(tx: &Tx, write: Write<'_>, value: Option<Value<'_>>) -> Result<Written> {
    if write.key.len() > KEY_BYTES_MAX
        || write.if_match.0.len().max(write.if_none_match.0.len()) > CONDITION_BYTES_MAX
        || write.request_id.len() > LABEL_BYTES_MAX
        || value.is_some_and(|value| value.content_type.len() > LABEL_BYTES_MAX)
    {
        return Err(Error::Malformed);
    }
    let request = IdempotentWrite::of(write, value);
    if let Some(request) = &request
        && let Some(first) = request.first_result(tx).await?
    {
        return Ok(first);
    }
    let written = change_once(tx, write, value).await?;
    if let Some(request) = request {
        request.remember(tx, written);
    }
    Ok(written)
}

async fn change_once(tx: &Tx, write: Write<'_>, value: Option<Value<'_>>) -> Result<Written> {
    let old = tx.head(write.key).await?;
    let is_named = |revisions: Revisions<'_>| old.as_ref().is_some_and(|old| revisions.contains(old.revision));
    if is_named(write.if_none_match) || !(write.if_match.is_empty() || is_named(write.if_match)) {
        return Ok(Written {
            is_done: false,
            revision: old.map_or(0, |old| old.revision),
        });
    }
    if let Some(value) = value {
        let mut head = new_string(tx, value.data)?;
        head.content_type = value.content_type.clone();
        if value.ttl_ms > 0 {
            head.expiry = Some(tx.expiry_in(value.ttl_ms));
        }
        tx.replace_head(write.key, old.as_ref(), &head)?;
    } else {
        tx.remove(write.key).await?;
    }
    Ok(Written {
        is_done: true,
        revision: tx.revision(),
    })
}

fn new_string(tx: &Tx, data: &Bytes) -> Result<Head> {
    tx.check_value(data.len())?;
    Ok(tx.new_head(Kind::String, data.clone()))
}
