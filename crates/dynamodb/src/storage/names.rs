//! The names of the records in the bucket of all DynamoDB tables, as drawn in `docs/internals/dynamodb.md`. Numbers are
//! big-endian.
//!
//! A name begins with the number of a table or global index (2 bytes), a *space* that tells the kind of record (1), and
//! the first bytes of the hash of a partition key (5). The top 14 bits of that hash prefix are the *slot*. All records
//! that a write of an item touches have the item's slot, except for global index entries and counts. So a Raft group
//! can take over a range of slots without renaming any record. Every group has a copy of the spaces in
//! [`torc_txn::names::SHARED_SPACES`].

use std::hash::Hasher;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};
use torc_txn::Name;

use crate::value::Value;

/// The number with which the names of a table's or a global index's records begin. It is reused once they are all
/// deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct TableNumber(pub u16);

impl TableNumber {
    /// The numbers that tables and global indexes can have. The range ends where names would begin with 0xff, which
    /// none may.
    pub(crate) const OF_TABLES: Range<u16> = 2..0xff00;

    /// The number in a record's name, if the record belongs to a table or a global index.
    pub(crate) fn of(name: &[u8]) -> Option<Self> {
        let number = u16::from_be_bytes(*name.first_chunk()?);
        Self::OF_TABLES.contains(&number).then_some(Self(number))
    }
}

/// The number of the system records, which belong to no table. Number 0 is reserved for the database, and so is the
/// space `X` under this number.
pub(crate) const SYSTEM: TableNumber = TableNumber(1);

/// The space of a table's items, or of a global index's entries. The space of a local index is its position, 0 to 4.
pub(crate) const ITEMS: u8 = b'I';
/// The space of a table that counts its items and bytes, and those of its indexes.
pub(crate) const COUNTS: u8 = b'C';
/// The space of a global index that queues the entries which a backfill has yet to write in other groups.
pub(crate) const BACKFILL_QUEUE: u8 = b'P';
/// The space of a global index that queues the entries which clients' writes have yet to change in other groups.
pub(crate) const WRITE_QUEUE: u8 = b'Q';
/// The space of a table's tags, and of the settings that are only stored and shown.
pub(crate) const SETTINGS: u8 = b'M';
/// The system space of expiry records, which say when items expire.
pub(crate) const EXPIRIES: u8 = b'D';
/// The system space of the allocator of table numbers, which also holds the bucket's salt.
const ALLOCATOR: u8 = b'N';
/// The system space that maps each number in use to the name of its table.
const OWNERS: u8 = b'O';
/// The system space of unfinished background tasks.
pub(crate) const TASKS: u8 = b'W';
/// The system space that records for which slots each background task is done.
pub(crate) const COMPLETIONS: u8 = b'Y';
/// The system space of schemas, by table name.
pub(crate) const SCHEMAS: u8 = b'T';
/// The system space of stored replies to writes that may be sent again.
pub(crate) const REPLIES: u8 = b'A';
/// The system space of the descriptions of streams.
pub(crate) const STREAMS: u8 = b'S';
/// The system space that lists the streams which have ended.
pub(crate) const ENDED_STREAMS: u8 = b'Z';
/// The system space of the tables that are being restored.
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

/// The first five bytes of a [`struct@Hash`]. They follow the space in a record's name, and decide its slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HashPrefix(pub [u8; 5]);

impl HashPrefix {
    pub(crate) fn slot(self) -> Slot {
        Slot(u16::from_be_bytes([self.0[0], self.0[1]]) >> 2)
    }

    pub(crate) fn of(name: &[u8]) -> Option<Self> {
        name.get(3..)?.first_chunk().copied().map(Self)
    }
}

/// The top 14 bits of a hash prefix. Each group of a split bucket owns a range of slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Slot(pub u16);

impl Slot {
    pub(crate) fn of(name: &[u8]) -> Self {
        Self(torc_txn::names::slot_in(name))
    }

    /// The lowest hash prefix in this slot.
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

/// The prefix that all names in a space share.
pub(crate) fn space(number: TableNumber, space: u8) -> [u8; 3] {
    let [high, low] = number.0.to_be_bytes();
    [high, low, space]
}

pub(crate) fn at(number: TableNumber, of: u8, hash_prefix: HashPrefix, rest: &[u8]) -> Name {
    let mut name = Vec::with_capacity(8 + rest.len());
    name.extend_from_slice(&space(number, of));
    name.extend_from_slice(&hash_prefix.0);
    name.extend_from_slice(rest);
    name.into()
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

/// The part of a name after its hash prefix.
pub(crate) fn rest(name: &[u8]) -> &[u8] {
    name.get(8..).unwrap_or_default()
}

/// The lowest name above this one.
pub(crate) fn after(name: &[u8]) -> Name {
    [name, &[0]].concat().into()
}

/// The range of all names that begin with this prefix, which is a number or a space.
pub(crate) fn bounds(prefix: &[u8]) -> Bounds {
    let start = [prefix, &[0; 8][prefix.len()..]].concat();
    Bounds {
        start: start.into(),
        end: torc_txn::names::end_of(prefix),
    }
}
