//! `WATCH`: optimistic concurrency without state for each client. A key that exists shows its revision. For a key that
//! is absent, the leader knows when it last deleted a key with a similar hash. In doubt a key counts as changed.

use crate::model::error::Result;
use crate::model::slots::slot_of;
use crate::mutants::{Mutant, active};
use crate::tx::Tx;

impl Tx {
    /// True if the key has certainly not changed since its group was at `revision`. The job must
    /// [declare](crate::Language::declare) the key: a transaction learns of no other key's deletion.
    pub async fn is_unchanged(&self, key: &[u8], revision: u64) -> Result<bool> {
        let head = self.without_touch(self.head(key)).await?;
        let state = self.state();
        let grant = state.scope.held_locks().and_then(|locks| locks.grant_of(slot_of(key)));
        let changed = match head {
            // The keys of a standby have the revisions of its source, which may be below its own.
            _ if state.root.role.is_following() => grant.map_or(state.root.revision, |grant| grant.revision),
            Some(head) => head.last_write(),
            None if active(Mutant::WatchMissesDeletion) => 0,
            None => {
                let class = state.root.class(key);
                (state.deletions.last(class)).max(grant.map_or(0, |grant| grant.last_deletion(class)))
            }
        };
        // A restore, or the refounding of a group that has lost its majority, may have lost what the client has read.
        let revision_min = grant.map_or(state.revision_min(), |grant| grant.revision_min);
        Ok((changed.max(revision_min)..=state.root.revision).contains(&revision))
    }

    /// A revision below those of all later changes of a key that was just read.
    pub fn revision_for(&self, key: &[u8]) -> u64 {
        let state = self.state();
        // A transaction that writes raises all its groups to its own revision.
        let locks = state.scope.held_locks().filter(|locks| !locks.is_exclusive());
        let grant = locks.and_then(|locks| locks.grant_of(slot_of(key)));
        grant.map_or(state.root.revision, |grant| grant.revision)
    }
}
