//! Summaries of ranges, for listings and counts: what a replica sends in place of its records. The store makes them on
//! the thread that reads the range.
//!
//! The digest covers all that a merge and a listing look at: the names, the encoded records, the *clears* (the clocks
//! up to which FLUSHDB has removed a partition's records), and where the page ends. So replicas with equal digests hold
//! what their merge would hold. A digest of the visible keys would not do: two replicas can each show a key that their
//! merge hides, or hide one that it shows.

use std::sync::Arc;

use bytes::Bytes;
use twox_hash::xxhash3_128::Hasher;

use crate::base::limits::PAGE_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::StorageClass;
use crate::model::causality::{FieldFilter, Record, Writes, codec};
use crate::model::key::{FIELD_PREFIX, RecordKey};
use crate::model::keyspace::listed::listed_as;
use crate::model::outline::{LONG_BYTES, Outline};
use crate::model::storage::{Direction, Range, ScanPage, StoreOp, StoreReply};

/// What comes with the digest. The records of a summary have empty values, and must never be stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Detail {
    Nothing,
    /// All records.
    Keys,
    /// The records of the first and the last key, which may go on in other pages. The keys between those are counted if
    /// they are visible at this moment.
    Count(Wall),
    /// The range is one Redis key. Its head comes whole, and the fields that show are counted. The replica answers this
    /// itself, from the counts that it keeps, or gives no summary.
    Fields,
    /// As `Keys`, but a hash or a set ends with the first field that shows for good. The others are not even read: they
    /// can't change whether the key is listed, or as what.
    FirstFields,
    /// Only the digest of `FirstFields`.
    FirstFieldsDigest,
}

impl Detail {
    /// What gives the same digest, and as little else as possible.
    #[must_use]
    pub(crate) fn of_digest(self) -> Self {
        match self {
            Self::Nothing | Self::Keys | Self::Count(_) => Self::Nothing,
            Self::Fields => Self::Fields,
            Self::FirstFields | Self::FirstFieldsDigest => Self::FirstFieldsDigest,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Summary {
    pub digest: u128,
    /// The visible keys or fields that were counted, and whose records are left out.
    pub counted: u32,
}

/// A request to the store for the summary of the first page of a range.
#[derive(Clone, PartialEq, Debug)]
pub struct Summarize {
    pub range: Range,
    pub class: StorageClass,
    pub records_max: u32,
    pub detail: Detail,
    /// The partitions' clears, sorted by placement hash. From each hash on, records up to its clock are cleared. Of
    /// equal hashes the last counts.
    pub clears: Vec<(u64, Hlc)>,
}

impl Summarize {
    /// The scan whose reply [`Self::reduce`] takes.
    #[must_use]
    pub fn scan(&self) -> StoreOp {
        StoreOp::Scan {
            range: self.range.clone(),
            direction: Direction::Forwards,
            class: self.class,
            records_max: self.records_max,
            bytes_max: PAGE_BYTES_MAX,
            is_background: false,
        }
    }

    /// Turns a page of decoded records into its summary. A failure stays what it is.
    #[must_use]
    pub fn reduce(&self, reply: StoreReply) -> StoreReply {
        let StoreReply::Page(mut page) = reply else {
            return reply;
        };
        let mut summarizer = Summarizer::new(self);
        summarizer.page.damaged = std::mem::take(&mut page.damaged);
        page.visit_stored(|name, stored| summarizer.add(name, stored));
        StoreReply::Page(summarizer.finish(page.next))
    }

    fn cleared_at(&self, name: &RecordKey) -> Hlc {
        let reached = self.clears.partition_point(|(from, _)| *from <= name.hash64());
        self.clears[..reached].last().map_or(Hlc::ZERO, |(_, at)| *at)
    }

    /// Replicas collect cleared records at different times, so those must not reach the digest.
    fn is_cleared(&self, name: &RecordKey, record: &Record) -> bool {
        let is_below_clear = record
            .as_lww()
            .is_some_and(|lww| lww.highest() <= self.cleared_at(name));
        is_below_clear || name.is_partition_head()
    }
}

/// Makes a summary from stored forms, one at a time. It allocates nothing for a record that the summary leaves out.
pub struct Summarizer<'a> {
    ask: &'a Summarize,
    page: ScanPage,
    digest: Hasher,
    /// The buffer for hashing long records.
    hashed: Vec<u8>,
    counted: u32,
    /// For a count: the records of the latest key.
    latest: Vec<(RecordKey, Record)>,
    /// The last head, and what it hides of its fields just before the key expires.
    head: Option<(RecordKey, FieldFilter)>,
    /// The last field that shows for good.
    lasting: Option<RecordKey>,
}

impl<'a> Summarizer<'a> {
    #[must_use]
    pub fn new(ask: &'a Summarize) -> Self {
        Self {
            ask,
            page: ScanPage::default(),
            digest: Hasher::new(),
            hashed: Vec::new(),
            counted: 0,
            latest: Vec::new(),
            head: None,
            lasting: None,
        }
    }

    /// True if the next record need not be read, because an earlier field of its key shows for good.
    #[must_use]
    #[inline]
    pub fn skips(&self, name: &[u8]) -> bool {
        self.lasting.as_ref().is_some_and(|field| {
            let sort_key = name.strip_prefix(field.group());
            sort_key.is_some_and(|sort_key| sort_key.first() == Some(&FIELD_PREFIX))
        })
    }

    /// Takes the next record of the page.
    pub fn add(&mut self, name: &[u8], stored: &[u8]) {
        self.take(name, stored, None);
    }

    /// Has the same effect as [`Self::add`] of the whole record.
    pub fn add_outline(&mut self, name: &[u8], outline: Outline<'_>) {
        self.take(name, outline.form, Some(outline.hash));
    }

    /// The digest takes a long record by its Merkle hash, which its outline has.
    fn take(&mut self, name: &[u8], stored: &[u8], mut hash: Option<u128>) {
        if self.skips(name) {
            return;
        }
        // Nobody can ask for a malformed name, so it is left out.
        let Some(key) = RecordKey::from_bytes(name) else { return };
        let Ok(record) = codec::read_without_values(stored) else {
            return self.page.damaged.push(key);
        };
        if self.ask.is_cleared(&key, &record) {
            return;
        }
        if stored.len() >= LONG_BYTES {
            hash = codec::stored_hash(&key, stored, &mut self.hashed).ok();
        }
        match hash {
            _ if active(Mutant::SummaryOfNamesAlone) => self.hash(name, &[]),
            Some(hash) => self.hash(name, &hash.to_le_bytes()),
            None => self.hash(name, stored),
        }
        if self.ask.detail.of_digest() == Detail::FirstFieldsDigest {
            self.note_lasting(&key, &record);
        }
        match self.ask.detail {
            Detail::Nothing | Detail::Fields | Detail::FirstFieldsDigest => {}
            Detail::Keys | Detail::FirstFields => self.page.records.push((key, Arc::new(record))),
            Detail::Count(wall) => {
                if self
                    .latest
                    .first()
                    .is_some_and(|(first, _)| !name.starts_with(first.group()))
                {
                    self.end_key(wall);
                }
                self.latest.push((key, record));
            }
        }
    }

    /// `next` is where the next page begins.
    #[must_use]
    pub fn finish(mut self, next: Option<Bytes>) -> ScanPage {
        self.keep_latest();
        let mut clears = Vec::new();
        for (from, at) in &self.ask.clears {
            clears.extend_from_slice(&from.to_le_bytes());
            clears.extend_from_slice(&at.0.to_le_bytes());
        }
        self.hash(next.as_deref().unwrap_or_default(), &clears);
        let digest = self.digest.finish_128();
        let counted = self.counted;
        ScanPage {
            next,
            summary: Some(Box::new(Summary { digest, counted })),
            ..self.page
        }
    }

    fn note_lasting(&mut self, key: &RecordKey, record: &Record) {
        let Record::Lww(record) = record else { return };
        if key.sort_key().is_empty() {
            let writers_end = record.live_writers(Hlc::ZERO, Wall(0)).map(Writes::ends_at).max();
            let ends_at = record.expires_at().map(|at| at.max(writers_end.unwrap_or(at)));
            let last_moment = ends_at.map_or(u64::MAX, |at| at.0.saturating_sub(1));
            let filter = FieldFilter::of(Some(record), self.ask.cleared_at(key), Wall(last_moment));
            self.head = Some((key.clone(), filter));
        }
        // If the page begins within the key, its head is unknown here.
        if !key.is_field() || key.group() < &self.ask.range.start[..] {
            return;
        }
        let own_head = self.head.as_ref().filter(|(head, _)| head.as_bytes() == key.group());
        let shown = match own_head {
            Some((_, filter)) if !active(Mutant::SummaryEndsAtHiddenField) => filter.shown(record),
            _ => FieldFilter::of_taken(None, self.ask.cleared_at(key)).shown(record),
        };
        if shown.is_some_and(|field| field.expires_at().is_none()) {
            self.lasting = Some(key.clone());
        }
    }

    fn hash(&mut self, name: &[u8], stored: &[u8]) {
        let lengths = (name.len() as u64) << 32 | stored.len() as u64;
        self.digest.write(&lengths.to_le_bytes());
        self.digest.write(name);
        self.digest.write(stored);
    }

    /// Counts the latest key, unless it is the first: that one may have begun in an earlier page.
    fn end_key(&mut self, wall: Wall) {
        if self.page.records.is_empty() {
            return self.keep_latest();
        }
        let (first_name, first) = &self.latest[0];
        let head = first_name.sort_key().is_empty().then_some(first);
        let cleared_at = self.ask.cleared_at(first_name);
        let mut records = self.latest.iter();
        let is_visible = records.any(|(name, record)| listed_as(name, record, head, cleared_at, wall).is_some());
        self.counted += u32::from(is_visible);
        self.latest.clear();
    }

    fn keep_latest(&mut self) {
        let records = self.latest.drain(..).map(|(name, record)| (name, Arc::new(record)));
        self.page.records.extend(records);
    }
}
