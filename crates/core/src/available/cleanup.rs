//! Cleanup of obsolete records: those on this node's restored disk that tombstone GC has since removed at the other
//! replicas, or whose partition has moved away. They are removed page by page in the background, and a *place* (one
//! partition of one bucket) is clear once a full scan finds nothing.
//!
//! ```text
//! left ──a page: remove what it shows──▶ the next page ──at the end: was there any?──yes: look again──no: clear
//! ```

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::available::full_disk;
use crate::available::tombstone_gc::Copies;
use crate::base::id::{Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::hashes::HashRange;
use crate::model::key::RecordKey;
use crate::model::storage::{Range, ScanPage, StoreError, StoreReply};
use crate::site::Site;
use crate::site::background::density::{Density, share_between};
use crate::site::background::{REMOVAL_PARTS, TRANSFERS_FLOOR, microseconds_at, page_at};

/// Most records in a page.
const PAGE_RECORDS_MAX: u32 = 250;
/// Most payload bytes in a page.
const PAGE_BYTES_MAX: usize = 1 << 20;
/// The least that a page other than the last counts for against the rate limit: it may be short because the store has
/// passed many tombstones.
const PAGE_COST_BYTES_MIN: u64 = 16 << 10;
/// Most pages whose removal is not durable yet.
const REMOVING_MAX: usize = 8;
/// How soon to check whether a page is removed, in milliseconds.
const AGAIN_MS: u64 = 1;
/// How soon a page that could not be read or removed is tried again, in milliseconds.
const RETRY_MS: u64 = 1_000;
/// With `is_spread`, the rate per second is the bytes left times this, which would finish the cleanup in a quarter of a
/// second.
const SPREAD_PARTS: u64 = 4;

/// How much of a place must go.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Extent {
    /// All records except the one with the time of the partition's last FLUSHDB, which only rises, and without which
    /// cleared records would show.
    Records,
    /// All records, since this node has ceased to be a replica.
    Everything,
}

#[derive(Debug, Default)]
pub(crate) struct Cleanup {
    left: BTreeMap<Place, Extent>,
    /// Where the scan of the first place continues; `None`: at its beginning.
    next: Option<Bytes>,
    /// This scan has removed something, so another must follow.
    has_found_some: bool,
    /// The share of the first place that has been scanned.
    scanned: f64,
    density: Density,
    /// A record of each page that is being removed, the oldest first.
    removing: VecDeque<RecordKey>,
    reading: Option<(Place, Token)>,
    /// True if places come in batches while clients are served. All nodes that have handed over a batch of partitions
    /// begin to clean up at the same moment, so their work is spread out, although their budgets would allow a burst.
    pub is_spread: bool,
    /// An estimate of the bytes left to remove, as of the last page.
    bytes_left: u64,
    due: Time,
}

impl Cleanup {
    /// Schedules the cleanup of a place.
    pub(crate) fn add(&mut self, place: Place, extent: Extent) {
        let known = self.left.entry(place).or_insert(extent);
        *known = extent.max(*known);
        if self.left.keys().next() == Some(&place) {
            self.next = None;
            self.reading = None;
            self.scanned = 0.0;
        }
    }

    /// True if nothing is left of a place.
    #[must_use]
    pub(crate) fn is_clear(&self, place: Place) -> bool {
        !self.left.contains_key(&place)
    }

    /// True if nothing is left of any place.
    #[must_use]
    pub(crate) fn is_idle(&self) -> bool {
        self.left.is_empty()
    }

    /// About how many records are left.
    #[must_use]
    pub(crate) fn records_left(&self) -> u64 {
        let shares = std::iter::once((1.0 - self.scanned).max(0.0)).chain(std::iter::repeat(1.0));
        let places = self.left.keys().zip(shares);
        places
            .map(|(place, share)| self.density.records_in(place.1, share))
            .sum()
    }

    #[must_use]
    pub(crate) fn due(&self) -> Time {
        let is_waiting = self.reading.is_some() || self.left.is_empty();
        if is_waiting { Time::NEVER } else { self.due }
    }

    /// Asks for the next page if it is time for it.
    pub(crate) fn advance(&mut self, is_busy_with: impl Fn(&RecordKey) -> bool, site: &mut Site) {
        let Some(&place) = self.left.keys().next() else {
            return;
        };
        if self.due() > site.now.time {
            return;
        }
        self.removing.retain(is_busy_with);
        // A scan from the beginning would find again what is being removed.
        let removing_max = if self.next.is_some() { REMOVING_MAX } else { 1 };
        let is_stuck = site.out_of_service || full_disk::refuses_removals(site);
        if is_stuck || self.removing.len() >= removing_max {
            self.due = site.now.time.plus_ms(if is_stuck { RETRY_MS } else { AGAIN_MS });
            return;
        }
        let whole = site.routing.partitions().range(place);
        let start = self.next.clone().unwrap_or_else(|| whole.start.clone());
        let size = page_at(self.rate(site), PAGE_RECORDS_MAX, PAGE_BYTES_MAX);
        let page = HashRange::new(Range { start, ..whole }, site.class_of(place.1), size);
        self.reading = Some((place, site.ask_store(page.into())));
    }

    /// Handles a store reply, or returns it if it is not for cleanup.
    pub(crate) fn on_stored(
        &mut self,
        token: Token,
        reply: StoreReply,
        copies: &mut impl Copies,
        site: &mut Site,
    ) -> Option<StoreReply> {
        let Some((place, _)) = self.reading.take_if(|reading| reading.1 == token) else {
            return Some(reply);
        };
        if reply == StoreReply::Failed(StoreError::Damaged) {
            site.damage.record_somewhere();
        }
        match reply {
            StoreReply::Page(page) => self.on_page(place, page, copies, site),
            StoreReply::Record(_)
            | StoreReply::Done
            | StoreReply::Entries(_)
            | StoreReply::Scrubbed(_)
            | StoreReply::Failed(_) => {
                self.due = site.now.time.plus_ms(RETRY_MS);
            }
        }
        self.advance(|key| copies.is_busy_with(key), site);
        None
    }

    fn on_page(&mut self, place: Place, page: ScanPage, copies: &mut impl Copies, site: &mut Site) {
        let Some((_, &extent)) = self.left.first_key_value().filter(|left| *left.0 == place) else {
            return;
        };
        self.charge(place, &page, site);
        let is_old = |key: &RecordKey| extent == Extent::Everything || !key.is_partition_head();
        let records = page.hashes.into_iter().filter(|entry| is_old(&entry.0));
        // A damaged record has no hash, and is removed only with `Extent::Everything`.
        let damaged = if extent == Extent::Everything {
            page.damaged.iter()
        } else {
            [].iter()
        };
        let old = Vec::from_iter(records.chain(damaged.map(|key| (key.clone(), 0))));
        if !old.is_empty() && !active(Mutant::NoQuarantine) {
            self.has_found_some = true;
            self.removing.push_back(old[0].0.clone());
            site.stats.quarantined_records += old.len() as u64;
            if extent == Extent::Everything && page.damaged.is_empty() {
                copies.clear_out(old, site);
            } else {
                copies.gc(old, site);
            }
        }
        self.next = page.next;
        if self.next.is_some() {
            return;
        }
        if std::mem::take(&mut self.has_found_some) {
            self.due = self.due.max(site.now.time.plus_ms(AGAIN_MS));
        } else {
            self.left.remove(&place);
            self.scanned = 0.0;
        }
    }

    /// Records the progress, and delays the next page by this one's cost. An operator's limit on the transfer rate
    /// applies to copying only, not to cleanup.
    fn charge(&mut self, place: Place, page: &ScanPage, site: &Site) {
        let partitions = site.routing.partitions();
        let whole = partitions.range(place);
        let start = self.next.as_ref();
        let end = page.next.as_deref().or(whole.end.as_deref());
        let share = share_between(place.1, start.unwrap_or(&whole.start), end, partitions);
        if !page.hashes.is_empty() {
            self.density.record(place.1, page.hashes.len(), share);
        }
        self.scanned += share;
        // A node with a restored disk serves nobody until its obsolete records are gone, so it does not pause.
        if !site.is_unsettled {
            let bytes = page.hashed_weight / REMOVAL_PARTS;
            let cost = bytes.max(page.next.as_ref().map_or(0, |_| PAGE_COST_BYTES_MIN));
            if let Some(record_bytes) = bytes.checked_div(page.hashes.len() as u64) {
                self.bytes_left = record_bytes.saturating_mul(self.records_left());
            }
            self.due = Time(site.now.time.0 + microseconds_at(self.rate(site), cost));
        }
    }

    /// The rate of the cleanup, in bytes a second.
    fn rate(&self, site: &Site) -> u64 {
        let share = site.background.transfers.share();
        if !self.is_spread {
            return share;
        }
        self.bytes_left
            .saturating_mul(SPREAD_PARTS)
            .max(TRANSFERS_FLOOR)
            .min(share)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::available::tombstone_gc::tests::NoCopies;
    use crate::base::id::{BucketId, PartitionId};
    use crate::site::tests::alone;

    /// An unreadable page must not be retried in the same step, nor in every later one.
    #[test]
    fn a_page_that_can_not_be_read_is_asked_for_again_after_a_while() {
        let mut site = alone();
        let mut cleanup = Cleanup::default();
        cleanup.add((PartitionId(3), BucketId(1)), Extent::Records);
        let mut asked = 0;
        for _ in 0..100 {
            cleanup.advance(|_| false, &mut site);
            if let Some((_, token)) = cleanup.reading {
                asked += 1;
                let failed = StoreReply::Failed(StoreError::Unreadable);
                cleanup.on_stored(token, failed, &mut NoCopies, &mut site);
            }
            site.now.time = site.now.time.plus_ms(20);
        }
        assert_eq!(asked, 2);
    }

    /// The pause after the first page of so many places, each with 1,000 records of 4 KiB.
    fn pause_us(places: u16, is_spread: bool) -> u64 {
        let mut site = alone();
        let mut cleanup = Cleanup {
            is_spread,
            ..Cleanup::default()
        };
        (0..places).for_each(|at| cleanup.add((PartitionId(0), BucketId(1 + u32::from(at))), Extent::Records));
        for at in 0..places {
            cleanup.density.record(BucketId(1 + u32::from(at)), 1_000, 1.0);
        }
        let place = (PartitionId(0), BucketId(1));
        let key = site.routing.partitions().head(place).with_sort_key(b"s");
        let page = ScanPage {
            hashes: vec![(key.clone(), 1); 16],
            hashed_weight: 16 * REMOVAL_PARTS * (4 << 10),
            next: Some(key.to_bytes()),
            ..ScanPage::default()
        };
        cleanup.on_page(place, page, &mut NoCopies, &mut site);
        cleanup.due.0 - site.now.time.0
    }

    #[test]
    fn a_small_batch_is_spread_out_and_a_large_one_takes_the_whole_share() {
        assert!(pause_us(1, true) > pause_us(1, false) * 3 / 2);
        assert_eq!(pause_us(10, true), pause_us(10, false));
    }

    #[test]
    fn a_place_is_clear_once_a_look_at_it_finds_nothing() {
        let mut site = alone();
        let place = (PartitionId(3), BucketId(1));
        let key = site.routing.partitions().head(place).with_sort_key(b"s");
        let mut cleanup = Cleanup::default();
        cleanup.add(place, Extent::Records);
        for is_there in [true, false] {
            assert!(!cleanup.is_clear(place));
            cleanup.advance(|_| false, &mut site);
            let (_, token) = cleanup.reading.expect("a page is read");
            let page = StoreReply::Page(ScanPage {
                hashes: Vec::from_iter(is_there.then(|| (key.clone(), 1))),
                ..ScanPage::default()
            });
            cleanup.on_stored(token, page, &mut NoCopies, &mut site);
            site.now.time = site.now.time.plus_ms(AGAIN_MS);
        }
        assert!(cleanup.is_clear(place));
    }
}
