//! Planted bugs for the simulator to catch. Without the feature `mutants` they are not compiled.

/// One planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// A first attempt runs without checking whether a later attempt has stored a reply.
    FirstAttemptUnchecked,
    /// A retry that fails its condition stores no reply.
    FailedRetryUnstored,
    /// A transaction runs again under the same `ClientRequestToken`.
    TokenIgnored,
    /// An index keeps the entry under an item's old keys.
    OldEntryKept,
    /// A backfill skips the item that its cursor names.
    BackfillSkipsItem,
    /// Writes ignore an index that is backfilling.
    BackfillingIndexIgnored,
    /// A follower may answer a read with `ConsistentRead`.
    ConsistentReadStale,
    /// A transaction is applied although a `ConditionCheck` fails.
    FailedCheckIgnored,
    /// The next table gets the number of a dropped one whose items are still there.
    DroppedItemsKept,
    /// The delivery of a queued index entry writes it under a name that does not match the item's current keys.
    DeliveryIgnoresKeys,
    /// A Raft group's background work is not told of the background tasks and expiry records that cross-group
    /// transactions write.
    AdoptedUnheard,
    /// A group reports its backfill as done while some of the backfill's entries are still queued.
    ActiveBeforeDelivery,
    /// A background task ends as soon as one group has done its part.
    FirstShareEndsChore,
    /// A stream's shard stays open after its group was split.
    ShardStaysOpen,
    /// After a rescue (the forced restart of a group that lost its majority), every group resumes a background task
    /// from another group's cursor.
    RescueKeepsCursors,
    /// The repair after a rescue writes no entries of global indexes.
    RepairAddsNoEntries,
    /// A repair leaves the entries whose items the rescue has lost.
    RepairKeepsOldEntries,
    /// A repair leaves the records of tables that are gone.
    RepairKeepsOrphans,
}

impl Mutant {
    /// The bugs that need no split bucket.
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
    /// The bugs that need a bucket that is split over several groups.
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
