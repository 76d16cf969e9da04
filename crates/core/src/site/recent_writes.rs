//! Proves that this replica has held a record for as long as tombstone GC must wait (*the wait*), without a list of
//! records. For each *place* (one partition of one bucket) it keeps the lowest clock of all records written meanwhile,
//! so a record with a lower clock is none of them. That holds whatever the clocks say: a late hint or an import only
//! lowers the bound. Writes are grouped into windows of time, each of which goes through these states:
//!
//! ```text
//! open ──a sixteenth of the wait──▶ closed ──its commits are answered──▶ settled ──the wait──▶ forgotten
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::base::id::{CommitId, Place};
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time, Wall};
use crate::cluster::ring::{Partitions, Ring};
use crate::model::causality::{LwwRecord, Record};
use crate::model::key::RecordKey;
use crate::model::storage::Write;
use crate::site::Site;

/// The grace period is cut into so many windows.
const WINDOWS: u64 = 16;
/// A window closes and settles on the node's ticks, which takes less than this, in milliseconds.
const TICKS_MS: u64 = 2_000;
/// Most spans of removed fields for a place in one window. Further ones widen the last.
const SPANS_MAX: usize = 16;

/// How long a replica must have held a record, in milliseconds: the grace period, and an allowance for the last phase
/// of tombstone GC, from asking the fallbacks whether they have hints until all replicas have confirmed the record. So
/// the grace period was over at all replicas when that question was asked.
pub(crate) const fn age_ms(grace_ms: u64) -> u64 {
    grace_ms + grace_ms / 8
}

/// The placement hashes from `first` to `last`.
#[derive(Clone, Copy, Debug)]
struct Span {
    first: u64,
    last: u64,
}

/// What was written to a place in one window.
#[derive(Debug)]
struct Written {
    /// The lowest of the records' highest clocks.
    lowest: Hlc,
    /// The partition's last *clear* (FLUSHDB), which hides all its records up to this clock.
    cleared: Hlc,
    /// Where fields of hashes were removed, or expired counters became tombstones.
    removed: Vec<Span>,
}

impl Default for Written {
    fn default() -> Self {
        Self {
            lowest: Hlc(u64::MAX),
            cleared: Hlc::ZERO,
            removed: Vec::new(),
        }
    }
}

#[derive(Debug)]
struct Window {
    places: FastMap<Place, Written>,
    last_commit: CommitId,
    /// When all its commits were answered. Until then a scan may have shown what they replace.
    settled: Option<Settled>,
}

#[derive(Debug)]
struct Settled {
    time: Time,
    wall: Wall,
    ring: Arc<Ring>,
}

/// The windows of recent writes. They are not stored: a node that restarts may be on another disk, so its wait starts
/// over.
#[derive(Debug, Default)]
pub struct RecentWrites {
    open: FastMap<Place, Written>,
    opened_at: Time,
    closed: VecDeque<Window>,
    /// The clocks and the ring when the last forgotten window settled. They mark the start of the wait.
    horizon: Option<Settled>,
    /// For each place, the clock of the last FLUSHDB in the forgotten windows, which is older than the wait.
    old_clears: BTreeMap<Place, Hlc>,
}

/// Tells which records of a place are old enough to be collected.
#[derive(Debug)]
pub(crate) struct Age {
    /// No record with a lower clock was written during the wait.
    pub below: Hlc,
    /// The wall clock has shown at least this throughout the wait.
    pub wall: Wall,
    old_clear: Hlc,
    removed: Vec<Span>,
}

impl Age {
    /// True if the record with this highest clock was here throughout the wait. The head (main record) of a hash must
    /// also have lost no field meanwhile: a copy of the field may be in flight, and only the head would hide it.
    pub(crate) fn covers(&self, key: &RecordKey, clock: Hlc) -> bool {
        let is_within = |span: &Span| (span.first..=span.last).contains(&key.hash64());
        let has_lost_fields = self.removed.iter().any(is_within) && key.sort_key().is_empty();
        clock < self.below && (!has_lost_fields || active(Mutant::HeadGoesWithFields))
    }

    /// The clock of the partition's last FLUSHDB before the wait began, given that of its latest, `cleared`.
    pub(crate) fn clear_before(&self, cleared: Hlc) -> Hlc {
        if cleared < self.below {
            return cleared;
        }
        self.old_clear.min(cleared)
    }
}

impl RecentWrites {
    /// Must see every commit of records of available buckets.
    pub(crate) fn on_commit(&mut self, writes: &[Write], partitions: Partitions) {
        let mut spanned = None;
        for Write { key, record, .. } in writes {
            let place = partitions.place_of(key);
            // Tombstone GC writes such heads with old clocks all the time, so they would keep the bound down for good.
            let is_erased = |record: &Record| record.as_lww().is_some_and(LwwRecord::is_erasure);
            let is_erased = record.as_deref().is_some_and(is_erased) && key.sort_key().is_empty();
            if let Some(record) = record.as_ref()
                && !is_erased
            {
                let written = self.open.entry(place).or_default();
                written.lowest = written.lowest.min(record.highest_hlc());
                if let Some(head) = record.as_lww()
                    && key.is_partition_head()
                {
                    written.cleared = head.cleared_at;
                }
            } else if is_erased || key.is_field() {
                let spans = &mut self.open.entry(place).or_default().removed;
                let hash = key.hash64();
                let is_widened = spanned.replace(place) == Some(place) || spans.len() >= SPANS_MAX;
                match spans.last_mut() {
                    Some(span) if is_widened => {
                        span.first = span.first.min(hash);
                        span.last = span.last.max(hash);
                    }
                    _ => spans.push(Span {
                        first: hash,
                        last: hash,
                    }),
                }
            }
        }
    }

    /// The wait of a place starts over: its records may have changed without a commit.
    pub(crate) fn start_over(&mut self, place: Place) {
        self.open.entry(place).or_default().lowest = Hlc::ZERO;
        self.old_clears.remove(&place);
    }

    /// Forgets the windows that settled at least `age_ms` ago.
    fn forget(&mut self, age_ms: u64, now: Time) {
        let is_old = |settled: &Settled| settled.time.plus_ms(age_ms) <= now;
        while self
            .closed
            .front()
            .and_then(|window| window.settled.as_ref())
            .is_some_and(is_old)
            && let Some(window) = self.closed.pop_front()
        {
            let clears = window.places.iter().map(|(place, written)| (*place, written.cleared));
            self.old_clears.extend(clears.filter(|clear| clear.1 > Hlc::ZERO));
            self.horizon = window.settled;
        }
    }
}

impl Site {
    /// Closes, settles and forgets windows. Runs every half second.
    pub(crate) fn age_writes(&mut self, last_commit: CommitId, is_answered_up_to: impl Fn(CommitId) -> bool) {
        let now = self.now.time;
        let wall = self.collection_wall();
        let grace_ms = self.heeded_grace_ms();
        let recent = &mut self.recent_writes;
        let is_settled = recent.closed.back().is_none_or(|window| window.settled.is_some());
        if is_settled && recent.opened_at.plus_ms(grace_ms / WINDOWS) <= now {
            recent.opened_at = now;
            recent.closed.push_back(Window {
                places: std::mem::take(&mut recent.open),
                last_commit,
                settled: None,
            });
        }
        if let Some(window) = recent.closed.back_mut()
            && window.settled.is_none()
            && is_answered_up_to(window.last_commit)
        {
            let ring = Arc::clone(self.routing.ring());
            window.settled = Some(Settled { time: now, wall, ring });
        }
        recent.forget(age_ms(grace_ms), now);
    }

    /// Says which records of a place are old enough. `None` unless this node has run throughout the wait, and the
    /// place's epoch (its version in the ring) has not changed meanwhile.
    pub(crate) fn age_at(&self, place: Place) -> Option<Age> {
        let recent = &self.recent_writes;
        let horizon = recent.horizon.as_ref()?;
        if horizon.ring.epoch_of(place) != Some(self.routing.epoch_at(place)) && !active(Mutant::AgeOutlastsMove) {
            return None;
        }
        // The clock may have been set back since, and what had expired may live again.
        let set_back = Wall(self.collection_wall().0.saturating_sub(self.heeded_grace_ms()));
        let mut age = Age {
            below: Hlc(u64::MAX),
            wall: horizon.wall.min(set_back),
            old_clear: recent.old_clears.get(&place).copied().unwrap_or_default(),
            removed: Vec::new(),
        };
        let windows = recent.closed.iter().map(|window| &window.places).chain([&recent.open]);
        for written in windows.filter_map(|places| places.get(&place)) {
            age.below = age.below.min(written.lowest);
            age.removed.extend(&written.removed);
        }
        if active(Mutant::OldTimestampIsAge) {
            age.below = Hlc::at(age.wall);
        }
        Some(age)
    }

    /// How long after its write a record counts as old enough, in milliseconds.
    pub(crate) fn aged_after_ms(&self) -> u64 {
        age_ms(self.gc_grace_ms) + self.gc_grace_ms / WINDOWS + TICKS_MS
    }

    fn heeded_grace_ms(&self) -> u64 {
        if active(Mutant::GcEarly) { 0 } else { self.gc_grace_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::BucketId;
    use crate::model::bucket::StorageClass;
    use crate::model::causality::Record;
    use crate::site::tests::alone;

    fn key() -> RecordKey {
        RecordKey::new(BucketId(2), 7, b"k", b"")
    }

    fn write(clock: u64, site: &mut Site) {
        let write = Write {
            key: key(),
            record: Some(Arc::new(Record::partition_head(Hlc(clock)))),
            class: StorageClass::Disk,
        };
        site.recent_writes.on_commit(&[write], site.routing.partitions());
    }

    fn pass_ms(ms: u64, are_commits_answered: bool, site: &mut Site) {
        for _ in 0..ms.div_ceil(500) {
            site.now.time = site.now.time.plus_ms(500);
            site.age_writes(1, |_| are_commits_answered);
        }
    }

    fn is_old(clock: u64, site: &Site) -> bool {
        let age = site.age_at(site.routing.place_of(&key()));
        age.is_some_and(|age| age.covers(&key(), Hlc(clock)))
    }

    #[test]
    fn a_record_is_old_once_nothing_as_old_as_it_was_written_for_the_whole_wait() {
        let mut site = alone();
        let age_ms = age_ms(site.gc_grace_ms);
        let aged_after_ms = site.aged_after_ms();
        pass_ms(age_ms - 500, true, &mut site);
        assert!(!is_old(5, &site), "the node has not run for that long");
        write(20, &mut site);
        pass_ms(age_ms - 500, true, &mut site);
        assert!(is_old(19, &site) && !is_old(20, &site));
        write(10, &mut site);
        pass_ms(age_ms - 500, true, &mut site);
        assert!(is_old(9, &site) && !is_old(10, &site), "it came late");
        pass_ms(aged_after_ms - age_ms, true, &mut site);
        assert!(is_old(20, &site));
    }

    #[test]
    fn the_wait_begins_when_the_commit_is_answered() {
        let mut site = alone();
        let aged_after_ms = site.aged_after_ms();
        write(20, &mut site);
        pass_ms(10 * aged_after_ms, false, &mut site);
        assert_eq!(site.recent_writes.closed.len(), 1);
        pass_ms(site.gc_grace_ms, true, &mut site);
        assert!(!is_old(20, &site));
        pass_ms(aged_after_ms, true, &mut site);
        assert!(is_old(20, &site));
    }

    #[test]
    fn the_wait_starts_over_when_the_state_of_the_replica_changes() {
        let mut site = alone();
        pass_ms(2 * site.aged_after_ms(), true, &mut site);
        assert!(is_old(20, &site));
        site.hold(site.routing.place_of(&key()), None);
        assert!(!is_old(20, &site));
    }
}
