//! The HyperLogLog commands, which estimate the number of distinct elements. Each sketch is stored as a string.

use std::cell::Cell;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use crate::commands::strings::sketch::{self, Sketch};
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

const KNOWN_COUNTS: usize = 64;

/// The latest counts of single sketches, each with the hash of its bytes. Redis keeps a count in its sketch, but here
/// that would make a write of each PFCOUNT.
struct KnownCounts([Cell<Option<(u64, u64)>>; KNOWN_COUNTS]);

impl Default for KnownCounts {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Cell::new(None)))
    }
}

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
    let stored = values::read(tx, &words[1]).await?;
    let changed = match stored {
        Some(ref dense) if sketch::is_dense(dense) => {
            let mut dense = dense.to_vec();
            let has_changed = add_all(tx, &words[2..], |it| sketch::add_to_dense(&mut dense, it)).await;
            has_changed.then_some(dense)
        }
        _ => {
            let mut sketch = union(tx, &words[1..2]).await?;
            let has_changed = add_all(tx, &words[2..], |it| sketch.add(it)).await;
            (has_changed || stored.is_none()).then(|| sketch.encode())
        }
    };
    let Some(changed) = changed else {
        return Ok(Reply::flag(false));
    };
    values::update(tx, &words[1], changed.into()).await?;
    Ok(Reply::flag(true))
}

/// True if `add` has changed a register.
async fn add_all(tx: &Tx, elements: &[Bytes], mut add: impl FnMut(&[u8]) -> bool) -> bool {
    let mut has_changed = false;
    for element in elements {
        tx.work(1 + element.len() / 4096).await;
        has_changed |= add(element);
    }
    has_changed
}

async fn pfcount(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let keys = &words[1..];
    let single = match keys {
        [key] => values::read(tx, key).await?,
        _ => None,
    };
    let Some(hash) = single.map(|stored| XxHash3_64::oneshot(&stored)) else {
        return Ok(Reply::unsigned(union(tx, keys).await?.count()));
    };
    let known = tx.memo::<KnownCounts>();
    let slot = &known.0[hash as usize % KNOWN_COUNTS];
    let count = match slot.get() {
        Some((known_hash, count)) if known_hash == hash => count,
        _ => union(tx, keys).await?.count(),
    };
    slot.set(Some((hash, count)));
    Ok(Reply::unsigned(count))
}

async fn pfmerge(tx: &Tx, words: &[Bytes]) -> Result<Reply> {
    let sketch = union(tx, &words[1..]).await?;
    values::update(tx, &words[1], sketch.encode().into())
        .await
        .map(|()| Reply::OK)
}
