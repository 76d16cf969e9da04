//! One record in the record table. A short one takes a single allocation, which a write of the same length reuses.

use std::hint::black_box;

use bytes::Bytes;

use crate::state::job::scratch::Scratch;

/// A value up to this length lies in its slot and is copied for each read. A longer one is shared with its readers, so
/// that a command which needs little of it, such as `STRLEN`, costs little.
const SHORT_BYTES_MAX: usize = 1_024;
/// What a long record takes beside its name and value: [`Long`], and the reference count of its value.
const LONG_BYTES: usize = 96;

/// Tells apart the leaders that share a node's table. Each term of each group gets a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner(pub u32);

pub(super) struct Slot {
    record: Record,
    /// The number of the last entry that wrote the record, among those of its owner; 0 if it was only read.
    pub written_in: u64,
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
    name: Box<[u8]>,
    value: Bytes,
}

impl Record {
    fn new(name: &[u8], value: Option<&[u8]>) -> Self {
        match value {
            None => Self::Short(name.into()),
            Some(value) if value.len() <= SHORT_BYTES_MAX => Self::Short([name, &[1], value].concat().into()),
            Some(value) => Self::Long(Box::new(Long {
                name: name.into(),
                value: Bytes::copy_from_slice(value),
            })),
        }
    }
}

impl Slot {
    /// Copies name and value, since either may be a small part of a large buffer. `None` is a record that is absent.
    pub(super) fn new(owner: Owner, check: u8, name: &[u8], value: Option<&[u8]>) -> Self {
        Self {
            record: Record::new(name, value),
            written_in: 0,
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
    pub(super) fn set(&mut self, value: Option<&[u8]>) {
        if let (Record::Short(bytes), Some(value)) = (&mut self.record, value)
            && let Some(old) = bytes.get_mut(usize::from(self.name_bytes) + 1..)
            && old.len() == value.len()
        {
            old.copy_from_slice(value);
        } else {
            self.record = Record::new(self.name(), value);
        }
    }

    /// The memory that the record takes outside the slot.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        match &self.record {
            Record::Short(bytes) => allocated(bytes.len()),
            Record::Long(long) => LONG_BYTES + allocated(long.name.len()) + allocated(long.value.len()),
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
}
