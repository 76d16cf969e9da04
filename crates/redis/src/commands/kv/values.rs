//! The typed operations on strings ([`torc_txn::kv`]) as commands.
//!
//! A write begins with `key if_match if_none_match request_id`; an empty word stands for one that is not given. It
//! answers whether it was done, and the key's revision (0 if there is no key).

use bytes::Bytes;
use torc_txn::kv::{self, Revisions, Value, Write};
use torc_txn::limits::PAGE_RECORDS_MAX;

use crate::execution::flags::{GROWS, NO_SCRIPT, READ, WRITE};
use crate::execution::spec::{NONE, ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.kvdel", 5, WRITE | NO_SCRIPT, ONE, "torc", write, "Serves DELETE /v1/kv"),
    spec!("torc.kvget", 2, READ | NO_SCRIPT, ONE, "torc", read, "Serves GET /v1/kv"),
    spec!("torc.kvkeys", -2, READ | NO_SCRIPT, NONE, "torc", keys, "Serves GET /v1/keys"),
    spec!("torc.kvput", 8, WRITE | GROWS | NO_SCRIPT, ONE, "torc", write, "Serves PUT /v1/kv"),
];

/// `TORC.KVGET key`: answers the revision, the date of the expiry (0 for none), the content type and the value.
async fn read(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    Ok(kv::get(tx, &words[1]).await?.map_or(Reply::Nil, |found| {
        Reply::Array(vec![
            Reply::unsigned(found.revision),
            Reply::unsigned(found.expires_ms.unwrap_or(0)),
            Reply::Bulk(found.content_type),
            Reply::Bulk(found.data),
        ])
    }))
}

/// `TORC.KVPUT` and `TORC.KVDEL`. After the words of every write, a put has `content_type ttl_ms value`.
async fn write(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let write = Write {
        key: &words[1],
        if_match: Revisions(&words[2]),
        if_none_match: Revisions(&words[3]),
        request_id: &words[4],
    };
    let written = if let [content_type, ttl_ms, data] = &words[5..] {
        let ttl_ms = ttl_ms.integer()?.try_into().unwrap_or(0);
        kv::put(
            tx,
            write,
            Value {
                data,
                content_type,
                ttl_ms,
            },
        )
        .await?
    } else {
        kv::delete(tx, write).await?
    };
    Ok(Reply::Array(vec![
        Reply::flag(written.is_done),
        Reply::unsigned(written.revision),
    ]))
}

/// `TORC.KVKEYS count [from]`: answers the key where the next page begins, and at most `count` keys.
async fn keys(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let listing = kv::list(tx, page_size(&words[1])?, words.get(2).map(|from| &from[..])).await?;
    let keys = listing.items.into_iter().map(Reply::Bulk).collect();
    Ok(Reply::Array(vec![Reply::optional(listing.next), Reply::Array(keys)]))
}

pub(crate) fn page_size(count: &[u8]) -> Result<u32> {
    Ok(count.integer()?.clamp(1, PAGE_RECORDS_MAX.into()) as u32)
}
