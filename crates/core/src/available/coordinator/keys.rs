//! Key scans: one page of a bucket's keys in ring order, or their count. The records of each [range](super::key_ranges)
//! are filtered. A page ends when it is full or when enough was read for it, and says where the next one begins. A
//! Redis key's *head* is its record with the empty sort key; the fields of a hash are further records under it.

use std::sync::Arc;

use bytes::Bytes;

use crate::available::coordinator::key_ranges::{KeyRanges, NO_CURSOR, RangeState};
use crate::available::coordinator::lifecycle::{Meta, OperationProgress, Started};
use crate::available::coordinator::list::weaker;
use crate::available::coordinator::lost_keys::lost_cause;
use crate::available::coordinator::merged::Merged;
use crate::available::coordinator::validate;
use crate::base::id::BucketId;
use crate::base::limits::{CURSOR_DROPPED_BITS, PAGE_BYTES_MAX, SUMMARY_RECORDS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Time, Wall};
use crate::model::causality::Record;
use crate::model::command::{self, KeysStart, KeysWant};
use crate::model::key::{RecordKey, after_prefix};
use crate::model::keyspace::listed::{as_exported, listed_as};
use crate::model::keyspace::{KeyKind, expiry_of};
use crate::model::outcome::{Answered, Failure, KeyItem, KeysPage, Outcome};
use crate::model::storage::Range;
use crate::site::Site;
use crate::site::event::Event;

/// Most ranges read for one page. Then it is returned even if empty, since it may span only deleted records.
const ROUNDS_PER_PAGE_MAX: u32 = 16;
/// The least number of records that a range asks for.
const RECORDS_MIN: u32 = 64;
/// A page of a count begins no further range after the time until its deadline, divided by this. So on slow disks it
/// gets shorter instead of failing.
const COUNT_TIME_PARTS: u64 = 4;

#[derive(Debug)]
pub(crate) struct Walking {
    meta: Meta,
    bucket: BucketId,
    want: KeysWant,
    ranges: KeyRanges,
    rounds: u32,
    records_asked: u32,
    /// No range is begun after this.
    ends_at: Time,
    /// The current partition key, its head, and whether it was already returned.
    group: Vec<u8>,
    head: Option<Arc<Record>>,
    is_given: bool,
    items: Vec<KeyItem>,
    counted: u64,
    bytes: usize,
    /// The key hash (ring position) of the last record that was looked at.
    last_hash: u64,
    /// Nothing before this name is returned. If it is among the fields of a Redis hash, that key's head is read first,
    /// alone.
    begin: Bytes,
    answered: Option<Answered>,
    /// The lost ranges and records that a walk over the readable ones has passed.
    lost: Vec<Range>,
}

impl Walking {
    /// Asks for the first range.
    pub(crate) fn start(meta: Meta, command: command::Keys, site: &mut Site) -> Started<Self> {
        let bucket = validate::bucket(command.bucket, site)?;
        validate::page_limit(command.want.limit())?;
        let begin = match command.start {
            KeysStart::Beginning => RecordKey::range_start(bucket.id, 0),
            KeysStart::At(name) if is_of_bucket(&name, bucket.id) => name,
            KeysStart::At(_) => return Err(validate::bad_request(NO_CURSOR)),
            KeysStart::AboveHash(hash) => RecordKey::range_start(bucket.id, hash.saturating_add(1)),
        };
        let now = site.now.time;
        let ends_at = match command.want {
            KeysWant::Count { .. } => now.plus_ms(now.ms_until(meta.deadline) / COUNT_TIME_PARTS),
            KeysWant::Keys(_) | KeysWant::Records(_) | KeysWant::Whole(_) | KeysWant::Readable(_) => Time::NEVER,
        };
        let mut walk = Box::new(Self {
            meta,
            bucket: bucket.id,
            want: command.want,
            // A page must end beyond its start, whatever it found, or the scan would make no progress.
            last_hash: RecordKey::hash_from(bucket.id, &begin).unwrap_or(u64::MAX),
            ranges: KeyRanges::new(meta, bucket, command.want, command.options),
            rounds: 0,
            records_asked: 0,
            ends_at,
            group: Vec::new(),
            head: None,
            is_given: false,
            items: Vec::new(),
            counted: 0,
            bytes: 0,
            begin,
            answered: None,
            lost: Vec::new(),
        });
        let (start, records_max) = match RecordKey::from_bytes(&walk.begin) {
            Some(name) if name.is_field() => (name.with_sort_key(&[]).to_bytes(), 1),
            Some(_) | None => (walk.begin.clone(), walk.records_needed()),
        };
        let state = walk.read(start, records_max, site);
        Ok(walk.advance(state, site).keep(walk))
    }

    pub(crate) fn on(&mut self, event: Event, site: &mut Site) -> OperationProgress {
        let state = self.ranges.on(event, site);
        self.advance(state, site)
    }

    fn read(&mut self, start: Bytes, records_max: u32, site: &mut Site) -> RangeState {
        self.rounds += 1;
        self.records_asked += records_max;
        self.ranges.read(start, records_max, site)
    }

    /// The records that will fill the page and show where the next one begins, judged by what the page has got so far.
    fn records_needed(&self) -> u32 {
        if matches!(self.want, KeysWant::Count { .. }) {
            return SUMMARY_RECORDS_MAX;
        }
        let items = self.items.len() as u32;
        let missing = (self.want.limit() + 1).saturating_sub(items);
        let needed = match self.records_asked {
            0 => missing,
            asked => (missing * asked / items.max(1)).max(missing) * 5 / 4,
        };
        needed.clamp(RECORDS_MIN, SUMMARY_RECORDS_MAX)
    }

    fn advance(&mut self, mut state: RangeState, site: &mut Site) -> OperationProgress {
        loop {
            let range = match state {
                RangeState::Pending => return OperationProgress::Continue,
                RangeState::Failed(failure) => return self.meta.fail(failure, site),
                RangeState::Read(range) => range,
            };
            let may_skip = matches!(self.want, KeysWant::Readable(_)) || active(Mutant::ScanSkipsLostRange);
            if !range.lost.is_empty() && !may_skip {
                return self.meta.fail(Failure::refused(lost_cause()), site);
            }
            self.lost.extend(range.lost);
            self.answered = weaker(self.answered, range.answered);
            self.counted += u64::from(range.counted);
            if let Some(progress) = self.add(&range.merged, site) {
                return progress;
            }
            let Some(next) = range.next else {
                return self.finish(None, site);
            };
            let next = self.past_given(next).max(self.begin.clone());
            // Enough was read, whatever it showed. The head alone, read first, has not advanced the scan.
            if self.rounds >= ROUNDS_PER_PAGE_MAX || (site.now.time >= self.ends_at && next > self.begin) {
                return self.finish(Some(next), site);
            }
            state = self.read(next, self.records_needed(), site);
        }
    }

    /// Adds a merged range to the page; `Some` if the page ends here.
    fn add(&mut self, merged: &Merged, site: &mut Site) -> Option<OperationProgress> {
        // A backup keeps what has expired only by the clocks of this data centre.
        let wall = match self.want {
            KeysWant::Whole(_) | KeysWant::Readable(_) => site.collection_wall(),
            _ => site.expiry_wall(),
        };
        for (name, record) in &merged.records {
            if name.is_partition_head() || name.bucket() != self.bucket {
                continue;
            }
            let may_end = match self.want {
                KeysWant::Keys(_) => cursor_place(name.hash64()) != cursor_place(self.last_hash),
                KeysWant::Records(_) | KeysWant::Whole(_) | KeysWant::Readable(_) => true,
                KeysWant::Count { .. } => false,
            };
            if may_end && self.is_full() {
                return Some(self.finish(Some(name.to_bytes()), site));
            }
            let group = name.group();
            if group != self.group {
                group.clone_into(&mut self.group);
                self.head = None;
                self.is_given = false;
            }
            self.take_up(name, record, merged.cleared_at(name), wall);
        }
        None
    }

    fn take_up(&mut self, name: &RecordKey, record: &Arc<Record>, cleared_at: Hlc, wall: Wall) {
        self.last_hash = name.hash64();
        if name.as_bytes().len() == self.group.len() {
            self.head = Some(Arc::clone(record));
        }
        // A lost head may have hidden the fields under it.
        let has_lost_head = |lost: &Range| lost.contains(&name.with_sort_key(&[]));
        if name.is_field() && self.head.is_none() && self.lost.iter().any(has_lost_head) {
            return;
        }
        let Some(kind) = listed_as(name, record, self.head.as_deref(), cleared_at, wall) else {
            return;
        };
        if name.as_bytes() < &self.begin[..] {
            return;
        }
        let is_first = !std::mem::replace(&mut self.is_given, true);
        let expires_at = match self.head.as_deref() {
            Some(Record::Lww(head)) => expiry_of(head, cleared_at, wall),
            Some(Record::Siblings(head)) => head.siblings.iter().filter_map(|(_, version)| version.expires_at).max(),
            None => None,
        };
        let shown = (kind, expires_at);
        match self.want {
            KeysWant::Count { .. } => self.counted += u64::from(is_first),
            KeysWant::Keys(_) if is_first => self.give(name, Bytes::new(), shown, None),
            KeysWant::Keys(_) => {}
            KeysWant::Records(_) => self.give(name, name.sort_key_bytes(), shown, None),
            KeysWant::Whole(_) | KeysWant::Readable(_) => {
                // Return the head before the first field: only the head says what the hash has replaced.
                if let Some(head) = &self.head
                    && kind != KeyKind::String
                    && is_first
                {
                    let head = as_exported(&name.with_sort_key(&[]), head, None, cleared_at, wall);
                    self.give(name, Bytes::new(), shown, Some(head));
                }
                let record = as_exported(name, record, self.head.as_deref(), cleared_at, wall);
                self.give(name, name.sort_key_bytes(), shown, Some(record));
            }
        }
    }

    fn give(&mut self, name: &RecordKey, sort: Bytes, shown: (KeyKind, Option<Wall>), record: Option<Arc<Record>>) {
        let (kind, expires_at) = shown;
        let key = Bytes::copy_from_slice(&name.partition_key());
        self.bytes += key.len() + sort.len() + 64 + record.as_ref().map_or(0, |record| record.weight());
        self.items.push(KeyItem {
            expires_at,
            key,
            sort,
            record,
            kind,
        });
    }

    /// Skips the rest of a key that was already returned or counted: a hash may have many fields.
    fn past_given(&self, next: Bytes) -> Bytes {
        let wants_keys = matches!(self.want, KeysWant::Keys(_) | KeysWant::Count { .. });
        let is_over = wants_keys && self.is_given && next.starts_with(&self.group);
        let after = if is_over { after_prefix(&self.group) } else { None };
        after.unwrap_or(next)
    }

    fn is_full(&self) -> bool {
        self.items.len() >= self.want.limit() as usize || self.bytes >= PAGE_BYTES_MAX
    }

    fn finish(&mut self, next: Option<Bytes>, site: &mut Site) -> OperationProgress {
        let next_hash = match &next {
            None => Some(0),
            Some(name) => {
                let hash = cursor_place(RecordKey::hash_from(self.bucket, name).unwrap_or(u64::MAX));
                (hash > self.last_hash).then(|| hash - 1)
            }
        };
        let page = KeysPage {
            items: std::mem::take(&mut self.items),
            counted: self.counted,
            next,
            next_hash,
            first_lost: self.lost.iter().map(|lost| &lost.start).min().cloned(),
            answered: self.answered.unwrap_or_default(),
        };
        self.meta.finish(Outcome::Keys(Box::new(page)), site)
    }
}

/// The last position at or before a hash that a SCAN cursor can express.
fn cursor_place(hash: u64) -> u64 {
    hash >> CURSOR_DROPPED_BITS << CURSOR_DROPPED_BITS
}

/// True if a name can be one that a page of this bucket gave: a record's, or where the records of a partition begin.
fn is_of_bucket(name: &[u8], bucket: BucketId) -> bool {
    name.starts_with(&bucket.0.to_be_bytes()) && name.len() <= RecordKey::BYTES_MAX
}
