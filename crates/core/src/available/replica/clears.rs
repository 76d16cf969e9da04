//! Partition clears (FLUSHDB). A clear, kept in the partition's own record (its *head*), hides every record up to its
//! clock. That must be above every acknowledged write, whichever node's clock gave it its timestamp. The first clear
//! since the boot therefore scans the partition for its highest clock; from then on every write updates that.
//!
//! ```text
//! unknown ──asked for──▶ counting ──last page──▶ known ──a record is written──▶ known
//!    ▲────────────────────────┘ a record was damaged: its clock is unknown; or the store failed
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::available::replica::held::{CommitId, Current, JobId};
use crate::available::replica::reads::ReadJob;
use crate::available::replica::service::{Awaited, LocalReplica};
use crate::base::id::{PartitionId, Place};
use crate::base::limits::{PAGE_BYTES_MAX, STEP_RECORDS_MAX};
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::cluster::ring::Partitions;
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::storage::{Direction, Range, ScanPage, StoreError, StoreOp, StoreReply};
use crate::site::Site;
use crate::site::change::{Change, PutKind};

#[derive(Debug)]
struct Clear {
    /// The clear hides every record with a clock up to this.
    at: Hlc,
    /// The commit that wrote the clear; 0 if it was on disk at the boot.
    commit: CommitId,
}

/// The search for the highest clock in one partition of one bucket, and its result.
#[derive(Debug)]
struct ClockScan {
    highest: Hlc,
    state: State,
}

#[derive(Debug)]
enum State {
    Counting {
        range: Range,
        /// The reads that wait for the result.
        waiting: Vec<JobId>,
        /// False once the scan has met a damaged record that other replicas may repair.
        is_intact: bool,
    },
    Known,
}

#[derive(Debug, Default)]
pub(crate) struct Cleared {
    partitions: Partitions,
    clears: BTreeMap<Place, Clear>,
    clock_scans: FastMap<Place, ClockScan>,
}

impl Cleared {
    /// Loads the partition heads found on disk.
    #[must_use]
    pub(crate) fn new(heads: &[(RecordKey, Hlc)], partitions: Partitions) -> Self {
        let clears = heads
            .iter()
            .map(|(key, at)| (partitions.place_of(key), Clear { at: *at, commit: 0 }));
        Self {
            partitions,
            clears: clears.collect(),
            clock_scans: FastMap::default(),
        }
    }

    /// The clock of the last clear of the key's partition and bucket; zero if there was none.
    #[must_use]
    pub(crate) fn at(&self, key: &RecordKey) -> Hlc {
        self.clear_of(key).map_or(Hlc::ZERO, |clear| clear.at)
    }

    /// The commit that makes the key's clear durable.
    #[must_use]
    pub(crate) fn commit_of(&self, key: &RecordKey) -> CommitId {
        self.clear_of(key).map_or(0, |clear| clear.commit)
    }

    /// The clears of the partitions that a range touches, in their order.
    pub(crate) fn of_range(&self, range: &Range) -> impl Iterator<Item = (PartitionId, Hlc, CommitId)> + '_ {
        let bucket = range.bucket;
        let touched = self.partitions.touched(range).into_iter();
        let clears = touched.flat_map(move |(first, last)| self.clears.range((first, bucket)..=(last, bucket)));
        let of_bucket = clears.filter(move |entry| entry.0.1 == bucket);
        of_bucket.map(|(place, clear)| (place.0, clear.at, clear.commit))
    }

    /// Trims from the start of a range the partitions in which everything is cleared.
    #[must_use]
    pub(crate) fn without_gone(&self, mut range: Range) -> Range {
        let Some((first, last)) = self.partitions.touched(&range) else {
            return range;
        };
        let gone = (first.0..=last.0).take_while(|&partition| self.is_all_gone((PartitionId(partition), range.bucket)));
        let last = gone
            .last()
            .map(|last| self.partitions.range((PartitionId(last), range.bucket)));
        range.start = last.and_then(|last| last.end).unwrap_or(range.start);
        range
    }

    fn is_all_gone(&self, place: Place) -> bool {
        let is_known = |clock_scan: &&ClockScan| matches!(clock_scan.state, State::Known);
        let highest = self
            .clock_scans
            .get(&place)
            .filter(is_known)
            .map(|clock_scan| clock_scan.highest);
        let cleared_at = self.clears.get(&place).map(|clear| clear.at);
        highest.is_some_and(|highest| Some(highest) <= cleared_at)
    }

    /// Records the clear in a partition's head that `commit` writes, if it is later than the known one.
    pub(crate) fn record_head(&mut self, key: &RecordKey, at: Hlc, commit: CommitId) {
        let clear = self.clears.entry(self.partitions.place_of(key)).or_insert(Clear {
            at: Hlc::ZERO,
            commit: 0,
        });
        if at > clear.at {
            *clear = Clear { at, commit };
        }
    }

    /// Forgets the clear of a partition that has left this node.
    pub(crate) fn forget(&mut self, head: &RecordKey) {
        self.clears.remove(&self.partitions.place_of(head));
    }

    /// Raises the partition's highest clock, if that is tracked, to that of a written record.
    pub(crate) fn track_record(&mut self, key: &RecordKey, record: &Record) {
        if !self.clock_scans.is_empty()
            && let Some(clock_scan) = self.clock_scans.get_mut(&self.partitions.place_of(key))
        {
            clock_scan.highest = clock_scan.highest.max(record.highest_hlc());
        }
    }

    fn clear_of(&self, key: &RecordKey) -> Option<&Clear> {
        if self.clears.is_empty() {
            return None;
        }
        self.clears.get(&self.partitions.place_of(key))
    }
}

impl LocalReplica {
    /// If a page's partition head is damaged, adds what this node knows of it. Otherwise a node that copies the
    /// partition would show cleared records.
    pub(crate) fn add_damaged_head(&self, page: &mut ScanPage) {
        let head = page.damaged.iter().find(|key| key.is_partition_head());
        if let Some(head) = head.filter(|head| self.cleared.at(head) > Hlc::ZERO) {
            let record = Record::partition_head(self.cleared.at(head));
            page.records.insert(0, (head.clone(), record.into()));
        }
    }

    /// Adds to an answer the highest clock of a partition's records, as soon as that is known.
    pub(super) fn clock_scan(&mut self, id: JobId, job: &mut ReadJob, place: Place, site: &mut Site) {
        match self.cleared.clock_scans.get_mut(&place) {
            Some(ClockScan {
                highest,
                state: State::Known,
            }) => job.answer.highest = *highest,
            Some(ClockScan {
                state: State::Counting { waiting, .. },
                ..
            }) => {
                waiting.push(id);
                job.awaited += 1;
            }
            None => {
                job.awaited += 1;
                self.begin_clock_scan(id, place, site);
            }
        }
    }

    fn begin_clock_scan(&mut self, id: JobId, place: Place, site: &mut Site) {
        let partitions = site.routing.partitions();
        let range = partitions.range(place);
        // What is being written may not be in the store's pages.
        let held = self.held.iter().filter(|(key, _)| partitions.place_of(key) == place);
        let highest = held.filter_map(|(_, held)| match &held.current {
            Current::Known(record) => record.as_ref().map(|record| record.highest_hlc()),
            Current::Loading | Current::Damaged | Current::Unreadable => None,
        });
        let clock_scan = ClockScan {
            highest: highest.max().unwrap_or(Hlc::ZERO),
            state: State::Counting {
                range: range.clone(),
                waiting: vec![id],
                is_intact: true,
            },
        };
        self.cleared.clock_scans.insert(place, clock_scan);
        self.ask_clock_scan_page(place, range, site);
    }

    fn ask_clock_scan_page(&mut self, place: Place, range: Range, site: &mut Site) {
        let token = site.ask_store(StoreOp::Scan {
            class: site.class_of(range.bucket),
            range,
            direction: Direction::Forwards,
            records_max: STEP_RECORDS_MAX,
            bytes_max: PAGE_BYTES_MAX,
            is_background: false,
        });
        self.awaited.insert(token, Awaited::ClockScan(place));
    }

    pub(super) fn on_clock_scan_page(&mut self, place: Place, reply: StoreReply, site: &mut Site) {
        let Some(ClockScan {
            highest,
            state: State::Counting { range, is_intact, .. },
        }) = self.cleared.clock_scans.get_mut(&place)
        else {
            return;
        };
        let page = match reply {
            StoreReply::Page(page) => page,
            StoreReply::Failed(StoreError::Damaged) => {
                site.damage.record_somewhere();
                return self.end_clock_scan(place, true, site);
            }
            StoreReply::Failed(_)
            | StoreReply::Record(_)
            | StoreReply::Done
            | StoreReply::Entries(_)
            | StoreReply::Scrubbed(_) => {
                return self.end_clock_scan(place, true, site);
            }
        };
        // Other replicas may be able to repair the damaged record. Without them it is lost.
        let has_others = site.routing.replicas(place).len() > 1;
        *is_intact &= page.damaged.is_empty() || !has_others;
        page.damaged.iter().for_each(|key| site.record_damage(key));
        let found = page.records.iter().map(|(_, record)| record.highest_hlc()).max();
        *highest = (*highest).max(found.unwrap_or(Hlc::ZERO));
        match page.next {
            Some(next) => {
                range.start = next;
                let range = range.clone();
                self.ask_clock_scan_page(place, range, site);
            }
            None => self.end_clock_scan(place, false, site),
        }
    }

    fn end_clock_scan(&mut self, place: Place, has_failed: bool, site: &mut Site) {
        let Some(ClockScan {
            highest,
            state: State::Counting { waiting, is_intact, .. },
        }) = self.cleared.clock_scans.remove(&place)
        else {
            return;
        };
        if is_intact && !has_failed {
            let state = State::Known;
            self.cleared.clock_scans.insert(place, ClockScan { highest, state });
        }
        for id in waiting {
            self.progress_read(id, site, |job| {
                job.answer.highest = highest;
                // This replica holds a record whose clock is unknown, so its answer does not count towards r.
                job.answer.rebuilding |= !is_intact;
                job.failed |= has_failed;
            });
        }
    }
}

/// Makes a put's timestamp exceed the partition's clear, which would otherwise hide it. The clear in a repaired head is
/// raised to the known one too: an older one would overwrite the clear noted on disk, and the other replicas would
/// never learn of it.
pub(super) fn above_clear(key: &RecordKey, mut change: Change, cleared_at: Hlc) -> Change {
    if let Change::Put(put) = &mut change
        && let PutKind::Lww { floor, .. } = &mut put.kind
    {
        *floor = (*floor).max(cleared_at);
    } else if let Change::Merge(record) = &mut change
        && !active(Mutant::RepairUndoesClear)
        && key.is_partition_head()
        && let Record::Lww(head) = Arc::make_mut(record)
    {
        head.cleared_at = head.cleared_at.max(cleared_at);
    }
    change
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::BucketId;

    /// After a FLUSHDB, a range read must not carry the clears of all partitions.
    #[test]
    fn a_range_is_told_what_clears_its_own_partitions() {
        let bucket = BucketId(2);
        let partitions = Partitions::new(16);
        let of_bucket = |bucket| partitions.all().map(move |partition| (partition, bucket));
        let places = [1, 2, 3].map(BucketId).into_iter().flat_map(of_bucket);
        let heads: Vec<_> = places.map(|place| (partitions.head(place), Hlc(5))).collect();
        let cleared = Cleared::new(&heads, partitions);
        let of = |partition| partitions.range((PartitionId(partition), bucket));
        let range = Range {
            end: of(5).end,
            ..of(3)
        };
        let told: Vec<u16> = cleared.of_range(&range).map(|(partition, ..)| partition.0).collect();
        assert_eq!(told, [3, 4, 5]);
    }
}
