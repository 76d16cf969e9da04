//! The history of the keys, as one operation sees and extends it. All that the operation changes gets one revision.

use bytes::Bytes;
use torc_txn::{Tx, Walk};

use crate::limits::KEY_BYTES_MAX;
use crate::mutants::{Mutant, active};
use crate::protocol::error::{Error, Result};
use crate::protocol::messages::kv::KeyValue;
use crate::storage::gaps::Gaps;
use crate::storage::leases::{self, NO_LEASE};
use crate::storage::names::{self, Position};
use crate::storage::records::{EventRecord, KeyRecord, Metadata, State, Version};
use crate::storage::versions::decoded;

/// A key that exists at some revision.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub key: Bytes,
    /// The change that has left it so, which names its version.
    pub position: Position,
    pub metadata: Metadata,
    pub value_bytes: u64,
    /// The value, if it has been read.
    pub value: Option<Bytes>,
}

impl Found {
    pub(crate) fn into_key_value(self) -> KeyValue {
        (self.metadata).key_value(self.key, self.position.revision, self.value.unwrap_or_default())
    }

    pub(crate) fn version_name(&self) -> torc_txn::Name {
        names::version(&self.key, self.position)
    }
}

pub(crate) struct History<'a> {
    pub tx: &'a Tx,
    pub state: State,
    /// The state before the operation.
    opened: State,
    /// How many changes the operation has made.
    changes: u32,
    /// The position of the next change, if the operation is a step of a [deletion](Self::write_ahead_at).
    ahead: Option<Position>,
}

impl<'a> History<'a> {
    pub(crate) async fn open(tx: &'a Tx) -> Result<Self> {
        let mut state = match tx.get(&names::STATE).await {
            Some(record) => State::decode(&record).ok_or(torc_txn::Error::Damaged)?,
            None if has_keys(tx).await => return Err(torc_txn::Error::Damaged.into()),
            None => State::EMPTY,
        };
        // A rescue or a restore may have lost revisions that clients have seen. Revisions go on above all of those, and
        // the history before counts as compacted, so that every watcher lists the keys again.
        let lost = tx.revision_min() as i64;
        if state.revision <= lost {
            state.revision = lost + 1;
            state.floor = lost + 1;
        }
        tx.report_size(state.stored());
        Ok(Self {
            tx,
            state,
            opened: state,
            changes: 0,
            ahead: None,
        })
    }

    /// Stores the state, if the operation has changed it.
    pub(crate) fn save(&self) {
        if self.state != self.opened {
            self.tx.put(names::STATE, self.state.encode());
            self.tx.report_size(self.state.stored());
        }
    }

    /// True if the disk is full, or the bucket with its history has reached its `bytes_max`.
    pub(crate) fn is_full(&self) -> bool {
        self.tx.context().is_full || self.is_at_size_limit()
    }

    pub(crate) fn is_at_size_limit(&self) -> bool {
        (1..=self.opened.bytes).contains(&self.tx.context().size.bytes_max)
    }

    /// The bucket's revision before the operation.
    pub(crate) fn revision_before(&self) -> i64 {
        self.opened.revision
    }

    /// Gives the operation's changes the positions from this one on, and leaves the bucket's revision as it is.
    pub(crate) fn write_ahead_at(&mut self, position: Position) {
        self.ahead = Some(position);
    }

    pub(crate) fn has_changes(&self) -> bool {
        self.changes > 0
    }

    /// Checks a revision that a request names.
    pub(crate) fn check_revision(&self, revision: i64) -> Result<()> {
        match revision {
            _ if revision > self.state.revision => Err(Error::FUTURE_REVISION),
            _ if revision < self.state.floor => Err(Error::COMPACTED),
            _ => Ok(()),
        }
    }

    /// True if the keys at this revision, and all events from it on, are still stored. The sweep lags behind the floor,
    /// so a range or a watch that is under way can finish although the floor has passed it.
    pub(crate) fn is_stored(&self, revision: i64) -> bool {
        let is_whole = Position::first_of(revision) >= self.state.swept;
        is_whole && revision > self.tx.revision_min() as i64
    }

    pub(crate) async fn key_record(&self, key: &[u8]) -> Result<Option<KeyRecord>> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        match self.tx.get(&names::key(key)).await {
            Some(record) => Ok(Some(KeyRecord::decode(&record).ok_or(torc_txn::Error::Damaged)?)),
            None => Ok(None),
        }
    }

    /// The key as it is now, without its value.
    pub(crate) async fn find(&self, key: &Bytes) -> Result<Option<Found>> {
        let record = self.key_record(key).await?;
        Ok(record.and_then(|record| latest(key.clone(), record)))
    }

    /// The key as it was at a revision that [is stored](Self::is_stored).
    pub(crate) async fn find_at(&self, key: Bytes, record: KeyRecord, revision: i64) -> Result<Option<Found>> {
        if record.position.revision <= revision {
            return Ok(latest(key, record));
        } else if record.metadata.create_revision > revision && !record.is_recreated {
            return Ok(None);
        }
        let [start, end] = [0, revision + 1].map(|revision| names::version(&key, Position::first_of(revision)));
        let mut versions = Walk::backwards(start, end, 1);
        while let Some((name, record)) = versions.next(self.tx).await {
            let Some(position) = names::version_of(&key, &name) else {
                continue;
            };
            let Version { metadata, value } = decoded(Some(&record))?;
            return Ok((!metadata.is_deleted()).then_some(Found {
                key,
                position,
                metadata,
                value_bytes: value.len() as u64,
                value: Some(value),
            }));
        }
        Ok(None)
    }

    pub(crate) async fn put(&mut self, key: &Bytes, value: Bytes, lease: i64) -> Result<()> {
        self.check_lengths(key, &value)?;
        let old = self.key_record(key).await?;
        let alive = old.filter(|old| !old.metadata.is_deleted());
        self.move_to_lease(key, alive.map_or(NO_LEASE, |old| old.metadata.lease), lease)
            .await?;
        let position = self.next_position();
        let record = KeyRecord {
            position,
            metadata: Metadata {
                create_revision: alive.map_or(position.revision, |old| old.metadata.create_revision),
                version: alive.map_or(1, |old| old.metadata.version + 1),
                lease,
            },
            value_bytes: value.len() as u64,
            is_recreated: alive.map_or(old.is_some(), |old| old.is_recreated),
        };
        self.state.keys += u64::from(alive.is_none());
        self.write(key, record, value, alive);
        Ok(())
    }

    /// Stores a key as another store had it, unless it exists. That is no change, so it gets no event.
    pub(crate) async fn insert(&mut self, kv: &KeyValue) -> Result<()> {
        self.check_lengths(&kv.key, &kv.value)?;
        if self.key_record(&kv.key).await?.is_some() {
            return Ok(());
        }
        self.move_to_lease(&kv.key, NO_LEASE, kv.lease).await?;
        let record = KeyRecord {
            position: Position::first_of(kv.mod_revision),
            metadata: Metadata {
                create_revision: kv.create_revision,
                version: kv.version,
                lease: kv.lease,
            },
            value_bytes: kv.value.len() as u64,
            is_recreated: false,
        };
        self.state.keys += 1;
        self.store(&kv.key, record, kv.value.clone());
        Ok(())
    }

    fn check_lengths(&self, key: &[u8], value: &[u8]) -> Result<()> {
        if key.len() > KEY_BYTES_MAX {
            return Err(torc_txn::Error::KeyTooLong { bytes: key.len() }.into());
        }
        Ok(self.tx.check_value(value.len())?)
    }

    /// Deletes a key that exists, and has this record. The record stays as a tombstone until the sweep passes it.
    pub(crate) async fn delete(&mut self, key: &Bytes, old: KeyRecord) -> Result<()> {
        self.move_to_lease(key, old.metadata.lease, NO_LEASE).await?;
        let record = KeyRecord {
            position: self.next_position(),
            metadata: Metadata {
                version: 0,
                lease: NO_LEASE,
                ..old.metadata
            },
            value_bytes: 0,
            ..old
        };
        self.state.keys = self.state.keys.saturating_sub(1);
        self.write(key, record, Bytes::new(), Some(old));
        self.tx.work(4).await;
        Ok(())
    }

    async fn move_to_lease(&self, key: &[u8], old: i64, new: i64) -> Result<()> {
        if old != new && old != NO_LEASE && !active(Mutant::KeyStaysAttached) {
            leases::detach(self.tx, old, key).await?;
        }
        if old != new && new != NO_LEASE {
            leases::attach(self.tx, new, key).await?;
        }
        Ok(())
    }

    fn next_position(&mut self) -> Position {
        if self.changes == 0 {
            self.state.revision += i64::from(self.ahead.is_none());
            // The bucket's own revisions bound these, which is what lets `open` go on above all that were lost.
            self.tx.revision();
            self.tx.signal_own();
        }
        self.changes += 1;
        if let Some(ahead) = &mut self.ahead {
            return std::mem::replace(ahead, ahead.successor());
        }
        Position {
            revision: self.state.revision,
            index: self.changes - 1,
        }
    }

    fn write(&mut self, key: &Bytes, record: KeyRecord, value: Bytes, replaced: Option<KeyRecord>) {
        let tx = self.tx;
        let metadata = record.metadata;
        let event = EventRecord {
            time_ms: tx.context().time_ms,
            is_deletion: metadata.is_deleted(),
            previous: replaced.map(|old| old.position),
            previous_value_bytes: replaced.map_or(0, |old| old.value_bytes),
            key: key.clone(),
        };
        tx.put(names::event(record.position), event.encode());
        self.store(key, record, value);
    }

    fn store(&mut self, key: &[u8], record: KeyRecord, value: Bytes) {
        let metadata = record.metadata;
        self.state.bytes += (key.len() + value.len()) as u64;
        let name = names::key(key);
        if !metadata.is_deleted() {
            self.tx.memo::<Gaps>().split_at(&name);
        }
        self.tx.put(name, record.encode());
        (self.tx).put(
            names::version(key, record.position),
            Version { metadata, value }.encode(),
        );
    }
}

/// True if any key has a record. Without the state, which a salvage may have lost, revisions would be given out again.
async fn has_keys(tx: &Tx) -> bool {
    Walk::under(names::KEYS, 1).next(tx).await.is_some()
}

/// The key as its last change has left it.
pub(crate) fn latest(key: Bytes, record: KeyRecord) -> Option<Found> {
    (!record.metadata.is_deleted()).then_some(Found {
        key,
        position: record.position,
        metadata: record.metadata,
        value_bytes: record.value_bytes,
        value: None,
    })
}
