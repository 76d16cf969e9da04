//! Dots: a dot identifies one write by the actor that stamped it and that actor's counter.

use crate::base::id::ActorId;

/// (actor, counter). Never stamped twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Dot {
    /// Who stamped it.
    pub actor: ActorId,
    /// From 1.
    pub counter: u64,
}
