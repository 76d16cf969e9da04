//! The names (keys) of the records that this node wrote while another replica could not take them. With them
//! anti-entropy sends just those records. Merkle trees would find them too, but only by reading every leaf that holds
//! one, which has a thousand records at a billion keys. So nothing relies on the names: they are lost at a restart, and
//! beyond a bound. A *place* is one partition of one bucket.

use std::collections::BTreeMap;

use crate::base::id::{BucketId, NodeId, PartitionId, Place};
use crate::base::limits::HINTS_BYTES_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::site::Site;

/// What follows each name: `| name | its length u16 LE | log2 of the record's weight, rounded up u8 |`.
const TRAILER_BYTES: usize = 3;
/// The names may take as much memory as the limit on hints, divided by this. A name takes about a tenth of a small
/// hint.
const HINTS_PARTS: usize = 2;
/// A list grows by this part of its length, so that little of the bound goes to unused capacity.
const GROWTH_PARTS: usize = 8;
/// Writes to a replica count as missed once it has been silent for `SILENT_MS` milliseconds, and has been sent more
/// than `SILENT_WRITES` writes since. An idle one is silent too, but answers the first of those writes.
const SILENT_MS: u64 = 200;
const SILENT_WRITES: usize = 256;

#[derive(Debug)]
pub struct MissedWrites {
    /// Most bytes of all lists together.
    bytes_max: usize,
    lists: BTreeMap<(NodeId, Place), List>,
    bytes: usize,
    /// The names of each replica's lists together.
    names: BTreeMap<NodeId, usize>,
    /// When each silent replica was last heard, and how many writes it has been sent in that silence.
    unanswered: BTreeMap<NodeId, (Time, usize)>,
}

/// A stack of packed names. A name that was written twice is there twice.
#[derive(Debug, Default)]
struct List {
    packed: Vec<u8>,
    names: usize,
}

impl Default for MissedWrites {
    fn default() -> Self {
        Self {
            bytes_max: HINTS_BYTES_MAX / HINTS_PARTS,
            lists: BTreeMap::new(),
            bytes: 0,
            names: BTreeMap::new(),
            unanswered: BTreeMap::new(),
        }
    }
}

impl Site {
    /// Notes that another replica has missed a write of this weight, if the local replica can send it the record.
    pub(crate) fn record_missed(&mut self, replica: NodeId, key: &RecordKey, weight: usize) {
        let place = self.routing.place_of(key);
        self.record_lag(replica, place, self.now.time);
        // A partition's head (the record of its last FLUSHDB) is left out, since reading it reads the whole partition.
        let can_send = !key.is_partition_head() && self.routing.is_replica(self.id, place);
        if replica != self.id && can_send && !active(Mutant::MissedWritesUnnoted) {
            self.missed.record(replica, place, key, weight);
        }
    }
}

impl MissedWrites {
    /// Sets the bound for a node that may keep so many bytes of hints.
    pub(crate) fn limit_beside_hints(&mut self, hints_bytes_max: usize) {
        self.bytes_max = hints_bytes_max / HINTS_PARTS;
    }

    /// `replica` has not taken a write of this record, which has about `weight` bytes.
    pub(crate) fn record(&mut self, replica: NodeId, place: Place, key: &RecordKey, weight: usize) {
        if self.bytes >= self.bytes_max {
            return;
        }
        let list = self.lists.entry((replica, place)).or_default();
        let name = key.as_bytes();
        let before = list.packed.capacity();
        let needed = name.len() + TRAILER_BYTES;
        if list.packed.len() + needed > before {
            list.packed.reserve_exact(needed + before / GROWTH_PARTS);
        }
        list.packed.extend_from_slice(name);
        list.packed.extend_from_slice(&(name.len() as u16).to_le_bytes());
        list.packed.push(weight.next_power_of_two().ilog2() as u8);
        list.names += 1;
        *self.names.entry(replica).or_default() += 1;
        self.bytes += list.packed.capacity() - before;
    }

    /// Counts a write that is sent to a replica, and says whether it is probably lost. Gossip takes seconds to suspect
    /// a replica, and a write that has its quorum does not wait to find out.
    pub(crate) fn is_sent_in_vain(&mut self, replica: NodeId, heard_at: Time, now: Time) -> bool {
        if heard_at.ms_until(now) < SILENT_MS {
            return false;
        }
        let (since, writes) = self.unanswered.entry(replica).or_default();
        let is_same_silence = std::mem::replace(since, heard_at) == heard_at;
        *writes = if is_same_silence { *writes + 1 } else { 1 };
        *writes > SILENT_WRITES
    }

    /// Removes the last names of a list, until their records weigh `bytes_max`. Returns them in order, each once.
    pub(crate) fn take(&mut self, replica: NodeId, place: Place, names_max: usize, bytes_max: usize) -> Vec<RecordKey> {
        let mut keys = Vec::new();
        let mut bytes = 0;
        let Some(list) = self.lists.get_mut(&(replica, place)) else {
            return keys;
        };
        while keys.len() < names_max
            && bytes < bytes_max
            && let Some((rest, &[low, high, weight_bits])) = list.packed.split_last_chunk::<TRAILER_BYTES>()
        {
            let start = rest.len() - usize::from(u16::from_le_bytes([low, high]));
            keys.extend(RecordKey::from_bytes(&rest[start..]));
            bytes += 1_usize << weight_bits;
            list.packed.truncate(start);
            list.names -= 1;
            *self.names.entry(replica).or_default() -= 1;
        }
        if list.names == 0 {
            self.forget(replica, place);
        }
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// The places of a partition in which a replica has missed writes, each with its number of names.
    pub(crate) fn of(&self, replica: NodeId, partition: PartitionId) -> impl Iterator<Item = (Place, usize)> {
        let [first, last] = [0, u32::MAX].map(|bucket| (replica, (partition, BucketId(bucket))));
        self.lists.range(first..=last).map(|(of, list)| (of.1, list.names))
    }

    /// How many names there are for a replica.
    #[must_use]
    pub(crate) fn names_for(&self, replica: NodeId) -> usize {
        self.names.get(&replica).copied().unwrap_or(0)
    }

    /// The replicas for which there are at least so many names.
    pub(crate) fn replicas_with(&self, names_min: usize) -> impl Iterator<Item = NodeId> {
        let counts = self.names.iter();
        counts.filter_map(move |(replica, names)| (*names >= names_min).then_some(*replica))
    }

    /// Drops a list.
    pub(crate) fn forget(&mut self, replica: NodeId, place: Place) {
        if let Some(list) = self.lists.remove(&(replica, place)) {
            self.bytes -= list.packed.capacity();
            *self.names.entry(replica).or_default() -= list.names;
        }
    }

    /// Drops the lists that are not wanted any more.
    pub(crate) fn retain(&mut self, is_wanted: impl Fn(NodeId, Place) -> bool) {
        let unwanted = Vec::from_iter(self.lists.keys().copied().filter(|of| !is_wanted(of.0, of.1)));
        for (replica, place) in unwanted {
            self.forget(replica, place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLICA: NodeId = NodeId(2);
    const PLACE: Place = (PartitionId(7), BucketId(1));

    fn key(number: u64) -> RecordKey {
        RecordKey::new(PLACE.1, number, b"k", b"")
    }

    #[test]
    fn names_come_back_in_batches_that_are_bounded_by_count_and_by_weight() {
        let mut missed = MissedWrites::default();
        for (number, weight) in [(1, 100), (2, 5_000), (5, 100), (4, 100), (5, 100)] {
            missed.record(REPLICA, PLACE, &key(number), weight);
        }
        assert_eq!(Vec::from_iter(missed.of(REPLICA, PLACE.0)), [(PLACE, 5)]);
        assert_eq!([REPLICA, NodeId(1)].map(|replica| missed.names_for(replica)), [5, 0]);
        assert_eq!(missed.take(REPLICA, PLACE, 3, 4_096), [key(4), key(5)]);
        assert_eq!(missed.take(REPLICA, PLACE, 3, 4_096), [key(2)]);
        assert_eq!(missed.take(REPLICA, PLACE, 3, 4_096), [key(1)]);
        assert_eq!((missed.names_for(REPLICA), missed.bytes), (0, 0));
    }

    #[test]
    fn names_beyond_the_bound_are_dropped_until_there_is_room_again() {
        let mut missed = MissedWrites {
            bytes_max: 10_000,
            ..MissedWrites::default()
        };
        (0..10_000).for_each(|number| missed.record(REPLICA, PLACE, &key(number), 100));
        let names = missed.names_for(REPLICA);
        assert!((450..650).contains(&names), "{names}");
        missed.retain(|replica, _| replica != REPLICA);
        missed.record(NodeId(3), PLACE, &key(1), 100);
        assert_eq!(missed.names_for(NodeId(3)), 1);
    }
}
