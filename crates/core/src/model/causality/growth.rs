//! Growth times: when each entry of a long version vector (a *context*, with an entry for each writing *actor*) last
//! grew. When the context gets too long, pruning drops the oldest entries. Short contexts have no times. A merge takes
//! each actor's later time, independently of the rest of the record, so that replicas converge.

use crate::base::id::ActorId;
use crate::base::time::Wall;

/// Sorted by actor. An actor that is missing last grew before times were recorded.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Growth(Vec<(ActorId, Wall)>);

impl Growth {
    /// Growth times that are already sorted and unique; `None` if they are not.
    #[must_use]
    pub(crate) fn from_sorted(moments: Vec<(ActorId, Wall)>) -> Option<Self> {
        moments.is_sorted_by(|a, b| a.0 < b.0).then_some(Self(moments))
    }

    /// True if nothing is known.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All growth times, sorted by actor.
    #[must_use]
    pub fn as_slice(&self) -> &[(ActorId, Wall)] {
        &self.0
    }

    /// When the actor's entry last grew.
    #[must_use]
    pub fn of(&self, actor: ActorId) -> Option<Wall> {
        self.slot(actor).ok().map(|at| self.0[at].1)
    }

    /// Records that the actor's entry grew no later than `at`.
    pub fn record(&mut self, actor: ActorId, at: Wall) {
        match self.slot(actor) {
            Ok(slot) => self.0[slot].1 = self.0[slot].1.max(at),
            Err(slot) => self.0.insert(slot, (actor, at)),
        }
    }

    /// Takes the later time of each actor. The merge is associative, commutative, idempotent.
    pub fn merge(&mut self, other: &Self) {
        for &(actor, at) in &other.0 {
            self.record(actor, at);
        }
    }

    /// Drops the actor's entry.
    pub fn forget(&mut self, actor: ActorId) {
        self.0.retain(|entry| entry.0 != actor);
    }

    fn slot(&self, actor: ActorId) -> Result<usize, usize> {
        self.0.binary_search_by_key(&actor, |entry| entry.0)
    }
}
