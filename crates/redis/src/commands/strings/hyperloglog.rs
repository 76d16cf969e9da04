//! The HyperLogLog commands, which estimate the number of distinct elements. Each sketch is stored as a string.

use bytes::Bytes;

use crate::commands::strings::sketch::Sketch;
use crate::commands::strings::values;
use crate::execution::flags::{FAST, GROWS, READ, WRITE};
use crate::execution::spec::{ALL, ONE, Spec, spec};
use crate::execution::tx::Tx;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;

#[rustfmt::skip]
pub(crate) const SPECS: &[Spec] = &[
    spec!("pfadd", -2, WRITE | GROWS | FAST, ONE, "hyperloglog", pfadd, "Adds elements to a HyperLogLog"),
    spec!("pfcount", -2, READ, ALL, "hyperloglog", pfcount, "About how many distinct elements the keys have seen"),
    spec!("pfmerge", -2, WRITE | GROWS, ALL, "hyperloglog", pfmerge, "Adds what other HyperLogLogs have seen"),
];

/// About how many microseconds it takes to go through all registers.
const SKETCH_WORK: usize = 20;

async fn union(tx: &Tx, keys: &[Bytes]) -> Result<Sketch> {
    let mut sketch = Sketch::default();
    for key in keys {
        tx.work(SKETCH_WORK).await;
        if let Some(stored) = values::read(tx, key).await? {
            sketch.merge(&stored)?;
        }
    }
    Ok(sketch)
}

async fn pfadd(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let mut sketch = union(tx, &words[1..2]).await?;
    let mut has_changed = tx.head(&words[1]).await?.is_none();
    for element in &words[2..] {
        tx.work(1 + element.len() / 4096).await;
        has_changed |= sketch.add(element);
    }
    if has_changed {
        values::update(tx, &words[1], sketch.encode().into()).await?;
    }
    Ok(Reply::flag(has_changed))
}

async fn pfcount(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    Ok(Reply::unsigned(union(tx, &words[1..]).await?.count()))
}

async fn pfmerge(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let sketch = union(tx, &words[1..]).await?;
    values::update(tx, &words[1], sketch.encode().into())
        .await
        .map(|()| Reply::OK)
}
