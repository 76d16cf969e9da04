//! Batches of gets that need other replicas. The gets of a turn wait for its tick, and then share one message to each
//! peer ([`crate::available::coordinator::get_batch`]).

use crate::available::coordinator::Operation;
use crate::available::coordinator::get_batch::{GetBatch, WaitingGet};
use crate::base::features;
use crate::base::id::NodeId;
use crate::base::limits::OPERATIONS_MAX;
use crate::model::command::{Command, Get};
use crate::model::storage::CachedRecords;
use crate::node::Node;
use crate::node::fast_reads::checked_key;
use crate::protocol::message::Message;
use crate::protocol::read_batch::{BATCH_READS_MAX, CopiesBuilder, ReadBatch, ReadBatchReply};
use crate::site::local::RunsAt;

/// A tick begins no more gets, about 2 ms of work, so that heartbeats get a turn.
const TICK_GETS_MAX: usize = 16 * BATCH_READS_MAX;

impl Node {
    /// True if a get can probably join a batch. A strict one may have to write back, which batches don't.
    pub(super) fn may_batch_get(&self, get: &Get) -> bool {
        let routing = &self.site.routing;
        !get.options.strict
            && routing.members().len() > 1
            && routing.ring().cluster().has_feature(features::READ_BATCHES)
            && self.site.now.time >= self.site.read_batches_paused_until
            && self.doubts_ring_until.is_none()
    }

    /// Begins the gets of the turn. What is too much for one tick waits for the next, which is due at once.
    pub(super) fn run_turn_gets(&mut self, mut storage: Option<&mut (dyn CachedRecords + '_)>) {
        let mut gets = std::mem::take(&mut self.turn_gets);
        let mut due = gets.drain(..gets.len().min(TICK_GETS_MAX));
        while due.len() > 0
            && let Some(storage) = storage.as_deref_mut()
            && let Some(op) = self.operations.reserve(OPERATIONS_MAX)
        {
            let mut batch = GetBatch::new(op, due.len().min(BATCH_READS_MAX));
            let mut own = CopiesBuilder::default();
            for get in due.by_ref().take(BATCH_READS_MAX) {
                if let Some(get) = self.add_get(&mut batch, get, &mut own, storage) {
                    self.begin_get(get);
                }
            }
            match batch.start(own, &mut self.site) {
                Some((batch, deadline)) => {
                    self.keep_operation(op, Some(Operation::GetBatch(Box::new(batch))), deadline)
                }
                None => self.operations.remove(op),
            }
        }
        due.for_each(|get| self.begin_get(get));
        self.turn_gets = gets;
    }

    /// Hands the get back if it needs the ordinary path.
    fn add_get(
        &self,
        batch: &mut GetBatch,
        get: WaitingGet,
        own: &mut CopiesBuilder,
        storage: &mut dyn CachedRecords,
    ) -> Option<WaitingGet> {
        let Get { target, options } = &get.command;
        let Some((bucket, key)) = checked_key(target.bucket, &target.key, &target.sort, &self.site) else {
            return Some(get);
        };
        let r = options.read.unwrap_or(bucket.r);
        batch.add(get, (key, r), &self.site, |key, epoch| {
            self.local_replica.copy_cached(key, epoch, own, &self.site, storage)
        })
    }

    fn begin_get(&mut self, get: WaitingGet) {
        self.begin(get.origin, Command::Get(get.command), get.deadline, RunsAt::Anywhere);
    }

    /// Answers a peer's reads with what is in the cache.
    pub(super) fn on_read_batch(&mut self, from: NodeId, batch: ReadBatch, storage: Option<&mut dyn CachedRecords>) {
        let ReadBatch { op, reads } = batch;
        let mut copies = CopiesBuilder::default();
        if let Some(storage) = storage {
            let (epochs, keys): (Vec<_>, Vec<_>) = reads.into_iter().unzip();
            storage.look_ahead(&keys);
            for (epoch, key) in epochs.into_iter().zip(&keys) {
                let copied = (self.local_replica).copy_cached(key, epoch, &mut copies, &self.site, storage);
                copied.unwrap_or_else(|| copies.push_unknown());
            }
        }
        let copies = copies.finish();
        self.site
            .send(&[from], Message::ReadBatchReply(ReadBatchReply { op, copies }));
    }
}
