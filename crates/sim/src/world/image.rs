//! A disk image, which is what a disk holds when nothing is in flight, and the write-ahead log entries that change it.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::base::id::{BucketId, GroupId, NodeId, PartitionId, Place};
use torc_core::base::time::Hlc;
use torc_core::consistent::records;
use torc_core::model::bucket::StorageClass;
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::loss::LostRanges;
use torc_core::model::storage::{
    CleanMarker, Generation, GroupLog, HintMemory, LogChange, Meta, PeerMemory, ReplicaState, ScrubMemory, StoredHole,
    Write,
};

/// Records by name.
pub(crate) type Records = BTreeMap<RecordKey, Arc<Record>>;

/// Hints (writes kept for an unreachable replica), by that replica and the record's name.
pub(crate) type Hints = BTreeMap<(NodeId, RecordKey), Arc<Record>>;

/// What a disk holds when nothing is in flight.
#[derive(Clone, Debug, Default)]
pub(crate) struct Image {
    /// Records of disk buckets.
    pub records: Records,
    /// The last boot number.
    pub incarnation: u64,
    /// The random ids of its boots, oldest first.
    pub lineage: Vec<u64>,
    /// The marker that a clean stop leaves, so that the next boot knows that nothing was lost.
    pub marker: Option<CleanMarker>,
    /// The high-water mark of the hybrid clock.
    pub clock_mark: Hlc,
    /// What is remembered of peers.
    pub peers: BTreeMap<NodeId, PeerMemory>,
    /// The state of each replica that it holds.
    pub replica_states: BTreeMap<Place, ReplicaState>,
    /// The only range that a rebuilding replica lacks, if it has stored one.
    pub holes: BTreeMap<Place, StoredHole>,
    /// The lost ranges of each replica that has some.
    pub lost: BTreeMap<Place, LostRanges>,
    /// The progress of the scrub, which verifies the whole disk in the background.
    pub scrub: ScrubMemory,
    /// Merkle trees, as the last clean stop kept them.
    pub trees: Vec<u8>,
    pub hints: BTreeMap<(NodeId, RecordKey), HintMemory>,
    /// How far tombstone GC has come in each partition.
    pub generations: BTreeMap<(PartitionId, BucketId), Generation>,
    /// The log of each Raft group.
    pub logs: BTreeMap<GroupId, GroupLog>,
}

/// One entry of the write-ahead log.
#[derive(Clone, Debug)]
pub(crate) enum Entry {
    Writes(Vec<Write>),
    /// A change of the node's metadata.
    Meta(Meta),
    /// A change of a group's Raft log.
    Log(Box<LogChange>),
    /// A boot begins under this nonce.
    Boot(u64),
    /// The Merkle trees that a clean stop saves.
    Trees(Vec<u8>),
    /// The clean marker is written or taken away.
    Marker(Option<CleanMarker>),
}

impl Image {
    pub(super) fn apply(&mut self, entry: &Entry) {
        match entry {
            Entry::Writes(writes) => {
                for write in writes.iter().filter(|write| write.class == StorageClass::Disk) {
                    put(&mut self.records, write);
                }
            }
            Entry::Meta(Meta::Peer(node, memory)) => {
                self.peers.insert(*node, *memory);
            }
            Entry::Meta(Meta::Incarnation(incarnation)) => self.incarnation = *incarnation,
            Entry::Meta(Meta::ClockMark(mark)) => self.clock_mark = *mark,
            Entry::Meta(Meta::Scrub(memory)) => self.scrub = memory.clone(),
            Entry::Meta(Meta::Hint(hint)) => {
                self.hints.insert((hint.replica, hint.key.clone()), (**hint).clone());
            }
            Entry::Meta(Meta::Delivered(replica, key)) => {
                self.hints.remove(&(*replica, key.clone()));
            }
            Entry::Meta(Meta::Collected(partition, bucket, generation)) => {
                self.generations.insert((*partition, *bucket), *generation);
            }
            Entry::Meta(Meta::Lost(partition, bucket, lost)) => {
                self.lost.insert((*partition, *bucket), lost.clone());
                self.lost.retain(|_, lost| !lost.is_empty());
            }
            Entry::Meta(Meta::Hole(partition, hole)) => {
                let place = (*partition, hole.range.bucket);
                self.replica_states.insert(place, ReplicaState::Rebuilding);
                self.holes.insert(place, StoredHole::clone(hole));
            }
            Entry::Meta(Meta::ReplicaState(partition, bucket, replica_state)) => {
                let place = (*partition, *bucket);
                self.holes.remove(&place);
                match replica_state {
                    Some(replica_state) => self.replica_states.insert(place, *replica_state),
                    None => self.replica_states.remove(&place),
                };
            }
            Entry::Log(change) => self.logs.entry(change.group).or_default().change(change),
            Entry::Boot(nonce) => self.lineage.push(*nonce),
            Entry::Trees(trees) => self.trees.clone_from(trees),
            Entry::Marker(marker) => self.marker = *marker,
        }
    }
}

/// The write by which a disk marks a record as lost.
pub(super) fn lost_write(key: RecordKey) -> Write {
    Write {
        key,
        record: Some(Arc::new(Record::plain(codec::LOST.into()))),
        class: StorageClass::Disk,
    }
}

pub(super) fn is_lost(record: &Record) -> bool {
    records::value_of(record) == codec::LOST
}

/// Writes or removes a record, and returns the previous one.
pub(super) fn put(records: &mut Records, write: &Write) -> Option<Arc<Record>> {
    match &write.record {
        Some(record) => records.insert(write.key.clone(), Arc::clone(record)),
        None => records.remove(&write.key),
    }
}

impl Entry {
    /// The bytes of its records, or of the entries that it adds to a group's log.
    #[must_use]
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Writes(writes) => {
                let records = writes.iter().filter_map(|write| write.record.as_ref());
                records.map(|record| record.weight()).sum()
            }
            Self::Meta(Meta::Hint(hint)) => hint.record.weight(),
            Self::Log(change) => change.entries.iter().map(|entry| entry.len()).sum(),
            Self::Meta(_) | Self::Boot(_) | Self::Trees(_) | Self::Marker(_) => 0,
        }
    }
}
