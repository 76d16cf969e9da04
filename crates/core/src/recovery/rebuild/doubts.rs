//! Reports replicas that may lack acknowledged writes, because too few of their sources were complete. Such a replica
//! still counts as complete: it has all that is left, and replicas that waited for one another would never serve again.
//! A *place* is one partition of one bucket.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::id::{BucketId, Place};
use crate::base::time::Time;
use crate::model::bucket::StorageClass;
use crate::model::key::RecordKey;
use crate::model::storage::ReplicaState;
use crate::protocol::effect::Notice;
use crate::site::Site;

/// A bucket is reported at most this often, in milliseconds: one loss may touch thousands of its partitions.
const REPORT_MS: u64 = 60_000;
/// Most replaced records that are remembered for a place. The log names the others only as damaged.
const REPLACED_MAX: usize = 100;

/// Why a place is being rebuilt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Cause {
    /// The place is new, or its bucket does not promise to survive the last restart. All its replicas may be rebuilding
    /// at once.
    Routine,
    /// Durable records may be gone. This outranks a routine cause.
    Loss,
}

#[derive(Debug, Default)]
pub(crate) struct Doubts {
    /// Places whose last pull has found too few complete copies.
    unproven: BTreeSet<Place>,
    causes: BTreeMap<Place, Cause>,
    /// The damaged records that the rebuild of each place has replaced so far.
    replaced: BTreeMap<Place, BTreeSet<RecordKey>>,
    reported_at: BTreeMap<BucketId, Time>,
}

impl Doubts {
    pub(crate) fn record_routine(&mut self, place: Place) {
        self.causes.entry(place).or_insert(Cause::Routine);
    }

    pub(crate) fn record_loss(&mut self, place: Place) {
        self.causes.insert(place, Cause::Loss);
    }

    /// A pull replaces a damaged record with the copy of one source.
    pub(super) fn on_replaced(&mut self, place: Place, key: &RecordKey, site: &mut Site) {
        match site.replica_states.of(place) {
            // A replica that stays in a move reads too few sources to learn whether the others are damaged as well.
            Some(ReplicaState::Complete) => site.notice(Notice::DoubtfulRepair { key: key.clone() }),
            Some(ReplicaState::Rebuilding) => {
                let replaced = self.replaced.entry(place).or_default();
                if replaced.len() < REPLACED_MAX {
                    replaced.insert(key.clone());
                }
            }
            // The old replicas of a move have acknowledged each write without its target.
            Some(ReplicaState::Copying | ReplicaState::Clearing | ReplicaState::Outdated) | None => {}
        }
    }

    pub(super) fn on_sources_read(&mut self, place: Place, is_proven: bool) {
        if is_proven {
            self.unproven.remove(&place);
        } else {
            self.unproven.insert(place);
        }
    }

    /// All pages of a place are durable. `has_lost_disk` says that a place which looks new may have had records.
    pub(crate) fn on_pulled(&mut self, place: Place, has_lost_disk: bool, site: &mut Site) {
        let is_unproven = self.unproven.remove(&place);
        let replaced = self.replaced.remove(&place);
        let replaced = if is_unproven { replaced } else { None };
        for key in replaced.into_iter().flatten() {
            site.notice(Notice::DoubtfulRepair { key });
        }
        let is_routine = self.causes.remove(&place) == Some(Cause::Routine) && !has_lost_disk;
        let bucket = place.1;
        let now = site.now.time;
        if !is_unproven || is_routine || site.class_of(bucket) == StorageClass::Memory {
            return;
        }
        self.reported_at.retain(|_, at| now < at.plus_ms(REPORT_MS));
        if self.reported_at.contains_key(&bucket) {
            return;
        }
        self.reported_at.insert(bucket, now);
        site.notice(Notice::SourcesIncomplete { bucket });
    }
}
