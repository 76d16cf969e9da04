//! Sends the items of a bundle in the messages of release 0.4.0, until the upgrade from it is final. That release has
//! batches of first writes of one record, of their acknowledgements, and of reads of one record. Other items go alone.
//! `node/legacy_batches.rs` turns the batches that arrive back into items.

use smallvec::SmallVec;

use crate::base::features;
use crate::base::id::{Epoch, NodeId, OpId};
use crate::base::limits::TIMEOUT_MS_MAX;
use crate::base::map::FastMap;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::key::RecordKey;
use crate::model::read::ReadWant;
use crate::protocol::bundle::BUNDLE_ITEMS_MAX;
use crate::protocol::message::{
    BATCH_WRITES_MAX, BATCHED_ATTEMPT, BatchedWrite, Message, Read, WriteBatch, WriteRecords, WriteResult,
};
use crate::protocol::read_batch::{BATCH_READS_MAX, ReadBatch};
use crate::site::Site;

const _: () = assert!(BUNDLE_ITEMS_MAX <= BATCH_READS_MAX && BUNDLE_ITEMS_MAX <= BATCH_WRITES_MAX);

/// The reads behind each batch that awaits its answer. A batch has an id of its own, and names no operation.
#[derive(Debug, Default)]
pub(crate) struct ReadBatches {
    sent: FastMap<(NodeId, OpId), (Time, Vec<Read>)>,
}

impl ReadBatches {
    /// Ends the batch that a peer has answered or refused. `None` if there is no such batch.
    pub(crate) fn take(&mut self, peer: NodeId, batch: OpId) -> Option<Vec<Read>> {
        self.sent.remove(&(peer, batch)).map(|(_, reads)| reads)
    }

    /// Forgets the batches whose operations have all timed out.
    pub(super) fn forget_lost(&mut self, now: Time) {
        self.sent
            .retain(|_, (sent_at, _)| sent_at.ms_until(now) < u64::from(TIMEOUT_MS_MAX));
    }
}

impl Site {
    pub(super) fn send_as_batches(&mut self, to: NodeId, items: Vec<Message>) {
        let batches_writes = self.has_feature(features::WRITE_BATCHES);
        // A read that a batch does not answer takes a second round trip, which is too dear between data centres.
        let batches_reads = self.has_feature(features::READ_BATCHES)
            && self.routing.dc_of(to) == self.routing.own_dc()
            && self.now.time >= self.read_batches_paused_until;
        let sessions = SmallVec::from_slice(&[(to, self.peers.session_of(to))]);
        let mut writes = Vec::new();
        let mut won = Vec::new();
        let mut reads = Vec::new();
        for item in items {
            match item {
                Message::Write(write) if batches_writes && write.sessions == sessions => match batched(write) {
                    Ok(write) => writes.push(write),
                    Err(write) => self.send_now(&[to], Message::Write(write)),
                },
                Message::WriteReply(reply)
                    if batches_writes && reply.attempt == BATCHED_ATTEMPT && has_won(&reply.result) =>
                {
                    won.push(reply.op);
                }
                Message::Read(read) if batches_reads && only_record(&read).is_some() => reads.push(read),
                other => self.send_now(&[to], other),
            }
        }
        if !writes.is_empty() {
            self.send_now(&[to], Message::WriteBatch(WriteBatch { sessions, writes }));
        }
        if !won.is_empty() {
            self.send_now(&[to], Message::WriteBatchReply(won));
        }
        if !reads.is_empty() {
            self.send_read_batch(to, reads);
        }
    }

    fn send_read_batch(&mut self, to: NodeId, reads: Vec<Read>) {
        let op = OpId(self.random.next_u64());
        let batch = ReadBatch {
            op,
            reads: reads.iter().filter_map(only_record).collect(),
        };
        self.read_batches.sent.insert((to, op), (self.now.time, reads));
        self.send_now(&[to], Message::ReadBatch(batch));
    }
}

/// The write as a part of a batch. It is handed back if no batch takes it.
fn batched(mut write: WriteRecords) -> Result<BatchedWrite, WriteRecords> {
    let (Some(op), BATCHED_ATTEMPT, 1) = (write.op, write.attempt, write.records.len()) else {
        return Err(write);
    };
    let (key, record) = write.records.remove(0);
    Ok(BatchedWrite {
        op,
        epoch: write.epoch,
        space: write.space,
        key,
        record,
    })
}

fn has_won(result: &WriteResult) -> bool {
    matches!(result, WriteResult::Done { winner } if winner.is_none() || active(Mutant::BatchHidesWinner))
}

/// What a batch says of a read; `None` if no batch takes it. Only operations that count a quorum read single records
/// under an attempt above those of writes; the others may need hints or a partition's highest clock.
fn only_record(read: &Read) -> Option<(Epoch, RecordKey)> {
    match &read.want {
        ReadWant::Records { keys, .. } if let [key] = &keys[..] => {
            let is_plain = read.attempt > super::WRITE_ATTEMPTS_MAX && !key.is_partition_head();
            is_plain.then(|| (read.epoch, key.clone()))
        }
        ReadWant::Records { .. } | ReadWant::Range { .. } => None,
    }
}
