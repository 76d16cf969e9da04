//! Turns the batches of release 0.4.0 back into single reads, writes and answers. `site/legacy_batches.rs` makes them.

use std::sync::Arc;

use crate::base::id::{NodeId, OpId};
use crate::base::time::Hlc;
use crate::model::causality::Record;
use crate::model::read::ReadWant;
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::protocol::message::{
    BATCHED_ATTEMPT, Message, Read, ReadAnswer, ReadReply, WriteBatch, WriteReply, WriteResult,
};
use crate::protocol::read_batch::{Copies, CopiesBuilder, ReadBatch, ReadBatchReply};

/// After a refusal, or a reply that lacks most of its copies, no reads are batched for this long. Such reads take two
/// round trips, and would do so again and again while the records don't fit into memory.
const PAUSE_MS: u64 = 100;

impl Node {
    pub(super) fn on_write_batch(&mut self, from: NodeId, batch: WriteBatch, cache: &mut dyn CachedRecords) {
        let WriteBatch { sessions, writes } = batch;
        let items = writes.into_iter().map(|write| write.alone(sessions.clone()));
        self.on_bundle(from, items.map(Message::Write).collect(), cache);
    }

    pub(super) fn on_write_batch_reply(&mut self, from: NodeId, ops: Vec<OpId>) {
        for op in ops {
            let attempt = BATCHED_ATTEMPT;
            let result = WriteResult::Done { winner: None };
            self.on_write_reply(from, WriteReply { op, attempt, result });
        }
    }

    /// Answers a peer's reads with what is in the cache.
    pub(super) fn on_read_batch(&mut self, from: NodeId, batch: ReadBatch, cache: &mut dyn CachedRecords) {
        let ReadBatch { op, reads } = batch;
        let mut copies = CopiesBuilder::default();
        let (epochs, keys): (Vec<_>, Vec<_>) = reads.into_iter().unzip();
        cache.look_ahead(&keys);
        for (epoch, key) in epochs.into_iter().zip(&keys) {
            let copied = (self.local_replica).copy_cached(key, epoch, &mut copies, &self.site, cache);
            copied.unwrap_or_else(|| copies.push_unknown());
        }
        let copies = copies.finish();
        self.site
            .send(&[from], Message::ReadBatchReply(ReadBatchReply { op, copies }));
    }

    /// Answers each read of a batch with its copy. A read without one is sent again by itself.
    pub(super) fn on_copies(&mut self, from: NodeId, reads: Vec<Read>, copies: &Copies) {
        let count = reads.len();
        let mut sent = copies.iter();
        let mut unanswered = Vec::new();
        for read in reads {
            let copy = sent.next().flatten();
            match copy.and_then(|copy| copies.keep(copy).decode()) {
                Some((cleared_at, record)) => {
                    let reply = self.reply_of(read, cleared_at, record);
                    self.on_read_reply(from, reply);
                }
                None => unanswered.push(read),
            }
        }
        if 2 * unanswered.len() > count {
            self.pause_read_batches();
        }
        self.send_one_by_one(from, unanswered);
    }

    /// A peer has refused a batch of reads, or its send queue has. Each read then gets an answer of its own.
    pub(super) fn on_read_batch_refused(&mut self, from: NodeId, reads: Vec<Read>) {
        self.pause_read_batches();
        self.send_one_by_one(from, reads);
    }

    fn pause_read_batches(&mut self) {
        self.site.read_batches_paused_until = self.site.now.time.plus_ms(PAUSE_MS);
    }

    fn send_one_by_one(&mut self, to: NodeId, reads: Vec<Read>) {
        for read in reads {
            self.site.stats.batched_reads_restarted += 1;
            self.site.send_now(&[to], Message::Read(read));
        }
    }

    fn reply_of(&self, read: Read, cleared_at: Hlc, record: Option<Record>) -> ReadReply {
        let limit = read.want.limit();
        let ReadWant::Records { mut keys, .. } = read.want else {
            unreachable!("only reads of one record are batched")
        };
        let key = keys.remove(0);
        let (partition, bucket) = self.site.routing.place_of(&key);
        let answer = ReadAnswer {
            cleared: Vec::from_iter((cleared_at != Hlc::ZERO).then_some((partition, bucket, cleared_at))),
            records: Vec::from_iter(record.map(|record| (key, Arc::new(record)))),
            ..ReadAnswer::default()
        };
        ReadReply {
            op: read.op,
            attempt: read.attempt,
            answer: answer.within(limit),
        }
    }
}
