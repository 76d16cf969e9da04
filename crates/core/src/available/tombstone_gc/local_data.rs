//! Tombstone GC's interface to the local replica and the hints. A *place* is one partition of one bucket. To *fold* a
//! context is to drop the entries of actors that can write no more.

use std::sync::Arc;

use crate::base::id::Place;
use crate::base::time::Hlc;
use crate::model::causality::ActorEpochs;
use crate::model::key::RecordKey;
use crate::site::Site;

/// Implemented by the node, so that tombstone GC imports neither the replica nor hinted handoff.
pub trait Copies {
    /// A read or write of the record is under way.
    fn is_busy_with(&self, key: &RecordKey) -> bool;
    /// The clock of the last FLUSHDB of the key's place, which hides all records up to it.
    fn cleared_at(&self, key: &RecordKey) -> Hlc;
    /// True if there are no hints for a place, and none in flight can still be accepted.
    fn is_clear_of_hints(&self, place: Place, site: &Site) -> bool;
    /// Folds the context of each record that still has the given hash.
    fn fold(&mut self, records: Vec<(RecordKey, u128)>, actor_epochs: &Arc<ActorEpochs>, site: &mut Site);
    /// Removes each record that still has the given hash.
    fn gc(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site);
    /// Like `gc`, for dead records that all replicas have agreed on. An expired counter becomes a tombstone instead.
    fn collect(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site);
    /// Like `gc`, for records that a scan has just shown, of a place that is to become empty.
    fn clear_out(&mut self, records: Vec<(RecordKey, u128)>, site: &mut Site);
}
