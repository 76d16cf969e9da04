//! Planted bugs for the simulator to catch: a checker counts only once it has been seen to fail. Without the feature
//! `mutants`, which only the simulator turns on, and outside unit tests, `active` is `false` and the bugs are not
//! compiled.
//!
//! Each variant describes the wrong behaviour. To see the rule that it breaks, search for the variant's name: it is
//! switched on at the code that keeps the rule. `docs/reference/glossary.md` defines the terms.

mod all;

/// One planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// Merging drops concurrent siblings.
    MergeDropsSiblings,
    /// Overwriting a request that two replicas have stamped covers only one of its dots.
    ReplacedUnderOneName,
    /// A context covers one counter more than it has seen.
    CoversOffByOne,
    /// The keys of one replica are taken for a quorum's, whatever digests the others send.
    DigestsUncompared,
    /// The digest of a range covers only the names of its records.
    SummaryOfNamesAlone,
    /// A summary of a range shows writes that are not durable.
    SummaryUndurable,
    /// A listing waits for the replicas that it has asked first, although others could answer.
    SummarySparesUnasked,
    /// One answer is taken for a quorum.
    QuorumOfOne,
    /// Operation ids start at the same number at every boot.
    OperationIdsRestart,
    /// A local quorum is formed in whichever data centre the stamping replica is.
    LocalQuorumElsewhere,
    /// A repeated acknowledgement counts again.
    DuplicateAcksCount,
    /// A node whose disk was lost stamps with its old actor epoch.
    ActorReused,
    /// A write is acknowledged before it is durable.
    AcknowledgeBeforeDurable,
    /// A coalesced update is answered before the write that carries it is durable.
    CoalescedAnsweredEarly,
    /// A coalesced update is applied to what was read, not to the result of the update that carries it.
    CoalescedSeesOld,
    /// A node extends its share of a counter although it has lost the record since, and got it back from elsewhere.
    ShareExtendedAfterMove,
    /// Tombstone GC removes an expired counter without first making it a tombstone.
    CounterCollectedAtOnce,
    /// An increment of an expired counter erases all shares up to the present.
    ClearedAtPresent,
    /// An increment of a deleted counter erases all shares up to a later `EXPIRE`.
    ErasedUpToExpire,
    /// An increment that was outbid is computed again.
    IncrementRecomputed,
    /// A share that began after a reset's timestamp does not outbid the reset.
    ShareDefeatsReset,
    /// A node extends a share that a fold may take for finished.
    ClosedShareExtended,
    /// A fold of shares does not read the hints.
    FoldMissesHints,
    /// A read answers a state that is not durable.
    ReadUndurable,
    /// A put answers the record's context.
    PutAnswersRecordContext,
    /// A dot that is handed out is rounded up to a vector.
    ContextRoundedUp,
    /// Only the new version is sent to the other replicas.
    OnlyNewVersionSent,
    /// Each node breaks ties between equal clocks its own way.
    TieBreakDiffers,
    /// Read repair writes an expired value back as a live one.
    ExpiredResurrected,
    /// A put that reads first replaces what its replica holds, read or not.
    UnreadReplaced,
    /// A message of another ring epoch is accepted.
    StaleEpochAccepted,
    /// A rebuilding replica's answer counts for r.
    RebuildingCounts,
    /// A forwarded put is tried at another replica although the first may have run it.
    ForwardStampedTwice,
    /// A member is called dead when this node alone fails to reach it.
    DeadOnOneSource,
    /// A node that was paused mistakes its own pause for the others' silence.
    PauseIsSilence,
    /// A node that is declared dead does not refute it.
    NeverRefutes,
    /// A damaged record is taken for an absent one.
    DamagedIsAbsent,
    /// A record that could not be read this time is taken for an absent one.
    UnreadableIsAbsent,
    /// The fast path answers with whatever the store shows, although a write of the record is in flight.
    AtOnceUndurable,
    /// A replica acknowledges a peer's batch of writes before it is durable.
    BatchAcknowledgedEarly,
    /// A write of a batch is acknowledged as having won, although the replica holds a greater timestamp.
    BatchHidesWinner,
    /// A get in a batch counts a replica for the first copy, although that replica has sent another.
    CopiesUncompared,
    /// A Merkle leaf is not updated when a record becomes a tombstone.
    LeafForgetsDeletes,
    /// The records of a dropped bucket stay in the Merkle trees when cleanup removes them.
    DroppedStaysInTree,
    /// Anti-entropy does not send what one side lacks altogether.
    AbsentIsNotSent,
    /// A coordinator does not note the writes that a replica has missed.
    MissedWritesUnnoted,
    /// Anti-entropy sends repairs without waiting for earlier ones to become durable.
    RepairsUnawaited,
    /// Anti-entropy waits for ever for the records of a page, and merges them however late they are.
    LateAnswerMerged,
    /// A hint is dropped when it is sent, not when its replica holds it.
    HintDroppedWhenSent,
    /// A hint that a newer write has changed is dropped when the older one is delivered.
    NewerHintDropped,
    /// Tombstones are collected although what was read before the delete may still be in flight.
    GcEarly,
    /// Tombstones are collected although a node keeps an older hint for a replica.
    GcWithHint,
    /// Tombstones are collected although a replica is unreachable.
    GcWithoutAReplica,
    /// A record with an old timestamp counts as held for long, although it has just arrived.
    OldTimestampIsAge,
    /// Only the primary replica looks how long it has held a tombstone.
    AgeAtPrimaryAlone,
    /// The wait of tombstone GC does not start over when a partition has moved.
    AgeOutlastsMove,
    /// The head of a hash is collected as soon as its fields are.
    HeadGoesWithFields,
    /// Only the primary replica looks whether the head of a hash hides a field.
    FieldJudgedByPrimary,
    /// Writes don't tell tombstone GC where to scan.
    DeathUnexpected,
    /// A node collects expired records by its own clock alone.
    ExpiryDecidedLocally,
    /// A node on an older disk keeps what the other replicas have collected.
    NoQuarantine,
    /// What a fallback has stamped counts before it is durable there.
    FallbackCountsUndurable,
    /// Pruning drops the entries of live siblings too.
    PruneLiveActor,
    /// Every merge prunes the context.
    PruneInMerge,
    /// The entries of dead actors go before the other replicas were asked.
    FoldAlone,
    /// A node's clock follows whatever clients say that they have seen.
    ClockFollowsClients,
    /// A replica accepts a request that was planned before the ring changed.
    StalePlanTaken,
    /// A request names the newest epoch that the node knows, not the one under which it was planned.
    EpochOfNode,
    /// The epoch of a write is checked when it comes, not again once its record is loaded.
    CheckedOnce,
    /// An update goes on with what it has read before the ring changed.
    ReadOfOldRing,
    /// A node goes on serving what changes between hearing of the change and acting on it.
    ServesWhileChanging,
    /// The only replica of a key answers alone while it is being replaced.
    AloneWhileMoving,
    /// While a replica changes, a write asks only those replicas that reads ask.
    OldSideAlone,
    /// While a replica changes, w of the replicas before and after it together are taken for a quorum.
    UnionCounts,
    /// While a replica changes, what a strict read returns is written back to those replicas alone that reads ask.
    WriteBackOneSide,
    /// A move's target reads the source's records before the source knows of the change.
    ComparedEarly,
    /// Another node confirms, on behalf of a leaving replica, that this replica knows of the change.
    LeaverNotTold,
    /// A node acts on a decision before its disk says that it was taken.
    DecisionForgotten,
    /// A node without a vote in the cluster group never asks what it has decided.
    NewsUnasked,
    /// Nodes don't compare their cluster states.
    StatesUncompared,
    /// A follower does not compare the leader's entries with those that it has committed.
    CommittedUncompared,
    /// A leader that has committed nothing in its term vouches for stale reads.
    NewLeaderVouches,
    /// The records of a cancelled move stay on the target's disk.
    CopyKept,
    /// Tombstones are collected while a target copies their partition.
    GcUnderGoal,
    /// Tombstones are collected before a former replica or fallback has cleaned up.
    GcBesideFormer,
    /// A former fallback reports that it has cleaned up while it keeps a hint.
    HintsStray,
    /// A new replica does not take over what was promised to tombstone GC.
    NewReplicaIsOld,
    /// A second change of a partition begins before the first has ended.
    TwoAtOnce,
    /// A page without records does not count for a first copy.
    EmptyNeverArrives,
    /// A source that is merely unreachable is treated as removed.
    GoneUnsaid,
    /// Without a complete source, a target reads only one replica.
    LostSourceUnread,
    /// Replicas that stay do not read the one that goes without a successor.
    ShrinkUnread,
    /// A node without a vote names its last leader for ever.
    LostLeaderNamed,
    /// A node that has cleaned up merges a late anti-entropy reply.
    FormerTakesWrites,
    /// A write that is planned anew counts the acknowledgements from before the change.
    OldAckCounts,
    /// A former replica returns before it has cleaned up, and mistakes its old records for the new ones.
    FormerJoins,
    /// A removed node stays a peer.
    BannedAccepted,
    /// A change whose source was removed ends before the replicas that stay know of it.
    StayersNotTold,
    /// A new replica goes on counting with the actor under which it stamped as a fallback.
    OwnDotAgain,
    /// A step that is repeated late counts for the partition's next change.
    ArrivedTwice,
    /// A rescue starts from the rescuer's ring although a survivor knows a newer one.
    RescueTrustsRing,
    /// A source leaves a damaged record out of its page, and calls the page complete.
    DamageUnsaid,
    /// The rebuild of a damaged range leaves its last record out.
    HoleEndsEarly,
    /// A member of a Raft group takes the range of a discarded block for intact when it pulls.
    HoleSkipped,
    /// A target goes on copying onto a full disk.
    FullStillCopies,
    /// The budget of background work is never cut.
    NeverYields,
    /// The budget of background work never grows.
    BudgetStaysLow,
    /// Transfers have no floor.
    NoFloor,
    /// A target ignores the rate that its source can bear.
    SourceNotSpared,
    /// A target ignores that its pages queue in the network.
    LinkFlooded,
    /// A member gives the pages of a snapshot as fast as they are asked for.
    SnapshotSourceNotSpared,
    /// A split takes no pause between its pieces.
    SplitUnpaced,
    /// Balancing moves the leader of a group that is being split.
    BalanceRestartsSplit,
    /// Bulk requests ignore the controllers' budgets.
    BulkUnpaced,
    /// Any number of bulk requests run at once beside clients.
    BulkFloods,
    /// Bulk requests wait for their window, however long a round trip takes.
    BulkHasNoFloor,
    /// The floor lets bulk requests past the window although those in flight queue.
    BulkFloorQueues,
    /// Bulk requests yield only to the clients of their coordinator.
    BulkIgnoresPeers,
    /// Bulk requests count as those of clients.
    BulkIsItsOwnClient,
    /// A bulk request waits for its turn beyond its deadline.
    BulkWaitsUntilItFails,
    /// A new bucket gets the id of a dropped one.
    BucketIdReused,
    /// A node with a member's name and another address is taken for that member.
    NameTaken,
    /// Placement takes each node for a machine of its own.
    ReplicasShareMachine,
    /// The cluster group's voters are chosen without regard to their machines.
    VotersShareMachine,
    /// A member that is given a machine causes no plan.
    MachineUnplanned,
    /// The autoscaler removes nodes as quickly as it adds them.
    NoRest,
    /// A replica takes other replicas' writes however much waits for its disk.
    MergesUnbounded,
    /// A node stamps writes however much waits for its disk.
    StampsUnbounded,
    /// Commits are bounded by their number, not by the bytes of their records.
    GrowthUncharged,
    /// A fallback takes hints however much waits for its disk.
    HintsUnbounded,
    /// A write gives up a replica that was busy for a moment.
    BusyReplicaLost,
    /// A move is called off although all replicas were removed.
    LastCopyCalledOff,
    /// A former fallback drops a hint for removed replicas before they have a successor.
    LastHintDropped,
    /// A partition has no living replica. The removal of one target dismisses the others.
    HeirsGoTogether,
    /// The source switches on the report of a target that has lost its disk since.
    OldReadyCounts,
    /// A node that has just started acknowledges writes alone before it has heard a peer.
    WritesOnOldRing,
    /// A partition that is to have fewer replicas loses its fallbacks first.
    FallbacksGoFirst,
    /// A vote is sent before it is on disk.
    VoteNotDurable,
    /// A candidate asks for votes before its own is on disk.
    AsksBeforeOwnVote,
    /// A member votes twice in a term.
    VotesTwice,
    /// A member votes for a log that is behind its own.
    ShortLogWins,
    /// A follower acknowledges entries that are not on its disk.
    AckNotDurable,
    /// A leader counts itself before its disk is done.
    CountsSelfEarly,
    /// An entry of an earlier term is committed by counting.
    OldTermCounted,
    /// The conflict hint in a refusal counts as an acknowledgement.
    HintAcknowledges,
    /// A follower truncates its log at an entry that does not conflict.
    LateAppendCuts,
    /// A follower commits entries that it has not compared with the leader's.
    CommitWithoutTerm,
    /// A learner counts for the majority.
    LearnerCounts,
    /// Voters change while the last change is not committed.
    TwoChanges,
    /// Voters change before an entry of the term is committed.
    ChangeBeforeOwnEntry,
    /// The log is trimmed although a snapshot transfer needs it.
    TrimsWhileCopying,
    /// A snapshot transfer restarts the log although the log could continue.
    CopiesNeedlessly,
    /// A member that lacks records is treated as caught up.
    PromotedTooEarly,
    /// A node that has lost or cleaned up its replica reuses its old member id.
    MemberIdReused,
    /// A node on an older disk keeps its member id.
    OldDiskKeepsMemberId,
    /// A node gives up its member id for a peer that remembers only boots from before that member id.
    OldMemoryTakesMemberId,
    /// A call is sent again under a new number.
    RunsAgain,
    /// A leader does not find the answers of earlier terms.
    LeaderForgetsAnswers,
    /// A node names its calls alike in every boot.
    CallerReused,
    /// A write without an answer is called not applied.
    SilenceIsRefusal,
    /// The answer of a write that changes nothing is not stored.
    RefusalUnlogged,
    /// A read that finds a key expired does not log its deletion.
    ExpiryUnlogged,
    /// The answer to an earlier call of a lane ends the present one.
    EarlierCallCounts,
    /// A leader runs jobs before its records show the earlier terms.
    ServesEarly,
    /// A read waits for no majority.
    ReadUnconfirmed,
    /// A heartbeat from before a read confirms it.
    EarlierHeartbeatConfirms,
    /// A read is answered before what it shows is committed.
    UncommittedShown,
    /// A leader forgets what it has written before the store shows it.
    UnpinnedEarly,
    /// A long wait ends with its first call.
    WaitEndsEarly,
    /// A follower never sets the group's time back.
    HighestClockWins,
    /// Each member counts the group's time for itself.
    LogTimeIgnored,
    /// TTLs expire by the leader's wall clock.
    ByCalendar,
    /// A new leader sets the group's time by its wall clock.
    CalendarAtTermStart,
    /// The head of the log calls records stored that follow it.
    MarkerBeforeRecords,
    /// Entries are trimmed before their records are stored.
    TrimsUnstored,
    /// A snapshot transfer leaves records behind that its page does not have.
    NotEmptied,
    /// A restart forgets that records are lacking.
    LackNotDurable,
    /// Entries are applied while a page is in flight, and not again on top of it.
    AppliesDuringPull,
    /// A member counts as caught up before it has applied the entries that its snapshot's pages reflect.
    CaughtUpAfterPages,
    /// A page reflects fewer entries than the requesting member has applied.
    OldPageGiven,
    /// The answer to an earlier pull is taken.
    LatePageTaken,
    /// A member keeps its old record, since the digest does not cover the value.
    DigestOfNameAlone,
    /// A call without an answer is routed anew when the map changes.
    RepeatRerouted,
    /// A divided pipeline is answered when its first part is.
    PartsUnawaited,
    /// A pipeline is divided although it must keep the order of its connection.
    OrderIgnored,
    /// The new group of a split is founded without a replica that is down.
    ChildLacksVoter,
    /// A split is reassigned although its child is founded, and may have the only records of its slots.
    FoundedChildReplaced,
    /// A member serves pages of records that it lacks.
    GivesWhatItLacks,
    /// A leader runs jobs although it lacks records.
    ServesWhileLacking,
    /// A member takes entries, and a leader runs writes, however much waits for its disk.
    IgnoresBackpressure,
    /// A member whose log restarts forgets the entries that still wait for its disk.
    DroppedLogUncounted,
    /// A job takes a record that can't be read for absent.
    UnreadIsNil,
    /// A former replica cleans up before the leader has dismissed it.
    LeavesUndismissed,
    /// Cleanup does not resume after a restart.
    ClearingForgotten,
    /// A move does not wait for the group.
    MovesWithoutGroup,
    /// A second founding replaces the first.
    FoundedTwice,
    /// The bucket of a database that was dropped comes back under its old id.
    DatabaseIdReused,
    /// A node applies a change of a peer's client registry although it has missed the one before.
    LostChangeSkipped,
    /// Nothing shows a node that it has missed the last change of a peer's client registry.
    LastChangeUnnoticed,
    /// A primary that is gone is named until its successor is steady.
    DeadPrimaryNamed,
    /// A follower applies entries while a stale read runs.
    StaleReadMeetsCommit,
    /// A follower answers stale reads although it lacks records.
    StaleWhileLacking,
    /// A stale read hides a key whose ttl has ended, before its deletion is logged.
    StaleReadExpires,
    /// A follower answers stale reads however long ago it has heard a leader.
    StaleForEver,
    /// The members of a quiescent group save its time only with the leader's entries.
    QuiescentTimeUnsaved,
    /// The followers of a quiescent group are not told that they are still up to date.
    QuiescenceUnreported,
    /// A quiescent leader that has lost its majority goes on telling a follower that it is up to date.
    ReportsWithoutMajority,
    /// A follower trusts the reports of quiescence that have waited while it was paused.
    StalledReportTrusted,
    /// Later waiters take the element of a blocked client that a lock holds up.
    ClaimsUnranked,
    /// The locks of a node whose connection has broken stay until they expire.
    LocksOutlastConnection,
    /// A secured cluster tells a removed node of its removal by a snapshot, with all its secrets.
    RemovedGetsSnapshot,
    /// A cluster is secured while a member still takes plain links.
    SecuredTooSoon,
    /// A node that has peers secures its cluster without an operator's order.
    SecuredUnasked,
    /// Only the first operation of a batch is checked against the client's grants.
    BatchCheckedOnce,
    /// A proposal, an entry or a snapshot with the cluster's secrets is sent over any link.
    SecretsOnAnyLink,
    /// A leader drops the change feed as soon as its own disk is full.
    OneFullDiskDropsFeed,
    /// A peer whose messages wait behind a large one is taken for silent.
    LagIsSilence,
    /// A leader is excused for as long as its link lags, even if its later messages have no heartbeat among them.
    LagExcusesForEver,
    /// A page of a snapshot transfer is given up while it arrives.
    SlowPageGivenUp,
    /// A peer whose clock has stepped back is taken for one whose messages are late.
    StepBackUnnoticed,
    /// A hybrid clock ignores readings that are far ahead of the wall clock, even those of a majority.
    MajorityClockIgnored,
    /// Hybrid clocks that are ahead of the wall clocks only count events.
    ClockAheadStandsStill,
    /// A node that starts forgets its last hybrid clock reading if the wall clock has stepped back meanwhile.
    StoppedClockForgotten,
    /// A commit is stored although its timestamps are above the clock's mark on disk.
    CommitPassesClockMark,
    /// A node that commits nothing never renews its clock's mark.
    ClockMarkOnlyWithCommits,
    /// A scrub goes no faster for having much to read.
    ScrubAtLeisure,
    /// A node that starts forgets how far its scrub has come.
    ScrubBeginsAnew,
    /// A replica of a consistent bucket is removed at full speed, whatever clients feel.
    ClearingUnpaced,
    /// After one long stall the budget grows back as slowly as after many.
    StallNotMadeUp,
    /// A move takes no care of the clients of a source that names no rate.
    OldSourceNotSpared,
    /// A listing asks for summaries although not all members know them.
    UpkeepAssumed,
    /// A former replica removes siblings without noting which of its dots they had.
    ClearedDotsForgotten,
    /// A pull is answered without the records that the asking node lacks.
    FingerprintIgnored,
    /// A record counts as aged if it is expired now, even if it was not when the wait began.
    DeadByTheClockNow,
    /// A head is collected although another replica has fields under it.
    HeadGoesBeforeFields,
    /// A record that tombstone GC has had to skip waits for the next daily walk.
    SkippedNotRevisited,
    /// Anti-entropy brings back a tombstone that was collected a moment ago.
    CollectedRepaired,
    /// A replica ignores repairs of a collected record for ever.
    CollectedForEver,
    /// The answer to one batch of hints confirms all batches for that replica.
    HintsConfirmedTogether,
    /// The slower of two clocks dates request ids while absent members may still outvote it.
    DisputedClockDatesRequests,
    /// An order does not repeat a proposal that was lost.
    ProposedOnce,
    /// An order is answered before the other members know of its decision.
    AnsweredBeforeKnown,
    /// An order without a verdict is reported as never proposed.
    UndecidedIsNotApplied,
    /// An order fails if another decision comes first, although its command could be built again.
    StaleNotRebuilt,
    /// The refusal of a repeated proposal is taken for proof that its first copy was not applied.
    RefusedRepeatIsNotApplied,
    /// The creation of a bucket on its first use is proposed again at every check.
    CreationFloodsLog,
    /// The time that a bucket's creation takes counts as a wait for its replicas, so its group is founded without one.
    CreationUsesUpFoundingWait,
}

#[cfg(any(test, feature = "mutants"))]
thread_local! {
    static ACTIVE: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Turns one bug on for this thread, or all off.
#[cfg(any(test, feature = "mutants"))]
pub fn plant(mutant: Option<Mutant>) {
    ACTIVE.with(|active| active.set(mutant));
}

/// True if the bug is turned on.
#[cfg(any(test, feature = "mutants"))]
#[must_use]
pub fn active(mutant: Mutant) -> bool {
    ACTIVE.with(|active| active.get() == Some(mutant))
}

/// Always false: the bugs are not compiled.
#[cfg(not(any(test, feature = "mutants")))]
#[inline(always)]
#[must_use]
pub const fn active(_: Mutant) -> bool {
    false
}
