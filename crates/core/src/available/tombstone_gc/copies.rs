//! What tombstone GC must know of this node's copies, and of what it keeps for others.

use std::sync::Arc;

use crate::base::id::Place;
use crate::base::time::Hlc;
use crate::model::causality::ActorEpochs;
use crate::model::key::RecordKey;
use crate::site::Site;

/// See the module. The node is where these meet.
pub trait Copies {
    /// A read or write of the record is under way.
    fn is_busy_with(&self, key: &RecordKey) -> bool;
    /// Everything of the key's partition and bucket up to this is gone.
    fn cleared_at(&self, key: &RecordKey) -> Hlc;
    /// Nothing of a place is kept for others, and what was sent of it can't be taken any more.
    fn is_clear_of_hints(&self, place: Place, site: &Site) -> bool;
    /// Folds the contexts of records that still hash to this.
    fn fold(&mut self, records: Vec<(RecordKey, u128)>, actor_epochs: &Arc<ActorEpochs>, site: &mut Site);
    /// Removes records that still hash to this.
    fn gc(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site);
}
