//! The id of a stream's entry.

use bytes::Bytes;

use crate::collection::{Entry, Gap, Side, Text};
use crate::protocol::error::{Error, Result};
use crate::protocol::number;
use crate::protocol::reply::Reply;

const INVALID: Error = Error::fixed("ERR Invalid stream ID specified as stream command argument");

/// Milliseconds in the upper half, a sequence number in the lower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StreamId(pub u128);

impl StreamId {
    pub(crate) const MAX: StreamId = StreamId(u128::MAX);

    pub(crate) fn new(ms: u64, sequence: u64) -> StreamId {
        StreamId(u128::from(ms) << 64 | u128::from(sequence))
    }

    /// Reads `ms-sequence`, or `ms` alone, which gets the given sequence number.
    pub(crate) fn parse(word: &[u8], sequence: u64) -> Result<StreamId> {
        match word.iter().position(|byte| *byte == b'-') {
            Some(dash) => Ok(StreamId::new(
                StreamId::half(&word[..dash])?,
                StreamId::half(&word[dash + 1..])?,
            )),
            None => Ok(StreamId::new(StreamId::half(word)?, sequence)),
        }
    }

    /// Parses one half of an id: its milliseconds or its sequence number.
    pub(crate) fn half(digits: &[u8]) -> Result<u64> {
        number::cursor(digits).ok_or(INVALID)
    }

    pub(crate) fn of(entry: &Entry) -> Result<StreamId> {
        let sequence = entry.key.inline().try_into().map_err(|_| Error::DAMAGED)?;
        Ok(StreamId::new(entry.order, u64::from_be_bytes(sequence)))
    }

    /// Sixteen bytes that sort in the same order as the ids.
    pub(crate) fn to_bytes(self) -> Bytes {
        Bytes::copy_from_slice(&self.0.to_be_bytes())
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<StreamId> {
        bytes.try_into().ok().map(u128::from_be_bytes).map(StreamId)
    }

    pub(crate) fn next(self) -> Option<StreamId> {
        self.0.checked_add(1).map(StreamId)
    }

    pub(crate) fn ms(self) -> u64 {
        (self.0 >> 64) as u64
    }

    pub(crate) fn sequence(self) -> u64 {
        self.0 as u64
    }

    /// The B+tree entry for this id: the milliseconds are its `order`, and the sequence number is its `key`.
    pub(crate) fn entry(self, value: Text) -> Entry {
        Entry {
            order: self.ms(),
            score: 0,
            key: Text::Short(self.key()),
            value,
        }
    }

    /// The position in the stream's tree just before this id.
    pub(crate) fn before(self) -> Gap {
        Side::Before.of(self.ms(), self.key())
    }

    pub(crate) fn after(self) -> Gap {
        Side::After.of(self.ms(), self.key())
    }

    pub(crate) fn reply(self) -> Reply {
        Reply::bulk(format!("{}-{}", self.ms(), self.0 as u64))
    }

    fn key(self) -> Bytes {
        Bytes::copy_from_slice(&(self.0 as u64).to_be_bytes())
    }
}
