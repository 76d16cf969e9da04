//! How Raft logs lie in the write-ahead log. Each head (a log's start and hard state), snapshot and entry is an *item*
//! under a storage key (its *name*). This module has those names, and the index of the items that are still needed.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::base::id::GroupId;

use crate::wal::format::Extent;
use crate::wal::memtable::Name;
use crate::wal::segment::Segment;
use crate::wal::unflushed::WalValue;

/// The prefix of all items' names.
///
/// ```text
/// name:   | ff ff ff ff | 'l' | group u64 BE | kind u8 | entry's number u64 BE, else 0 |
/// stored: | what the core keeps there | CRC32C u32 LE of all before |
///
/// kind 0  the head: start u64 LE, then the hard state     kind 1  the snapshot     kind 2  an entry
/// ```
const PREFIX: [u8; 5] = *b"\xff\xff\xff\xffl";
pub(crate) const HEAD: u8 = 0;
pub(crate) const SNAPSHOT: u8 = 1;
pub(crate) const ENTRY: u8 = 2;

/// The live items of all Raft logs by name, each with its location. An item keeps its segment from being released.
pub(crate) type RaftItems = BTreeMap<Name, WalValue>;

/// True if the name is that of an item of a Raft log.
pub(crate) fn is_raft_item(name: &[u8]) -> bool {
    name.starts_with(&PREFIX)
}

pub(crate) fn name_of(group: GroupId, kind: u8, number: u64) -> Name {
    let of_what = [&group.0.to_be_bytes()[..], &[kind], &number.to_be_bytes()].concat();
    Name::from(&[&PREFIX[..], &of_what].concat()[..])
}

/// What the name of an item says.
pub(crate) struct ItemId {
    pub group: GroupId,
    /// [`HEAD`], [`SNAPSHOT`] or [`ENTRY`].
    pub kind: u8,
    /// The index of an entry; 0 for the other kinds.
    pub number: u64,
}

/// The inverse of [`name_of`].
pub(crate) fn parse_name(name: &[u8]) -> Option<ItemId> {
    let (group, rest) = name.strip_prefix(&PREFIX)?.split_first_chunk()?;
    let (kind, number) = rest.split_first()?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some(ItemId {
        group: GroupId(u64::from_be_bytes(*group)),
        kind: *kind,
        number,
    })
}

/// Applies stored and removed items to the index. They must be durable in `segment`, and in the order in which they
/// were written.
pub(crate) fn record_durable(live: &mut RaftItems, items: Vec<(Name, Extent)>, segment: &Arc<Segment>) {
    for (name, extent) in items {
        match extent.is_removal() {
            true => live.remove(&name),
            false => live.insert(name, WalValue::new(segment, extent)),
        };
    }
}
