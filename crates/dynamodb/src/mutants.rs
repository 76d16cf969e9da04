//! Planted bugs for the simulator to catch. Without the feature `mutants` they are not compiled.

torc_txn::planted_bugs! {
    [GENERAL]
    /// A first attempt runs without checking whether a later attempt has stored a reply.
    FirstAttemptUnchecked: Run("tables"),
    /// A retry that fails its condition stores no reply.
    FailedRetryUnstored: Run("tables"),
    /// A transaction runs again under the same `ClientRequestToken`.
    TokenIgnored: Run("tables"),
    /// An index keeps the entry under an item's old keys.
    OldEntryKept: Run("tables"),
    /// A backfill skips the item that its cursor names.
    BackfillSkipsItem: Run("tables"),
    /// Writes ignore an index that is backfilling.
    BackfillingIndexIgnored: Run("tables"),
    /// A follower may answer a read with `ConsistentRead`.
    ConsistentReadStale: Run("tables"),
    /// A transaction is applied although a `ConditionCheck` fails.
    FailedCheckIgnored: Run("tables"),
    /// The next table gets the number of a dropped one whose items are still there.
    DroppedItemsKept: Run("tables"),

    [OF_SPLIT_BUCKETS]
    /// The delivery of a queued index entry writes it under a name that does not match the item's current keys.
    DeliveryIgnoresKeys: Run("split-tables"),
    /// A Raft group's background work is not told of the background tasks and expiry records that cross-group
    /// transactions write.
    AdoptedUnheard: Run("split-tables"),
    /// A group reports its backfill as done while some of the backfill's entries are still queued.
    ActiveBeforeDelivery: Run("split-tables"),
    /// A background task ends as soon as one group has done its part.
    FirstShareEndsChore: Run("split-tables"),
    /// A stream's shard stays open after its group was split.
    ShardStaysOpen: Run("split-tables"),

    [OF_RESCUES]
    /// After a rescue (the forced restart of a group that lost its majority), every group resumes a background task
    /// from another group's cursor.
    RescueKeepsCursors: Run("split-tables-rescue"),
    /// The repair after a rescue writes no entries of global indexes.
    RepairAddsNoEntries: Run("split-tables-rescue"),
    /// A repair leaves the entries whose items the rescue has lost.
    RepairKeepsOldEntries: Run("split-tables-rescue"),
    /// A repair leaves the records of tables that are gone.
    RepairKeepsOrphans: UnitTest,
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
