//! Merged read replies: the records of all replicas that answered, and the clears (FLUSHDB) of the partitions read. A
//! clear hides every record up to its clock. It is kept in the partition's *head*, a record that stands for the whole
//! partition.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::id::{BucketId, NodeId, PartitionId, Place};
use crate::base::time::{Hlc, Wall};
use crate::cluster::ring::Partitions;
use crate::model::bucket::Conflict;
use crate::model::causality::{LwwRecord, Record, SiblingsRecord};
use crate::model::key::RecordKey;
use crate::model::loss::LostRanges;
use crate::model::read::ReadWant;
use crate::protocol::message::{ReadAnswer, Records};
use crate::site::Site;

#[derive(Clone, PartialEq, Debug, Default)]
pub(crate) struct Merged {
    /// The ring's partitioning.
    pub partitions: Partitions,
    /// In key order; for a range, only what every counted answer covers.
    pub records: Records,
    /// For a range: `records` is complete below this name; `None` if it is complete to the range's end.
    pub complete_up_to: Option<Bytes>,
    /// If a partition's head was read: the highest clock of any record of its partition and bucket at the counted
    /// replicas.
    pub highest: Hlc,
    /// The clears of the partitions that the answers touch, in order.
    pub cleared: Vec<(PartitionId, BucketId, Hlc)>,
    /// The lost ranges that the answers name.
    pub lost: LostRanges,
}

impl Merged {
    /// Merges the answers. A range ends where the shortest answer does, among the nodes for which `bounds` is true.
    #[must_use]
    pub(crate) fn of(
        answers: &[(NodeId, ReadAnswer)],
        partitions: Partitions,
        bounds: impl Fn(NodeId) -> bool,
    ) -> Self {
        let mut merged = Self {
            partitions,
            ..Self::default()
        };
        for (node, answer) in answers {
            merged.cleared.extend_from_slice(&answer.cleared);
            merged.lost.add_all(answer.lost.as_slice());
            merged.highest = merged.highest.max(answer.highest);
            if bounds(*node) {
                let ends = merged.complete_up_to.iter().chain(&answer.complete_up_to);
                merged.complete_up_to = ends.min().cloned();
            }
        }
        merged.cleared.sort_unstable();
        let records = &mut merged.records;
        records.reserve_exact(answers.iter().map(|(_, answer)| answer.records.len()).sum());
        for (_, answer) in answers {
            records.extend_from_slice(&answer.records);
        }
        if let Some(end) = &merged.complete_up_to {
            records.retain(|(key, _)| key.as_bytes() < &end[..]);
        }
        if answers.len() > 1 {
            records.sort_by(|a, b| a.0.cmp(&b.0));
        }
        records.dedup_by(|later, first| {
            let is_same_key = later.0 == first.0;
            if is_same_key {
                merge_into(&mut first.1, &later.1);
            }
            is_same_key
        });
        merged
    }

    /// The answer on which a quorum agrees.
    #[must_use]
    pub(crate) fn agreed(mut answer: ReadAnswer, partitions: Partitions) -> Self {
        answer.cleared.sort_unstable();
        Self {
            partitions,
            records: answer.records,
            complete_up_to: answer.complete_up_to,
            highest: Hlc::ZERO,
            cleared: answer.cleared,
            lost: answer.lost,
        }
    }

    #[must_use]
    pub(crate) fn record(&self, key: &RecordKey) -> Option<&Arc<Record>> {
        self.records
            .iter()
            .find(|record| record.0 == *key)
            .map(|record| &record.1)
    }

    /// The clock of the last clear of the key's partition; zero if there was none.
    #[must_use]
    pub(crate) fn cleared_at(&self, key: &RecordKey) -> Hlc {
        if self.cleared.is_empty() {
            return Hlc::ZERO;
        }
        highest_clear(&self.cleared, self.partitions.place_of(key))
    }
}

/// The highest clear of one partition of one bucket; `clears` must be sorted.
fn highest_clear(clears: &[(PartitionId, BucketId, Hlc)], place: Place) -> Hlc {
    let up_to = &clears[..clears.partition_point(|clear| (clear.0, clear.1) <= place)];
    let of_place = up_to.last().filter(|clear| (clear.0, clear.1) == place);
    of_place.map_or(Hlc::ZERO, |clear| clear.2)
}

/// The highest clears of the partitions that a read is about, as records to send.
pub(super) fn clears_of(want: &ReadWant, answers: &[(NodeId, ReadAnswer)], partitions: Partitions) -> Records {
    let is_asked = |place: Place| match want {
        ReadWant::Records { keys, .. } => keys.first().is_some_and(|key| partitions.place_of(key) == place),
        ReadWant::Range { range, .. } => {
            let touched = partitions.touched(range);
            place.1 == range.bucket && touched.is_some_and(|(first, last)| (first..=last).contains(&place.0))
        }
    };
    let mut highest: BTreeMap<Place, Hlc> = BTreeMap::new();
    for &(partition, bucket, at) in answers.iter().flat_map(|(_, answer)| &answer.cleared) {
        if is_asked((partition, bucket)) {
            let known = highest.entry((partition, bucket)).or_default();
            *known = at.max(*known);
        }
    }
    let head = |(place, cleared_at)| (partitions.head(place), Arc::new(Record::partition_head(cleared_at)));
    highest.into_iter().map(head).collect()
}

/// An empty record of the bucket's kind, which replaces a damaged one of which no replica holds anything.
pub(super) fn empty_record(key: &RecordKey, site: &Site) -> Option<Arc<Record>> {
    let record = match site.catalog.bucket(key.bucket())?.conflict {
        Conflict::Siblings => Record::Siblings(SiblingsRecord::default()),
        Conflict::Lww | Conflict::Merge => Record::Lww(LwwRecord::default()),
    };
    Some(Arc::new(record))
}

/// A deliberate bug that the simulator must catch: what has expired is written back as if it never would.
pub(super) fn revived((key, record): (RecordKey, Arc<Record>), wall: Wall) -> (RecordKey, Arc<Record>) {
    let mut record = (*record).clone();
    match &mut record {
        Record::Siblings(siblings) => {
            for sibling in &mut siblings.siblings {
                sibling.1.expires_at = sibling.1.expires_at.filter(|&at| at > wall);
            }
        }
        Record::Lww(lww) if lww.is_expired(wall) => lww.expiry.at = None,
        Record::Lww(_) => {}
    }
    (key, Arc::new(record))
}

/// True if a replica's answer shows that it holds this state of the record.
pub(super) fn holds(answer: &ReadAnswer, record: &(RecordKey, Arc<Record>), partitions: Partitions) -> bool {
    if record.0.is_partition_head()
        && let Some(head) = record.1.as_lww()
    {
        return highest_clear(&answer.cleared, partitions.place_of(&record.0)) >= head.cleared_at;
    }
    let at = answer.records.binary_search_by(|held| held.0.cmp(&record.0));
    at.is_ok_and(|at| Arc::ptr_eq(&answer.records[at].1, &record.1) || answer.records[at].1 == record.1)
}

fn merge_into(mine: &mut Arc<Record>, theirs: &Arc<Record>) {
    if Arc::ptr_eq(mine, theirs) || mine == theirs {
        return;
    }
    // Kinds differ only after corruption that checksums missed: keep the first, and leave it to the bucket's own
    // checks.
    let _ = Arc::make_mut(mine).merge(theirs);
}
