//! The values of an etcd bucket's records. Each is a row of LEB128 numbers, in the order of its struct's fields, and
//! may end in bytes. The state begins with the version of the whole layout.

use bytes::Bytes;
use torc_txn::codec::{Reader, put_bytes, put_number};

use crate::protocol::keys::KeyRange;
use crate::protocol::messages::kv::KeyValue;
use crate::storage::names::Position;

const LAYOUT: u64 = 1;
/// The values of the state's last number, beside 0.
const LOADING: u64 = 1;
const DELETING: u64 = 2;

/// The counters of the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct State {
    /// The last revision that was given out.
    pub revision: i64,
    /// The revision up to which clients have compacted. It is the lowest that a request may name.
    pub floor: i64,
    /// The first event that the sweep has not removed. It is never above the floor.
    pub swept: Position,
    /// How many keys there are now.
    pub keys: u64,
    /// The bytes of the keys and values of all stored versions.
    pub bytes: u64,
    /// A copy of another store has begun, and is not whole yet.
    pub is_loading: bool,
    /// A [`Deletion`] is under way. `revision` and `keys` don't show it yet.
    pub is_deleting: bool,
}

/// What is left of a deletion that takes several jobs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Deletion {
    /// The position of its next change. The index is the number of keys that it has deleted.
    pub next: Position,
    pub keys: KeyRange,
}

/// What a key is, apart from its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Metadata {
    pub create_revision: i64,
    /// How often the key was put since it was created; 0 once it is deleted.
    pub version: i64,
    pub lease: i64,
}

/// A key's last change. Counts and lists of keys read only these records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyRecord {
    pub position: Position,
    pub metadata: Metadata,
    pub value_bytes: u64,
    /// The key had been deleted before its `create_revision`, so it may have versions below that.
    pub is_recreated: bool,
}

/// A key as one change has left it. No other record has the value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Version {
    pub metadata: Metadata,
    pub value: Bytes,
}

/// One change, in the order of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EventRecord {
    /// The group's time of the change.
    pub time_ms: u64,
    pub is_deletion: bool,
    /// The version that it has replaced; `None` if it has created the key. That is stored as the revision 0.
    pub previous: Option<Position>,
    pub previous_value_bytes: u64,
    pub key: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lease {
    pub ttl_seconds: i64,
    /// The group's time at which it ends unless it is renewed.
    pub deadline_ms: u64,
    /// The time in the name of its deadline record. A renewal leaves that record, and the sweep moves it when it is
    /// due.
    pub indexed_ms: u64,
    /// About how many bytes its revocation would write.
    pub writes_bytes: u64,
}

fn row(numbers: &[u64], rest: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(4 * numbers.len() + rest.len());
    numbers.iter().for_each(|number| put_number(&mut out, *number));
    out.extend_from_slice(rest);
    out.into()
}

fn counter(reader: &mut Reader) -> Option<i64> {
    reader.counter().map(|number| number as i64)
}

fn position(reader: &mut Reader) -> Option<Position> {
    Some(Position {
        revision: counter(reader)?,
        index: reader.number()?.try_into().ok()?,
    })
}

impl State {
    pub(crate) fn stored(&self) -> torc_txn::Stored {
        torc_txn::Stored {
            keys: self.keys,
            bytes: self.bytes,
        }
    }

    /// An empty etcd is at revision 1.
    pub(crate) const EMPTY: Self = Self {
        revision: 1,
        floor: 0,
        swept: Position { revision: 0, index: 0 },
        keys: 0,
        bytes: 0,
        is_loading: false,
        is_deleting: false,
    };

    pub(crate) fn encode(&self) -> Bytes {
        let [revision, floor, swept] = [self.revision, self.floor, self.swept.revision].map(|it| it as u64);
        let index = self.swept.index.into();
        let work = LOADING * u64::from(self.is_loading) + DELETING * u64::from(self.is_deleting);
        row(
            &[LAYOUT, revision, floor, swept, index, self.keys, self.bytes, work],
            &[],
        )
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(record);
        reader.number().filter(|layout| *layout == LAYOUT)?;
        let mut state = Self {
            revision: counter(reader)?,
            floor: counter(reader)?,
            swept: position(reader)?,
            keys: reader.counter()?,
            bytes: reader.counter()?,
            ..Self::EMPTY
        };
        let work = reader.number()?;
        state.is_loading = work == LOADING;
        state.is_deleting = work == DELETING;
        Some(state)
    }
}

impl Deletion {
    pub(crate) fn encode(&self) -> Bytes {
        let mut bounds = Vec::new();
        put_bytes(&mut bounds, &self.keys.start);
        bounds.extend_from_slice(&self.keys.end);
        row(&[self.next.revision as u64, self.next.index.into()], &bounds)
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(record);
        let next = position(reader)?;
        let start = Bytes::copy_from_slice(reader.slice()?);
        let end = reader.rest();
        let keys = KeyRange { start, end };
        Some(Self { next, keys })
    }
}

impl Metadata {
    pub(crate) fn is_deleted(self) -> bool {
        self.version == 0
    }

    pub(crate) fn key_value(self, key: Bytes, mod_revision: i64, value: Bytes) -> KeyValue {
        KeyValue {
            key,
            create_revision: self.create_revision,
            mod_revision,
            version: self.version,
            value,
            lease: self.lease,
        }
    }

    fn numbers(self) -> [u64; 3] {
        [self.create_revision, self.version, self.lease].map(|number| number as u64)
    }

    fn decode(reader: &mut Reader) -> Option<Self> {
        Some(Self {
            create_revision: counter(reader)?,
            version: counter(reader)?,
            lease: reader.number()? as i64,
        })
    }
}

impl KeyRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let revision = self.position.revision as u64;
        let index = self.position.index.into();
        let [created, version, lease] = self.metadata.numbers();
        let value_bytes = self.value_bytes;
        let is_recreated = self.is_recreated.into();
        row(
            &[revision, index, created, version, lease, value_bytes, is_recreated],
            &[],
        )
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(record);
        Some(Self {
            position: position(reader)?,
            metadata: Metadata::decode(reader)?,
            value_bytes: reader.counter()?,
            is_recreated: reader.number()? != 0,
        })
    }
}

impl Version {
    pub(crate) fn encode(&self) -> Bytes {
        row(&self.metadata.numbers(), &self.value)
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(record);
        Some(Self {
            metadata: Metadata::decode(reader)?,
            value: reader.rest(),
        })
    }
}

impl EventRecord {
    pub(crate) fn encode(&self) -> Bytes {
        let previous = self.previous.unwrap_or_default();
        let revision = previous.revision as u64;
        let index = previous.index.into();
        let is_deletion = self.is_deletion.into();
        let value_bytes = self.previous_value_bytes;
        row(&[self.time_ms, is_deletion, revision, index, value_bytes], &self.key)
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(record);
        Some(Self {
            time_ms: reader.number()?,
            is_deletion: reader.number()? != 0,
            previous: Some(position(reader)?).filter(|previous| previous.revision > 0),
            previous_value_bytes: reader.counter()?,
            key: reader.rest(),
        })
    }
}

impl Lease {
    pub(crate) fn ttl_ms(&self) -> u64 {
        (self.ttl_seconds as u64).saturating_mul(1_000)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let ttl_seconds = self.ttl_seconds as u64;
        row(
            &[ttl_seconds, self.deadline_ms, self.indexed_ms, self.writes_bytes],
            &[],
        )
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let reader = &mut Reader::new(record);
        Some(Self {
            ttl_seconds: counter(reader)?,
            deadline_ms: reader.number()?,
            indexed_ms: reader.number()?,
            writes_bytes: reader.counter()?,
        })
    }
}
