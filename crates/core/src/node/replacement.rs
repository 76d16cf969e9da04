//! Connects the [replacement](crate::recovery::rebuild::replacement) of a restored disk's outdated records to the local
//! replica. A *place* is one partition of one bucket.

use super::Node;
use crate::available::cleanup::Extent;
use crate::base::id::Place;
use crate::model::bucket::StorageClass;
use crate::model::storage::ReplicaState;

impl Node {
    /// Tombstone GC has passed this node's records of a place. A replica on disk keeps them until they are replaced.
    pub(super) fn on_outdated(&mut self, place: Place) {
        let is_replica = (self.site.replica_states.of(place)).is_some_and(ReplicaState::is_rebuilding);
        if is_replica && self.site.class_of(place.1) == StorageClass::Disk {
            self.hold(place, Some(ReplicaState::Outdated));
            self.take_up(place);
        } else {
            self.cleanup.add(place, Extent::Records);
        }
    }

    /// Commits the page that was pulled, and begins the next. A place without outdated records is rebuilt as usual.
    pub(super) fn advance_replacement(&mut self) {
        if let Some(changes) = self.replacement.take_changes(&mut self.site) {
            self.local_replica.write_rebuilt(changes, &mut self.site);
        }
        if let Some(place) = self.replacement.writing()
            && !self.local_replica.is_merging(place)
        {
            if self.local_replica.take_missed(place) || self.site.out_of_service {
                self.replacement.put_off(&self.site);
            } else if self.replacement.on_written(&self.site) {
                self.hold(place, Some(ReplicaState::Rebuilding));
                self.take_up(place);
            }
        }
        // Once its mark is durable, so are all writes that the place has taken before.
        let is_ready = |place| self.moves.is_saved(place) && !self.local_replica.is_merging(place);
        self.replacement.advance(is_ready, &mut self.site);
    }
}
