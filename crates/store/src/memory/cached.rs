//! One entry of the record cache. A short record shares one allocation with its name, in its stored form, and is
//! decoded for each read. A long one stays decoded: it may have thousands of siblings, or a value that readers share.

use std::hint::black_box;
use std::sync::Arc;

use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::Kept;

use crate::base::allocation::allocated_bytes;
use crate::memory::decoded::weight_of;

/// A record is short up to this `Record::weight`.
const SHORT_BYTES_MAX: usize = 1_536;
/// The length of the name, a little-endian `u16`, comes first in a short record.
const LENGTH_BYTES: usize = 2;

pub(super) enum Cached {
    /// The length of the name, the name, and the stored form, which is empty for a record that is absent.
    Short(Box<[u8]>),
    Long(Box<Long>),
}

pub(super) struct Long {
    key: RecordKey,
    record: Arc<Record>,
}

impl Cached {
    /// The entry of a record that was read, which must not share a larger buffer.
    pub(super) fn read(key: &RecordKey, record: Option<&Arc<Record>>) -> Self {
        match record {
            None => Self::short(key, &[]),
            Some(record) if record.weight() <= SHORT_BYTES_MAX => Self::short(key, &codec::encode(record)),
            Some(record) => Self::long(key, Arc::clone(record)),
        }
    }

    /// The entry of a record that is being written, in the form `stored`.
    pub(super) fn written(key: &RecordKey, record: &Record, stored: &[u8]) -> Self {
        if record.weight() <= SHORT_BYTES_MAX {
            Self::short(key, stored)
        } else {
            Self::long(key, Arc::new(record.detached()))
        }
    }

    pub(super) fn short(key: &RecordKey, stored: &[u8]) -> Self {
        let length = u16::try_from(key.as_bytes().len()).expect("names are short");
        Self::Short([&length.to_le_bytes()[..], key.as_bytes(), stored].concat().into())
    }

    fn long(key: &RecordKey, record: Arc<Record>) -> Self {
        let key = key.clone();
        Self::Long(Box::new(Long { key, record }))
    }

    /// The record or its absence, if this is the entry of `key`.
    #[inline]
    pub(super) fn kept_of(&self, key: &RecordKey) -> Option<Option<Kept<'_>>> {
        match self {
            Self::Short(bytes) => {
                let stored = stored_in(bytes, key)?;
                Some((!stored.is_empty()).then_some(Kept::Encoded(stored)))
            }
            Self::Long(long) => (long.key == *key).then(|| Some(Kept::Decoded(&long.record))),
        }
    }

    /// Like [`Self::kept_of`], for a caller that keeps the record.
    pub(super) fn record_of(&self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        match self {
            Self::Short(bytes) => match stored_in(bytes, key)? {
                [] => Some(None),
                stored => Some(Some(Arc::new(codec::decode_kept(stored)?))),
            },
            Self::Long(long) => (long.key == *key).then(|| Some(Arc::clone(&long.record))),
        }
    }

    /// Replaces the stored form of `key` in place. False if that is not possible.
    #[inline]
    pub(super) fn overwrite(&mut self, key: &RecordKey, stored: &[u8]) -> bool {
        match self {
            Self::Short(bytes) if stored_in(bytes, key).is_some_and(|old| old.len() == stored.len()) => {
                bytes[LENGTH_BYTES + key.as_bytes().len()..].copy_from_slice(stored);
                true
            }
            Self::Short(_) | Self::Long(_) => false,
        }
    }

    /// The memory that the record takes outside its slot in the cache.
    #[inline]
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Short(bytes) => allocated_bytes(bytes.len()) as u64,
            Self::Long(long) => weight_of(&long.key, &long.record),
        }
    }

    /// Brings the first bytes of a short record into the processor's cache.
    #[inline]
    pub(super) fn prefetch(&self) {
        if let Self::Short(bytes) = self {
            black_box([0, 64, 128].map(|at| bytes.get(at).copied()));
        }
    }
}

/// The stored form in the bytes of a short entry, if they have this name.
#[inline]
fn stored_in<'a>(bytes: &'a [u8], key: &RecordKey) -> Option<&'a [u8]> {
    let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
    let (name, stored) = rest.split_at(u16::from_le_bytes(*length).into());
    (name == key.as_bytes()).then_some(stored)
}
