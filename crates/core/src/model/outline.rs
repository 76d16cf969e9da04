//! Outlines: what the store keeps beside its pointer to a long record, so that listings, `TTL` and Merkle trees need
//! not read the record. An outline is the record without its values, and its Merkle hash. A consistent bucket's record
//! keeps the *front* of its value, where a key's type and expiry lie.

use std::sync::Arc;

use bytes::Bytes;
use memchr::memmem::Finder;
use torc_txn::limits::FRONT_BYTES;

use crate::base::limits::PULL_BYTES_MAX;
use crate::model::bucket::StorageClass;
use crate::model::causality::{Record, codec};
use crate::model::key::RecordKey;
use crate::model::storage::{Direction, Range, ScanPage, StoreOp, StoreReply};

/// A stored form of at least this length lies outside the tables, so that compactions don't copy it.
pub const LONG_BYTES: usize = 4 << 10;
/// A record with more beside its values, such as many siblings, gets no outline.
const FORM_BYTES_MAX: usize = 512;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outline<'a> {
    /// The length of the whole stored form.
    pub bytes: usize,
    /// The [`codec::stored_hash`] of the whole stored form.
    pub hash: u128,
    /// The stored form of the record without its values.
    pub form: &'a [u8],
}

/// How much of a long record a read needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Depth {
    Whole,
    Outline,
}

/// Makes outlines, in buffers that it keeps.
#[derive(Default)]
pub struct Outliner {
    form: Vec<u8>,
    hashed: Vec<u8>,
}

/// A request to the store for a page of a consistent bucket, with the values cut to their fronts.
#[derive(Clone, PartialEq, Debug)]
pub struct ScanFronts {
    pub range: Range,
    pub records_max: u32,
    /// A record whose name lacks these bytes counts towards `records_max`, but is neither read nor answered.
    pub infix: Bytes,
}

impl Outliner {
    /// `None` unless `stored` is a long, intact record with a short outline.
    pub fn outline(&mut self, name: &[u8], stored: &[u8]) -> Option<Outline<'_>> {
        if stored.len() < LONG_BYTES {
            return None;
        }
        let key = RecordKey::from_bytes(name)?;
        let record = codec::read_without_values(stored).ok()?;
        self.form.clear();
        match front_of(stored) {
            Some(front) => codec::encode_plain_into(front, &mut self.form),
            None => codec::encode_into(&record, &mut self.form),
        }
        if self.form.len() > FORM_BYTES_MAX || codec::read_without_values(&self.form) != Ok(record) {
            return None;
        }
        Some(Outline {
            bytes: stored.len(),
            hash: codec::stored_hash(&key, stored, &mut self.hashed).ok()?,
            form: &self.form,
        })
    }
}

/// The front of a verified stored form's value, if that is a consistent bucket's.
fn front_of(stored: &[u8]) -> Option<&[u8]> {
    let (record, value) = codec::lend_kept(stored)?;
    (Record::Lww(record) == Record::plain(Bytes::new())).then(|| &value[..value.len().min(FRONT_BYTES)])
}

/// False if a record that was read to [`Depth::Outline`] is certainly whole.
#[must_use]
pub fn may_be_outline(record: &Record) -> bool {
    let value_bytes = record.as_lww().map_or(0, |record| record.payload.bytes());
    value_bytes == 0 || value_bytes == FRONT_BYTES
}

/// Adds a record, or its outline's form, to the answer to [`ScanFronts`].
pub fn add_front(page: &mut ScanPage, name: &[u8], stored: &[u8]) {
    // Nobody can ask for a malformed name, so it is left out.
    let Some(key) = RecordKey::from_bytes(name) else { return };
    if codec::read_without_values(stored).is_err() {
        return page.damaged.push(key);
    }
    let front = Bytes::copy_from_slice(front_of(stored).unwrap_or_default());
    page.records.push((key, Arc::new(Record::plain(front))));
}

impl ScanFronts {
    /// A page ends after whole records of this size, since the store reads those that are in its WAL.
    pub const BYTES_MAX: usize = 8 * PULL_BYTES_MAX;

    /// Tells whether the answer leaves out the record with a name.
    pub fn skips(&self) -> impl Fn(&[u8]) -> bool {
        let finder = Finder::new(&self.infix);
        move |name| finder.find(name).is_none()
    }

    /// The scan whose reply [`Self::reduce`] takes.
    #[must_use]
    pub fn scan(&self) -> StoreOp {
        StoreOp::Scan {
            range: self.range.clone(),
            direction: Direction::Forwards,
            class: StorageClass::Disk,
            records_max: self.records_max,
            bytes_max: Self::BYTES_MAX,
            is_background: false,
        }
    }

    /// Turns a page of whole records into the answer. A failure stays what it is.
    #[must_use]
    pub fn reduce(&self, reply: StoreReply) -> StoreReply {
        let StoreReply::Page(mut page) = reply else {
            return reply;
        };
        let skips = self.skips();
        page.damaged.retain(|key| !skips(key.as_bytes()));
        page.records.retain(|(key, _)| !skips(key.as_bytes()));
        let mut fronts = ScanPage {
            damaged: std::mem::take(&mut page.damaged),
            next: page.next.take(),
            ..ScanPage::default()
        };
        page.visit_stored(|name, stored| add_front(&mut fronts, name, stored));
        StoreReply::Page(fronts)
    }
}
