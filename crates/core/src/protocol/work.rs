//! The kinds of background work, and an operator's controls for them.

/// A kind of background work.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Work {
    /// Hinted handoff.
    Hints,
    /// Comparing Merkle trees with the other replicas.
    AntiEntropy,
    /// Verifying what is on disk.
    Scrub,
    /// Collecting dead records that all replicas agree upon.
    TombstoneGc,
    /// Copying partitions from other replicas, for moves (rebalancing) and rebuilds (after data loss). A pause holds up
    /// only moves.
    Transfers,
}

impl Work {
    pub const ALL: [Self; 5] = [
        Self::Hints,
        Self::AntiEntropy,
        Self::Scrub,
        Self::TombstoneGc,
        Self::Transfers,
    ];

    /// The name used in paths, in metrics and on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Hints => "hints",
            Self::AntiEntropy => "anti_entropy",
            Self::Scrub => "scrub",
            Self::TombstoneGc => "reaping",
            Self::Transfers => "transfers",
        }
    }
}

/// An operator's change to the pace of one kind of work; `None` leaves a setting as it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PaceChange {
    /// Pause or resume.
    pub paused: Option<bool>,
    /// The new rate limit.
    pub bytes_per_second: Option<u64>,
    /// Start a run at once.
    pub run_now: bool,
}
