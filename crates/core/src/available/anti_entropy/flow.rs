//! Flow control of an anti-entropy exchange with one peer: its pace, its window of pages in flight, and the repairs
//! that are not durable yet. The window starts at one page and grows with each that succeeds, so a replica that takes
//! nothing is sent little. A *place* is one partition of one bucket.

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::anti_entropy::answer::LISTED_BYTES_MAX;
use crate::base::id::{NodeId, OpId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::storage::Space;
use crate::protocol::message::{Attempt, Message, WriteRecords};
use crate::site::Site;
use crate::site::background::pacer::Pacer;
use crate::site::local::Local;

/// The exchange ends if an answer takes this long, in milliseconds. Tombstone GC relies on that: a later answer might
/// hold a record that all replicas have deleted and collected since.
pub(super) const ANSWER_MS: u64 = 5_000;
/// Most pages that are being read, compared or made durable: enough to keep both disks and the link busy.
pub(super) const WINDOW_MAX: usize = 8;
/// The time that a request took counts towards its pause, up to this many microseconds.
const CREDIT_US: u64 = 10_000;

pub(super) type Records = Vec<(RecordKey, Arc<Record>)>;

#[derive(Debug)]
pub(super) struct Flow {
    pub(super) peer: NodeId,
    /// Spaces the pages.
    pacer: Pacer,
    /// No request is sent before this time either.
    pub(super) rests_until: Time,
    /// How many pages may be in flight.
    pub(super) window: usize,
    /// Some repair has become durable.
    pub(super) has_repaired: bool,
    /// A page could not be read, or came too late.
    pub(super) has_gaps: bool,
    pub(super) began_at: Time,
    /// The id just before this exchange's first request or write, and its last id.
    first_op: OpId,
    op: OpId,
    /// Repairs that are not acknowledged, with their deadlines.
    writes: BTreeMap<OpId, Time>,
}

impl Flow {
    pub(super) fn new(peer: NodeId, op: OpId, now: Time) -> Self {
        Self {
            peer,
            pacer: Pacer::default(),
            rests_until: now,
            window: 1,
            has_repaired: false,
            has_gaps: false,
            began_at: now,
            first_op: op,
            op,
            writes: BTreeMap::new(),
        }
    }

    /// Every request has its own id, so that late or duplicate answers to earlier ones are dropped.
    pub(super) fn next_op(&mut self) -> OpId {
        self.op.0 = self.op.0.wrapping_add(1);
        self.op
    }

    /// True if this exchange asked or sent something under this id.
    pub(super) fn is_own(&self, op: OpId) -> bool {
        let since = |op: OpId| op.0.wrapping_sub(self.first_op.0);
        since(op) <= since(self.op)
    }

    /// When the next request may be sent.
    pub(super) fn due(&self) -> Time {
        self.pacer.due().max(self.rests_until)
    }

    /// The rate has changed, and the current pause was computed at the old one.
    pub(super) fn end_pause(&mut self, now: Time) {
        self.pacer = Pacer::default();
        self.rests_until = now;
    }

    /// Charges `bytes` of sent digests to anti-entropy's rate limit, which delays the next request.
    pub(super) fn spend(&mut self, bytes: usize, site: &mut Site) {
        site.stats.entropy_bytes += bytes as u64;
        self.rests_until = after_pause(self.rests_until, bytes, site);
    }

    /// Call when a page begins. Returns the pause charged for it in advance, in microseconds, for `end_page`.
    pub(super) fn begin_page(&mut self, site: &Site) -> u64 {
        self.pacer.begin(site.now.time)
    }

    /// Settles a page's advance charge against the pause for the `bytes` that it really read and sent.
    pub(super) fn end_page(&mut self, charged_us: u64, bytes: usize, site: &mut Site) {
        site.stats.entropy_bytes += bytes as u64;
        let pause_us = site.background.anti_entropy.microseconds_for(bytes as u64);
        self.pacer.end(charged_us, pause_us);
    }

    /// Allows one more page in flight, after a page has succeeded.
    pub(super) fn widen(&mut self) {
        self.window = WINDOW_MAX.min(self.window + 1);
    }

    /// Repairs that are not acknowledged.
    pub(super) fn writes(&self) -> usize {
        self.writes.len()
    }

    pub(super) fn deadline(&self) -> Time {
        self.writes.values().copied().min().unwrap_or(Time::NEVER)
    }

    /// Merges records of one place into the local replica.
    pub(super) fn repair_here(&mut self, records: Records, site: &mut Site) {
        if let Some(attempt) = self.begin_write(&records, site) {
            let merge = Local::Merge(Some(attempt), records, Space::NotNeeded);
            site.local.push_back(merge);
        }
    }

    /// Sends the peer records of one place. `session` is the peer's session token (a number that it rotates, to detect
    /// late messages) from before they were read, so that it refuses them once tombstone GC may have collected what
    /// replaced them. Returns the write's id, unless there are no records.
    pub(super) fn repair_there(&mut self, records: Records, session: u64, site: &mut Site) -> Option<OpId> {
        let attempt = self.begin_write(&records, site)?;
        let write = WriteRecords {
            op: Some(attempt.op),
            attempt: attempt.number,
            epoch: attempt.epoch,
            sessions: SmallVec::inline([(self.peer, session)]),
            fallback_for: None,
            space: Space::NotNeeded,
            records,
        };
        site.send(&[self.peer], Message::Write(write));
        Some(attempt.op)
    }

    /// Registers a repair. It gets an operation id, because a write without one may replace a damaged record, and one
    /// replica's state is not enough for that. Its attempt number is 0: numbers from 1 mark a client's put, which may
    /// prune a context.
    fn begin_write(&mut self, records: &Records, site: &mut Site) -> Option<Attempt> {
        let epoch = site.routing.epoch_at(site.routing.place_of(&records.first()?.0));
        site.stats.entropy_keys_repaired += records.len() as u64;
        // A page has at least one record, however long. A full window of long ones would fill the link's queue.
        if bytes_of(records) > 4 * LISTED_BYTES_MAX {
            self.window = 1;
        }
        let op = self.next_op();
        if !active(Mutant::RepairsUnawaited) {
            self.writes.insert(op, site.now.time.plus_ms(ANSWER_MS));
        }
        Some(Attempt { op, number: 0, epoch })
    }

    /// A replica has answered a repair.
    pub(super) fn on_written(&mut self, op: OpId, is_durable: bool) {
        if self.writes.remove(&op).is_some() && is_durable {
            self.has_repaired = true;
            self.widen();
        }
    }
}

/// The bytes that these records count for against the rate limit.
pub(super) fn bytes_of(records: &Records) -> usize {
    let weights = records
        .iter()
        .map(|(key, record)| key.as_bytes().len() + record.weight());
    weights.sum()
}

/// Postpones `due` by the pause that the rate limit requires for `bytes`.
pub(super) fn after_pause(due: Time, bytes: usize, site: &Site) -> Time {
    let pause_us = site.background.anti_entropy.microseconds_for(bytes as u64);
    let from = due.0.max(site.now.time.0.saturating_sub(CREDIT_US));
    Time(from.saturating_add(pause_us))
}
