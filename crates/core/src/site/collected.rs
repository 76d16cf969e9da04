//! The records that tombstone GC has just removed here. Replicas remove them one after the other, so a repair may find
//! one missing and bring it back. A write with so old a clock would restart the grace period of the whole partition
//! ([`recent_writes`](super::recent_writes)). Ignoring that repair is safe: all replicas have agreed to forget exactly
//! this record. It is remembered only briefly, because a replica that has missed the agreement keeps it, and all must
//! hold it again before they can agree anew.

use std::sync::Arc;

use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::causality::Record;
use crate::model::causality::codec::record_hash;
use crate::model::key::RecordKey;
use crate::site::Site;

/// A record is remembered for one or two such spans, in milliseconds. The other replicas have removed it within
/// seconds, and anti-entropy discards a page of records that is more than five seconds late.
const SPAN_MS: u64 = 15_000;
/// A span ends early with so many records, which take 2.4 MB.
const SPAN_RECORDS_MAX: usize = 200_000;

/// The lower halves of the hashes of the records that were collected in this span and the one before.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    current: FastMap<u64, ()>,
    previous: FastMap<u64, ()>,
    span_ends_at: Time,
}

impl Collected {
    /// Forgets the span before this one, if this one is over.
    pub(super) fn advance(&mut self, now: Time) {
        let is_over = now >= self.span_ends_at && !active(Mutant::CollectedForEver);
        if is_over || self.current.len() >= SPAN_RECORDS_MAX {
            self.previous = std::mem::take(&mut self.current);
            self.span_ends_at = now.plus_ms(SPAN_MS);
        }
    }

    /// Removes from the `records` of a repair those that were just collected here, so that they don't come back.
    pub(crate) fn drop_from(&self, records: &mut Vec<(RecordKey, Arc<Record>)>) {
        if (self.current.is_empty() && self.previous.is_empty()) || active(Mutant::CollectedRepaired) {
            return;
        }
        records.retain(|(key, record)| {
            let hash = record_hash(key, record) as u64;
            !self.current.contains_key(&hash) && !self.previous.contains_key(&hash)
        });
    }
}

impl Site {
    /// Remembers that these records of one place (a partition of a bucket), each with its hash, are being collected.
    /// Records that a replica removes because it leaves or starts over are not remembered.
    pub(crate) fn record_collected(&mut self, records: &[(RecordKey, u128)]) {
        let is_served = |place| self.routing.is_replica(self.id, place) && self.replica_states.is_complete(place);
        let is_agreed = (records.first()).is_some_and(|(key, _)| is_served(self.routing.place_of(key)));
        if is_agreed {
            self.collected.advance(self.now.time);
            let hashes = records.iter().map(|(_, hash)| (*hash as u64, ()));
            self.collected.current.extend(hashes);
        }
    }
}
