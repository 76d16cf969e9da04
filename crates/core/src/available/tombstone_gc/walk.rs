//! The tombstone GC scan: pages through the partitions whose primary replica this node is, to find dead records and
//! contexts worth folding.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::available::tombstone_gc::dead::is_dead;
use crate::available::tombstone_gc::local_data::Copies;
use crate::available::tombstone_gc::replica::{ENTRIES_MAX, Ending};
use crate::base::id::{ActorId, NodeId, Place, Token};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::bucket::{Mode, StorageClass};
use crate::model::causality::codec::record_hash;
use crate::model::causality::{LwwRecord, Record};
use crate::model::key::RecordKey;
use crate::model::quorum::Replica;
use crate::model::storage::{Direction, Range, ScanPage, StoreOp};
use crate::site::Site;

/// The interval between the starts of walks, in milliseconds.
const WALK_MS: u64 = 5 * 60 * 1_000;
/// Most records in a page.
const PAGE_RECORDS_MAX: u32 = 1_000;
/// Most payload bytes in a page.
const PAGE_BYTES_MAX: usize = 1 << 20;

/// A record that may be collected or folded.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) key: RecordKey,
    pub(super) hash: u128,
    /// For a live record: the actors of its context that have no sibling.
    pub(super) idle: Vec<ActorId>,
}

/// Records of one place for one goal.
pub(super) type Finds = (Place, Ending, Vec<Candidate>);

#[derive(Debug)]
pub(super) struct Walk {
    left: VecDeque<Place>,
    range: Option<Range>,
    reading: Option<Token>,
    /// The head seen last: fields follow it.
    head: Option<(RecordKey, Arc<Record>)>,
    dead: Vec<Candidate>,
    long: Vec<Candidate>,
    begin_at: Time,
    due: Time,
    /// Completed walks.
    pub(super) walks: u64,
}

impl Walk {
    pub(super) fn new(now: Time) -> Self {
        Self {
            left: VecDeque::new(),
            range: None,
            reading: None,
            head: None,
            dead: Vec::new(),
            long: Vec::new(),
            begin_at: now.plus_ms(WALK_MS / 5),
            due: now,
            walks: 0,
        }
    }

    /// Schedules the next walk.
    pub(super) fn begin_at(&mut self, at: Time) {
        self.begin_at = at;
        self.due = at;
    }

    /// Delays the next page, and the next walk, until then.
    pub(super) fn wait(&mut self, until: Time) {
        self.due = self.due.max(until);
        self.begin_at = self.begin_at.max(until);
    }

    /// Lets the next page be read now, without changing when walks begin.
    pub(super) fn end_pause(&mut self, now: Time) {
        self.due = now;
    }

    pub(super) fn due(&self) -> Time {
        if self.reading.is_some() {
            return Time::NEVER;
        }
        if self.is_walking() { self.due } else { self.begin_at }
    }

    pub(super) fn is_walking(&self) -> bool {
        self.reading.is_some() || self.range.is_some() || !self.left.is_empty()
    }

    /// Asks for the next page; true if that begins a walk. Places with a replica down are skipped, since nothing of
    /// them could be collected, and are reported to `away`.
    pub(super) fn go_on(&mut self, site: &mut Site, mut away: impl FnMut(NodeId)) -> bool {
        let now = site.now.time;
        if self.reading.is_some() || self.due() > now {
            return false;
        }
        let begins = !self.is_walking();
        if begins {
            self.begin_at = now.plus_ms(WALK_MS);
            self.left = places(site);
        }
        while self.range.is_none() {
            let Some(place) = self.left.pop_front() else {
                return begins;
            };
            let replicas = site.routing.replicas(place);
            let is_away = |replica: &&Replica| !site.is_reachable(replica.node) && !active(Mutant::GcWithoutAReplica);
            if let Some(replica) = replicas.iter().find(is_away) {
                away(replica.node);
                continue;
            }
            self.head = None;
            self.range = Some(site.routing.partitions().range(place));
        }
        let Some(range) = &self.range else { return begins };
        let class = site
            .bucket(range.bucket)
            .map_or(StorageClass::Disk, |bucket| bucket.storage);
        let scan = StoreOp::Scan {
            range: range.clone(),
            direction: Direction::Forwards,
            class,
            records_max: PAGE_RECORDS_MAX,
            bytes_max: PAGE_BYTES_MAX,
            is_background: true,
        };
        self.reading = Some(site.ask_store(scan));
        begins
    }

    /// True if the page was asked for here.
    pub(super) fn is_reading(&self, token: Token) -> bool {
        self.reading == Some(token)
    }

    /// Returns the candidates in a page.
    pub(super) fn on_page(&mut self, page: Option<ScanPage>, copies: &impl Copies, site: &Site) -> Vec<Finds> {
        self.reading = None;
        let Some(range) = self.range.take() else {
            return Vec::new();
        };
        // What can't be read is for the scrub to find; the walk goes on with the next place.
        let Some(page) = page else { return Vec::new() };
        let bytes: usize = page.records.iter().map(|entry| entry.1.weight()).sum();
        let pause_us = site.background.tombstone_gc.microseconds_for(bytes as u64);
        self.due = Time(site.now.time.0.saturating_add(pause_us));
        let mut batches = Vec::new();
        let mut place = None;
        let wall = site.expiry_wall();
        for (key, record) in &page.records {
            if key.sort_key().is_empty() {
                self.head = Some((key.clone(), Arc::clone(record)));
            }
            let of_place = site.routing.place_of(key);
            place = Some(of_place);
            let head = self
                .head
                .as_ref()
                .filter(|head| head.0.group() == key.group() && head.0 != *key);
            let head: Option<&LwwRecord> = head.and_then(|head| head.1.as_lww());
            let cleared = copies.cleared_at(key);
            let (goal, idle) = if is_dead(key, record, head, cleared, wall) {
                (Ending::Gc, Vec::new())
            } else {
                let idle = idle_actors(record, site);
                if idle.is_empty() {
                    continue;
                }
                (Ending::Fold, idle)
            };
            let found = match goal {
                Ending::Gc => &mut self.dead,
                Ending::Fold => &mut self.long,
            };
            found.push(Candidate {
                key: key.clone(),
                hash: record_hash(key, record),
                idle,
            });
            if found.len() >= ENTRIES_MAX {
                batches.push((of_place, goal, std::mem::take(found)));
            }
        }
        match page.next {
            Some(next) => {
                self.range = Some(Range { start: next, ..range });
            }
            None if self.left.is_empty() => self.walks += 1,
            None => {}
        }
        // A batch is of one page, so that it is of one place.
        for (goal, found) in [(Ending::Gc, &mut self.dead), (Ending::Fold, &mut self.long)] {
            if let Some(place) = place
                && !found.is_empty()
            {
                batches.push((place, goal, std::mem::take(found)));
            }
        }
        batches
    }
}

/// The actors without a sibling in a context that is long enough to fold; none in others.
fn idle_actors(record: &Record, site: &Site) -> Vec<ActorId> {
    match record {
        Record::Siblings(record) if record.seen.entries() > site.context_limits.folded_from => record.idle_actors(),
        Record::Siblings(_) | Record::Lww(_) => Vec::new(),
    }
}

/// The partitions of all buckets whose primary replica this node is.
fn places(site: &Site) -> VecDeque<Place> {
    let mut places = VecDeque::new();
    for bucket in site.catalog.iter().filter(|bucket| bucket.mode == Mode::Available) {
        for partition in site.routing.partitions().all() {
            let place = (partition, bucket.id);
            let replicas = site.routing.replicas(place);
            let is_first = replicas.first().is_some_and(|replica| replica.node == site.id);
            if is_first && site.routing.is_at_rest(place) {
                places.push_back(place);
            }
        }
    }
    places
}
