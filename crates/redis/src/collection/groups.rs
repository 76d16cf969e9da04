//! The consumer groups of a stream, as rows of its B+tree `members`. Each group and consumer gets a unique number.
//!
//! ```text
//! 0, group                  → its number n, last delivered id, 1 + entries read or 0
//! 2n, consumer              → its number m, when it was seen, 1 + when it got an entry or 0
//! 2n + 1, id                → m, when it was delivered, how often, the consumer's name
//! 2m, id                    → nothing: the same pending entry, among those of its consumer
//! ```

use std::ops::Range;

use bytes::Bytes;
use torc_txn::codec::Reader;

use crate::collection::Collection;
use crate::collection::rows::{Row, packed};
use crate::collection::stream_id::StreamId;
use crate::limits::CONSUMER_NAME_BYTES_MAX;
use crate::notifications;
use crate::protocol::error::{Error, Result};

const GROUPS: u64 = 0;

#[derive(Clone)]
pub(crate) struct Group {
    pub name: Bytes,
    /// The id of the last entry that the group has delivered.
    pub last: StreamId,
    /// How many entries had been added to the stream up to and including that one, if that is known.
    pub entries_read: Option<u64>,
    number: u64,
}

/// A consumer of a group. Its times are wall-clock milliseconds.
pub(crate) struct Consumer {
    pub name: Bytes,
    pub seen_ms: u64,
    /// When the consumer last got an entry.
    pub active_ms: Option<u64>,
    number: u64,
}

/// An entry that was delivered, and is not acknowledged yet.
pub(crate) struct Pending {
    pub id: StreamId,
    pub consumer: Bytes,
    pub delivered_ms: u64,
    pub deliveries: u64,
}

/// Names one list of rows by their *order*, the number by which rows are sorted before their key: the groups, a group's
/// consumers, or the pending entries of a group or consumer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RowList(pub u64);

impl RowList {
    pub(crate) const GROUPS: Self = Self(GROUPS);
}

impl Group {
    pub(crate) fn consumers(&self) -> RowList {
        RowList(self.number << 1)
    }

    pub(crate) fn pending(&self) -> RowList {
        RowList(self.number << 1 | 1)
    }

    fn decode(name: Bytes, value: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(value);
        let number = reader.counter()?;
        let last = StreamId::new(reader.number()?, reader.number()?);
        let entries_read = reader.number()?.checked_sub(1);
        Some(Self {
            name,
            last,
            entries_read,
            number,
        })
    }
}

impl Consumer {
    pub(crate) fn pending(&self) -> RowList {
        RowList(self.number << 1)
    }

    fn decode(name: Bytes, value: &Bytes) -> Option<Self> {
        let mut reader = Reader::new(value);
        let number = reader.counter()?;
        let seen_ms = reader.number()?;
        let active_ms = reader.number()?.checked_sub(1);
        Some(Self {
            name,
            seen_ms,
            active_ms,
            number,
        })
    }
}

impl Pending {
    /// Returns the pending entry, and the list of pending entries of its consumer.
    fn decode(id: StreamId, value: &Bytes) -> Option<(Self, RowList)> {
        let mut reader = Reader::new(value);
        let owner = reader.counter()?;
        let delivered_ms = reader.number()?;
        let deliveries = reader.number()?;
        let consumer = Bytes::copy_from_slice(reader.left());
        Some((
            Self {
                id,
                consumer,
                delivered_ms,
                deliveries,
            },
            RowList(owner << 1),
        ))
    }
}

impl Collection<'_> {
    /// The ranks (positions in the tree) of a list's rows, beginning at the key `from`, which is a name or the bytes of
    /// an id.
    pub(crate) async fn listed(&mut self, list: RowList, from: &Bytes) -> Result<Range<u64>> {
        self.members.rows(list.0, from).await
    }

    pub(crate) async fn count_of(&mut self, list: RowList) -> Result<u64> {
        self.listed(list, &Bytes::new())
            .await
            .map(|ranks| ranks.end - ranks.start)
    }

    pub(crate) async fn group(&mut self, name: &Bytes) -> Result<Option<Group>> {
        let value = self.members.get(GROUPS, name).await?;
        value
            .map(|value| Group::decode(name.clone(), &value).ok_or(Error::DAMAGED))
            .transpose()
    }

    pub(crate) async fn group_at(&mut self, rank: u64) -> Result<Group> {
        let Row { key, value, .. } = self.held_row(rank).await?;
        Group::decode(key, &value).ok_or(Error::DAMAGED)
    }

    /// Adds a group. The caller has checked that the stream has none of this name.
    pub(crate) async fn add_group(&mut self, name: &Bytes, last: StreamId, entries_read: Option<u64>) -> Result<()> {
        let number = self.next_number_for(name)?;
        let name = name.clone();
        self.put_group(&Group {
            name,
            last,
            entries_read,
            number,
        })
        .await
    }

    pub(crate) async fn put_group(&mut self, group: &Group) -> Result<()> {
        let numbers = [
            group.number,
            group.last.ms(),
            group.last.sequence(),
            plus_one(group.entries_read),
        ];
        self.members.set(GROUPS, &group.name, &packed(&numbers, b"")).await
    }

    pub(crate) async fn remove_group(&mut self, group: &Group) -> Result<()> {
        while let Some(rank) = self.listed(group.consumers(), &Bytes::new()).await?.next() {
            let consumer = self.consumer_at(rank).await?;
            self.remove_consumer(group, &consumer).await?;
        }
        self.members.unset(GROUPS, &group.name).await.map(drop)
    }

    pub(crate) async fn consumer(&mut self, group: &Group, name: &Bytes) -> Result<Option<Consumer>> {
        let value = self.members.get(group.consumers().0, name).await?;
        value
            .map(|value| Consumer::decode(name.clone(), &value).ok_or(Error::DAMAGED))
            .transpose()
    }

    pub(crate) async fn consumer_at(&mut self, rank: u64) -> Result<Consumer> {
        let Row { key, value, .. } = self.held_row(rank).await?;
        Consumer::decode(key, &value).ok_or(Error::DAMAGED)
    }

    /// Returns the consumer with this name, after adding it if the group lacks it.
    pub(crate) async fn join(&mut self, group: &Group, name: &Bytes) -> Result<Consumer> {
        if let Some(consumer) = self.consumer(group, name).await? {
            return Ok(consumer);
        }
        let number = self.next_number_for(name)?;
        let seen_ms = self.tx.context().wall_ms;
        let consumer = Consumer {
            name: name.clone(),
            seen_ms,
            active_ms: None,
            number,
        };
        notifications::publish(self.tx, b't', "xgroup-createconsumer", self.key);
        self.put_consumer(group, &consumer).await.map(|()| consumer)
    }

    pub(crate) async fn put_consumer(&mut self, group: &Group, consumer: &Consumer) -> Result<()> {
        let value = packed(&[consumer.number, consumer.seen_ms, plus_one(consumer.active_ms)], b"");
        self.members.set(group.consumers().0, &consumer.name, &value).await
    }

    /// Removes a consumer with its pending entries, and returns how many those were.
    pub(crate) async fn remove_consumer(&mut self, group: &Group, consumer: &Consumer) -> Result<u64> {
        let count = self.count_of(consumer.pending()).await?;
        while let Some(rank) = self.listed(consumer.pending(), &Bytes::new()).await?.next() {
            let id = self.members.row(rank).await?.key;
            self.members.unset(consumer.pending().0, &id).await?;
            self.members.unset(group.pending().0, &id).await?;
        }
        self.members
            .unset(group.consumers().0, &consumer.name)
            .await
            .map(|_| count)
    }

    pub(crate) async fn pending(&mut self, group: &Group, id: StreamId) -> Result<Option<Pending>> {
        let value = self.members.get(group.pending().0, &id.to_bytes()).await?;
        value
            .map(|value| Ok(Pending::decode(id, &value).ok_or(Error::DAMAGED)?.0))
            .transpose()
    }

    /// The first pending entry from an id on, in the list of a group or of one of its consumers.
    pub(crate) async fn next_pending(
        &mut self,
        group: &Group,
        list: RowList,
        from: StreamId,
    ) -> Result<Option<Pending>> {
        match self.listed(list, &from.to_bytes()).await?.next() {
            Some(rank) => self.pending_at(group, rank).await.map(Some),
            None => Ok(None),
        }
    }

    /// The pending entry at a rank within the list of a group or of one of its consumers.
    pub(crate) async fn pending_at(&mut self, group: &Group, rank: u64) -> Result<Pending> {
        let row = self.members.row(rank).await?;
        let id = StreamId::from_bytes(&row.key).ok_or(Error::DAMAGED)?;
        if row.order == group.pending().0 {
            return Ok(Pending::decode(id, &row.value).ok_or(Error::DAMAGED)?.0);
        }
        self.pending(group, id).await?.ok_or(Error::DAMAGED)
    }

    /// Makes an entry pending at a consumer, and at no other one of the group.
    pub(crate) async fn assign(
        &mut self,
        group: &Group,
        consumer: &Consumer,
        id: StreamId,
        delivered_ms: u64,
        deliveries: u64,
    ) -> Result<()> {
        self.acknowledge(group, id).await?;
        let value = packed(&[consumer.number, delivered_ms, deliveries], &consumer.name);
        self.members.set(group.pending().0, &id.to_bytes(), &value).await?;
        self.members
            .set(consumer.pending().0, &id.to_bytes(), &Bytes::new())
            .await
    }

    /// Removes an entry from the pending ones. Returns false if it was not pending.
    pub(crate) async fn acknowledge(&mut self, group: &Group, id: StreamId) -> Result<bool> {
        let Some(value) = self.members.unset(group.pending().0, &id.to_bytes()).await? else {
            return Ok(false);
        };
        let (_, owner) = Pending::decode(id, &value).ok_or(Error::DAMAGED)?;
        self.members.unset(owner.0, &id.to_bytes()).await.map(|_| true)
    }

    fn next_number_for(&mut self, name: &[u8]) -> Result<u64> {
        if name.len() > CONSUMER_NAME_BYTES_MAX {
            return Err(Error::new(format!(
                "ERR the name of a group or a consumer may have {CONSUMER_NAME_BYTES_MAX} bytes; use a shorter one"
            )));
        }
        self.history.last_number += 1;
        Ok(self.history.last_number)
    }

    /// Reads a row, and counts it against the command's memory. Its key is copied, since a slice would keep the whole
    /// node in memory.
    async fn held_row(&mut self, rank: u64) -> Result<Row> {
        let row = self.members.row(rank).await?;
        self.tx.hold(row.key.len() + size_of::<Row>())?;
        Ok(Row {
            key: Bytes::copy_from_slice(&row.key),
            ..row
        })
    }
}

fn plus_one(number: Option<u64>) -> u64 {
    number.map_or(0, |number| number.saturating_add(1))
}
