//! Commands that name no key. The client's node answers some of them itself, except in transactions and scripts.

use bytes::Bytes;

use crate::execution::flags::{FAST, MAY_WRITE, NO_DATA, READ, WRITE};
use crate::execution::spec::{NONE, Need, Spec, spec};
use crate::execution::tx::Tx;
use crate::options::check_flush;
use crate::protocol::channels::{SHARD_CHANNEL_PREFIX, SubscriptionKind, refusal_of_channel, refusal_of_length};
use crate::protocol::error::{Error, Result};
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("dbsize", 1, READ | FAST, NONE, "server", dbsize, "How many keys the bucket has"),
    spec!("flushall", -1, WRITE, NONE, "server", flush,
        "Deletes all keys of this bucket, or by a setting of all databases"),
    spec!("flushdb", -1, WRITE, NONE, "server", flush, "Deletes all keys of this bucket"),
    spec!("time", 1, NO_DATA | FAST, NONE, "server", time, "Seconds and microseconds since 1970"),
    spec!("echo", 2, NO_DATA | FAST, NONE, "connection", ping, "Answers its argument"),
    spec!("ping", -1, NO_DATA | FAST, NONE, "connection", ping, "Answers PONG, or its argument"),
    spec!("publish", 3, MAY_WRITE | FAST, NONE, "pubsub", publish, "Sends a message to a channel")
        .needing(Need::Channel),
    spec!("spublish", 3, MAY_WRITE | FAST, NONE, "pubsub", publish, "Sends a message to a shard channel")
        .needing(Need::Channel),
];

async fn dbsize(tx: &Tx, _: &[Bytes]) -> Result<Reply> {
    tx.need_all_keys()?;
    Ok(Reply::unsigned(tx.key_count()?))
}

async fn flush(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    check_flush(words)?;
    tx.flush()?;
    Ok(Reply::OK)
}

async fn time(tx: &Tx, _: &[Bytes]) -> Result<Reply> {
    let wall_ms = tx.context().wall_ms;
    Ok(Reply::Array(
        [wall_ms / 1000, wall_ms % 1000 * 1000]
            .map(|part| Reply::bulk(part.to_string()))
            .into(),
    ))
}

async fn ping(_: &Tx, words: &[Bytes]) -> Result<Reply> {
    match words {
        [_] => Ok(Reply::status("PONG")),
        [_, text] => Ok(Reply::Bulk(text.clone())),
        _ => Err(Error::arity("ping")),
    }
}

/// Answers how many subscribers there are now. The message goes out to them after the commit.
async fn publish(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let (kind, prefix) = if words[0].is("spublish") {
        (SubscriptionKind::Shard, SHARD_CHANNEL_PREFIX)
    } else {
        (SubscriptionKind::Channel, &b""[..])
    };
    if let Some(caller) = tx.caller() {
        caller.check_channel(&words[1])?;
    }
    if let Some(refusal) = refusal_of_channel(&words[1]) {
        return Err(Error::fixed(refusal));
    }
    if let Some(refusal) = refusal_of_length(&words[1]) {
        return Err(Error::new(refusal));
    }
    // A copy, because a slice would keep the whole record or job that it came from.
    tx.publish([prefix, &words[1]].concat().into(), Bytes::copy_from_slice(&words[2]));
    Ok(Reply::count(tx.receivers(kind, &words[1]).await))
}
