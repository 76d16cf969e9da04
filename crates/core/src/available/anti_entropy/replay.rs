//! Anti-entropy's replay of missed writes: reads the records whose writes this node has noted as missed by a peer, and
//! sends their present state. It costs the same for each record, however many the partition has. A *place* is one
//! partition of one bucket.

use std::collections::BTreeMap;

use crate::available::anti_entropy::answer::LISTED_BYTES_MAX;
use crate::available::anti_entropy::flow::{ANSWER_MS, Flow, bytes_of};
use crate::base::id::{NodeId, OpId, PartitionId, Place};
use crate::base::limits::FIELDS_BYTES_MAX;
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::protocol::anti_entropy::TreeSet;
use crate::protocol::message::{Attempt, ReadAnswer};
use crate::site::Site;

/// A batch has this many record names for each page that flow control allows in flight (its window), which makes a full
/// page once the window is wide open.
const NAMES_PER_STEP: usize = 32;

/// A batch that the local replica reads.
#[derive(Debug)]
struct Read {
    /// The peer's session token from before the batch was read. The peer rotates that token, and so refuses repairs
    /// that come too late.
    session: u64,
    /// The pause charged to the rate limit in advance for this batch, in microseconds.
    charged_us: u64,
    deadline: Time,
}

#[derive(Debug, Default)]
pub(super) struct Replay {
    /// How many names of each place are left. Later ones wait for the next exchange, or this one might never end.
    left: Vec<(Place, usize)>,
    reads: BTreeMap<OpId, Read>,
    /// The names of each batch in flight, under the id of its read or its write.
    batches: BTreeMap<OpId, (Place, Vec<RecordKey>)>,
}

impl Replay {
    /// Adds to the replay the writes in a partition that the peer has missed so far.
    pub(super) fn add(&mut self, peer: NodeId, partition: PartitionId, group: TreeSet, site: &Site) {
        self.left.extend(noted(peer, partition, group, site));
    }

    /// Batches that are being read.
    pub(super) fn reads(&self) -> usize {
        self.reads.len()
    }

    pub(super) fn has_more(&self) -> bool {
        !self.left.is_empty()
    }

    pub(super) fn deadline(&self) -> Time {
        let deadlines = self.reads.values().map(|read| read.deadline);
        deadlines.min().unwrap_or(Time::NEVER)
    }

    /// Reads the next batch; false if there is none left.
    pub(super) fn advance(&mut self, flow: &mut Flow, site: &mut Site) -> bool {
        while let Some((place, names)) = self.left.pop() {
            let names_max = names.min(flow.window * NAMES_PER_STEP);
            let keys = site.missed.take(flow.peer, place, names_max, LISTED_BYTES_MAX);
            if keys.is_empty() {
                continue;
            }
            if names > keys.len() {
                self.left.push((place, names - keys.len()));
            }
            let op = flow.next_op();
            let epoch = site.routing.epoch_at(place);
            let read = Read {
                session: site.peers.session_of(flow.peer),
                charged_us: flow.begin_page(site),
                deadline: site.now.time.plus_ms(ANSWER_MS),
            };
            self.reads.insert(op, read);
            self.batches.insert(op, (place, keys.clone()));
            // Records that have grown beyond this are left to the comparison of Merkle trees.
            let bytes_max = FIELDS_BYTES_MAX as u32;
            let want = ReadWant::Records { keys, bytes_max };
            site.ask_reads(&[site.id], Attempt { op, number: 0, epoch }, &want);
            return true;
        }
        false
    }

    /// The local replica has read a batch.
    pub(super) fn on_read(&mut self, op: OpId, answer: ReadAnswer, flow: &mut Flow, site: &mut Site) {
        if let Some(read) = self.reads.remove(&op) {
            flow.end_page(read.charged_us, bytes_of(&answer.records), site);
            let write = flow.repair_there(answer.records, read.session, site);
            if let Some(batch) = self.batches.remove(&op)
                && let Some(write) = write
            {
                self.batches.insert(write, batch);
            }
        }
    }

    /// Forgets a batch that needs no retry: it is durable at the peer, or would fail again.
    pub(super) fn drop_batch(&mut self, op: OpId) {
        self.batches.remove(&op);
    }

    /// The exchange is over: the batches in flight are left to the next one.
    pub(super) fn give_back(self, peer: NodeId, site: &mut Site) {
        for (place, keys) in self.batches.into_values() {
            if site.routing.is_replica(site.id, place) && site.routing.is_replica(peer, place) {
                let weight = LISTED_BYTES_MAX / keys.len();
                keys.iter().for_each(|key| site.missed.record(peer, place, key, weight));
            }
        }
    }
}

/// The places of a tree in which a peer has missed writes, each with its number of names.
pub(super) fn noted(peer: NodeId, partition: PartitionId, group: TreeSet, site: &Site) -> Vec<(Place, usize)> {
    let is_of_group = |(place, _): &(Place, usize)| site.trees.group(place.1) == Some(group);
    site.missed.of(peer, partition).filter(is_of_group).collect()
}

/// The peer's tree equals this node's, so it has got what it had missed.
pub(super) fn forget(peer: NodeId, partition: PartitionId, group: TreeSet, site: &mut Site) {
    for (place, _) in noted(peer, partition, group, site) {
        site.missed.forget(peer, place);
    }
}
