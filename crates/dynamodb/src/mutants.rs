//! Planted bugs for the simulator to catch, as in the core. Without the feature `mutants` they are not compiled.

/// One planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// A first attempt runs without a look for the reply to a later one.
    FirstAttemptUnchecked,
    /// A retry that fails its condition stores no reply.
    FailedRetryUnstored,
    /// A transaction runs again under the same `ClientRequestToken`.
    TokenIgnored,
    /// An index keeps the entry under an item's old keys.
    OldEntryKept,
    /// A backfill goes on behind the item that its cursor names.
    BackfillSkipsItem,
    /// Writes ignore an index that is backfilling.
    BackfillingIndexIgnored,
    /// A follower may answer a read with `ConsistentRead`.
    ConsistentReadStale,
    /// A transaction is applied although a `ConditionCheck` fails.
    FailedCheckIgnored,
    /// The next table gets the number of a dropped one whose items are still there.
    DroppedItemsKept,
    /// A delivery writes an item's entry under a name that its keys no longer give.
    DeliveryIgnoresKeys,
    /// A group's sweep does not hear of the chores and expiries that transactions bring.
    AdoptedUnheard,
    /// A group reports its backfill while entries of that are queued.
    ActiveBeforeDelivery,
    /// A chore ends when one group has done its share.
    FirstShareEndsChore,
    /// A shard goes on after its group was split.
    ShardStaysOpen,
    /// After a rescue every group goes on with a chore from another group's cursor.
    RescueKeepsCursors,
    /// A repair writes no entries of global indexes.
    RepairAddsNoEntries,
    /// A repair leaves the entries whose items the rescue has lost.
    RepairKeepsOldEntries,
    /// A repair leaves the records of tables that are gone.
    RepairKeepsOrphans,
}

impl Mutant {
    pub const ALL: &[Self] = &[
        Self::FirstAttemptUnchecked,
        Self::FailedRetryUnstored,
        Self::TokenIgnored,
        Self::OldEntryKept,
        Self::BackfillSkipsItem,
        Self::BackfillingIndexIgnored,
        Self::ConsistentReadStale,
        Self::FailedCheckIgnored,
        Self::DroppedItemsKept,
    ];
    pub const OF_SPLIT_POOL: &[Self] = &[
        Self::DeliveryIgnoresKeys,
        Self::AdoptedUnheard,
        Self::ActiveBeforeDelivery,
        Self::FirstShareEndsChore,
        Self::ShardStaysOpen,
    ];
    pub const OF_RESCUES: &[Self] = &[
        Self::RescueKeepsCursors,
        Self::RepairAddsNoEntries,
        Self::RepairKeepsOldEntries,
        Self::RepairKeepsOrphans,
    ];
}

#[cfg(feature = "mutants")]
thread_local! {
    /// The bug that is turned on for this thread.
    pub static ACTIVE: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

#[cfg(feature = "mutants")]
pub(crate) fn active(mutant: Mutant) -> bool {
    ACTIVE.get() == Some(mutant)
}

#[cfg(not(feature = "mutants"))]
pub(crate) const fn active(_: Mutant) -> bool {
    false
}
