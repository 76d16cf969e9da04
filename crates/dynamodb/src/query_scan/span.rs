//! Ranges of record names: a whole table or index, a segment of it, or what a key condition selects.

use bytes::Bytes;
use torc_txn::Direction;
use torc_txn::names::end_of;

use crate::expression::KeyTest;
use crate::query_scan::source::TableOrIndex;
use crate::storage::names::{Hash, after};
use crate::value::Value;

/// The limit on a bound that a client sends back. No record's name is longer.
const BOUND_BYTES_MAX: usize = 4_096;

/// The names from `start` up to, but without, `end`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub start: Bytes,
    pub end: Bytes,
}

impl Span {
    pub(crate) fn whole(source: TableOrIndex<'_>) -> Self {
        Self::segment(source, 0, 1)
    }

    /// One of `total` equal ranges of the partition key's hash. So each partition lies in one segment.
    pub(crate) fn segment(source: TableOrIndex<'_>, segment: u32, total: u32) -> Self {
        let space = source.table.space(source.index);
        let bound = |segment: u128| match u64::try_from((segment << 64) / u128::from(total.max(1))) {
            Ok(hash) => [&space[..], &hash.to_be_bytes()].concat().into(),
            Err(_) => end_of(&space),
        };
        let start = bound(segment.into());
        let end = bound(u128::from(segment) + 1);
        Self { start, end }
    }

    /// The records of a partition whose leading sort key attributes have the values `equal`, and whose next one passes
    /// the test.
    ///
    /// An inclusive upper bound is the very next name after its item. So a page that ends on that item leaves an empty
    /// span.
    pub(crate) fn of_key(
        source: TableOrIndex<'_>,
        partition: &[&Value],
        equal: &[&Value],
        test: Option<&KeyTest>,
    ) -> Self {
        let hash = Hash::of(source.table.salt, partition.iter().copied());
        let mut prefix = [&source.table.space(source.index)[..], &hash.0].concat();
        equal.iter().for_each(|value| value.push_as_key(&mut prefix));
        let joined = |value: &Value, push: fn(&Value, &mut Vec<u8>)| {
            let mut name = prefix.clone();
            push(value, &mut name);
            Bytes::from(name)
        };
        let at = |value: &Value| joined(value, Value::push_as_key);
        // An item's name ends with its keys, whereas an index entry's name continues after them.
        let is_item = |sort_keys: usize| source.index.is_none() && sort_keys == source.keys().sort.len();
        let beyond = |name: &[u8], sort_keys| if is_item(sort_keys) { after(name) } else { end_of(name) };
        let above = |value: &Value| beyond(&at(value), equal.len() + 1);
        let first = Bytes::copy_from_slice(&prefix);
        let last = beyond(&prefix, equal.len());
        let (start, end) = match test {
            None => (first, last),
            Some(KeyTest::Eq(value)) => (at(value), above(value)),
            Some(KeyTest::Lt(value)) => (first, at(value)),
            Some(KeyTest::Le(value)) => (first, above(value)),
            Some(KeyTest::Gt(value)) => (above(value), last),
            Some(KeyTest::Ge(value)) => (at(value), last),
            Some(KeyTest::Between(low, high)) => (at(low), above(high)),
            Some(KeyTest::BeginsWith(value)) => (at(value), end_of(&joined(value, Value::push_as_key_prefix))),
        };
        Self { start, end }
    }

    /// The slot (range of key hashes) in which the span begins, which decides the Raft group that reads it.
    pub(crate) fn slot(&self) -> u16 {
        torc_txn::names::slot_in(&self.start)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start >= self.end
    }

    pub(crate) fn contains(&self, name: &[u8]) -> bool {
        self.start[..] <= *name && *name < self.end[..]
    }

    /// The bound at which a read begins.
    pub(crate) fn front(&self, direction: Direction) -> &Bytes {
        match direction {
            Direction::Forwards => &self.start,
            Direction::Backwards => &self.end,
        }
    }

    /// The rest of the span from a bound that a client has sent back; `None` if the bound does not lie in this span.
    pub(crate) fn resumed(&self, front: Bytes, direction: Direction) -> Option<Self> {
        let is_within = self.start <= front && front <= self.end && front.len() <= BOUND_BYTES_MAX;
        is_within.then(|| self.with_front(front, direction))
    }

    pub(crate) fn with_front(&self, front: Bytes, direction: Direction) -> Self {
        let (start, end) = match direction {
            Direction::Forwards => (front, self.end.clone()),
            Direction::Backwards => (self.start.clone(), front),
        };
        Self { start, end }
    }

    /// The rest of the span after the record of this name has been read.
    pub(crate) fn past(&self, name: &Bytes, direction: Direction) -> Self {
        match direction {
            Direction::Forwards => self.with_front(after(name), direction),
            Direction::Backwards => self.with_front(name.clone(), direction),
        }
    }
}
