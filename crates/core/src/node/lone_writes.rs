//! Plain writes to last-writer-wins buckets whose only replica is this node. Those of a burst wait for its end, or
//! until a batch is full, and then share one commit and one operation. A write whose records are not *cached* (in
//! memory), or that meets any other obstacle, takes the ordinary path, which gives the same answer.

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::available::apply;
use crate::available::coordinator::Operation;
use crate::available::coordinator::alone::{self, ALONE, WritesAlone};
use crate::available::coordinator::fold;
use crate::available::coordinator::put::is_plain;
use crate::available::coordinator::update::Timestamps;
use crate::available::coordinator::validate;
use crate::available::eligibility::can_stamp_promptly;
use crate::available::replica::batch::{Batch, Rewrite};
use crate::base::deadlines::Deadlines;
use crate::base::id::BucketId;
use crate::base::limits::{GATHER_BYTES_MAX, OPERATIONS_MAX, STEP_RECORDS_MAX};
use crate::base::time::Time;
use crate::cluster::PartId;
use crate::model::bucket::Bucket;
use crate::model::causality::ClientContext;
use crate::model::command::{Command, Put, Target, UpdateKey};
use crate::model::key::RecordKey;
use crate::model::keyspace::{self, Gathered, Update};
use crate::model::outcome::{Outcome, Written};
use crate::model::read::ReadWant;
use crate::model::storage::{CachedRecords, Space};
use crate::node::Node;
use crate::node::fast_reads::{checked_key, is_alone, may_be_alone};
use crate::node::turn::{PREFETCHED_COMMANDS, WaitingCommand};
use crate::site::change::{Change, Changed, Stamped};

/// The end of a burst begins no further write after so many records, about 2 ms of work, so that reads and heartbeats
/// get a turn.
const BURST_RECORDS_MAX: usize = 4 * STEP_RECORDS_MAX as usize;

/// The writes that wait for the end of the burst, or for a full batch.
#[derive(Debug, Default)]
pub(super) struct LoneWrites {
    writes: Vec<WaitingCommand>,
    /// The record of each write, or for an update the head of its key.
    keys: Vec<RecordKey>,
}

fn records_of(write: &WaitingCommand) -> usize {
    match &write.command {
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

impl LoneWrites {
    pub(super) fn len(&self) -> usize {
        self.writes.len()
    }

    #[inline]
    pub(super) fn push(&mut self, key: RecordKey, write: WaitingCommand) {
        self.keys.push(key);
        self.writes.push(write);
    }

    /// True if the writes should run now. Once an `MSET` has passed the count, or a write has several records, all wait
    /// for the end of the burst, which bounds their work.
    #[inline]
    pub(super) fn is_full_batch(&self, full_at: usize) -> bool {
        self.len() == full_at && self.writes.iter().all(|write| records_of(write) == 1)
    }

    /// How many of the first writes one burst runs.
    fn due(&self) -> usize {
        let mut records = 0;
        let fits = |write: &&WaitingCommand| {
            let fits = records < BURST_RECORDS_MAX;
            records += records_of(write);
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

impl Node {
    /// The name of the record that a write reads first, if it can probably join a batch.
    #[inline]
    pub(super) fn lone_write_key(&self, command: &Command, target: &Target) -> Option<RecordKey> {
        let is_simple = match command {
            Command::Put(put) => is_plain(put),
            Command::Update(update) => alone::takes(&update.update),
            _ => false,
        };
        if !is_simple || !may_be_alone(target.bucket, &self.site) {
            return None;
        }
        let (_, key) = checked_key(target.bucket, &target.key, &target.sort, &self.site)?;
        self.lone_bucket(command, &key).is_some().then_some(key)
    }

    /// The write's bucket, if that is last-writer-wins and this node alone is the write's quorum.
    #[inline]
    fn lone_bucket(&self, command: &Command, key: &RecordKey) -> Option<&Arc<Bucket>> {
        let site = &self.site;
        let only = site.routing.serving(site.routing.place_of(key))?.only()?;
        let bucket = site.catalog.bucket(key.bucket())?;
        let w = command.write()?.1.write.unwrap_or(bucket.w);
        (only.node == site.id && bucket.conflict.is_lww() && w.is_met_by(only)).then_some(bucket)
    }

    /// Runs the writes that have waited. What is too much for one burst waits for the next, which is due at once.
    pub(super) fn run_lone_writes(&mut self, storage: &mut dyn CachedRecords) {
        if self.lone_writes.writes.is_empty() {
            return;
        }
        let due = self.lone_writes.due();
        let mut writes = std::mem::take(&mut self.lone_writes.writes);
        let mut keys = std::mem::take(&mut self.lone_writes.keys);
        let mut left = writes.drain(..due);
        let mut others = Vec::new();
        let mut batch = Batch::new(due);
        let mut open = None;
        for keys in keys[..due].chunks(PREFETCHED_COMMANDS) {
            storage.look_ahead(keys);
            for (key, write) in keys.iter().zip(&mut left) {
                if self.add_to_batch(&mut batch, &mut open, key, &write, storage).is_none() {
                    others.push(write);
                }
            }
        }
        drop(left);
        self.close(open);
        self.local_replica.commit_batch(&mut batch, &mut self.site);
        others.into_iter().for_each(|write| self.begin_waiting(write));
        keys.drain(..due);
        self.lone_writes.writes = writes;
        self.lone_writes.keys = keys;
    }

    /// Begins a write as a part of the batch. `None` if it needs the ordinary path.
    #[inline]
    fn add_to_batch(
        &mut self,
        batch: &mut Batch,
        open: &mut Option<OpenWrites>,
        key: &RecordKey,
        write: &WaitingCommand,
        storage: &mut dyn CachedRecords,
    ) -> Option<()> {
        let site = &self.site;
        let command = &write.command;
        // The ring may have changed since the write arrived.
        let bucket = Arc::clone(self.lone_bucket(command, key)?);
        let space = Space::of_write(matches!(command, Command::Put(put) if put.action.frees_space()));
        let is_taken = !self.waits_for_ring(command)
            && can_stamp_promptly(command, site)
            && (self.local_replica).takes_at_once(site.routing.place_of(key), space, site);
        if !is_taken {
            return None;
        }
        let ends = |open: &mut OpenWrites| {
            open.bucket != bucket.id || !Deadlines::are_in_one_slot(open.deadline, write.deadline)
        };
        self.close(open.take_if(ends));
        self.write_alone(batch, open, (key, &bucket), write, storage)
    }

    /// Adds a write that has no other replica to the batch, and to the open operation. `None`: nothing was written.
    fn write_alone(
        &mut self,
        batch: &mut Batch,
        open: &mut Option<OpenWrites>,
        (key, bucket): (&RecordKey, &Bucket),
        write: &WaitingCommand,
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
            let change = Change::registers(None, registers);
            let Changed::New { record: new, .. } = apply::apply(&key, change, latest.as_ref(), site) else {
                return None;
            };
            let old = latest.replace(Arc::clone(&new));
            rewrites.push(Rewrite::new(key, old, new, site));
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
}
