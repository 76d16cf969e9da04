//! Planted bugs for the simulator to catch, as in the core. Without the feature `mutants` they are not compiled.

/// One planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// A call runs again once a later call has replaced its answer.
    ForgottenRunsAgain,
    /// An earlier token frees or renews a lock.
    OldTokenUnlocks,
    /// An owner who locks again gets its old token.
    SameTokenAgain,
    /// The check of a watched key misses that it was deleted.
    WatchMissesDeletion,
    /// A new leader tells a node that no key has changed since an earlier leader's cursor.
    LostCursorUnnoticed,
    /// The feed lacks what reads and the sweep delete.
    FeedLacksExpiry,
    /// Old records of the feed are deleted, and cursors before them stay valid.
    FeedFloorStays,
    /// A page of the feed that is cut short is taken for the last one.
    FeedPageSkipsRest,
    /// A watch that resumes within a pipeline gets its earlier changes again.
    WatchRepeatsEntries,
    /// A backup has only its pages, without the feed of the time that they took.
    BackupEndsAtFirstMark,
    /// A restore's batch is written again after later ones.
    LateLoadApplies,
    /// A sorted set finds a member that was trimmed, until that is swept.
    TrimmedMemberFound,
    /// The sweep removes a trimmed member that was added again.
    ReaddedMemberSwept,
    /// A trim gets one piece of the sweep, however much is left.
    TrimSweptOnce,
    /// A call that was sent on to another group can still run in the first.
    RedirectUnstored,
    /// A group sends a repeated call on to its slot's new group, although it has its answer.
    MovedBeforeAnswer,
    /// A coordinator that waits for a slot keeps its locks on higher ones.
    WaitsInAnyOrder,
    /// A job that has lacked a slot keeps its locks while it asks for them again.
    WaitsInHeldGroup,
    /// A leader confirms a reader's lock without asking its followers.
    ConfirmsAlone,
    /// A primary participant commits a transaction whose lock it has lost.
    DecideWithoutLock,
    /// A mark has a revision that all groups have passed, and not one above all.
    MarkWithoutLocks,
    /// A group hands its slots over before that is committed.
    HandedBeforeCommit,
    /// A group tells a coordinator that slots have left before that is committed.
    MovedBeforeCommit,
    /// A job within one group writes a slot that a transaction has locked.
    WritePassesLock,
    /// A job within one group reads a slot that a transaction has locked exclusively.
    ReadPassesLock,
    /// The expiry sweep deletes a key that a transaction has locked.
    SweepPassesLock,
    /// A transaction's revision follows that of its first group alone.
    OwnRevisionOnly,
    /// A lock that was lost and granted again is taken for the first one.
    TicketUnchecked,
    /// A group prepares a transaction whose lock it has lost.
    PrepareWithoutLock,
    /// A group says that it is prepared before that is committed.
    YesBeforeCommit,
    /// A new leader does not lock the slots of prepared transactions.
    PreparedNotRelocked,
    /// A transaction that only reads trusts its locks.
    ReaderUnconfirmed,
    /// A decision is told before it is committed.
    ToldBeforeCommit,
    /// A primary participant resends an old decision, although no majority may have it.
    TellsUnconfirmed,
    /// A group that a transaction has only read keeps its revision.
    RevisionNotRaised,
    /// A decision is forgotten though some group has not applied it.
    DecisionDroppedEarly,
    /// A group says that it has applied a transaction before that is committed.
    AppliedBeforeCommit,
    /// A prepared group waits for the coordinator for ever.
    NeverAsks,
    /// A transaction that is still undecided counts as aborted.
    RunningIsAborted,
    /// A deposed leader says that a transaction is aborted.
    AbortUnconfirmed,
    /// A prepared lock expires like any other.
    PreparedLapses,
    /// A transaction stores expiries in the time of another group.
    TimeUntranslated,
    /// The feed is handed on past a transaction that has yet to be applied.
    ClosedIgnoresLocks,
    /// A group forgets that it has raised its revision for a reader.
    CloseUnlogged,
    /// A checkpoint holds for a revision that one group had reached before all had closed it.
    CheckpointTooEarly,
    /// A reader of the feed does not notice that a group has split.
    ChildSkipped,
    /// Slots are handed over while a transaction has locked them.
    SplitIgnoresLocks,
    /// A split's copy lacks what was written behind its cursor.
    SplitMissesWrites,
    /// The revisions of a new group begin at 0.
    ChildCountsAnew,
    /// A new group judges the expiries that it has got by its own time.
    ChildKeepsOwnTime,
    /// A second attempt at a split leaves the records of the first.
    OldCopyKept,
    /// A piece of an earlier attempt at a split is stored.
    LatePieceTaken,
    /// A transaction is dated by its coordinator's clock alone.
    OwnDateOnly,
    /// A group's changes may have earlier dates than a transaction that it has applied.
    DateNotRaised,
    /// A transaction that writes no key has the revision of the change before it.
    NoRevisionWithoutKeys,
    /// A job that waits for an element stays in its group when its slot has left.
    WaiterStays,
    /// A page of a scan goes on past its group's last slot.
    ScanPassesGroup,
    /// A rescued group that has missed a split deletes the records that its child lacks.
    RescueDropsSlots,
    /// A parent deletes its copy as soon as the new group serves.
    CopyDroppedEarly,
    /// A group in which a flushing transaction writes nothing keeps its keys.
    FlushSkipsGroup,
    /// A split goes on with the records that it has copied before a flush.
    CopyOutlastsFlush,
    /// A flush leaves the cursors of trackers valid.
    FlushUntracked,
    /// A restored group keeps the names that the original gave its heads.
    RestoreKeepsSalt,
    /// A restored group keeps the records that a flush has deleted.
    RestoreCountsFlushed,
    /// The groups serve again after a rescue, each with the shared records that it has.
    SharedUnreconciled,
    /// After a rescue all groups get the shared records of the first, although others have newer ones.
    FirstGroupIsSource,
    /// After a rescue all groups lose the shared records that one incomplete survivor lacks.
    OneSourceOnly,
    /// A transaction that was prepared before a rescue lets the group serve again.
    OldTransactionAligns,
    /// A group that replaces a forgotten one serves without being reconciled.
    ResumedServesAtOnce,
    /// A command with keys in several groups runs side by side with its neighbours in a pipeline.
    BarrierPassed,
}

impl Mutant {
    pub const ALL: [Self; 11] = [
        Self::ForgottenRunsAgain,
        Self::OldTokenUnlocks,
        Self::SameTokenAgain,
        Self::WatchMissesDeletion,
        Self::LostCursorUnnoticed,
        Self::FeedLacksExpiry,
        Self::FeedFloorStays,
        Self::FeedPageSkipsRest,
        Self::WatchRepeatsEntries,
        Self::BackupEndsAtFirstMark,
        Self::LateLoadApplies,
    ];
    /// One scenario of the simulator catches these.
    pub const OF_TRIMS: [Self; 3] = [Self::TrimmedMemberFound, Self::ReaddedMemberSwept, Self::TrimSweptOnce];
    /// Bugs that need a rare order of events are not listed here, but staged in `src/tests/`.
    pub const OF_SPLIT_BUCKETS: [Self; 42] = [
        Self::MovedBeforeAnswer,
        Self::DecideWithoutLock,
        Self::MarkWithoutLocks,
        Self::HandedBeforeCommit,
        Self::WritePassesLock,
        Self::ReadPassesLock,
        Self::SweepPassesLock,
        Self::OwnRevisionOnly,
        Self::YesBeforeCommit,
        Self::PreparedNotRelocked,
        Self::ToldBeforeCommit,
        Self::TellsUnconfirmed,
        Self::RevisionNotRaised,
        Self::DecisionDroppedEarly,
        Self::AppliedBeforeCommit,
        Self::NeverAsks,
        Self::RunningIsAborted,
        Self::PreparedLapses,
        Self::TimeUntranslated,
        Self::ClosedIgnoresLocks,
        Self::CloseUnlogged,
        Self::CheckpointTooEarly,
        Self::ChildSkipped,
        Self::SplitIgnoresLocks,
        Self::SplitMissesWrites,
        Self::ChildCountsAnew,
        Self::ChildKeepsOwnTime,
        Self::OldCopyKept,
        Self::OwnDateOnly,
        Self::DateNotRaised,
        Self::NoRevisionWithoutKeys,
        Self::WaiterStays,
        Self::ScanPassesGroup,
        Self::RescueDropsSlots,
        Self::CopyDroppedEarly,
        Self::FlushSkipsGroup,
        Self::CopyOutlastsFlush,
        Self::FlushUntracked,
        Self::RestoreKeepsSalt,
        Self::RestoreCountsFlushed,
        Self::SharedUnreconciled,
        Self::BarrierPassed,
    ];
}

#[cfg(any(test, feature = "mutants"))]
thread_local! {
    /// The bug that is turned on for this thread.
    pub static ACTIVE: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// True if this bug is turned on.
#[cfg(any(test, feature = "mutants"))]
pub fn active(mutant: Mutant) -> bool {
    ACTIVE.get() == Some(mutant)
}

#[cfg(not(any(test, feature = "mutants")))]
#[inline]
pub const fn active(_: Mutant) -> bool {
    false
}
