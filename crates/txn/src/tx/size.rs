//! The size of a bucket that has a limit, and of a split bucket's group: the bytes of the names and records of its
//! keys, before compression.
//!
//! The root holds the sum. Each job adds what it writes, less what it has found under the same names. When a bucket
//! gets a limit, the expiry sweep counts what is there. A new leader begins an unfinished count anew.

use crate::model::error::{Error, Result};
use crate::model::limits::PAGE_RECORDS_MAX;
use crate::model::names::{self, Name};
use crate::model::page::Range;
use crate::model::slots::{SLOTS, slot_of};
use crate::state::access::Scope;
use crate::state::leader::State;
use crate::tx::Tx;

/// The first count of a bucket, which has come up to this name.
pub(crate) struct Count {
    from: Name,
    bytes: u64,
}

impl Tx {
    /// The size of the bucket, or of the job's group, with the job's writes; `None` if the bucket has no limit, or is
    /// still being counted. A transaction over several groups sees the sum as of its locks, if it has them all.
    pub fn size_bytes(&self) -> Option<u64> {
        let state = self.state();
        if let Some(granted) = state.scope.granted() {
            return granted.size_bytes();
        }
        let bytes = state.root.bytes.filter(|_| state.has_size())?;
        let all = bytes.saturating_add_signed(state.growth(|_| true));
        Some(all.saturating_sub(state.foreign_bytes()?))
    }

    /// In a split bucket with a size: refuses a record of this key that has more bytes than the key's group may hold.
    /// It would be evicted at once, although the bucket as a whole may have room for it.
    #[inline]
    pub fn check_share(&self, key: &[u8], record_bytes: usize) -> Result<()> {
        let state = self.state();
        if !state.has_size() {
            return Ok(());
        }
        let share = match &state.scope {
            Scope::Whole => None,
            Scope::Group(group) => group.slots().contains(slot_of(key)).then(|| state.bytes_max()),
            Scope::Transaction(granted) => granted.share_at(slot_of(key)),
        };
        let bytes = state.root.head_name(key).len() + record_bytes;
        match share {
            Some(bytes_max) if bytes as u64 > bytes_max => Err(Error::AboveShare { bytes, bytes_max }),
            _ => Ok(()),
        }
    }

    /// A whole bucket that [may be split](crate::model::step::Moment::may_split) is about so large.
    pub fn estimate_size(&self, bytes: u64) {
        self.state().estimated_bytes = bytes;
    }

    /// Deletes a record of this length that the job may not have read.
    pub fn delete_unread(&self, name: Name, length: usize) {
        let mut state = self.state();
        if state.draft.writes.get(&name).is_none() {
            state.note_length(&name, length);
        }
        state.draft.write(name, None);
    }
}

impl State {
    #[inline]
    pub(crate) fn has_size(&self) -> bool {
        self.moment.size.bytes_max > 0
    }

    /// The bucket's limit. A group has the share of its slots.
    pub(crate) fn bytes_max(&self) -> u64 {
        let slots = self.scope.group().map_or(SLOTS, |group| group.slots().len());
        (u128::from(self.moment.size.bytes_max) * u128::from(slots) / u128::from(SLOTS)) as u64
    }

    #[inline]
    pub(crate) fn counts_bytes(&self) -> bool {
        self.has_size() || matches!(self.scope, Scope::Group(_))
    }

    /// A record had this length before the job.
    #[inline]
    pub(crate) fn note_length(&mut self, name: &Name, length: usize) {
        if self.counts_bytes() {
            self.draft.lengths.insert(name.clone(), length);
        }
    }

    /// The start and the end of the names that may count.
    fn counted(&self) -> (Name, Name) {
        if self.root.is_split {
            (
                Name::from_static(b"\0\x01\0\0\0\0\0\0"),
                Name::from_static(b"\xff\0\0\0\0\0\0\0"),
            )
        } else {
            names::of_keys(self.root.generation())
        }
    }

    /// What the job's writes add to the size, as far as their names are among these.
    pub(crate) fn growth(&self, is_among: impl Fn(&Name) -> bool) -> i64 {
        if self.draft.writes.bytes() == 0 {
            return 0;
        }
        let (start, end) = self.counted();
        let range = Range::forwards(start, end, 1);
        let weight = |name: &Name, length: Option<usize>| length.map_or(0, |length| (name.len() + length) as i64);
        let writes = self.draft.writes.within(&range);
        writes
            .filter(|(name, _)| names::has_weight(name, self.root.generation()) && is_among(name))
            .map(|(name, record)| {
                weight(name, record.map(|record| record.len())) - weight(name, self.draft.lengths.get(name).copied())
            })
            .sum()
    }

    /// The job is over, and its writes count.
    pub(crate) fn update_size(&mut self) {
        self.update_size_of_copy();
        let count = self.count.take();
        if !self.counts_bytes() {
            if self.draft.writes.bytes() > 0 {
                self.root.bytes = None;
            }
        } else if let Some(bytes) = self.root.bytes {
            self.root.bytes = Some(bytes.saturating_add_signed(self.growth(|_| true)));
        } else if let Some(Count { from, bytes }) = count {
            let bytes = bytes.saturating_add_signed(self.growth(|name| *name < from));
            if from < self.counted().1 {
                self.count = Some(Count { from, bytes });
            } else {
                self.root.bytes = Some(bytes);
            }
        }
    }
}

/// Counts one more page, if the size is wanted and unknown. The job must not have written yet. True if it did.
pub(crate) async fn count(tx: &Tx) -> bool {
    let (from, end, before) = {
        let state = tx.state();
        if !state.counts_bytes() || state.root.bytes.is_some() {
            return false;
        }
        let (start, end) = state.counted();
        match &state.count {
            Some(count) => (count.from.clone(), end, count.bytes),
            None => (start, end, 0),
        }
    };
    let page = tx.scan(Range::forwards(from, end.clone(), PAGE_RECORDS_MAX)).await;
    let generation = tx.state().root.generation();
    let bytes: usize = page
        .records
        .iter()
        .filter(|(name, _)| names::has_weight(name, generation))
        .map(|(name, record)| name.len() + record.len())
        .sum();
    tx.state().count = Some(Count {
        from: page.next.map_or(end.clone(), |next| next.min(end)),
        bytes: before + bytes as u64,
    });
    true
}
