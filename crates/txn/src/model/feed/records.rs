//! The records of the change feed: topics, positions within them, and how both are stored.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::codec::{Reader, put_number};
use crate::model::names::{self, Name};
use crate::model::page::Range;

/// ```text
/// record:  0 | 'F' | place 0 | topic (8) | revision (8) | part (4)     version | running time | wall clock | payload
/// topic:   0 | 'G' | place 0 | topic (8)                               version | floor | swept | [when it was closed]
/// ```
const VERSION: u8 = 1;
/// The signal that wakes the feed's readers. Its first byte is the number of no [`Kind`](crate::Kind).
pub(crate) const FEED_SIGNAL: Bytes = Bytes::from_static(&[0xfe]);
/// How long the records of a language's topics are kept, in milliseconds.
pub(crate) const TOPIC_KEPT_MS: u64 = 24 * 3_600_000;
/// A page of records ends once it has this many bytes.
pub(crate) const PAGE_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic(pub u64);

/// A position in a topic. Clients see only its revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    pub revision: u64,
    /// Tells apart the records of one revision.
    pub part: u32,
}

/// One record of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub position: Position,
    /// The group's running time, which leaves out its outages, when the record's job ran.
    pub time_ms: u64,
    /// The leader's wall-clock time when the record's job ran.
    pub wall_ms: u64,
    pub payload: Bytes,
}

/// A page of a topic. It may be empty although more records follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Records {
    pub records: Vec<Record>,
    pub next: Position,
    /// Earlier jobs have written nothing from `next` on.
    pub is_last: bool,
}

/// The stored state of a topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicState {
    /// Records up to this revision may be missing.
    pub floor: u64,
    /// No record is left below this revision.
    pub(crate) swept: u64,
    /// When the topic was closed, in running time. It takes no records since, and is deleted once all have expired.
    pub(crate) closed_ms: Option<u64>,
}

impl Topic {
    pub const BUCKET: Self = Self(0);

    pub(crate) fn name(self) -> Name {
        names::topic(self.0)
    }

    pub(crate) fn name_at(self, position: Position) -> Name {
        names::feed_record(self.0, position.revision, position.part)
    }

    pub(crate) fn from(self, position: Position, records_max: u32) -> Range {
        let end = self.name_at(Position::after(u64::MAX));
        Range::forwards(self.name_at(position), end, records_max)
    }
}

impl Position {
    /// This bit of `part` is set in the records of a transaction over several groups.
    pub const OF_TRANSACTION: u32 = 1 << 31;

    pub fn is_of_transaction(self) -> bool {
        self.part & Self::OF_TRANSACTION != 0
    }

    /// The first position with a higher revision than `revision`.
    pub fn after(revision: u64) -> Self {
        Self {
            revision: revision.saturating_add(1),
            part: 0,
        }
    }

    /// The position directly after this one.
    pub fn next(self) -> Self {
        let part = self.part.saturating_add(1);
        Self { part, ..self }
    }

    pub(crate) fn of(name: &[u8]) -> Option<Self> {
        names::split_feed_record(name)
    }
}

impl Record {
    /// The record's name and value, as stored both in the bucket and in a backup.
    pub fn stored(&self) -> (Name, Bytes) {
        let mut out = header(self.time_ms, self.wall_ms);
        out.extend_from_slice(&self.payload);
        (Topic::BUCKET.name_at(self.position), out.into())
    }

    /// `None` if it is damaged, or of a later version.
    pub fn from_stored(name: &[u8], value: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(value);
        reader.byte().filter(|&version| version == VERSION)?;
        Some(Self {
            position: Position::of(name)?,
            time_ms: reader.number()?,
            wall_ms: reader.number()?,
            payload: reader.rest(),
        })
    }
}

pub(crate) fn header(time_ms: u64, wall_ms: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    out.push(VERSION);
    put_number(&mut out, time_ms);
    put_number(&mut out, wall_ms);
    out
}

impl TopicState {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = vec![VERSION];
        put_number(&mut out, self.floor);
        put_number(&mut out, self.swept);
        self.closed_ms.into_iter().for_each(|ms| put_number(&mut out, ms));
        out.into()
    }

    pub(crate) fn decode(record: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(record);
        reader.byte().filter(|&version| version == VERSION)?;
        Some(Self {
            floor: reader.counter()?,
            swept: reader.counter()?,
            closed_ms: reader.number(),
        })
    }
}
