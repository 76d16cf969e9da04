//! One entry of the record cache: a record's name and its stored form, which is empty for a record that is absent.

use std::borrow::Cow;
use std::hint::black_box;
use std::sync::Arc;

use bytes::Bytes;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;

use crate::base::allocation::allocated_bytes;

/// A stored form up to this length shares one allocation with its name, and a reader that keeps it gets a copy.
const SHORT_BYTES_MAX: usize = 2_048;
/// What a long record takes beside its name and stored form: [`Long`], and a reference count.
const LONG_BYTES: usize = 80;
/// The length of the name, a little-endian `u16`, comes first in a short record.
const LENGTH_BYTES: usize = 2;

pub(super) enum Cached {
    /// The length of the name, the name, and the stored form.
    Short(Box<[u8]>),
    Long(Box<Long>),
}

pub(super) struct Long {
    name: Box<[u8]>,
    /// Shared with its readers.
    stored: Bytes,
}

impl Cached {
    pub(super) fn new(key: &RecordKey, stored: Cow<'_, [u8]>) -> Self {
        let name = key.as_bytes();
        if stored.len() > SHORT_BYTES_MAX {
            let (name, stored) = (name.into(), stored.into_owned().into_boxed_slice().into());
            return Self::Long(Box::new(Long { name, stored }));
        }
        let length = u16::try_from(name.len()).expect("names are short").to_le_bytes();
        Self::Short([&length[..], name, &stored[..]].concat().into())
    }

    /// The stored form, if this is the entry of `key`.
    #[inline]
    pub(super) fn stored_of(&self, key: &RecordKey) -> Option<&[u8]> {
        let (name, stored) = match self {
            Self::Short(bytes) => {
                let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
                rest.split_at(u16::from_le_bytes(*length).into())
            }
            Self::Long(long) => (&long.name[..], &long.stored[..]),
        };
        (name == key.as_bytes()).then_some(stored)
    }

    /// The record or its absence, if this is the entry of `key`.
    pub(super) fn record_of(&self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        let record = match (self, self.stored_of(key)?) {
            (_, []) => return Some(None),
            (Self::Short(_), stored) => codec::decode_kept(&Bytes::copy_from_slice(stored)),
            (Self::Long(long), _) => codec::decode_kept(&long.stored),
        };
        Some(Some(Arc::new(record?)))
    }

    /// Replaces the stored form of `key` in place. False if that is not possible.
    #[inline]
    pub(super) fn overwrite(&mut self, key: &RecordKey, stored: &[u8]) -> bool {
        let fits = self.stored_of(key).is_some_and(|old| old.len() == stored.len());
        match self {
            Self::Short(bytes) if fits => {
                bytes[LENGTH_BYTES + key.as_bytes().len()..].copy_from_slice(stored);
                true
            }
            Self::Short(_) | Self::Long(_) => false,
        }
    }

    /// The memory that the record takes outside its slot in the cache.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Short(bytes) => allocated_bytes(bytes.len()),
            Self::Long(long) => LONG_BYTES + allocated_bytes(long.name.len()) + allocated_bytes(long.stored.len()),
        }
    }

    /// Brings the record's first bytes into the processor's cache.
    #[inline]
    pub(super) fn prefetch(&self) {
        match self {
            Self::Short(bytes) => black_box([0, 64, 128].map(|at| bytes.get(at).copied())),
            Self::Long(long) => black_box([long.name.first().copied(); 3]),
        };
    }
}
