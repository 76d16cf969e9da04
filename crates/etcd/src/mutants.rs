//! Planted bugs for the simulator to catch. Without the feature `mutants` they are not compiled.

torc_txn::planted_bugs! {
    [GENERAL]
    /// The later jobs of a long range read the present, and not the revision of the first.
    RangeFollowsPresent: Run("etcd"),
    /// A put runs between the steps of a large deletion.
    PutWithinDeletion: Run("etcd"),
    /// A watch joins the shared reader although that has passed its next revision.
    WatchJoinsLate: Run("etcd"),
    /// A watch whose events were shed goes on after them.
    ShedEventsSkipped: Run("etcd"),
    /// A progress notification stays queued when the events before it are shed.
    ProgressOutlastsShedding: Run("etcd"),
    /// A watch reads on although compaction has removed its next events.
    WatchIgnoresCompaction: Run("etcd"),
    /// A progress request is answered while a watch of its stream is still catching up.
    ProgressOvertakes: Run("etcd"),
    /// The events of a revision are sent in several responses.
    RevisionTorn: Run("etcd"),
    /// A lease is revoked at its first deadline, although it was renewed.
    RenewalIgnored: Run("etcd"),
    /// A key that was put again without its lease is deleted with that lease.
    KeyStaysAttached: Run("etcd"),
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
