//! What the leader of a split bucket's group keeps in memory: its slots, its locks and its prepared transactions.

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
    /// See [`Tx::set_behind`](crate::Tx::set_behind).
    pub is_behind: bool,
    /// See [`Database::set_replicated`](crate::Database::set_replicated).
    pub is_replicated: bool,
    /// The copy of slots to a new group, while a split is under way.
    pub copy: Option<OutgoingCopy>,
    pub rebuild: Rebuild,
    pub lowest_timed_key: Option<Name>,
    /// The sweep has deleted the orphaned range up to this name.
    pub orphaned_from: Name,
    /// The size of the orphaned range, if there is one and this leader knows its size.
    pub orphaned_range: Option<OrphanedRange>,
}

/// The size of an *orphaned range*: records that are yet to be deleted, of slots that have moved to another group.
#[derive(Clone, Copy)]
pub(crate) struct OrphanedRange {
    pub bytes: u64,
    /// The group's count of flushes when the size was taken. After the next flush the records no longer count.
    pub flushes: u64,
}

/// How far a restored group has come in rebuilding its key count and its expiry index. A new leader starts over.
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

    /// Gives up the slots from `end` on, and retains no copy of them.
    pub(crate) fn narrow(&mut self, end: u16) {
        self.stored.slots.end = end;
        self.copy = None;
        self.begin_deleting(None);
    }

    /// Has the sweep scan all records, and delete those of slots that the group neither owns nor retains.
    pub(crate) fn begin_deleting(&mut self, orphaned_range: Option<OrphanedRange>) {
        self.orphaned_range = orphaned_range;
        self.stored.has_orphaned_range = true;
        self.orphaned_from = Name::new();
    }

    /// True if this is its bucket's only group, and no transaction or split has a lock here.
    pub(crate) fn is_alone(&self) -> bool {
        self.slots() == SlotRange::ALL && self.locks.len() == 0
    }

    /// True if a writer may have locked all of the group's slots. Only the first and the last are checked.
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
