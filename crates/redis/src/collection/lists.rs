//! Reads, finds and writes the elements of a list. A long element lies in a record of its own, so its entry keeps a
//! *fingerprint* of it: a search then reads only the elements that may match. A *rank* is a position in the list.

use std::ops::Range;

use bytes::Bytes;
use twox_hash::XxHash3_64;

use crate::collection::{Collection, Entry, Text};
use crate::limits::SHORT_TEXT_BYTES_MAX;
use crate::protocol::error::Result;

/// What short elements have, and long ones that were stored before release 0.5.0.
const NO_FINGERPRINT: u64 = 0;

/// Part of the format. It takes two bytes.
fn fingerprint_of(value: &[u8]) -> u64 {
    if value.len() <= SHORT_TEXT_BYTES_MAX {
        return NO_FINGERPRINT;
    }
    (XxHash3_64::oneshot(value) >> 50).max(1)
}

impl Collection<'_> {
    /// The value at a rank, counted against the command's memory.
    pub(crate) async fn value_at(&mut self, rank: u64) -> Result<Bytes> {
        self.parts.hold(&self.sequence.at(rank).await?.value).await
    }

    /// Passes on the values at some ranks, counted against the command's memory.
    pub(crate) async fn values_at(&mut self, mut ranks: Range<u64>, mut take: impl FnMut(Bytes)) -> Result<()> {
        let tx = self.tx;
        loop {
            let mut long = Text::default();
            let is_long = |entry: Entry<&[u8]>| match entry.value {
                Text::Short(value) => {
                    tx.hold(value.len())?;
                    take(tx.copy(value));
                    Ok(false)
                }
                Text::Long { part, length } => {
                    long = Text::Long { part, length };
                    Ok(true)
                }
            };
            let Some(rank) = self.sequence.walk(ranks.clone(), false, is_long).await? else {
                return Ok(());
            };
            take(self.parts.hold(&long).await?);
            ranks.start = rank + 1;
        }
    }

    /// The first or the last of `ranks` whose element is `wanted`. Leaves the ranks beyond it in `ranks`.
    pub(crate) async fn next_equal(
        &mut self,
        ranks: &mut Range<u64>,
        is_backwards: bool,
        wanted: &Wanted<'_>,
    ) -> Result<Option<u64>> {
        let may_match = |entry: Entry<&[u8]>| {
            Ok(match entry.value {
                Text::Short(value) => value == wanted.value,
                Text::Long { length, .. } => {
                    length == wanted.value.len() && [NO_FINGERPRINT, wanted.fingerprint].contains(&entry.score)
                }
            })
        };
        while let Some(rank) = self.sequence.walk(ranks.clone(), is_backwards, may_match).await? {
            *ranks = if is_backwards {
                ranks.start..rank
            } else {
                rank + 1..ranks.end
            };
            let found = self.sequence.at(rank).await?.value;
            if self.parts.is_equal(&found, wanted.value).await? {
                return Ok(Some(rank));
            }
        }
        Ok(None)
    }

    pub(crate) async fn insert_at(&mut self, rank: u64, value: &Bytes) -> Result<()> {
        let entry = self.entry_for(value)?;
        self.sequence.insert(rank, entry).await
    }

    pub(crate) async fn replace_at(&mut self, rank: u64, value: &Bytes) -> Result<()> {
        let entry = self.entry_for(value)?;
        let old = self.sequence.at(rank).await?;
        self.sequence.replace(rank, entry).await?;
        self.release(&old);
        Ok(())
    }

    fn entry_for(&self, value: &Bytes) -> Result<Entry> {
        Ok(Entry {
            score: fingerprint_of(value),
            value: self.parts.keep("element", value)?,
            ..Entry::default()
        })
    }
}

/// An element that a command searches for.
pub(crate) struct Wanted<'a> {
    value: &'a [u8],
    fingerprint: u64,
}

impl<'a> Wanted<'a> {
    pub(crate) fn new(value: &'a [u8]) -> Self {
        let fingerprint = fingerprint_of(value);
        Self { value, fingerprint }
    }
}
