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
    /// A page of the feed that is cut short passes for the last one.
    FeedPageSkipsRest,
    /// A watch that resumes within a pipeline gets its earlier changes again.
    WatchRepeatsEntries,
    /// A backup is its pages, without the feed of the time that they took.
    BackupEndsAtFirstMark,
    /// A restore's batch is written again after later ones.
    LateLoadApplies,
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
