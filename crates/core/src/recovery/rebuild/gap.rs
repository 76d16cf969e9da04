//! Finds lost ranges: a range is lost if the replica that is being filled and all its sources lack it. A *place* is one
//! partition of one bucket.

use crate::base::id::Place;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Hlc;
use crate::model::bucket::StorageClass;
use crate::model::key::RecordKey;
use crate::model::loss::{LostRange, LostRanges};
use crate::model::storage::{Range, ReplicaState};
use crate::site::Site;

/// What all replicas that were read so far lack.
#[derive(Debug, Default)]
pub(super) struct Gap {
    /// `None` while no replica has said what it lacks.
    ranges: Option<LostRanges>,
    /// Some replica can't tell what it lacks: its disk was restored, it has crashed, or its bucket is new.
    pub has_unsure: bool,
}

impl Gap {
    /// Takes in what one more replica lacks; `None` if that can't tell.
    pub(super) fn narrow(&mut self, lacking: Option<LostRanges>) {
        match (&self.ranges, lacking) {
            (_, None) => self.has_unsure = true,
            (Some(before), Some(lacking)) => self.ranges = Some(before.intersection(&lacking)),
            (None, first) => self.ranges = first,
        }
    }

    /// True unless some replica vouches for this record, or for its absence.
    pub(super) fn may_cover(&self, key: &RecordKey) -> bool {
        self.ranges.as_ref().is_none_or(|ranges| ranges.covers(key))
    }

    /// All sources of a place were read: records what the local replica lacks too as lost.
    pub(super) fn record_lost(mut self, place: Place, site: &mut Site) {
        // The only replica gives up corrupt blocks only after an operator has accepted their loss.
        let has_hole = site.replica_states.hole(place).is_some();
        let is_accepted = has_hole && site.routing.replicas(place).len() == 1;
        if is_accepted || site.class_of(place.1) == StorageClass::Memory || active(Mutant::LostRangeReadsAsAbsent) {
            return;
        }
        let whole = site.routing.partitions().range(place);
        if site.replica_states.of(place) != Some(ReplicaState::Copying) {
            self.narrow(site.replica_states.lacking(place, &whole));
        }
        for lost in self.ranges.iter().flat_map(LostRanges::as_slice) {
            // A replica that is merely unsure still has its records, so the whole partition is not lost then.
            let range = lost.range.overlap(&whole);
            if let Some(range) = range.filter(|range| has_hole || *range != whole || !self.has_unsure) {
                record(place, range, site);
            }
        }
    }
}

/// Records all of a place as lost if this node is to replace a replica, and all that held the place were removed.
pub(super) fn record_if_orphaned(place: Place, site: &mut Site) {
    let cluster = site.routing.ring().cluster();
    if site.routing.part(place).is_some_and(|part| cluster.is_orphan(part))
        && site.class_of(place.1) == StorageClass::Disk
        && !active(Mutant::RemovedReplicasLoseNothing)
    {
        record(place, site.routing.partitions().range(place), site);
    }
}

fn record(place: Place, range: Range, site: &mut Site) {
    let found_at = site.clock.stamp(site.now.wall, Hlc::ZERO);
    site.add_lost_range(place, LostRange { range, found_at });
    site.save_lost_ranges();
}

/// Takes over the lost ranges of a source, or the keys in them would read as absent here.
pub(super) fn inherit_lost(place: Place, lost: &LostRanges, site: &mut Site) {
    if lost.is_empty() || active(Mutant::LostRangeNotInherited) {
        return;
    }
    let whole = site.routing.partitions().range(place);
    for &LostRange { ref range, found_at } in lost.as_slice() {
        if let Some(range) = range.overlap(&whole) {
            site.add_lost_range(place, LostRange { range, found_at });
        }
    }
    site.save_lost_ranges();
}
