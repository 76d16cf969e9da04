//! The names of expiry records, which order the items of each slot (range of key hashes) by the second in which they
//! expire.
//!
//! ```text
//! SYSTEM | 'D' | the item's slot, as a prefix | second since 1970 (8) | the item's name      no value
//! ```

use torc_txn::Name;

use crate::storage::names::{self, Slot};

/// What the name of an expiry record says.
#[derive(Default)]
pub(crate) struct Expiry<'a> {
    pub second: u64,
    /// The name of the item.
    pub item: &'a [u8],
}

pub(crate) fn record_name(slot: Slot, second: u64, item: &[u8]) -> Name {
    let rest = [&second.to_be_bytes(), item].concat();
    names::at(names::SYSTEM, names::EXPIRIES, slot.hash_prefix(), &rest)
}

/// Parses the name of an expiry record.
pub(crate) fn parse_record_name(record: &[u8]) -> Option<Expiry<'_>> {
    let (second, item) = names::rest(record).split_first_chunk()?;
    let second = u64::from_be_bytes(*second);
    Some(Expiry { second, item })
}

pub(crate) fn slot_end(slot: Slot) -> Name {
    record_name(slot, u64::MAX, &[])
}
