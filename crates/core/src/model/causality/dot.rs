//! Dots: a dot identifies one write by the actor that stamped it and that actor's counter. The *actor* is the node that
//! took the write ([`ActorId`]), and to *stamp* a write is to give it its dot.

use crate::base::id::ActorId;

/// One write's identity: an actor and its counter. No dot is stamped twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Dot {
    /// Who stamped it.
    pub actor: ActorId,
    /// The actor's counter, from 1.
    pub counter: u64,
}
