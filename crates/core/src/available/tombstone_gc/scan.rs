//! Tombstone GC's scan of one *place* (one partition of one bucket) at its primary replica. It sorts the dead records
//! of each page into those proven to have been here for the grace period (*aged*), those that must wait it out in
//! memory (*listed*), and those that a later scan will meet (*young*). It also finds live records whose long contexts
//! can be *folded*, which drops actors that write no more. A Redis key's *head* is its record with the empty sort key;
//! the fields of a hash are further records under it.

use std::sync::Arc;

use crate::available::tombstone_gc::batch::{AGED_BYTES_MAX, AGED_ENTRIES_MAX, Candidate, retry_ms};
use crate::available::tombstone_gc::dead::is_dead;
use crate::available::tombstone_gc::local_data::Copies;
use crate::base::id::{ActorId, Place};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time, Wall};
use crate::model::causality::codec::record_hash;
use crate::model::causality::{LwwRecord, Record};
use crate::model::key::RecordKey;
use crate::model::storage::{Range, ScanPage};
use crate::site::Site;
use crate::site::deaths::{Covered, bytes_in, dies_at};
use crate::site::recent_writes::Age;

/// A batch of aged records spans at most this many pages, since each replica reads them again before it answers.
const BATCH_PAGES_MAX: u32 = 16;
/// How soon a long context is looked at again, in milliseconds.
const FOLD_AGAIN_MS: u64 = 5 * 60 * 1_000;

/// The candidates that a page has yielded.
#[derive(Debug, Default)]
pub(super) struct Finds {
    /// A whole batch of dead records that this replica has held for long enough.
    pub aged: Vec<Candidate>,
    /// Dead records whose age can't be proven.
    pub listed: Vec<Candidate>,
    /// Live records with long contexts.
    pub long: Vec<Candidate>,
    /// A dead record was left because it is too young.
    pub has_young: bool,
    /// The page has an aged or a listed record.
    pub has_garbage: bool,
}

enum Verdict {
    Aged,
    Listed,
    /// The record is dead, and can be collected from this time on.
    Young(Time),
    /// The record is needed, until this time or for good.
    Needed(Option<Time>),
}

#[derive(Debug)]
pub(super) struct Scan {
    pub place: Place,
    /// What is left to read; `None` at the end.
    pub range: Option<Range>,
    /// The parts of the place in which garbage is expected; the scan skips the others.
    covered: Covered,
    /// The head seen last: fields follow it.
    head: Option<(RecordKey, Arc<Record>)>,
    aged: Vec<Candidate>,
    aged_name_bytes: usize,
    /// The pages read since the first record of the aged batch.
    pages: u32,
    /// The latest reading of the clock by which records were found dead.
    pub found_at: Wall,
    /// The scan has found fields to remove, or heads to make tombstones of.
    must_rest: bool,
}

impl Scan {
    /// Starts a scan of the parts of a place where garbage is due, or of all of it if `is_whole`. `None` if nothing is
    /// due.
    pub(super) fn begin(place: Place, is_whole: bool, site: &mut Site) -> Option<Self> {
        let covered = site.deaths.begin_scan(place, is_whole, site.now.time)?;
        let whole = site.routing.partitions().range(place);
        let start = covered.first_from(whole.start.clone())?;
        Some(Self {
            place,
            range: Some(Range { start, ..whole }),
            covered,
            head: None,
            aged: Vec::new(),
            aged_name_bytes: 0,
            pages: 0,
            found_at: Wall(0),
            must_rest: false,
        })
    }

    /// Leaves the rest to a later scan.
    pub(super) fn abandon(self, site: &mut Site) {
        if let Some(range) = &self.range {
            site.deaths.abandon_scan(self.covered, &range.start);
        }
        for found in &self.aged {
            site.deaths.expect(&found.key, found.bytes, site.now.time);
        }
    }

    pub(super) fn on_page(&mut self, page: &ScanPage, copies: &impl Copies, site: &mut Site) -> Finds {
        let judge = Judge {
            age: site.age_at(self.place),
            cleared: copies.cleared_at(&site.routing.partitions().head(self.place)),
            wall: site.collection_wall(),
        };
        self.found_at = self.found_at.max(judge.wall);
        let mut finds = Finds::default();
        let mut next = page.next.clone();
        for (at, (key, record)) in page.records.iter().enumerate() {
            // Only the next record tells whether a head has fields, so the next page begins with the head.
            let is_last_head = at > 0 && at + 1 == page.records.len() && next.is_some() && is_bare_head(key, record);
            if self.is_batch_full() || is_last_head {
                next = Some(key.to_bytes());
                break;
            }
            if !self.covered.has(key) {
                continue;
            }
            let following = page.records.get(at + 1);
            let is_alone = following.is_some_and(|following| following.0.hash64() != key.hash64());
            if !is_alone && key.sort_key().is_empty() {
                self.head = Some((key.clone(), Arc::clone(record)));
            }
            let head = (self.head.as_ref()).filter(|head| is_field_of(key, &head.0));
            let field = following.filter(|following| is_field_of(&following.0, key));
            let verdict = judge.verdict(key, record, head.and_then(|head| head.1.as_lww()), field, site);
            self.follow(verdict, key, record, &mut finds, site);
        }
        let start = next.and_then(|next| self.covered.first_from(next));
        self.range = self
            .range
            .take()
            .zip(start)
            .map(|(range, start)| Range { start, ..range });
        self.pages += u32::from(!self.aged.is_empty());
        if self.is_batch_full() || self.pages >= BATCH_PAGES_MAX || self.range.is_none() {
            finds.aged = std::mem::take(&mut self.aged);
            self.aged_name_bytes = 0;
            self.pages = 0;
        }
        if self.range.is_none() {
            self.end(site);
        }
        finds
    }

    fn is_batch_full(&self) -> bool {
        self.aged.len() >= AGED_ENTRIES_MAX || self.aged_name_bytes >= AGED_BYTES_MAX
    }

    fn follow(&mut self, verdict: Verdict, key: &RecordKey, record: &Record, finds: &mut Finds, site: &mut Site) {
        let bytes = bytes_in(key, record);
        let candidate = |idle| Candidate {
            key: key.clone(),
            hash: record_hash(key, record),
            bytes,
            idle,
        };
        finds.has_garbage |= matches!(verdict, Verdict::Aged | Verdict::Listed);
        match verdict {
            Verdict::Aged => {
                self.must_rest |= key.is_field() || site.is_erased_first(key, record);
                self.aged_name_bytes += key.as_bytes().len();
                self.aged.push(candidate(Vec::new()));
            }
            Verdict::Listed => finds.listed.push(candidate(Vec::new())),
            Verdict::Young(at) => {
                finds.has_young = true;
                site.deaths.on_left(key, bytes, Some(at));
            }
            Verdict::Needed(until) => {
                site.deaths.on_left(key, bytes, until);
                let idle = idle_actors(record, site);
                if !idle.is_empty() {
                    site.deaths.revisit(key, site.now.time.plus_ms(FOLD_AGAIN_MS));
                    finds.long.push(candidate(idle));
                }
            }
        }
    }

    fn end(&self, site: &mut Site) {
        site.deaths.end_scan(self.place);
        // A head is not collected if, during the grace period, fields near it were removed or heads near it became
        // tombstones. So scans of this place pause for that long, or further such changes would keep the heads for
        // ever.
        if self.must_rest {
            site.deaths.rest(self.place, site.garbage_at(Wall(0)));
        }
    }
}

/// What the records of one page are judged by.
struct Judge {
    /// The proof, from this replica's recent writes, of which records have been here for the grace period.
    age: Option<Age>,
    /// The clock of the partition's last FLUSHDB.
    cleared: Hlc,
    wall: Wall,
}

impl Judge {
    /// Judges one record. If it is a field, `head` is its head. If it is a head, `field` is its first field, if one is
    /// known.
    fn verdict(
        &self,
        key: &RecordKey,
        record: &Record,
        head: Option<&LwwRecord>,
        field: Option<&(RecordKey, Arc<Record>)>,
        site: &Site,
    ) -> Verdict {
        if !is_dead(key, record, head, self.cleared, self.wall) {
            let dies_at = if key.is_partition_head() {
                None
            } else {
                dies_at(record, head)
            };
            return Verdict::Needed(dies_at.map(|at| site.garbage_at(at)));
        }
        if let Some((name, field)) = field {
            let is_going = is_dead(name, field, record.as_lww(), self.cleared, self.wall);
            return Verdict::Needed(is_going.then(|| site.garbage_at(Wall(0))));
        }
        let clock = record.highest_hlc();
        if let Some(age) = &self.age
            && age.covers(key, clock)
        {
            let old_head = head.filter(|head| head.cleared_at < age.below);
            let wall = if active(Mutant::DeadByTheClockNow) {
                self.wall
            } else {
                age.wall
            };
            if is_dead(key, record, old_head, age.clear_before(self.cleared), wall) {
                return Verdict::Aged;
            }
        }
        let aged_after_ms = site.aged_after_ms();
        if self.is_beyond_proof(clock, head) && clock.wall().0.abs_diff(self.wall.0) > 2 * aged_after_ms {
            return Verdict::Listed;
        }
        let last_change = clock
            .max(self.cleared)
            .max(head.map_or(Hlc::ZERO, |head| head.cleared_at));
        let died_at = dies_at(record, head).filter(|at| *at <= self.wall).unwrap_or_default();
        let aged_at = last_change.wall().max(died_at).0.saturating_add(aged_after_ms);
        let wait_ms = aged_at.checked_sub(self.wall.0).unwrap_or(retry_ms(site));
        Verdict::Young(site.now.time.plus_ms(wait_ms.min(aged_after_ms)))
    }

    /// True if waiting may never prove a record's age: older records keep arriving, its clock lies in the future, or
    /// its key is replaced again and again.
    fn is_beyond_proof(&self, clock: Hlc, head: Option<&LwwRecord>) -> bool {
        let Some(age) = &self.age else { return false };
        let is_replaced =
            |head: &LwwRecord| head.cleared_at >= age.below && (head.has_content() || head.payload.is_collection());
        clock >= age.below || head.is_some_and(is_replaced)
    }
}

fn is_bare_head(key: &RecordKey, record: &Record) -> bool {
    key.sort_key().is_empty() && record.as_lww().is_some_and(|head| !head.has_content())
}

fn is_field_of(field: &RecordKey, head: &RecordKey) -> bool {
    field.hash64() == head.hash64() && field.group() == head.as_bytes() && field.is_field()
}

/// The actors without a sibling in a context that is long enough to fold; none in others.
fn idle_actors(record: &Record, site: &Site) -> Vec<ActorId> {
    match record {
        Record::Siblings(record) if record.seen.entries() > site.context_limits.folded_from => record.idle_actors(),
        Record::Siblings(_) | Record::Lww(_) => Vec::new(),
    }
}
