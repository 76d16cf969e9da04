//! Tracks the range of records that a member lacks, until a snapshot transfer has replaced them. The range is part of
//! the log's *head* (its hard state on disk), so it survives a restart.

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::Token;
use crate::base::mutants::{Mutant, active};
use crate::base::packed::{Packed, structs};
use crate::consistent::raft_log::clock::GroupClock;
use crate::consistent::raft_log::{Awaited, RaftLog, TIME_MS_MAX};
use crate::consistent::records;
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
        let (mut effects, unstored) = (Vec::new(), self.raft.bytes_between(self.stored, self.last));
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

    fn widen_lack(&mut self, (start, end): (Bytes, Bytes), is_refill: bool) {
        let (next, upto) = (start.clone(), 0);
        self.lack = Some(match self.lack.take() {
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
