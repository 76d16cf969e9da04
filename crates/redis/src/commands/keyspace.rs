//! A bucket's keyspace statistics for INFO.

use bytes::Bytes;

use crate::error::Result;
use crate::flags::READ;
use crate::reply::Reply;
use crate::table::{NONE, Spec, spec};
use crate::tx::Tx;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("torc.keyspace", 1, READ, NONE, "torc", keyspace,
        "Keys, how many of them expire, and their mean ttl in milliseconds"),
];

async fn keyspace(tx: &Tx, _: &[Bytes]) -> Result<Reply> {
    let counted = tx.statistics().await;
    let numbers = [counted.keys, counted.expiring_keys, counted.mean_ttl_ms];
    Ok(Reply::Array(numbers.map(Reply::unsigned).into()))
}
