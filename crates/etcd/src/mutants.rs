//! Planted bugs for the simulator to catch. Without the feature `mutants` they are not compiled.

/// One planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mutant {
    /// The later jobs of a long range read the present, and not the revision of the first.
    RangeFollowsPresent,
    /// A watch joins the shared reader although that has passed its next revision.
    WatchJoinsLate,
    /// A watch reads on although compaction has removed its next events.
    WatchIgnoresCompaction,
    /// A progress request is answered while a watch of its stream is still catching up.
    ProgressOvertakes,
    /// The events of a revision are sent in several responses.
    RevisionTorn,
    /// A lease is revoked at its first deadline, although it was renewed.
    RenewalIgnored,
    /// A key that was put again without its lease is deleted with that lease.
    KeyStaysAttached,
}

impl Mutant {
    pub const ALL: &[Self] = &[
        Self::RangeFollowsPresent,
        Self::WatchJoinsLate,
        Self::WatchIgnoresCompaction,
        Self::ProgressOvertakes,
        Self::RevisionTorn,
        Self::RenewalIgnored,
        Self::KeyStaysAttached,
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
