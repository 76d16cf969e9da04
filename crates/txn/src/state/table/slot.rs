//! One record in the record table. A short one takes a single allocation, which a write of the same length reuses.

use std::hint::black_box;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::state::job::scratch::Scratch;
use crate::state::table::open_entry::Position;

/// A value that is copied into the table lies in its slot up to this length, and is copied for each read. A longer one
/// is shared with its readers, so that a command which needs little of it, such as `STRLEN`, costs little.
const SHORT_BYTES_MAX: usize = 1_024;
/// From this length on, a written value that has an allocation to itself is kept as a long one. So the tree nodes of
/// collections get into the table and out of it without a copy.
const ADOPTED_BYTES_MIN: usize = 256;
/// What a long record takes beside its value and a long name: [`Long`], and the reference count of its value.
const LONG_BYTES: usize = 96;

/// Tells apart the leaders that share a node's table. Each term of each group gets a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner(pub u32);

pub(super) struct Slot {
    record: Record,
    /// The position of the record's last change in its owner's entries; 0 if it was only read.
    pub written_at: Position,
    pub owner: Owner,
    name_bytes: u16,
    /// Eight more bits of the hash, by which a prefetch knows the slot without waiting for its name.
    pub check: u8,
    /// How many more rounds of the CLOCK's hand the record survives.
    pub uses: u8,
}

enum Record {
    /// The name, and unless the record is absent, a byte and the value.
    Short(Box<[u8]>),
    Long(Box<Long>),
}

struct Long {
    name: SmallVec<u8, 24>,
    value: Bytes,
}

impl Record {
    fn new(name: &[u8], value: Option<&[u8]>) -> Self {
        match value {
            None => Self::Short(name.into()),
            Some(value) if value.len() <= SHORT_BYTES_MAX => {
                let mut bytes = Vec::with_capacity(name.len() + 1 + value.len());
                bytes.extend_from_slice(name);
                bytes.push(1);
                bytes.extend_from_slice(value);
                Self::Short(bytes.into())
            }
            Some(value) => Self::long(name, Bytes::copy_from_slice(value)),
        }
    }

    fn long(name: &[u8], value: Bytes) -> Self {
        let name = SmallVec::from(name);
        Self::Long(Box::new(Long { name, value }))
    }
}

/// The value itself, if it keeps little more than its own bytes in memory. Any other is handed back.
#[inline]
fn adopt(value: Bytes) -> Result<Bytes, Bytes> {
    if value.len() < ADOPTED_BYTES_MIN || !value.is_unique() {
        return Err(value);
    }
    // The vector takes over the whole allocation, and so shows its size.
    let whole = Vec::from(value);
    if whole.capacity() <= whole.len() + whole.len() / 8 {
        Ok(whole.into())
    } else {
        Err(whole.into())
    }
}

impl Slot {
    /// Copies name and value, since either may be a small part of a large buffer. `None` is a record that is absent.
    pub(super) fn read(owner: Owner, check: u8, name: &[u8], value: Option<&[u8]>) -> Self {
        Self::of(owner, check, name, Record::new(name, value))
    }

    pub(super) fn written(owner: Owner, check: u8, name: &[u8], value: Option<Bytes>, written_at: Position) -> Self {
        let record = match value.map(adopt) {
            Some(Ok(own)) => Record::long(name, own),
            Some(Err(shared)) => Record::new(name, Some(&shared)),
            None => Record::new(name, None),
        };
        Self {
            written_at,
            ..Self::of(owner, check, name, record)
        }
    }

    fn of(owner: Owner, check: u8, name: &[u8], record: Record) -> Self {
        Self {
            record,
            written_at: 0,
            owner,
            name_bytes: u16::try_from(name.len()).expect("names are short"),
            check,
            uses: 0,
        }
    }

    #[inline]
    pub(super) fn name(&self) -> &[u8] {
        match &self.record {
            Record::Short(bytes) => &bytes[..usize::from(self.name_bytes)],
            Record::Long(long) => &long.name,
        }
    }

    #[inline]
    pub(super) fn value(&self) -> Option<&[u8]> {
        match &self.record {
            Record::Short(bytes) => bytes.get(usize::from(self.name_bytes) + 1..),
            Record::Long(long) => Some(&long.value),
        }
    }

    /// The value, for a job to keep as long as it likes.
    #[inline]
    pub(super) fn lend(&self, scratch: &mut Scratch) -> Option<Bytes> {
        match &self.record {
            Record::Short(_) => self.value().map(|value| scratch.copy(value)),
            Record::Long(long) => Some(long.value.clone()),
        }
    }

    pub(super) fn to_bytes(&self) -> Option<Bytes> {
        match &self.record {
            Record::Short(_) => self.value().map(Bytes::copy_from_slice),
            Record::Long(long) => Some(long.value.clone()),
        }
    }

    #[inline]
    pub(super) fn set(&mut self, value: Option<Bytes>) {
        let value_at = usize::from(self.name_bytes) + 1;
        match (&mut self.record, value.map(adopt)) {
            (Record::Long(long), Some(Ok(own))) => long.value = own,
            (Record::Short(_), Some(Ok(own))) => self.record = Record::long(self.name(), own),
            (Record::Short(bytes), Some(Err(shared))) if bytes.len() == value_at + shared.len() => {
                bytes[value_at..].copy_from_slice(&shared);
            }
            (_, Some(Err(shared))) => self.record = Record::new(self.name(), Some(&shared)),
            (_, None) => self.record = Record::new(self.name(), None),
        }
    }

    /// The memory that the record takes outside the slot.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        match &self.record {
            Record::Short(bytes) => allocated(bytes.len()),
            Record::Long(long) if long.name.spilled() => {
                LONG_BYTES + allocated(long.name.len()) + allocated(long.value.len())
            }
            Record::Long(long) => LONG_BYTES + allocated(long.value.len()),
        }
    }

    /// Brings the record's first bytes into the processor's cache.
    #[inline]
    pub(super) fn prefetch(&self) {
        match &self.record {
            Record::Short(bytes) => black_box([bytes.first(), bytes.get(64), bytes.last()].map(|byte| byte.copied())),
            Record::Long(long) => black_box([long.name.first().copied(); 3]),
        };
    }
}

/// What an allocator takes for so many bytes: it has four size classes for each doubling.
#[inline]
fn allocated(bytes: usize) -> usize {
    let step = (bytes.next_power_of_two() / 8).max(16);
    (bytes + step - 1) & !(step - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_takes_half_a_cache_line() {
        assert_eq!(size_of::<Slot>(), 32);
    }

    #[test]
    fn a_written_value_is_kept_without_a_copy_unless_that_would_keep_a_larger_buffer() {
        let is_adopted = |value: Bytes| {
            let at = value.as_ptr();
            let expected = value.to_vec();
            let slot = Slot::written(Owner(1), 0, b"name", Some(value), 1);
            assert_eq!(slot.value(), Some(&expected[..]));
            slot.value().is_some_and(|kept| kept.as_ptr() == at)
        };
        let buffer = || Bytes::from_iter((0..8_192).map(|at| at as u8));
        assert!(is_adopted(buffer()) && !is_adopted(vec![1; ADOPTED_BYTES_MIN - 1].into()));
        for part in [0..300, 4_000..4_300, 7_892..8_192] {
            let only_part = buffer().slice(part.clone());
            let whole = buffer();
            assert!(!is_adopted(only_part) && !is_adopted(whole.slice(part)));
        }
    }
}
