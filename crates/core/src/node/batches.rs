//! Batches of plain writes to last-writer-wins buckets. The writes of a turn wait for its tick, or until a batch is
//! full, and then share one commit and one message to each peer. Each keeps its own timestamp, epoch, quorum and
//! outcome. A write whose records are not *cached* (in memory), or that meets any other obstacle, takes the ordinary
//! path, which gives the same answer.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::available::apply;
use crate::available::coordinator::Operation;
use crate::available::coordinator::alone::{self, ALONE, WritesAlone};
use crate::available::coordinator::fold;
use crate::available::coordinator::get_batch::WaitingGet;
use crate::available::coordinator::lifecycle::Meta;
use crate::available::coordinator::put::{Putting, is_plain};
use crate::available::coordinator::update::Timestamps;
use crate::available::coordinator::validate::{self, CheckedTarget};
use crate::available::eligibility::can_stamp_promptly;
use crate::available::replica::batch::{Batch, Rewrite};
use crate::base::deadlines::Deadlines;
use crate::base::id::{BucketId, NodeId};
use crate::base::limits::{GATHER_BYTES_MAX, OPERATIONS_MAX, STEP_RECORDS_MAX};
use crate::base::time::Time;
use crate::cluster::PartId;
use crate::model::bucket::Bucket;
use crate::model::causality::ClientContext;
use crate::model::command::{Command, Put, UpdateKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{self, Gathered, Update};
use crate::model::outcome::{Outcome, Written};
use crate::model::quorum::Replicas;
use crate::model::read::ReadWant;
use crate::model::storage::{CachedRecords, Space};
use crate::node::Node;
use crate::node::fast_reads::{checked_key, is_alone};
use crate::protocol::message::WriteBatch;
use crate::site::Site;
use crate::site::change::{Change, Changed, Registers, Stamped};
use crate::site::local::{Origin, RunsAt};

/// The records of so many writes are prefetched at a time.
const PREFETCHED_WRITES: usize = 32;
/// So many writes of one record each run without waiting for the tick, while their commands and then their records are
/// still in the processor's cache. The commits of a turn usually share a sync all the same.
const FULL_BATCH_WRITES: usize = 64;
/// A tick begins no further write after so many records, about 2 ms of work, so that reads and heartbeats get a turn.
const TICK_RECORDS_MAX: usize = 4 * STEP_RECORDS_MAX as usize;

/// The writes that wait for the end of the turn, or for a full batch.
#[derive(Debug)]
pub(super) struct TurnWrites {
    writes: Vec<TurnWrite>,
    /// The record of each write, or for an update the head of its key.
    keys: Vec<RecordKey>,
    /// How many writes make a full batch.
    full_at: usize,
}

impl Default for TurnWrites {
    fn default() -> Self {
        Self {
            writes: Vec::new(),
            keys: Vec::new(),
            full_at: FULL_BATCH_WRITES,
        }
    }
}

#[derive(Debug)]
struct TurnWrite {
    origin: Origin,
    command: Command,
    deadline: Time,
}

impl TurnWrite {
    fn records(&self) -> usize {
        match &self.command {
            Command::Update(UpdateKey {
                update: Update::HashSet(fields) | Update::HashSetEach(fields),
                ..
            }) => fields.len(),
            Command::Update(UpdateKey {
                update: Update::SetAdd(members) | Update::SetAddEach(members),
                ..
            }) => members.len(),
            _ => 1,
        }
    }
}

impl TurnWrites {
    pub(super) fn len(&self) -> usize {
        self.writes.len()
    }

    /// True if the writes should run now. Once an `MSET` has passed the count, or a write has several records, all wait
    /// for a tick, which bounds their work.
    #[inline]
    pub(super) fn is_full_batch(&self) -> bool {
        self.len() == self.full_at && self.writes.iter().all(|write| write.records() == 1)
    }

    /// How many of the first writes one tick runs.
    fn due(&self) -> usize {
        let mut records = 0;
        let fits = |write: &&TurnWrite| {
            let fits = records < TICK_RECORDS_MAX;
            records += write.records();
            fits
        };
        self.writes.iter().take_while(fits).count()
    }
}

/// The operation of the latest writes that have no other replica. It is still open to further ones.
struct OpenWrites {
    writes: WritesAlone,
    /// A write of another bucket may begin a new commit, so it closes the operation.
    bucket: BucketId,
    deadline: Time,
}

/// The replicas of a record, if this node is one of them and may coordinate its writes now.
#[inline]
fn coordinated<'a>(key: &RecordKey, site: &'a Site) -> Option<&'a Replicas> {
    let replicas = site.routing.serving(site.routing.place_of(key));
    replicas.filter(|replicas| replicas.iter().any(|replica| replica.node == site.id))
}

impl Node {
    /// Changes how many writes make a full batch: a simulated turn has only a few.
    pub fn set_full_batch_writes(&mut self, writes: usize) {
        self.turn_writes.full_at = writes;
    }

    /// Begins a client's command, or keeps it for a batch of this turn and returns true.
    #[inline]
    pub(super) fn begin_or_batch(&mut self, origin: Origin, command: Command, deadline: Time) -> bool {
        match command {
            Command::Get(command) if self.may_batch_get(&command) => self.turn_gets.push(WaitingGet {
                origin,
                command,
                deadline,
            }),
            _ if let Some(key) = self.key_to_batch(&command) => {
                self.turn_writes.keys.push(key);
                self.turn_writes.writes.push(TurnWrite {
                    origin,
                    command,
                    deadline,
                });
            }
            _ => {
                self.begin(origin, command, deadline, RunsAt::Anywhere);
                return false;
            }
        }
        true
    }

    /// The key of a write that can probably join a batch. With several replicas, an update needs its quorum read.
    fn key_to_batch(&self, command: &Command) -> Option<RecordKey> {
        let (target, must_be_alone) = match command {
            Command::Put(put) if is_plain(put) => (&put.target, false),
            Command::Update(UpdateKey { target, update, .. }) if alone::takes(update) => (target, true),
            _ => return None,
        };
        let (bucket, key) = checked_key(target.bucket, &target.key, &target.sort, &self.site)?;
        let has_others = coordinated(&key, &self.site)?.len() > 1;
        (bucket.conflict.is_lww() && !(must_be_alone && has_others)).then_some(key)
    }

    /// Runs the writes of the turn. What is too much for one tick waits for the next, which is due at once.
    pub(super) fn run_turn_writes(&mut self, storage: Option<&mut (dyn CachedRecords + '_)>) {
        if self.turn_writes.writes.is_empty() {
            return;
        }
        let due = self.turn_writes.due();
        let mut writes = std::mem::take(&mut self.turn_writes.writes);
        let mut keys = std::mem::take(&mut self.turn_writes.keys);
        let mut left = writes.drain(..due);
        let mut others = Vec::new();
        if let Some(storage) = storage {
            let mut batch = Batch::to_stamp(due, &self.site);
            let mut open = None;
            self.site.open_write_batches();
            for keys in keys[..due].chunks(PREFETCHED_WRITES) {
                storage.look_ahead(keys);
                for (key, write) in keys.iter().zip(&mut left) {
                    if let Some(write) = self.add_to_batch(&mut batch, &mut open, key, write, storage) {
                        others.push(write);
                    }
                }
            }
            self.close(open);
            self.local_replica.commit_batch(&mut batch, &mut self.site);
            self.site.send_write_batches();
        }
        for write in others.into_iter().chain(left) {
            self.begin(write.origin, write.command, write.deadline, RunsAt::Anywhere);
        }
        keys.drain(..due);
        self.turn_writes.writes = writes;
        self.turn_writes.keys = keys;
    }

    /// Begins a write as a part of the batch. Hands it back if it needs the ordinary path.
    #[inline]
    fn add_to_batch(
        &mut self,
        batch: &mut Batch,
        open: &mut Option<OpenWrites>,
        key: &RecordKey,
        write: TurnWrite,
        storage: &mut dyn CachedRecords,
    ) -> Option<TurnWrite> {
        let Some((bucket, is_alone)) = self.admit_to_batch(batch, key, &write.command) else {
            return Some(write);
        };
        let origin = write.origin;
        let deadline = write.deadline;
        let ends =
            |open: &mut OpenWrites| open.bucket != bucket.id || !Deadlines::are_in_one_slot(open.deadline, deadline);
        self.close(open.take_if(ends));
        match write.command {
            Command::Put(put) if !is_alone => {
                let Some(id) = self.operations.reserve(OPERATIONS_MAX) else {
                    let command = Command::Put(put);
                    return Some(TurnWrite { command, ..write });
                };
                let putting = self.put_in_batch(batch, Meta { id, origin, deadline }, (key, bucket), put, storage);
                self.keep_operation(id, putting.map(|putting| Operation::Put(Box::new(putting))), deadline);
                None
            }
            _ if self.write_alone(batch, open, (key, &bucket), &write, storage).is_some() => None,
            _ => Some(write),
        }
    }

    /// The write's bucket, if this node can stamp and commit the write now, and whether it alone is the write's quorum.
    #[inline]
    fn admit_to_batch(&self, batch: &Batch, key: &RecordKey, command: &Command) -> Option<(Arc<Bucket>, bool)> {
        let site = &self.site;
        let (_, options) = command.write()?;
        // The ring may have changed since the write arrived.
        let replicas = coordinated(key, site)?;
        let bucket = site.bucket(key.bucket())?;
        let w = options.write.unwrap_or(bucket.w);
        let is_alone = replicas.only().is_some_and(|only| w.is_met_by(only));
        let space = Space::of_write(matches!(command, Command::Put(put) if put.action.frees_space()));
        let is_taken = !self.waits_for_ring(command)
            && can_stamp_promptly(command, site)
            && (self.local_replica).takes_at_once(batch, site.routing.place_of(key), space, site);
        is_taken.then_some((bucket, is_alone))
    }

    /// Adds a write that has no other replica to the batch, and to the open operation. `None`: nothing was written.
    fn write_alone(
        &mut self,
        batch: &mut Batch,
        open: &mut Option<OpenWrites>,
        (key, bucket): (&RecordKey, &Bucket),
        write: &TurnWrite,
        storage: &mut dyn CachedRecords,
    ) -> Option<()> {
        let OpenWrites { writes, .. } = match open {
            Some(open) => open,
            None => open.insert(OpenWrites {
                writes: WritesAlone::new(self.operations.reserve(OPERATIONS_MAX)?, batch.capacity),
                bucket: bucket.id,
                deadline: write.deadline,
            }),
        };
        let outcome = match &write.command {
            Command::Put(put) => self.put_alone(batch, writes, (key, bucket), put, storage),
            Command::Update(update) => self.update_alone(batch, writes, (key, bucket), update, storage),
            _ => None,
        }?;
        writes.outcomes.push((write.origin, outcome));
        Some(())
    }

    /// Keeps the operation, if any write has joined it.
    #[inline]
    fn close(&mut self, open: Option<OpenWrites>) {
        if let Some(OpenWrites { writes, deadline, .. }) = open {
            let op = writes.op;
            let operation = (!writes.outcomes.is_empty()).then(|| Operation::WritesAlone(Box::new(writes)));
            self.keep_operation(op, operation, deadline);
        }
    }

    /// Starts a put that has other replicas; `None` if it was over at once.
    fn put_in_batch(
        &mut self,
        batch: &mut Batch,
        meta: Meta,
        (key, bucket): (&RecordKey, Arc<Bucket>),
        put: Put,
        storage: &mut dyn CachedRecords,
    ) -> Option<Putting> {
        let replicas = self.site.routing.replicas_of(key);
        let key = key.clone();
        let plan = CheckedTarget { bucket, key, replicas };
        Putting::start_cached(meta, put, plan, &mut self.site, |plan, put, site| {
            (self.local_replica).stamp_cached(batch, meta.id, (&plan.key, &plan.bucket), put, site, storage)
        })
    }

    fn put_alone(
        &mut self,
        batch: &mut Batch,
        writes: &WritesAlone,
        (key, bucket): (&RecordKey, &Bucket),
        put: &Put,
        storage: &mut dyn CachedRecords,
    ) -> Option<Outcome> {
        let put = alone::to_stamp(put, bucket, &self.site)?;
        match (self.local_replica).stamp_cached(batch, writes.op, (key, bucket), put, &mut self.site, storage)? {
            Changed::New {
                stamped: Stamped::Timestamp(timestamp),
                ..
            } => Some(Outcome::Written(Written {
                context: ClientContext::Clock(timestamp.hlc),
                answered: ALONE,
            })),
            _ => unreachable!("a last-writer-wins record is stamped with a timestamp"),
        }
    }

    /// Computes an update on the latest records, durable or not. Its commit follows theirs, so it is answered only when
    /// they are durable too.
    fn update_alone(
        &mut self,
        batch: &mut Batch,
        writes: &mut WritesAlone,
        (head, bucket): (&RecordKey, &Bucket),
        command: &UpdateKey,
        storage: &mut dyn CachedRecords,
    ) -> Option<Outcome> {
        let site = &mut self.site;
        let want = keyspace::want_of(&command.update);
        let place = site.routing.place_of(head);
        let group = head.group();
        let part = PartId {
            placement: site.routing.ring().placement_of(bucket.id)?,
            partition: place.0,
        };
        let quorums = [
            command.options.read.unwrap_or(bucket.r),
            command.options.write.unwrap_or(bucket.w),
        ];
        let may_run = quorums.into_iter().all(|size| is_alone(head, size, site))
            && site.replica_states.is_complete(place)
            && (site.handovers)
                .waits_until(part, site.routing.epoch_at(place).0, site.now.time)
                .is_none()
            && site.locks.may_share(group)
            && validate::update(&command.update, bucket).is_ok()
            && validate::one_step(&want).is_ok();
        let ReadWant::Records { keys, .. } = may_run.then(|| keyspace::records_wanted(head, &want))? else {
            return None;
        };
        let mut gathered = Gathered {
            partition_cleared_at: self.local_replica.cleared_at(head),
            ..Gathered::default()
        };
        let mut found = SmallVec::<[_; 2]>::new();
        let mut bytes = 0;
        for key in &keys {
            let record = self.local_replica.latest(key, bucket, storage)?;
            if let Some(record) = &record {
                bytes += record.weight();
                gathered.absorb(key, record);
                fold::ask_if_long(key, record, site);
            }
            found.push(record);
        }
        let wall = site.expiry_wall();
        if bytes > GATHER_BYTES_MAX
            || keyspace::second_read(&command.update, &gathered, wall, bucket.conflict).is_some()
        {
            return None;
        }
        let mut timestamps = Timestamps::above(gathered.highest(), site);
        let applied = keyspace::apply(
            &command.update,
            &gathered,
            wall,
            bucket.value_bytes_max,
            &mut timestamps,
        )
        .ok()?;
        let mut rewrites = SmallVec::<[_; 2]>::new();
        for (sort, registers) in applied.writes {
            let key = head.with_sort_key(&sort);
            // An update that names a field twice writes it twice.
            let latest = &mut found[keys.binary_search(&key).ok()?];
            let change = Change::Registers(Registers { base: None, registers });
            let Changed::New { record: new, .. } = apply::apply(&key, change, latest.as_ref(), site) else {
                return None;
            };
            let old = latest.replace(Arc::clone(&new));
            rewrites.push(Rewrite::new(key, old.as_deref(), new, site));
        }
        if rewrites.is_empty() {
            return None;
        }
        self.local_replica
            .add_to_batch(batch, writes.op, bucket, rewrites, site);
        let group = Bytes::copy_from_slice(group);
        site.locks.share(group.clone(), writes.op);
        writes.groups.push(group);
        Some(Outcome::Updated(applied.reply, ALONE))
    }

    /// Merges a peer's writes. Those that can't share the commit are handled as if each had come by itself.
    pub(super) fn on_write_batch(&mut self, from: NodeId, batch: WriteBatch, storage: Option<&mut dyn CachedRecords>) {
        let WriteBatch { sessions, mut writes } = batch;
        let is_open = self.accepts_session(&sessions) && !self.site.is_unsettled;
        if let Some(storage) = storage
            && is_open
        {
            let mut batch = Batch::to_merge(writes.len(), from);
            let replica = &mut self.local_replica;
            let site = &mut self.site;
            let mut is_merged = Vec::with_capacity(writes.len());
            for writes in writes.chunks(PREFETCHED_WRITES) {
                storage.look_ahead(&Vec::from_iter(writes.iter().map(|write| write.key.clone())));
                is_merged.extend(
                    writes
                        .iter()
                        .map(|write| replica.merge_cached(&mut batch, write, site, storage)),
                );
            }
            replica.commit_batch(&mut batch, site);
            let mut is_merged = is_merged.into_iter();
            writes.retain(|_| is_merged.next().flatten().is_none());
        }
        for write in writes {
            self.on_write(from, write.alone(sessions.clone()));
        }
    }
}
