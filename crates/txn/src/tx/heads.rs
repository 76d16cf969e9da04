//! Reading the keys of a bucket, a page at a time.

use bytes::Bytes;

use crate::model::error::{Error, Result};
use crate::model::limits::{KEY_BYTES_MAX, PAGE_RECORDS_MAX, PIPELINE_BYTES};
use crate::model::names::{self, Name};
use crate::model::slots::SLOTS;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// The keys of one page, with the records of their heads.
pub struct Heads {
    walk: Walk,
    left: u32,
    /// The bytes that the caller has gathered, plus a share of those read. The page ends at [`PIPELINE_BYTES`].
    pub bytes: usize,
    /// The first key of the next page.
    pub rest: Option<Bytes>,
}

impl Heads {
    /// A page of at most `count` keys, from this key on.
    pub fn new(tx: &Tx, count: u32, from: Option<&[u8]>) -> Result<Self> {
        Ok(Self::between(start_of(tx, from, 0)?, tx.heads_from(0).1, count))
    }

    /// Like [`Self::new`], but without a key the page begins at `slot`. In a split bucket it ends before the first slot
    /// that would need a lock, and returns that slot too.
    pub fn within_reach(tx: &Tx, count: u32, from: Option<&[u8]>, slot: u16) -> Result<(Self, Option<u16>)> {
        let start = start_of(tx, from, slot)?;
        let first = names::slot_in(&start);
        let end_slot = (tx.state().scope.readable_end(first)).filter(|end| (first + 1..SLOTS).contains(end));
        let end = end_slot.map_or(tx.heads_from(0).1, |slot| names::at_slot(&start, slot));
        Ok((Self::between(start, end, count), end_slot))
    }

    /// Makes the records fit only for [`Tx::meet_front`], so that long strings are not read.
    #[must_use]
    pub(crate) fn of_fronts(mut self) -> Self {
        self.walk.needs_only_fronts = true;
        self
    }

    fn between(start: Name, end: Name, count: u32) -> Self {
        let left = count.clamp(1, PAGE_RECORDS_MAX);
        Self {
            walk: Walk::new(start, end, left + 1),
            left,
            bytes: 0,
            rest: None,
        }
    }

    /// The next key, and a record for [`Tx::meet`].
    pub async fn next(&mut self, tx: &Tx) -> Result<Option<(Bytes, Bytes)>> {
        let Some((name, record)) = self.walk.next(tx).await else {
            return Ok(None);
        };
        let key = Bytes::copy_from_slice(&names::split_head(&name).ok_or(Error::Damaged)?.1);
        if self.left == 0 || self.bytes >= PIPELINE_BYTES {
            self.rest = Some(key);
            return Ok(None);
        }
        self.left -= 1;
        self.bytes += record.len() / 16;
        Ok(Some((key, record)))
    }
}

fn start_of(tx: &Tx, key: Option<&[u8]>, slot: u16) -> Result<Name> {
    match key {
        Some(key) if key.len() <= KEY_BYTES_MAX => Ok(Bytes::copy_from_slice(&tx.state().root.head_name(key))),
        None if slot < SLOTS => Ok(tx.heads_from(names::place_in(slot, 0)).0),
        Some(_) | None => Err(Error::Malformed),
    }
}
