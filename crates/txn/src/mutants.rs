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
}

impl Mutant {
    pub const ALL: [Self; 5] = [
        Self::ForgottenRunsAgain,
        Self::OldTokenUnlocks,
        Self::SameTokenAgain,
        Self::WatchMissesDeletion,
        Self::LostCursorUnnoticed,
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
