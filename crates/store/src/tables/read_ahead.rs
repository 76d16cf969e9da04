//! Read-ahead for clients' pipelines. The node's thread works through a pipeline's keys from the front, and a helper
//! thread looks them up in the tables from the back. Neither waits for the other: what the helper has not found in
//! time, the node's thread looks up itself.
//!
//! The helper reads only tables, and its results are valid only until the tables change. A commit can't make a result
//! stale, since the node's thread asks the memtables first, as for any load.

use std::sync::{Arc, Mutex};

use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::outline::Depth;
use twox_hash::XxHash3_64;

use crate::base::lock::lock;
use crate::disk::page_cache::Wait;
use crate::tables::trees::Tables;

/// The number of slots for results, to which keys are assigned by their hashes. A slot holds a record of up to
/// 16 KiB, since the helper reads no longer ones.
const SLOTS: usize = 256;

#[derive(Default)]
enum Slot {
    #[default]
    Empty,
    /// One of the two threads has claimed the key that has this hash.
    Taken(u64),
    /// The helper's result. It is valid while [`Tables::changes`] still equals `changes`.
    Found {
        key: RecordKey,
        changes: u64,
        record: Option<Arc<Record>>,
    },
}

pub(crate) struct ReadAhead {
    slots: Box<[Mutex<Slot>]>,
}

impl Default for ReadAhead {
    fn default() -> Self {
        Self {
            slots: (0..SLOTS).map(|_| Mutex::default()).collect(),
        }
    }
}

impl ReadAhead {
    /// Looks the keys up, on the helper's thread. A look-up that would wait for the disk gives no result, but starts
    /// the read of its block. An outline is no result either, since a later get may take what is found here.
    pub(crate) fn look_up(&self, keys: &[RecordKey], depth: Depth, tables: &Tables) {
        for key in keys.iter().rev().filter(|key| self.claim(key)) {
            let changes = tables.changes();
            let Ok((stored, Depth::Whole)) = tables.get_to(depth, key.as_bytes(), Wait::Never) else {
                continue;
            };
            if let Ok(record) = stored.map(|stored| codec::read(&stored)).transpose() {
                let (slot, _) = self.slot(key);
                let key = key.clone();
                let record = record.map(Arc::new);
                *lock(slot) = Slot::Found { key, changes, record };
            }
        }
    }

    /// Prefetches the blocks of the keys that the helper has not reached, so that the disk reads them all at once.
    pub(crate) fn fetch(&self, keys: &[RecordKey], tables: &Tables) {
        for key in keys.iter().filter(|key| self.claim(key)) {
            tables.fetch(key.as_bytes());
        }
    }

    /// Takes the helper's result for a key, if it has a valid one. From now on the helper skips the key.
    pub(crate) fn take(&self, wanted: &RecordKey, tables: &Tables) -> Option<Option<Arc<Record>>> {
        let (slot, hash) = self.slot(wanted);
        let before = std::mem::replace(&mut *lock(slot), Slot::Taken(hash));
        match before {
            Slot::Found { key, changes, record } if key == *wanted && changes == tables.changes() => Some(record),
            Slot::Found { .. } | Slot::Taken(_) | Slot::Empty => None,
        }
    }

    /// Claims a key for the calling thread. False if it has been claimed already.
    fn claim(&self, wanted: &RecordKey) -> bool {
        let (slot, hash) = self.slot(wanted);
        let mut slot = lock(slot);
        let is_taken = match &*slot {
            Slot::Empty => false,
            Slot::Taken(taken) => *taken == hash,
            Slot::Found { key, .. } => key == wanted,
        };
        if !is_taken {
            *slot = Slot::Taken(hash);
        }
        !is_taken
    }

    fn slot(&self, key: &RecordKey) -> (&Mutex<Slot>, u64) {
        let hash = XxHash3_64::oneshot(key.as_bytes());
        (&self.slots[hash as usize % SLOTS], hash)
    }
}
