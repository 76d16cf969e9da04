//! Records pinned in memory by writes in flight: loaded once, changed by each write in turn, and held until the last
//! commit that touches them is answered. A write therefore never works on a state that another has already replaced.

use std::sync::Arc;

use smallvec::SmallVec;

pub(crate) use crate::base::id::CommitId;
use crate::base::map::{FastMap, tighten};
use crate::model::causality::Record;
use crate::model::key::RecordKey;

/// Identifies a *job*: a read or write at the local replica that waits for the store.
pub(crate) type JobId = u64;

/// What is known of a held record.
#[derive(Clone, Default, Debug)]
pub(crate) enum Current {
    /// Being read from the store.
    #[default]
    Loading,
    /// The latest state, durable or not.
    Known(Option<Arc<Record>>),
    /// The stored record is damaged: unknown, not absent.
    Damaged,
    /// The store could not read it; a retry may succeed.
    Unreadable,
}

#[derive(Default, Debug)]
pub(crate) struct Held {
    /// The latest state.
    pub current: Current,
    /// What the record added to its Merkle tree when it was loaded, if that was cheap to compute.
    pub loaded_hash: Option<u128>,
    /// Jobs that rely on the entry.
    pub users: u32,
    /// The last commit that wrote the record; 0 if none did since it is held.
    pub last_commit: CommitId,
    /// Writes that wait for the record to be loaded.
    pub waiting: SmallVec<JobId, 1>,
}

#[derive(Debug, Default)]
pub(crate) struct HeldRecords {
    held: FastMap<RecordKey, Held>,
}

impl HeldRecords {
    #[must_use]
    pub(crate) fn find(&self, key: &RecordKey) -> Option<&Held> {
        self.held.get(key)
    }

    pub(crate) fn find_mut(&mut self, key: &RecordKey) -> Option<&mut Held> {
        self.held.get_mut(key)
    }

    /// Holds a record for one more job. If that is its only user, the record must be loaded.
    pub(crate) fn hold(&mut self, key: &RecordKey) -> &mut Held {
        let held = self.held.entry(key.clone()).or_default();
        held.users += 1;
        held
    }

    /// Holds for one more job a record that a commit has just removed.
    pub(crate) fn hold_removed(&mut self, key: &RecordKey, commit: CommitId) {
        let held = self.held.entry(key.clone()).or_default();
        held.users += 1;
        held.current = Current::Known(None);
        held.loaded_hash = None;
        held.last_commit = commit;
    }

    /// Releases one job's hold; the last one drops the record.
    pub(crate) fn release(&mut self, key: &RecordKey) {
        // Most records have one user, so this mostly takes a single look-up.
        if let Some((key, mut held)) = self.held.remove_entry(key)
            && held.users > 1
        {
            held.users -= 1;
            self.held.insert(key, held);
        }
    }

    /// Shrinks the map after a burst, with [`tighten`].
    pub(crate) fn tighten(&mut self) {
        tighten(&mut self.held);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&RecordKey, &Held)> {
        self.held.iter()
    }

    /// How many records are held.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.held.len()
    }
}
