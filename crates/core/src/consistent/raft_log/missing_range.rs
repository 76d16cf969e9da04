//! Tracks the range of records that a member lacks, until a snapshot transfer has replaced them. The range is part of
//! the log's hard state, so it survives a restart. Only its [holes](super::holes) are pulled.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::Token;
use crate::base::mutants::{Mutant, active};
use crate::base::packed::{Packed, structs};
use crate::consistent::raft_log::clock::GroupClock;
use crate::consistent::raft_log::{Awaited, RaftLog};
use crate::consistent::{lost_ranges, records};
use crate::model::key::RecordKey;
use crate::protocol::consistent::GroupTime;
use crate::raft::{Effect, Start};
use crate::site::Site;

/// A range of records that can't be relied on and need a snapshot transfer, by their keys in the store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct MissingRange {
    pub start: Bytes,
    pub end: Bytes,
    /// Records below this key have been transferred.
    pub next: Bytes,
    /// The transferred pages reflect entries up to this one. They are consistent with the other records once it is
    /// applied.
    pub upto: u64,
    /// True if the log was restarted, so that every record may be old. Otherwise only some records are damaged.
    pub is_refill: bool,
}

structs! {
    MissingRange { start end next upto is_refill }
}

impl RaftLog {
    /// Restarts this log at `start`, because the leader's log does not continue it, and marks all records as lacking.
    pub(crate) fn restart_at(&mut self, start: Start, time: GroupTime, site: &mut Site) {
        let mut effects = Vec::new();
        let unstored = self.raft.bytes_between(self.stored, self.last);
        if !self.raft.copy(start, &mut effects) {
            return self.report_missing_range(site);
        }
        for effect in &effects {
            if let Effect::Save(save) = effect
                && unstored > 0
                && !active(Mutant::DroppedLogUncounted)
            {
                self.discarded.push_back((save.number, unstored));
            }
        }
        self.clock = GroupClock::at(time, site.now.time);
        self.outage = None;
        self.widen_missing_range(records::bounds(self.bucket()), true);
        self.perform(effects, site);
    }

    /// Marks these records as unreliable. The token names the write that makes this durable.
    pub(crate) fn add_missing_range(&mut self, range: (Bytes, Bytes), site: &mut Site) -> Token {
        self.widen_missing_range(range, false);
        self.report_missing_range(site);
        self.write(Awaited::Nothing, &[], site)
    }

    /// Marks one damaged record as all that this member lacks.
    pub(crate) fn set_missing_record(&mut self, key: &RecordKey, site: &mut Site) {
        self.missing = None;
        self.add_missing_range(key.bounds(), site);
        self.holes.clear();
    }

    /// The first hole that ends after `from`.
    pub(crate) fn next_hole(&self, from: &[u8]) -> Option<&std::ops::Range<Bytes>> {
        self.missing.as_ref()?;
        self.holes.next(from)
    }

    /// Where the range around `key` ends for which this member has no records yet, if there is one.
    pub(crate) fn unfilled_until(&self, key: &Bytes) -> Option<&Bytes> {
        self.holes.unfilled_until(key, &self.missing.as_ref()?.next)
    }

    /// Advances the snapshot transfer to `until`, over records that no voter has given.
    pub(crate) fn skip_unavailable(&mut self, until: Bytes) {
        let missing = self.missing.as_mut().expect("a page was asked for");
        let from = std::mem::replace(&mut missing.next, until.clone());
        self.holes.skip(from..until);
    }

    /// Takes a snapshot transfer that has reached its end back to the ranges that it has skipped. False if there are
    /// none. The other holes count as filled, so the store must have applied `upto`.
    pub(crate) fn return_to_skipped(&mut self) -> bool {
        let Some(missing) = &mut self.missing else { return false };
        let Some(around) = self.holes.keep_skipped() else {
            return false;
        };
        missing.next = around.start.clone();
        missing.start = around.start;
        missing.end = around.end;
        true
    }

    /// Writes the holes to the disk if they have changed.
    pub(crate) fn save_holes(&mut self, site: &mut Site) {
        if self.missing.is_some() && self.holes.is_changed() {
            self.write(Awaited::Nothing, &[], site);
        }
    }

    /// The missing range as a restart must find it: the snapshot transfer resumes at the first range that it skipped.
    pub(super) fn missing_range_to_store(&self) -> Option<MissingRange> {
        let mut missing = self.missing.clone()?;
        if let Some(first) = self.holes.first_skipped() {
            missing.next = first.clone();
        }
        Some(missing)
    }

    pub(super) fn holes_to_store(&mut self, site: &Site) -> Option<Bytes> {
        let missing = self.missing.as_ref()?;
        let member_id = self.hard_state.member_id;
        self.holes
            .take_change(&missing.start..&missing.end, member_id, site.incarnation)
    }

    /// Advances the snapshot transfer to its next hole.
    pub(crate) fn skip_intact(&mut self) {
        let Some(missing) = self.missing.as_ref() else {
            return;
        };
        if self.holes.is_empty() {
            return;
        }
        let hole = if missing.is_refill || !active(Mutant::HoleSkipped) {
            self.next_hole(&missing.next)
        } else {
            None
        };
        let next = hole.map_or(&missing.end, |hole| &hole.start).max(&missing.next).clone();
        self.missing = self.missing.take().map(|missing| MissingRange { next, ..missing });
    }

    /// The range that the snapshot transfer pulls next.
    pub(crate) fn wanted(&self) -> Option<(Bytes, Bytes)> {
        let missing = self.missing.as_ref()?;
        let end = self.next_hole(&missing.next).map_or(&missing.end, |hole| &hole.end);
        Some((missing.next.clone(), end.clone()))
    }

    pub(super) fn widen_missing_range(&mut self, (start, end): (Bytes, Bytes), is_refill: bool) {
        let old = self.missing_range_to_store();
        if old.is_none() {
            self.holes.clear();
        }
        self.holes.add(start.clone()..end.clone());
        let next = start.clone();
        let upto = 0;
        self.missing = Some(match old {
            None => MissingRange {
                start,
                end,
                next,
                upto,
                is_refill,
            },
            Some(old) => MissingRange {
                start: start.min(old.start),
                end: end.max(old.end),
                next: next.min(old.next),
                upto: old.upto,
                is_refill: is_refill || old.is_refill,
            },
        });
    }

    /// Ends the snapshot transfer for want of another copy. What it has not filled is lost.
    pub(super) fn give_up_missing_range(&mut self, site: &mut Site) {
        if let Some(missing) = self.missing.take()
            && !active(Mutant::RescueHidesLoss)
        {
            lost_ranges::add(self.bucket(), self.holes.unfilled(&missing.next), site);
        }
    }

    /// The snapshot transfer is complete.
    pub(crate) fn clear_missing_range(&mut self, site: &mut Site) {
        self.missing = None;
        self.report_missing_range(site);
        self.write(Awaited::Nothing, &[], site);
    }

    /// Tells Raft whether this member lacks records.
    pub(super) fn report_missing_range(&mut self, site: &mut Site) {
        let start = self.missing.is_some().then(|| self.hard_state.start.clone());
        self.act(site, |raft, _, out| match start {
            Some(start) => drop(raft.copy(start, out)),
            None => raft.on_copied(),
        });
    }
}
