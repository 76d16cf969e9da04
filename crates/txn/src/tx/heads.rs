//! Reading the keys of a bucket, a page at a time.

use bytes::Bytes;

use crate::error::{Error, Result};
use crate::limits::{KEY_BYTES_MAX, PAGE_RECORDS_MAX, PIPELINE_BYTES};
use crate::names;
use crate::tx::{Tx, Walk};

/// The keys of one page, with the records of their heads.
pub struct Heads {
    walk: Walk,
    left: u32,
    /// What the caller has gathered, and a share of what was read. The page ends when that is much.
    pub bytes: usize,
    /// The first key of the next page.
    pub rest: Option<Bytes>,
}

impl Heads {
    /// A page of at most `count` keys, from this key on.
    pub fn new(tx: &Tx, count: u32, from: Option<&[u8]>) -> Result<Self> {
        let (left, (first, end)) = (count.clamp(1, PAGE_RECORDS_MAX), tx.heads_from(0));
        let start = match from {
            Some(key) if key.len() > KEY_BYTES_MAX => return Err(Error::Malformed),
            Some(key) => Bytes::copy_from_slice(&tx.state().root.head_name(key)),
            None => first,
        };
        Ok(Self {
            walk: Walk::new(start, end, left + 1),
            left,
            bytes: 0,
            rest: None,
        })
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
