//! Planted bugs for the simulator to catch, as in the core. Without the feature `mutants` they are not compiled.

#[macro_use]
mod table;

#[doc(hidden)]
pub use table::Hunter;

planted_bugs! {
    [GENERAL]
    /// A call runs again once a later call has replaced its answer.
    ForgottenRunsAgain: Run("consistent"),
    /// An earlier token frees or renews a lock.
    OldTokenUnlocks: Run("consistent"),
    /// An owner who locks again gets its old token.
    SameTokenAgain: Run("consistent"),
    /// The check of a watched key misses that it was deleted.
    WatchMissesDeletion: Run("consistent"),
    /// A new leader tells a node that no key has changed since an earlier leader's cursor.
    LostCursorUnnoticed: Run("consistent"),
    /// The feed lacks what reads and the sweep delete.
    FeedLacksExpiry: Run("consistent"),
    /// Old records of the feed are deleted, and cursors before them stay valid.
    FeedFloorStays: Run("consistent"),
    /// A page of the feed that is cut short is taken for the last one.
    FeedPageSkipsRest: Run("consistent"),
    /// A watch that resumes within a pipeline gets its earlier changes again.
    WatchRepeatsEntries: Run("consistent"),
    /// A backup has only its pages, without the feed of the time that they took.
    BackupEndsAtFirstMark: Run("consistent"),
    /// A copy takes a page that lacks lost records for whole.
    LossUnreported: Scenario("losses::a_lost_record_is_transferred"),
    /// Watchers can read what only a backup has kept in the feed.
    BackupOpensHistory: Scenario("watches::a_backup_lets_watchers_read_no_more_than_before"),
    /// A restore's batch is written again after later ones.
    LateLoadApplies: Run("consistent"),
    /// The front of a long string enters the leader's record table as the whole record.
    FrontTakenForRecord: Scenario("outlines::a_new_leader_tells_the_ttl_and_then_the_value"),

    [OF_TRIMS]
    /// A sorted set finds a member that was trimmed, until that is swept.
    TrimmedMemberFound: Scenario("trims::a_trim_outlasts_a_split_and_a_leader"),
    /// The sweep removes a trimmed member that was added again.
    ReaddedMemberSwept: Scenario("trims::a_trim_outlasts_a_split_and_a_leader"),
    /// A trim gets one step of the sweep, however much is left.
    TrimSweptOnce: Scenario("trims::a_trim_outlasts_a_split_and_a_leader"),
    /// An error that a task of the sweep returns is not recorded.
    SweepErrorUnreported: UnitTest,
    /// A task that has aborted the sweep runs again before the tasks behind it.
    AbortedTaskHoldsUpOthers: UnitTest,

    [OF_SPLIT_BUCKETS]
    /// A group sends a repeated call on to its slot's new group, although it has its answer.
    MovedBeforeAnswer: Run("split"),
    /// A primary participant commits a transaction whose lock it has lost.
    DecideWithoutLock: Run("split"),
    /// A mark has a revision that all groups have passed, and not one above all.
    MarkWithoutLocks: Run("split"),
    /// A group hands its slots over before that is committed.
    HandedBeforeCommit: Run("split"),
    /// A job within one group writes a slot that a transaction has locked.
    WritePassesLock: Run("split"),
    /// A job within one group reads a slot that a transaction has locked exclusively.
    ReadPassesLock: Run("split"),
    /// The expiry sweep deletes a key that a transaction has locked.
    SweepPassesLock: Run("split"),
    /// A transaction's revision follows that of its first group alone.
    OwnRevisionOnly: Run("split"),
    /// A group says that it is prepared before that is committed.
    YesBeforeCommit: Run("split"),
    /// A new leader does not lock the slots of prepared transactions.
    PreparedNotRelocked: Run("split"),
    /// A decision is told before it is committed.
    ToldBeforeCommit: Run("split"),
    /// A primary participant resends an old decision, although no majority may have it.
    TellsUnconfirmed: Run("split"),
    /// A group that a transaction has only read keeps its revision.
    RevisionNotRaised: Run("split"),
    /// A decision is forgotten though some group has not applied it.
    DecisionDroppedEarly: Run("split"),
    /// A group says that it has applied a transaction before that is committed.
    AppliedBeforeCommit: Run("split"),
    /// A prepared group waits for the coordinator for ever.
    NeverAsks: Run("split"),
    /// A transaction that is still undecided counts as aborted.
    RunningIsAborted: Run("split"),
    /// A prepared lock expires like any other.
    PreparedLapses: Run("split"),
    /// A transaction stores expiries in the time of another group.
    TimeUntranslated: Run("split"),
    /// The feed is handed on past a transaction that has yet to be applied.
    ClosedIgnoresLocks: Run("split"),
    /// A group forgets that it has raised its revision for a reader.
    CloseUnlogged: Run("split"),
    /// A checkpoint holds for a revision that one group had reached before all had closed it.
    CheckpointTooEarly: Run("split"),
    /// A reader of the feed does not notice that a group has split.
    ChildSkipped: Run("split"),
    /// Slots are handed over while a transaction has locked them.
    SplitIgnoresLocks: Run("split"),
    /// A split's copy lacks what was written behind its cursor.
    SplitMissesWrites: Run("split"),
    /// The revisions of a new group begin at 0.
    ChildCountsAnew: Run("split"),
    /// A new group judges the expiries that it has got by its own time.
    ChildKeepsOwnTime: Run("split"),
    /// A second attempt at a split leaves the records of the first.
    OldCopyKept: Run("split"),
    /// A transaction is dated by its coordinator's clock alone.
    OwnDateOnly: Run("split"),
    /// A group's changes may have earlier dates than a transaction that it has applied.
    DateNotRaised: Run("split"),
    /// A transaction that writes no key has the revision of the change before it.
    NoRevisionWithoutKeys: Run("split-tables"),
    /// A job that waits for an element stays in its group when its slot has left.
    WaiterStays: Run("split"),
    /// A page of a scan goes on past its group's last slot.
    ScanPassesGroup: Run("split"),
    /// A rescued group that has missed a split deletes the records that its child lacks.
    RescueDropsSlots: Run("split-rescue"),
    /// A parent deletes its copy as soon as the new group serves.
    CopyDroppedEarly: Run("split-rescue"),
    /// A group in which a flushing transaction writes nothing keeps its keys.
    FlushSkipsGroup: Run("flushes"),
    /// A split goes on with the records that it has copied before a flush.
    CopyOutlastsFlush: Run("flushes"),
    /// A flush leaves the cursors of trackers valid.
    FlushUntracked: Run("flushes"),
    /// A restored group keeps the names that the original gave its heads.
    RestoreKeepsSalt: Run("flushes"),
    /// A restored group keeps the records that a flush has deleted.
    RestoreCountsFlushed: Run("flushes"),
    /// The groups serve again after a rescue, each with the shared records that it has.
    SharedUnreconciled: Run("split-tables-rescue"),
    /// A command with keys in several groups runs side by side with its neighbours in a pipeline.
    BarrierPassed: Run("pipelines"),

    // The bugs that need a rare order of events, which a unit test stages.
    [OF_RARE_ORDERS]
    /// A call that was sent on to another group can still run in the first.
    RedirectUnstored: UnitTest,
    /// A coordinator that waits for a slot keeps its locks on higher ones.
    WaitsInAnyOrder: UnitTest,
    /// A job that has lacked a slot keeps its locks while it asks for them again.
    WaitsInHeldGroup: UnitTest,
    /// A leader confirms a reader's lock without asking its followers.
    ConfirmsAlone: UnitTest,
    /// A group tells a coordinator that slots have left before that is committed.
    MovedBeforeCommit: UnitTest,
    /// A lock that was lost and granted again is taken for the first one.
    TicketUnchecked: UnitTest,
    /// A group prepares a transaction whose lock it has lost.
    PrepareWithoutLock: UnitTest,
    /// A transaction that only reads trusts its locks.
    ReaderUnconfirmed: UnitTest,
    /// A deposed leader says that a transaction is aborted.
    AbortUnconfirmed: UnitTest,
    /// A piece of an earlier attempt at a split is stored.
    LatePieceTaken: UnitTest,
    /// After a rescue all groups get the shared records of the first, although others have newer ones.
    FirstGroupIsSource: UnitTest,
    /// After a rescue all groups lose the shared records that one incomplete survivor lacks.
    OneSourceOnly: UnitTest,
    /// A transaction that was prepared before a rescue lets the group serve again.
    OldTransactionAligns: UnitTest,
    /// A group that replaces a forgotten one serves without being reconciled.
    ResumedServesAtOnce: UnitTest,

    [OF_GROWTH]
    /// A bucket that can be split later draws a salt, which its first split replaces.
    FirstSplitChangesSalt: Run("growth"),
    /// The fields of hashes expire by the group's time until the first split.
    CalendarStartsAtSplit: Run("growth"),
    /// The first split leaves the strays where they are.
    SplitLeavesStrays: Scenario("growth::a_renamed_list_is_written_while_it_moves"),
    /// The copy of a stray lacks what is written meanwhile.
    StrayCopyMissesWrites: Scenario("growth::a_renamed_list_is_written_while_it_moves"),
    /// `RENAME` makes a stray while the first split is under way.
    StrayMadeDuringSplit: Scenario("growth::a_list_is_renamed_during_the_first_split"),
    /// A bucket forgets that it has given out fencing tokens, or served a watch.
    GuaranteeUnrecorded: Scenario("growth::a_bucket_that_a_split_would_hurt_stays_whole"),
    /// Only its leader's memory knows that a bucket's work would span groups.
    CrossingForgotten: Scenario("growth::a_bucket_that_a_split_would_hurt_stays_whole"),
    /// New readers get a lock for which a writer waits.
    ReadersStarveWriter: Scenario("growth::pipelined_readers_let_a_writer_through"),

    [OF_READ_ONLY]
    /// Only the cluster state knows that a bucket is read-only.
    FenceUnstored: Scenario("read_only::a_node_that_has_not_heard_takes_no_write"),
    /// A transaction goes by what its coordinator's node has heard.
    TransactionIgnoresFence: Scenario("read_only::a_node_that_has_not_heard_takes_no_write"),
    /// A new group does not inherit its parent's fence.
    ChildForgetsFence: Scenario("read_only::a_node_that_has_not_heard_takes_no_write"),

    [OF_FOLLOWING]
    /// A copy skips the changes that came while its pages were read.
    CopyCompleteWithoutFeed: Scenario("following::a_standby_follows_and_takes_over"),
    /// A switch opens the copy without the last writes of its source.
    OpenedBeforeLastWrites: Scenario("following::a_standby_follows_and_takes_over"),
    /// A copy keeps the keys that its source has flushed.
    FlushNotFollowed: Scenario("following::a_standby_follows_and_takes_over"),
    /// A copy takes expiries in the time of its source.
    SourceTimeKept: Scenario("following::a_lock_and_a_request_id_outlast_a_switch"),
    /// The results of writes with request ids stay at the source.
    RequestIdsLeftBehind: Scenario("following::a_lock_and_a_request_id_outlast_a_switch"),
    /// A standby deletes expired keys by itself.
    StandbyExpiresKeys: Scenario("following::only_the_source_expires_keys"),
    /// A retired bucket answers reads.
    RetiredBucketReads: Scenario("following::a_switch_dies_at_every_step"),
    /// A source is opened again while the switch may still open its copy.
    ReopenedWithoutAbort: Scenario("following::a_switch_dies_at_every_step"),
    /// A late call opens a copy after the abort of its switch.
    AbortedSwitchOpens: Scenario("following::a_switch_dies_at_every_step"),
    /// A switch is taken back after it has opened the copy.
    OpenedSwitchAborts: Scenario("following::a_switch_dies_at_every_step"),
    /// A late call retires a source after the abort of its switch.
    LateCallRetires: Scenario("following::a_switch_dies_at_every_step"),
    /// A late call of an aborted switch opens a source that a later one has retired.
    AnySwitchReopens: Scenario("following::a_switch_dies_at_every_step"),
    /// A copy takes the batches of a command that another has replaced.
    FollowerUnfenced: Scenario("following::late_batches_change_nothing"),
    /// A batch is applied again after later ones.
    LateBatchApplies: Scenario("following::late_batches_change_nothing"),
    /// The parts of a large transaction are applied as they come.
    LargeTransactionTorn: Scenario("following::a_forced_switch_has_whole_transactions"),
    /// A copy replaces a bucket that has keys.
    CopyReplacesKeys: Scenario("following::a_copy_replaces_no_keys"),
    /// A rescued group keeps the role that its survivor had.
    RoleUnreconciled: Scenario("following::a_rescued_group_stays_retired"),
    /// A new group of a standby takes writes.
    ChildForgetsRole: Scenario("following::a_standby_follows_and_takes_over"),

    // Real bugs that a search has found, planted again.
    [REGRESSIONS]
    /// A page of a scan reads groups of which only some have applied a flush.
    ScanIgnoresFlush: Scenario("locks::a_scan_meets_a_flush"),
    /// A leader with a full disk confirms a renewal of the feed that it has not stored.
    FullDiskConfirmsRenewal: UnitTest,
    /// The feed is turned on above the revision at which a backup has locked the group.
    FeedBeginsAboveBackup: UnitTest,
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
