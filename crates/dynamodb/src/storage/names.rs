//! The names of the pool's records, as drawn in `docs/internals/dynamodb.md`. Numbers are big-endian.
//!
//! The first eight bytes are the number of a table or global index (2), a space (1) and a place (5). The place is the
//! beginning of the hash of a partition key, and its top 14 bits are the *slot*. All that a write of an item touches,
//! but for global indexes and counts, has the item's slot. So a group can take over a range of slots as they are.
//! Every group has the spaces in [`torc_txn::names::SHARED_SPACES`].

use std::hash::Hasher;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};
use torc_txn::Name;

use crate::value::Value;

/// Names the records of a table or a global index. It is used again once they are all deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TableNumber(pub u16);

impl TableNumber {
    /// No name may begin with 0xff.
    pub(crate) const OF_TABLES: Range<u16> = 2..0xff00;

    /// Of a record's name, if that belongs to a table or a global index.
    pub(crate) fn of(name: &[u8]) -> Option<Self> {
        let number = u16::from_be_bytes(*name.first_chunk()?);
        Self::OF_TABLES.contains(&number).then_some(Self(number))
    }
}

/// What belongs to no table. Number 0 is the database's own, and so is the space `X` under this one.
pub(crate) const SYSTEM: TableNumber = TableNumber(1);

/// Of a table: its items. Of a global index: its entries. A local index has its position, 0 to 4, for a space.
pub(crate) const ITEMS: u8 = b'I';
/// Of a table: the counts of its items and bytes, and of those of its indexes.
pub(crate) const COUNTS: u8 = b'C';
/// Of a global index: the entries that a backfill has yet to write in other groups.
pub(crate) const BACKFILL_QUEUE: u8 = b'P';
/// Of a global index: the same for writes.
pub(crate) const WRITE_QUEUE: u8 = b'Q';
/// Of a table: its tags, and its settings without effect.
const SETTINGS: u8 = b'M';
/// Of the pool: the dates at which items expire.
pub(crate) const EXPIRIES: u8 = b'D';
/// Of the pool: how many numbers are in use, and its salt.
const ALLOCATOR: u8 = b'N';
/// Of the pool: the table of each number that is taken.
const OWNERS: u8 = b'O';
/// Of the pool: what the sweep has yet to do.
pub(crate) const TASKS: u8 = b'W';
/// Of the pool: which groups have done their shares of that.
pub(crate) const COMPLETIONS: u8 = b'Y';
/// Of the pool: each table's schema, by its name.
pub(crate) const SCHEMAS: u8 = b'T';
/// Of the pool: the replies to writes that may be sent again.
pub(crate) const REPLIES: u8 = b'A';
/// Of the pool: the description of each stream.
pub(crate) const STREAMS: u8 = b'S';
/// Of the pool: which of those have ended.
pub(crate) const ENDED_STREAMS: u8 = b'Z';
/// Of the pool: the tables that are being restored.
pub(crate) const RESTORE: u8 = b'R';

/// The hash of a partition key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hash(pub [u8; 16]);

impl Hash {
    pub(crate) fn of<'a>(salt: u64, values: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut bytes = Vec::with_capacity(64);
        values.into_iter().for_each(|value| value.push_as_key(&mut bytes));
        let mut hasher = SipHasher13::new_with_keys(salt, 0);
        hasher.write(&bytes);
        Self(hasher.finish128().as_bytes())
    }

    pub(crate) fn hash_prefix(self) -> HashPrefix {
        HashPrefix(*self.0.first_chunk().expect("a hash is longer"))
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HashPrefix(pub [u8; 5]);

/// The top 14 bits of a place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Slot(pub u16);

impl Slot {
    pub(crate) fn of(name: &[u8]) -> Self {
        Self(torc_txn::names::slot_in(name))
    }

    /// Its first place.
    pub(crate) fn hash_prefix(self) -> HashPrefix {
        let [high, low] = (self.0 << 2).to_be_bytes();
        HashPrefix([high, low, 0, 0, 0])
    }
}

/// The names from `start` up to, but without, `end`.
pub(crate) struct Bounds {
    pub start: Name,
    pub end: Name,
}

/// What all names of a space begin with.
pub(crate) fn space(number: TableNumber, space: u8) -> [u8; 3] {
    let [high, low] = number.0.to_be_bytes();
    [high, low, space]
}

pub(crate) fn at(number: TableNumber, of: u8, hash_prefix: HashPrefix, rest: &[u8]) -> Name {
    [&space(number, of)[..], &hash_prefix.0, rest].concat().into()
}

pub(crate) fn schema(table: &str) -> Name {
    at(SYSTEM, SCHEMAS, HashPrefix::default(), table.as_bytes())
}

pub(crate) fn counts(table: TableNumber, slot: Slot) -> Name {
    at(table, COUNTS, slot.hash_prefix(), &[])
}

pub(crate) fn settings(table: TableNumber) -> Name {
    at(table, SETTINGS, HashPrefix::default(), &[])
}

pub(crate) fn allocator() -> Name {
    at(SYSTEM, ALLOCATOR, HashPrefix::default(), &[])
}

pub(crate) fn owner(number: TableNumber) -> Name {
    at(SYSTEM, OWNERS, HashPrefix::default(), &number.0.to_be_bytes())
}

/// What follows the place.
pub(crate) fn rest(name: &[u8]) -> &[u8] {
    name.get(8..).unwrap_or_default()
}

/// The lowest name above this one.
pub(crate) fn after(name: &[u8]) -> Name {
    [name, &[0]].concat().into()
}

/// The lowest name of a number or a space, and the first beyond it.
pub(crate) fn bounds(prefix: &[u8]) -> Bounds {
    let start = [prefix, &[0; 8][prefix.len()..]].concat();
    Bounds {
        start: start.into(),
        end: torc_txn::names::end_of(prefix),
    }
}
