//! Optimistic concurrency without state for each client. A key that exists shows its revision. For a key that is
//! absent, the leader knows when it last deleted a key with a similar hash. In doubt a key counts as changed.

use crate::error::Result;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

/// 128 KiB for a bucket in which keys are deleted.
const CLASSES: usize = 1 << 14;

/// The revisions at which keys were last deleted.
#[derive(Default)]
pub(crate) struct Deletions {
    /// Any key may have been deleted up to this revision: by an earlier leader, or by a flush.
    pub any: u64,
    classes: Vec<u64>,
}

impl Deletions {
    pub(crate) fn note(&mut self, hash: u64, revision: u64) {
        self.classes.resize(CLASSES, 0);
        self.classes[hash as usize % CLASSES] = revision;
    }

    fn last(&self, hash: u64) -> u64 {
        self.classes
            .get(hash as usize % CLASSES)
            .map_or(self.any, |&last| last.max(self.any))
    }
}

impl Tx {
    /// True if the key has certainly not changed since the bucket was at `revision`.
    pub async fn is_unchanged(&self, key: &[u8], revision: u64) -> Result<bool> {
        let head = self.head(key).await?;
        let state = self.state();
        let changed = match head {
            Some(head) => head.renewal.unwrap_or(head.revision),
            None if active(Mutant::WatchMissesDeletion) => 0,
            None => state.deletions.last(state.root.hash(key)),
        };
        // A rescue or a restore may have lost what the client has read.
        Ok((changed.max(state.revision_min())..=state.root.revision).contains(&revision))
    }
}
