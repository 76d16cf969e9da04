//! What nodes ask about a bucket's keys: statistics for INFO, and changes for clients that cache.

use bytes::Bytes;
use torc_txn::ChangeCursor;
use torc_txn::slots::slot_of;

use crate::execution::flags::{NO_SCRIPT, READ};
use crate::execution::spec::{NONE, ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::protocol::word::Word;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.keyspace", 1, READ, NONE, "torc", keyspace,
        "Keys, how many of them expire, their mean ttl in milliseconds, and the size of a bucket with a limit"),
    spec!("torc.changed", 4, READ | NO_SCRIPT, ONE, "torc", changed, "Serves CLIENT TRACKING"),
];

async fn keyspace(tx: &Tx, _: &[Bytes]) -> Result<Reply> {
    let counted = tx.statistics().await?;
    let numbers = [counted.keys, counted.expiring_keys, counted.mean_ttl_ms];
    Ok(Reply::Array(
        numbers
            .into_iter()
            .chain(tx.size_bytes())
            .map(Reply::unsigned)
            .collect(),
    ))
}

/// `TORC.CHANGED key list number`: answers the next cursor, the keys that have changed after the cursor `list number`
/// (nil if any key may have), and the end of the Raft group's range of hash slots. `list` identifies one leader's list
/// of changed keys, and `number` is a position in it. `key` only routes the command: it must hash to the group's first
/// slot.
async fn changed(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    if tx.is_coordinated() || (tx.is_split() && tx.slots().first != slot_of(&words[1])) {
        return Err(crate::protocol::error::Error::fixed(
            "ERR no group here begins at the slot of this key",
        ));
    }
    let list = words[2].integer()? as u64;
    let number = words[3].integer()? as u64;
    let (keys, next) = tx.changed_after(ChangeCursor { list, number });
    let keys = keys.map_or(Reply::Nil, |keys| {
        Reply::Array(keys.into_iter().map(Reply::Bulk).collect())
    });
    Ok(Reply::Array(vec![
        Reply::unsigned(next.list),
        Reply::unsigned(next.number),
        keys,
        Reply::unsigned(tx.slots().end.into()),
    ]))
}
