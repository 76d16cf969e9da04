//! Hashes of the records in a range, by which replicas compare their copies and compute their Merkle trees. The store
//! hashes the encoded records (their *stored forms*) on the thread that reads the range, and decodes only those that
//! another node lacks.

use bytes::Bytes;

use crate::base::mutants::{Mutant, active};
use crate::model::bucket::StorageClass;
use crate::model::causality::codec;
use crate::model::key::RecordKey;
use crate::model::outline::Outline;
use crate::model::storage::{Direction, Range, ScanPage, StoreOp, StoreReply};

/// A record's weight, the size by which budgets count it, is about this many bytes more than its stored form.
const WEIGHT_BYTES: u64 = 96;

/// A request to the store for the hashes of the first page of a range, as background work.
#[derive(Clone, PartialEq, Debug)]
pub struct HashRange {
    pub range: Range,
    pub class: StorageClass,
    pub records_max: u32,
    pub bytes_max: usize,
    /// The sorted [fingerprints](fingerprint) of another node's records. The page then has all other records too.
    held: Option<Vec<u64>>,
}

/// Identifies a record within a page.
#[must_use]
pub fn fingerprint(hash: u128) -> u64 {
    hash as u64
}

impl HashRange {
    /// Asks for the hashes alone.
    #[must_use]
    pub fn new(range: Range, class: StorageClass, (records_max, bytes_max): (u32, usize)) -> Self {
        Self {
            range,
            class,
            records_max,
            bytes_max,
            held: None,
        }
    }

    /// Also asks for the records whose fingerprints are not in `held`. If that is empty, nothing needs to be hashed.
    #[must_use]
    pub fn and_records_beyond(mut self, mut held: Vec<u64>) -> StoreOp {
        if held.is_empty() {
            return self.scan();
        }
        held.sort_unstable();
        self.held = Some(held);
        self.into()
    }

    /// The scan whose reply [`Self::reduce`] takes.
    #[must_use]
    pub fn scan(&self) -> StoreOp {
        StoreOp::Scan {
            range: self.range.clone(),
            direction: Direction::Forwards,
            class: self.class,
            records_max: self.records_max,
            bytes_max: self.bytes_max,
            is_background: true,
        }
    }

    /// Turns a page of decoded records into the answer. A failure stays what it is.
    #[must_use]
    pub fn reduce(&self, reply: StoreReply) -> StoreReply {
        let StoreReply::Page(mut page) = reply else {
            return reply;
        };
        let mut hasher = PageHasher::new(self);
        hasher.page.damaged = std::mem::take(&mut page.damaged);
        page.visit_stored(|name, stored| hasher.add(name, stored));
        StoreReply::Page(hasher.finish(page.next))
    }

    /// True if the answer may have whole records.
    #[must_use]
    pub fn needs_records(&self) -> bool {
        self.held.is_some()
    }

    fn is_wanted(&self, hash: u128) -> bool {
        let is_lacking = |held: &Vec<u64>| held.binary_search(&fingerprint(hash)).is_err();
        self.held.as_ref().is_some_and(is_lacking) && !active(Mutant::FingerprintIgnored)
    }
}

impl From<HashRange> for StoreOp {
    fn from(ask: HashRange) -> Self {
        Self::HashRange(Box::new(ask))
    }
}

/// Makes the answer from stored forms, one at a time.
pub struct PageHasher<'a> {
    ask: &'a HashRange,
    page: ScanPage,
    buffer: Vec<u8>,
}

impl<'a> PageHasher<'a> {
    #[must_use]
    pub fn new(ask: &'a HashRange) -> Self {
        Self {
            ask,
            page: ScanPage::default(),
            buffer: Vec::new(),
        }
    }

    /// Takes the next record of the page.
    pub fn add(&mut self, name: &[u8], stored: &[u8]) {
        // Nobody can ask for a malformed name, so it is left out.
        let Some(key) = RecordKey::from_bytes(name) else { return };
        let Ok(hash) = codec::stored_hash(&key, stored, &mut self.buffer) else {
            return self.page.damaged.push(key);
        };
        if self.ask.is_wanted(hash) {
            let record = codec::read(&Bytes::copy_from_slice(stored)).expect("it was read for its hash");
            self.page.records.push((key.clone(), record.into()));
        }
        self.page.hashed_weight += stored.len() as u64 + WEIGHT_BYTES;
        self.page.hashes.push((key, hash));
    }

    /// Like [`Self::add`], unless the request [needs records](HashRange::needs_records).
    pub fn add_outline(&mut self, name: &[u8], outline: Outline<'_>) {
        self.page.hashed_weight += outline.bytes as u64 + WEIGHT_BYTES;
        (self.page.hashes).extend(RecordKey::from_bytes(name).map(|key| (key, outline.hash)));
    }

    /// `next` is where the next page begins.
    #[must_use]
    pub fn finish(self, next: Option<Bytes>) -> ScanPage {
        ScanPage { next, ..self.page }
    }
}
