//! Excuses: cases in which a checker asks for less than usual, or in which a fault or a client is held back. A sweep
//! counts the runs that used each excuse, which shows one that has become common, or that no run reaches any more.

use crate::setup::kinds::RunKind;

/// Why a run was not held to the usual rule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Excuse {
    /// Fallbacks alone acknowledged a put, by a ring in which the key had fewer replicas.
    FallbacksOnOldRing,
    /// A key got more replicas between the end of a put and the answer to its batch.
    BatchOutlastsGrowth,
    /// By the answer to a batch, a key has fewer replicas than its put needed.
    BatchOutlastsShrinking,
    /// A fallback for a removed replica counts for a put although it has delivered its hint.
    HintHandedOver,
    /// A removed node that still runs counts as a fallback.
    RemovedFallback,
    /// A removed node that reaches only fallbacks counts its own copy, although another node has replaced it.
    RemovedCoordinator,
    /// A removed replica counts for a put that it held, although its disk was destroyed before the answer.
    RemovedReplicaDestroyed,
    /// One ring ends a move and removes a replica, whose copy still counts for the move.
    RemovedWithSwitch,
    /// A node collects a record while its own record of the last `FLUSHDB` is damaged.
    DamagedClear,
    /// A tombstone is collected while the restored disk of a former replica has the deleted value.
    FormerReplicaRestored,
    /// A tombstone is collected while the restored disk of a former fallback has a hint of the deleted value.
    FormerFallbackRestored,
    /// A reset of a counter or set is at a quorum on only one side of a move, so it need not last.
    ResetDuringMove,
    /// Faults destroyed every copy of an acknowledged write.
    AllCopiesLost,
    /// So many replicas have lost a write that a read quorum may miss it.
    QuorumMayMissWrite,
    /// A copy of a key was lost after a write of it began, so the write may be at fewer nodes than have confirmed it.
    LossSinceWrite,
    /// A copy of a key was lost after a read of it began, so what the read has shown may be gone.
    LossSinceRead,
    /// A copy was lost after a `SET` or `DEL` began to read, so it may have replaced what no store shows any more.
    LossSinceReadFirst,
    /// A replica has lost the record of a `FLUSHDB`.
    ClearLost,
    /// A hint is dropped after a replica has confirmed its record, and then lost that.
    ConfirmedHintLost,
    /// A host on an old disk drops a hint, which may long have been delivered, deleted and collected.
    OldDiskDropsHint,
    /// A removed host drops a hint.
    RemovedHostDropsHint,
    /// A record is collected or folded while a host that has lost it still holds what it replaced.
    LostCopyNotRegained,
    /// A record is collected or folded while an old disk has what it replaced.
    OldDiskHoldsReplaced,
    /// A deleted value returns with the old disk of its only replica, which has nobody to ask.
    OnlyReplicaRolledBack,
    /// Nobody can tell what a damaged copy holds, so it counts as the right one.
    DamagedCopy,
    /// A context was pruned, so records no longer show which writes they hold or have replaced.
    ContextPruned,
    /// A read shows a copy that was cleaned up after a move while the answer was in flight.
    CleanedUpDuringRead,
    /// A read shows an `lww` put without an answer. Its timestamp is unknown, so any durable record counts for it.
    UnansweredPutRead,
    /// No record remembers that two versions are one request, so one of them outlasts the replacement of the other.
    RequestIdLost,
    /// A put was stamped again, or retried, after a write or a `FLUSHDB` that had replaced it.
    StampedAgain,
    /// A copy of a counter, a hash or a set was lost, so its calls need not have seen one another.
    LossInMergedKey,
    /// The share of a field went on without having heard that its hash had ended, so its earlier steps count again.
    ShareOutlivesHash,
    /// A client whose replies are compared with a model takes a new key, because a copy of its key was lost.
    ModelledKeyLost,
    /// A clock has jumped, so the tombstone of a `DEL` may be dated before the `DEL` was sent.
    DeleteByWrongClock,
    /// Faults destroyed every record that knew what a `SET` or `DEL` had replaced.
    ReplacementForgotten,
    /// A `SET` reads during a move, so it may replace what only the leaving replica holds.
    ReadFirstDuringMove,
    /// The target of a move deletes its partial copy, which is no tombstone GC.
    TargetCopiesAgain,
    /// A former replica goes on with its cleanup, which is no tombstone GC, although a rescue has undone the move.
    RescueUndoesMove,
    /// A value expired between the last read of its key and the listing, so both are repeated.
    ExpiryBeforeListing,
    /// The hot-key workload waits until the nodes of a new cluster have met.
    NodesHaveNotMet,
    /// A clock does not jump, because the members with right clocks would be no majority.
    NoClockMajority,
    /// A disk is not replaced by an old copy, because no other running node knows the newest ring.
    LastDiskWithRing,
    /// A wiped node is not started, because no running node knows the newest ring.
    WipedNodeWaits,
    /// The only node that knows of a rescue is not lost.
    RescuerSpared,
    /// The operator refuses a second rescue at a node that has not heard of the first.
    RescueNotRepeated,
    /// A query of an index is answered after nodes were lost, and may lack their items.
    QueryAfterRescue,
    /// The child of a reassigned split was never founded, and has no records.
    ReplacedChild,
    /// A group split while a backup of tables was read, so the comparison is repeated.
    SplitDuringBackupCheck,
    /// A backup of tables need not have the bucket's record `STAMP`.
    StampOutsideBackup,
    /// A flush found no key, so tracking need not invalidate all keys.
    FlushOfEmptyBucket,
    /// After a stale read a client watches from its key's revision, and not from the follower's.
    WatchAfterStaleRead,
    /// A transaction reached its time limit while messages were lost or late, or a node was paused.
    StoppedTransaction,
    /// An etcd bucket was compacted unasked, after at least half of its voters had a full disk.
    CompactedForSpace,
    /// A change feed lost records early, after at least half of its voters had a full disk.
    FeedDroppedForSpace,
}

impl Excuse {
    /// The excuses that a long sweep of this kind must use, so that the code behind them stays tested. The others are
    /// too rare to be required.
    #[must_use]
    pub fn due_in(kind: RunKind) -> &'static [Self] {
        match kind {
            RunKind::Available => &[
                Self::NodesHaveNotMet,
                Self::ReplacementForgotten,
                Self::AllCopiesLost,
                Self::ModelledKeyLost,
            ],
            RunKind::Moves => &[
                Self::BatchOutlastsGrowth,
                Self::ReadFirstDuringMove,
                Self::NoClockMajority,
                Self::LastDiskWithRing,
            ],
            RunKind::Merging => &[Self::ResetDuringMove],
            RunKind::Etcd => &[Self::CompactedForSpace],
            RunKind::Flushes => &[Self::ReplacedChild, Self::FlushOfEmptyBucket, Self::WatchAfterStaleRead],
            RunKind::SplitTables => &[
                Self::ReplacedChild,
                Self::SplitDuringBackupCheck,
                Self::StampOutsideBackup,
            ],
            RunKind::SplitTablesRescue => &[Self::QueryAfterRescue],
            _ => &[],
        }
    }
}
