//! Tracks the range of records that a member lacks, until a snapshot transfer has replaced them. The range is part of
//! the log's *head* (its hard state on disk), so it survives a restart. Only its [holes](super::holes) are pulled.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::Token;
use crate::base::mutants::{Mutant, active};
use crate::base::packed::{Packed, structs};
use crate::consistent::raft_log::clock::GroupClock;
use crate::consistent::raft_log::{Awaited, RaftLog, TIME_MS_MAX};
use crate::consistent::records;
use crate::model::key::RecordKey;
use crate::raft::{Effect, Start};
use crate::site::Site;

/// A range of records that can't be relied on and need a snapshot transfer, by their keys in the store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Lack {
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
    Lack { start end next upto is_refill }
}

impl RaftLog {
    /// Restarts this log at `start`, because the leader's log does not continue it, and marks all records as lacking.
    pub(crate) fn restart_at(&mut self, start: Start, time_ms: u64, site: &mut Site) {
        let mut effects = Vec::new();
        let unstored = self.raft.bytes_between(self.stored, self.last);
        if !self.raft.copy(start, &mut effects) {
            return self.tell_lack(site);
        }
        for effect in &effects {
            if let Effect::Save(save) = effect
                && unstored > 0
                && !active(Mutant::DroppedLogUncounted)
            {
                self.discarded.push_back((save.number, unstored));
            }
        }
        self.clock = GroupClock::at(time_ms.min(TIME_MS_MAX), site.now.time);
        self.widen_lack(records::bounds(self.bucket()), true);
        self.perform(effects, site);
    }

    /// Marks these records as unreliable. The token names the write that makes this durable.
    pub(crate) fn begin_lack(&mut self, range: (Bytes, Bytes), site: &mut Site) -> Token {
        self.widen_lack(range, false);
        self.tell_lack(site);
        self.write(Awaited::Nothing, &[], site)
    }

    /// Marks one damaged record as all that this member lacks.
    pub(crate) fn lack_record(&mut self, key: &RecordKey, site: &mut Site) {
        self.lack = None;
        self.begin_lack(records::bounds_of(key), site);
        self.holes.clear();
    }

    /// The first hole that ends after `from`.
    pub(crate) fn next_hole(&self, from: &[u8]) -> Option<&std::ops::Range<Bytes>> {
        self.lack.as_ref()?;
        self.holes.next(from)
    }

    /// Where the range around `key` ends for which this member has no records yet, if there is one.
    pub(crate) fn unfilled_until(&self, key: &Bytes) -> Option<&Bytes> {
        self.holes.unfilled_until(key, &self.lack.as_ref()?.next)
    }

    /// Advances the snapshot transfer to `until`, over records that no voter has given.
    pub(crate) fn skip_unavailable(&mut self, until: Bytes) {
        let lack = self.lack.as_mut().expect("a page was asked for");
        let from = std::mem::replace(&mut lack.next, until.clone());
        self.holes.skip(from..until);
    }

    /// Takes a snapshot transfer that has reached its end back to the ranges that it has skipped. False if there are
    /// none. The other holes count as filled, so the store must have applied `upto`.
    pub(crate) fn return_to_skipped(&mut self) -> bool {
        let Some(lack) = &mut self.lack else { return false };
        let Some(around) = self.holes.keep_skipped() else {
            return false;
        };
        lack.next = around.start.clone();
        lack.start = around.start;
        lack.end = around.end;
        true
    }

    /// Writes the holes to the disk if they have changed.
    pub(crate) fn save_holes(&mut self, site: &mut Site) {
        if self.lack.is_some() && self.holes.is_changed() {
            self.write(Awaited::Nothing, &[], site);
        }
    }

    /// The lacking range as a restart must find it: the snapshot transfer resumes at the first range that it skipped.
    pub(super) fn lack_to_store(&self) -> Option<Lack> {
        let mut lack = self.lack.clone()?;
        if let Some(first) = self.holes.first_skipped() {
            lack.next = first.clone();
        }
        Some(lack)
    }

    pub(super) fn holes_to_store(&mut self, site: &Site) -> Option<Bytes> {
        let lack = self.lack.as_ref()?;
        let member_id = self.head.member_id;
        self.holes
            .take_change(&lack.start..&lack.end, member_id, site.incarnation)
    }

    /// Advances the snapshot transfer to its next hole.
    pub(crate) fn skip_intact(&mut self) {
        let Some(lack) = self.lack.as_ref() else {
            return;
        };
        if self.holes.is_empty() {
            return;
        }
        let hole = if lack.is_refill || !active(Mutant::HoleSkipped) {
            self.next_hole(&lack.next)
        } else {
            None
        };
        let next = hole.map_or(&lack.end, |hole| &hole.start).max(&lack.next).clone();
        self.lack = self.lack.take().map(|lack| Lack { next, ..lack });
    }

    /// The range that the snapshot transfer pulls next.
    pub(crate) fn wanted(&self) -> Option<(Bytes, Bytes)> {
        let lack = self.lack.as_ref()?;
        let end = self.next_hole(&lack.next).map_or(&lack.end, |hole| &hole.end);
        Some((lack.next.clone(), end.clone()))
    }

    pub(super) fn widen_lack(&mut self, (start, end): (Bytes, Bytes), is_refill: bool) {
        let old = self.lack_to_store();
        if old.is_none() {
            self.holes.clear();
        }
        self.holes.add(start.clone()..end.clone());
        let next = start.clone();
        let upto = 0;
        self.lack = Some(match old {
            None => Lack {
                start,
                end,
                next,
                upto,
                is_refill,
            },
            Some(old) => Lack {
                start: start.min(old.start),
                end: end.max(old.end),
                next: next.min(old.next),
                upto: old.upto,
                is_refill: is_refill || old.is_refill,
            },
        });
    }

    /// The snapshot transfer is complete.
    pub(crate) fn end_lack(&mut self, site: &mut Site) {
        self.lack = None;
        self.tell_lack(site);
        self.write(Awaited::Nothing, &[], site);
    }

    /// Tells Raft whether this member lacks records.
    pub(super) fn tell_lack(&mut self, site: &mut Site) {
        let start = self.lack.is_some().then(|| self.head.start.clone());
        self.act(site, |raft, _, out| match start {
            Some(start) => drop(raft.copy(start, out)),
            None => raft.on_copied(),
        });
    }
}
