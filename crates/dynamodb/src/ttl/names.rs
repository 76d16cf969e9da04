//! The names of expiry records, which order the items of each slot by the second in which they expire.
//!
//! ```text
//! pool | 'D' | the item's slot, as a place | second since 1970 (8) | the item's name      no value
//! ```

use torc_txn::Name;

use crate::storage::names::{self, Slot};

pub(crate) fn record_name(slot: Slot, second: u64, item: &[u8]) -> Name {
    let rest = [&second.to_be_bytes(), item].concat();
    names::at(names::POOL, names::EXPIRIES, slot.place(), &rest)
}

/// The second and the item's name in the name of a record.
pub(crate) fn split(record: &[u8]) -> Option<(u64, &[u8])> {
    let (second, item) = names::rest(record).split_first_chunk()?;
    Some((u64::from_be_bytes(*second), item))
}

pub(crate) fn slot_end(slot: Slot) -> Name {
    record_name(slot, u64::MAX, &[])
}
