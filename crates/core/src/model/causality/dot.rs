//! A dot names one write: who stamped it and the how-manieth of that actor it was.

use crate::base::id::ActorId;

/// (actor, counter). Never stamped twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Dot {
    /// Who stamped it.
    pub actor: ActorId,
    /// From 1.
    pub counter: u64,
}
