//! The [lost ranges](crate::model::loss) of this node's replicas. They are stored, go with every answer that they touch
//! and with every copy of the replica, and stay until an operator accepts them. A *place* is one partition of one
//! bucket, or the records of one Raft group.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::features;
use crate::base::id::{GroupId, Place};
use crate::base::mutants::{Mutant, active};
use crate::model::key::RecordKey;
use crate::model::loss::{LostRange, LostRanges};
use crate::model::storage::{Corruption, Meta, Range, StoreOp};
use crate::protocol::effect::Notice;
use crate::site::Site;

#[derive(Debug, Default)]
pub(crate) struct Losses {
    places: BTreeMap<Place, LostRanges>,
    /// The places whose ranges differ from those on disk.
    unsaved: BTreeSet<Place>,
    /// The corrupt blocks that stay on disk, because no other node has their records.
    pub kept_blocks: Vec<Corruption>,
}

impl Losses {
    pub(crate) fn new(stored: &[(Place, LostRanges)]) -> Self {
        Self {
            places: stored.iter().cloned().collect(),
            ..Self::default()
        }
    }

    /// How many ranges are lost.
    pub(crate) fn count(&self) -> usize {
        self.places.values().map(|lost| lost.as_slice().len()).sum()
    }

    pub(crate) fn places(&self) -> Vec<Place> {
        self.places.keys().copied().collect()
    }

    #[inline]
    pub(crate) fn of(&self, place: Place) -> Option<&LostRanges> {
        self.places.get(&place)
    }

    /// True if a scan of this range may meet a kept block.
    pub(crate) fn has_kept_block_in(&self, range: &Range) -> bool {
        let is_met = |block: &Corruption| range.start <= block.last && range.end.iter().all(|end| block.first <= end);
        self.kept_blocks.iter().any(is_met)
    }
}

impl Site {
    /// True if the local replica of a place is complete and has no lost range.
    #[inline]
    pub(crate) fn is_whole(&self, place: Place) -> bool {
        self.replica_states.is_complete(place) && (self.losses.places.is_empty() || self.losses.of(place).is_none())
    }

    /// Records and reports a lost range of a local replica, unless it is known.
    pub(crate) fn add_lost_range(&mut self, place: Place, lost: LostRange) {
        if self.losses.places.entry(place).or_default().add(lost) {
            self.stats.lost_records += 1;
            let of_group = self.routing.ring().cluster().bucket_of(GroupId::of(place.1));
            let bucket = of_group.unwrap_or(place.1);
            self.notice(Notice::LostRange { bucket });
            self.losses.unsaved.insert(place);
        }
    }

    /// From now on, what is missing in this place reads as absent here.
    pub(crate) fn forget_lost_ranges(&mut self, place: Place) {
        if self.losses.places.remove(&place).is_some() {
            self.losses.unsaved.insert(place);
        }
    }

    /// Stores the changes, before whatever is asked of the store next. Release 0.5.0 could not start with them.
    pub(crate) fn save_lost_ranges(&mut self) {
        if !self.has_feature(features::RELEASE_0_6) || active(Mutant::LostRangeUnsaved) {
            return;
        }
        while let Some(place) = self.losses.unsaved.pop_first() {
            let lost = self.losses.of(place).cloned().unwrap_or_default();
            self.ask_store(StoreOp::PutMeta(Meta::Lost(place.0, place.1, lost)));
        }
    }

    /// The lost ranges that share a key with this range.
    pub(crate) fn lost_in(&self, range: &Range) -> LostRanges {
        let mut found = LostRanges::default();
        for lost in self.losses.places.values() {
            found.add_all(lost.overlapping(range));
        }
        found
    }

    /// Adds the lost ranges in which this record lies.
    pub(crate) fn add_lost_around(&self, key: &RecordKey, found: &mut LostRanges) {
        if let Some(lost) = self.losses.of(self.routing.place_of(key)) {
            found.add_all(lost.around(key));
        }
    }
}
