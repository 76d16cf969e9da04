//! Replica states: how complete this node's data is for each partition of each bucket, as recorded on disk. A replica
//! without a recorded state counts for no read, whatever the ring says, so neither a new disk nor an old one is trusted
//! for data it lacks. A *place* is one such partition of one bucket.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{BucketId, Place};
use crate::base::map::FastMap;
use crate::cluster::ring::Partitions;
use crate::model::loss::LostRanges;
use crate::model::storage::{Range, ReplicaState};

#[derive(Debug, Default)]
pub struct ReplicaStates {
    /// Consulted by every read.
    held: FastMap<Place, ReplicaState>,
    /// How many places of a bucket are being rebuilt, if any.
    rebuilding: BTreeMap<BucketId, usize>,
    clearing: BTreeSet<Place>,
    /// For places that are being rebuilt because blocks of a table were damaged: the range outside which they are still
    /// complete.
    holes: BTreeMap<Place, Range>,
    /// Places that are being rebuilt because the disk was wiped.
    wiped: BTreeSet<Place>,
    outdated: BTreeSet<Place>,
}

impl ReplicaStates {
    /// The state of a place; `None`: nothing is held.
    #[must_use]
    pub fn of(&self, place: Place) -> Option<ReplicaState> {
        self.held.get(&place).copied()
    }

    /// True if the local replica of a place can be relied on.
    #[must_use]
    pub fn is_complete(&self, place: Place) -> bool {
        self.of(place) == Some(ReplicaState::Complete)
    }

    /// True if the local replicas of all partitions that a range touches are complete.
    #[must_use]
    pub(crate) fn are_complete(&self, range: &Range, partitions: Partitions) -> bool {
        partitions.places(range).all(|place| self.is_complete(place))
    }

    /// Places that are being rebuilt, in order.
    pub fn rebuilding(&self) -> impl Iterator<Item = Place> {
        let held = self.held.iter().filter(|entry| entry.1.is_rebuilding());
        BTreeSet::from_iter(held.map(|entry| *entry.0)).into_iter()
    }

    /// Places that are being cleaned up.
    #[must_use]
    pub fn clearing(&self) -> &BTreeSet<Place> {
        &self.clearing
    }

    /// Buckets of which some place is being rebuilt.
    pub(crate) fn buckets_rebuilding(&self) -> impl Iterator<Item = BucketId> {
        self.rebuilding.keys().copied()
    }

    /// True if some place of the bucket is being rebuilt.
    #[must_use]
    pub fn is_rebuilding(&self, bucket: BucketId) -> bool {
        self.rebuilding.contains_key(&bucket)
    }

    /// The range that a place lacks, if it is complete otherwise.
    pub(crate) fn hole(&self, place: Place) -> Option<&Range> {
        self.holes.get(&place)
    }

    /// Says that a place which is being rebuilt lacks only this range.
    pub(crate) fn set_hole(&mut self, place: Place, hole: Range) {
        self.holes.insert(place, hole);
    }

    /// Says that a place which is to be rebuilt has lost all its records.
    pub(crate) fn set_wiped(&mut self, place: Place) {
        self.wiped.insert(place);
    }

    pub(crate) fn is_wiped(&self, place: Place) -> bool {
        self.wiped.contains(&place)
    }

    /// The parts of a range of this place in which the replica has lost what it had acknowledged; `None` if it can't
    /// tell.
    pub(crate) fn lacking(&self, place: Place, range: &Range) -> Option<LostRanges> {
        let lacking = match (self.of(place), self.hole(place)) {
            (Some(ReplicaState::Complete), _) => None,
            (_, Some(hole)) => hole.overlap(range),
            _ if self.is_wiped(place) || self.is_outdated(place) => Some(range.clone()),
            _ => return None,
        };
        Some(LostRanges::undated(lacking))
    }

    #[must_use]
    #[inline]
    pub(crate) fn is_outdated(&self, place: Place) -> bool {
        self.outdated.contains(&place)
    }

    #[must_use]
    #[inline]
    pub(crate) fn has_outdated(&self) -> bool {
        !self.outdated.is_empty()
    }

    /// True if a range may have records of an outdated replica, which nobody may see.
    #[must_use]
    pub(crate) fn has_outdated_in(&self, range: &Range, partitions: Partitions) -> bool {
        self.has_outdated() && partitions.places(range).any(|place| self.is_outdated(place))
    }

    pub fn set(&mut self, place: Place, replica_state: Option<ReplicaState>) {
        self.holes.remove(&place);
        let before = match replica_state {
            Some(replica_state) => self.held.insert(place, replica_state),
            None => self.held.remove(&place),
        };
        if replica_state == Some(ReplicaState::Clearing) {
            self.clearing.insert(place);
        } else {
            self.clearing.remove(&place);
        }
        if replica_state == Some(ReplicaState::Outdated) {
            self.outdated.insert(place);
        } else {
            self.outdated.remove(&place);
        }
        if replica_state != Some(ReplicaState::Rebuilding) {
            self.wiped.remove(&place);
        }
        let count = self.rebuilding.entry(place.1).or_default();
        *count += usize::from(replica_state.is_some_and(ReplicaState::is_rebuilding));
        *count -= usize::from(before.is_some_and(ReplicaState::is_rebuilding));
        if *count == 0 {
            self.rebuilding.remove(&place.1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::id::PartitionId;

    #[test]
    fn a_copy_counts_once_it_is_said_to_be_complete() {
        let partitions = Partitions::new(4);
        let bucket = BucketId(1);
        let place = |partition| (PartitionId(partition), bucket);
        let whole = Range {
            end: partitions.range(place(3)).end,
            ..partitions.range(place(2))
        };
        let mut replica_states = ReplicaStates::default();
        assert!(!replica_states.is_complete(place(2)), "of which nothing is known");
        replica_states.set(place(2), Some(ReplicaState::Rebuilding));
        replica_states.set(place(3), Some(ReplicaState::Rebuilding));
        replica_states.set(place(2), Some(ReplicaState::Complete));
        assert!(replica_states.is_complete(place(2)) && replica_states.is_rebuilding(bucket));
        assert!(!replica_states.are_complete(&whole, partitions));
        replica_states.set(place(3), Some(ReplicaState::Complete));
        assert!(replica_states.are_complete(&whole, partitions) && !replica_states.is_rebuilding(bucket));
    }
}
