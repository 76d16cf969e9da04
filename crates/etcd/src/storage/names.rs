//! The names of an etcd bucket's records. Each begins with the generation 1, a letter for its space, and the place 0,
//! so that the records of a space lie in the order of the rest. Numbers are big-endian.
//! ```text
//! state     S                                       lease     L  id u64
//! key       K  key                                  deadline  D  time u64, id u64
//! version   V  key, 0, revision u64, index u32      attached  A  id u64, key
//! event     W  revision u64, index u32              deletion  X
//! ```

use bytes::Bytes;
use torc_txn::Name;
use torc_txn::names::end_of;

use crate::protocol::keys::{KeyRange, successor};

const FRONT_BYTES: usize = 8;
const POSITION_BYTES: usize = 12;

pub(crate) const STATE: Name = Bytes::from_static(b"\0\x01S\0\0\0\0\0");
pub(crate) const DELETION: Name = Bytes::from_static(b"\0\x01X\0\0\0\0\0");
pub(crate) const KEYS: &[u8] = b"\0\x01K\0\0\0\0\0";
const VERSIONS: &[u8] = b"\0\x01V\0\0\0\0\0";
pub(crate) const EVENTS: &[u8] = b"\0\x01W\0\0\0\0\0";
pub(crate) const LEASES: &[u8] = b"\0\x01L\0\0\0\0\0";
pub(crate) const DEADLINES: &[u8] = b"\0\x01D\0\0\0\0\0";
const ATTACHED: &[u8] = b"\0\x01A\0\0\0\0\0";

/// The place of a change in the history: its revision, and its index among the changes of that revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub revision: i64,
    pub index: u32,
}

impl Position {
    pub(crate) fn first_of(revision: i64) -> Self {
        Self { revision, index: 0 }
    }

    /// The position of the next change of the same revision, which need not exist.
    pub(crate) fn successor(self) -> Self {
        let index = self.index.saturating_add(1);
        Self { index, ..self }
    }

    fn to_bytes(self) -> [u8; POSITION_BYTES] {
        let mut bytes = [0; POSITION_BYTES];
        bytes[..8].copy_from_slice(&self.revision.to_be_bytes());
        bytes[8..].copy_from_slice(&self.index.to_be_bytes());
        bytes
    }

    fn of(bytes: &[u8]) -> Option<Self> {
        let (revision, index) = bytes.split_first_chunk()?;
        Some(Self {
            revision: i64::from_be_bytes(*revision),
            index: u32::from_be_bytes(index.try_into().ok()?),
        })
    }
}

pub(crate) fn key(key: &[u8]) -> Name {
    [KEYS, key].concat().into()
}

/// The key in the name of a key's record.
pub(crate) fn key_in(name: &Name) -> Bytes {
    name.slice(FRONT_BYTES..)
}

/// The lowest name of the key records of a range, and the first above them.
pub(crate) fn keys(range: &KeyRange) -> (Name, Name) {
    let end = match range {
        _ if range.is_single() => key(&successor(&range.start)),
        _ if range.is_endless() => end_of(KEYS),
        _ => key(&range.end),
    };
    (key(&range.start), end)
}

/// Versions lie in the order of their keys, unless a key has the byte 0. Their readers don't rely on that order.
pub(crate) fn version(key: &[u8], position: Position) -> Name {
    [VERSIONS, key, &[0], &position.to_bytes()].concat().into()
}

/// The position in the name of a version; `None` if it is a version of another key.
pub(crate) fn version_of(key: &[u8], name: &[u8]) -> Option<Position> {
    let rest = name.strip_prefix(VERSIONS)?.strip_prefix(key)?;
    Position::of(rest.strip_prefix(&[0])?)
}

pub(crate) fn event(position: Position) -> Name {
    [EVENTS, &position.to_bytes()].concat().into()
}

pub(crate) fn event_in(name: &[u8]) -> Option<Position> {
    Position::of(name.strip_prefix(EVENTS)?)
}

pub(crate) fn lease(id: i64) -> Name {
    [LEASES, &id.to_be_bytes()].concat().into()
}

pub(crate) fn lease_in(name: &[u8]) -> Option<i64> {
    Some(i64::from_be_bytes(*name.last_chunk()?))
}

pub(crate) fn deadline(at_ms: u64, id: i64) -> Name {
    [DEADLINES, &at_ms.to_be_bytes(), &id.to_be_bytes()].concat().into()
}

/// The time in the name of a deadline, or in a bound between such names.
pub(crate) fn time_in(name: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*name.strip_prefix(DEADLINES)?.first_chunk()?))
}

/// With an empty key, this is the prefix of all that is attached to the lease.
pub(crate) fn attached(id: i64, key: &[u8]) -> Name {
    [ATTACHED, &id.to_be_bytes(), key].concat().into()
}

pub(crate) fn attached_key_in(name: &Name) -> Bytes {
    name.slice(name.len().min(FRONT_BYTES + 8)..)
}
