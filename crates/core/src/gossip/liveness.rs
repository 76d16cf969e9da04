//! A peer's liveness, as this node's failure detector sees it: alive, suspect, or declared dead by two members.

/// A peer's state as this node sees it. It steers routing; nothing irreversible follows from it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Liveness {
    /// Its heartbeats rise.
    Alive,
    /// Not heard of for too long, or not yet since this node started.
    #[default]
    Suspect,
    /// Suspect, and somebody else failed to reach it as well.
    Dead,
}

impl Liveness {
    pub const ALL: [Self; 3] = [Self::Alive, Self::Suspect, Self::Dead];

    /// Its name in logs, metrics and answers.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Alive => "alive",
            Self::Suspect => "suspect",
            Self::Dead => "dead",
        }
    }
}
