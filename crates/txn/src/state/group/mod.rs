//! What the leader of a split bucket's group knows beside the root: its slots, locks and ledger. The group's own record
//! says which slots it has. The cluster's map follows that, and overrules it only after a rescue has lost entries.

pub(crate) mod claims;
pub(crate) mod locks;
pub(crate) mod outgoing_copy;
pub(crate) mod prepared;
pub(crate) mod record;
pub(crate) mod recovery_action;

use crate::model::names::Name;
use crate::model::slots::SlotRange;
use crate::protocol::locks::LockMode;
use crate::state::group::locks::LockTable;
use crate::state::group::outgoing_copy::OutgoingCopy;
use crate::state::group::prepared::PreparedTransactions;
use crate::state::group::record::GroupRecord;
use crate::state::group::recovery_action::RecoveryAction;

#[derive(Default)]
pub(crate) struct Group {
    pub stored: GroupRecord,
    pub locks: LockTable,
    pub prepared_txns: PreparedTransactions,
    pub recovery_actions: Vec<RecoveryAction>,
    /// See [`Tx::set_behind`].
    pub is_behind: bool,
    /// See [`Database::set_replicated`](crate::database::Database::set_replicated).
    pub is_replicated: bool,
    /// The slots that it copies to a new group.
    pub copy: Option<OutgoingCopy>,
    pub rebuild: Rebuild,
    pub lowest_timed_key: Option<Name>,
    /// No leftover lies below this name.
    pub orphaned_from: Name,
    /// While it has leftovers: their size, if this leader knows it.
    pub orphaned_range: Option<OrphanedRange>,
}

/// The size of the records that are yet to be deleted, of slots that have left.
#[derive(Clone, Copy)]
pub(crate) struct OrphanedRange {
    pub bytes: u64,
    /// How many flushes the group has had. After the next one the records count no longer.
    pub flushes: u64,
}

/// How far a restored group has come with its records. A new leader begins at the start.
#[derive(Clone, Default)]
pub(crate) struct Rebuild {
    pub from: Name,
    pub keys: u64,
}

impl Group {
    #[inline]
    pub(crate) fn slots(&self) -> SlotRange {
        self.stored.slots
    }

    /// Gives up the slots from `end` on, and keeps no copy of them.
    pub(crate) fn narrow(&mut self, end: u16) {
        (self.stored.slots.end, self.copy) = (end, None);
        self.begin_deleting(None);
    }

    /// The sweep is to go through all records, and delete those of slots that the group neither has nor keeps.
    pub(crate) fn begin_deleting(&mut self, orphaned_range: Option<OrphanedRange>) {
        self.orphaned_range = orphaned_range;
        (self.stored.has_orphaned_range, self.orphaned_from) = (true, Name::new());
    }

    /// True if it is its bucket's only group, and no transaction or split has a lock there.
    pub(crate) fn is_alone(&self) -> bool {
        self.slots() == SlotRange::ALL && self.locks.len() == 0
    }

    /// True if a writer may have locked all its slots.
    pub(crate) fn is_all_locked(&self) -> bool {
        let ends = [self.slots().first, self.slots().end.saturating_sub(1)];
        ends.iter().all(|slot| self.locks.bars(*slot, LockMode::Shared))
    }

    pub(crate) fn retains(&self, slot: u16) -> bool {
        self.stored
            .recovery
            .retained
            .iter()
            .any(|retained| retained.slots.contains(slot))
    }
}
