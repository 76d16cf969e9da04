//! The *holes* of a member that lacks records: the ranges in which even a readable record, or its absence, may be
//! wrong. The member pulls only those, and serves pulls of the rest, so that members with damage in different places
//! can repair one another. A single damaged record is no hole, since reading it fails by itself.
//!
//! The log's hard state has only one range around all holes. The holes themselves are stored in place of the log's
//! snapshot, which the group of a bucket does not use. A directory of format 8 may have holes that a later boot has
//! outdated without removing them. So only the next boot trusts stored holes, and stores them again.

use std::ops::Range;

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::packed::{self, Packed, structs};
use crate::raft::MemberId;

/// The format version of [`StoredHoles`].
const VERSION: u8 = 1;

#[derive(Debug)]
struct StoredHoles {
    member_id: MemberId,
    /// The boot of the node that has stored them.
    boot: u64,
    ranges: Vec<(Bytes, Bytes)>,
}

structs! {
    StoredHoles { member_id boot ranges }
}

#[derive(Debug, Default)]
pub(super) struct Holes {
    ranges: Vec<Range<Bytes>>,
    /// The parts of `ranges` that the snapshot transfer has skipped because no voter gave them, in order.
    skipped: Vec<Range<Bytes>>,
    /// The next write of the log must store `ranges`.
    is_changed: bool,
    /// The log on disk has holes, which a change must replace.
    is_on_disk: bool,
}

impl Holes {
    /// The holes that the previous boot has stored. Without those, all of `lacking` is one hole.
    pub(super) fn open(stored: &[u8], lacking: Option<Range<Bytes>>, member_id: MemberId, boot: u64) -> Self {
        let mut holes = Self {
            is_on_disk: !stored.is_empty(),
            ..Self::default()
        };
        let Some(lacking) = lacking else { return holes };
        match packed::from_bytes::<StoredHoles>(VERSION, stored) {
            Some(stored) if stored.member_id == member_id && stored.boot.checked_add(1) == Some(boot) => {
                holes.ranges = stored.ranges.into_iter().map(|(start, end)| start..end).collect();
                holes.is_changed = true;
            }
            _ => holes.ranges.push(lacking),
        }
        holes
    }

    pub(super) fn is_changed(&self) -> bool {
        self.is_changed
    }

    /// What must be stored with a hard state that names the range `lacking`, if the disk does not have it yet.
    pub(super) fn take_change(&mut self, lacking: Range<&Bytes>, member_id: MemberId, boot: u64) -> Option<Bytes> {
        if !std::mem::take(&mut self.is_changed) {
            return None;
        }
        let is_all = |hole: &Range<Bytes>| hole.start <= lacking.start && hole.end >= lacking.end;
        if self.ranges.iter().any(is_all) {
            return std::mem::take(&mut self.is_on_disk).then(Bytes::new);
        }
        self.is_on_disk = true;
        let ranges = self.ranges.iter().map(|hole| (hole.start.clone(), hole.end.clone()));
        let stored = StoredHoles {
            member_id,
            boot,
            ranges: ranges.collect(),
        };
        Some(packed::to_bytes(VERSION, &stored))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(super) fn clear(&mut self) {
        self.ranges.clear();
        self.skipped.clear();
    }

    /// Adds a hole. The caller takes the snapshot transfer back to the ranges that it has skipped.
    pub(super) fn add(&mut self, new: Range<Bytes>) {
        self.ranges.retain(|hole| hole.start < new.start || hole.end > new.end);
        self.ranges.push(new);
        self.skipped.clear();
        self.is_changed = true;
    }

    /// The first hole that ends after `from`.
    pub(super) fn next(&self, from: &[u8]) -> Option<&Range<Bytes>> {
        let later = self.ranges.iter().filter(|hole| hole.end > from);
        later.min_by_key(|hole| &hole.start)
    }

    /// Where the unfilled range around `key` ends, if there is one. The snapshot transfer has come as far as `next`.
    pub(super) fn unfilled_until(&self, key: &Bytes, next: &Bytes) -> Option<&Bytes> {
        let unfilled = if next <= key { &self.ranges } else { &self.skipped };
        let around = unfilled.iter().filter(|hole| hole.contains(key));
        around.map(|hole| &hole.end).max()
    }

    /// All that is yet to be filled. The snapshot transfer has come as far as `next`.
    pub(super) fn unfilled(&self, next: &Bytes) -> Vec<Range<Bytes>> {
        let later = self.ranges.iter().filter(|hole| hole.end > next);
        let later = later.map(|hole| (&hole.start).max(next).clone()..hole.end.clone());
        self.skipped.iter().cloned().chain(later).collect()
    }

    pub(super) fn skip(&mut self, range: Range<Bytes>) {
        match self.skipped.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ => self.skipped.push(range),
        }
    }

    pub(super) fn first_skipped(&self) -> Option<&Bytes> {
        self.skipped.first().map(|range| &range.start)
    }

    /// Makes the skipped ranges the only holes, and returns the range around them; `None` if nothing was skipped.
    pub(super) fn keep_skipped(&mut self) -> Option<Range<Bytes>> {
        let around = self.skipped.first()?.start.clone()..self.skipped.last()?.end.clone();
        self.is_changed |= self.ranges != self.skipped;
        self.ranges = std::mem::take(&mut self.skipped);
        Some(around)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::NodeId;

    const MEMBER: MemberId = MemberId {
        node: NodeId(1),
        number: 7,
    };

    fn range(start: &'static str, end: &'static str) -> Range<Bytes> {
        Bytes::from(start)..Bytes::from(end)
    }

    #[test]
    fn stored_holes_count_only_for_their_member_at_its_next_boot() {
        let lacking = range("a", "z");
        let mut holes = Holes::default();
        holes.add(range("a", "b"));
        holes.add(range("y", "z"));
        let stored = holes.take_change(&lacking.start..&lacking.end, MEMBER, 5);
        let stored = stored.expect("they have changed");
        assert_eq!(stored[..], *b"\x01\x01\x07\x05\x02\x01a\x01b\x01y\x01z");

        let opened = |member_id, boot| Holes::open(&stored, Some(lacking.clone()), member_id, boot).ranges;
        assert_eq!(opened(MEMBER, 6), holes.ranges);
        let whole = vec![lacking.clone()];
        assert_eq!(opened(MEMBER, 7), whole, "another release may have run meanwhile");
        assert_eq!(opened(MemberId { number: 9, ..MEMBER }, 6), whole);
    }

    #[test]
    fn a_hole_that_spans_all_others_replaces_them_on_disk() {
        let lacking = range("a", "z");
        let mut holes = Holes::default();
        let mut add = |hole| {
            holes.add(hole);
            holes.take_change(&lacking.start..&lacking.end, MEMBER, 5)
        };
        assert!(add(range("a", "b")).is_some_and(|stored| !stored.is_empty()));
        assert_eq!(add(lacking.clone()), Some(Bytes::new()));
        assert_eq!(add(range("c", "d")), None);
    }
}
