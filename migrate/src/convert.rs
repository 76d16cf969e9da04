//! Copies all that a node knows from the old engine to a new store, a batch at a time, and reads it back.
//!
//! Records are copied as they are, tombstones too: a replica that has missed a deletion learns of it only from them.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use torc_core::base::id::{ActorEpoch, BucketId, PartitionId};
use torc_core::base::time::Hlc;
use torc_core::cluster::ring::Ring;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_core::model::causality::{Record, codec};
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{
    CleanMarker, Direction, HintMemory, Meta, Range, ReplicaState, StoreOp, StoreReply, Write,
};

use crate::cluster::Derived;
use crate::new_store::NewStore;
use crate::old::{self, Engine, Fact, Identity, Layout, Name};

/// About so much is in memory between the two stores, in bytes.
const BATCH_BYTES: usize = 4 << 20;
/// What a name or a fact takes in memory beside its bytes.
const OVERHEAD_BYTES: usize = 256;
const PAGE_RECORDS: u32 = 4_096;
const PROGRESS_EVERY: Duration = Duration::from_secs(10);

/// What was converted.
#[derive(Debug)]
pub struct Report {
    pub records: u64,
    pub hints: usize,
    /// See [`Derived::digest`].
    pub cluster_digest: u64,
}

/// Fills the data directory `new` with what `old` holds, which is only read. `work` is a folder for temporary files.
pub fn run(old: &Path, work: &Path, new: &Path, identity: &Identity, layout: &Layout) -> anyhow::Result<Report> {
    let derived = Derived::new(layout, identity, getrandom::u64()?);
    let engine = Engine::open(old, &work.join("engine"))?;
    let mut conversion = Conversion {
        ring: Ring::of(Arc::new(derived.snapshot.cluster.clone())),
        derived,
        store: NewStore::open(new, identity)?.0,
        records: Vec::new(),
        facts: Vec::new(),
        batch_bytes: 0,
        written: Sum::default(),
        hints: 0,
        told_at: Instant::now(),
    };
    engine.each_record(|name, record| conversion.copy_record(&name, record))?;
    let mut past = Past::default();
    engine.each_fact(|fact| conversion.copy_fact(fact, &mut past))?;
    drop(engine);
    conversion.write_replica_states(&past)?;
    conversion.finish(new, identity, past.stopped_at)
}

struct Conversion {
    derived: Derived,
    ring: Ring,
    store: NewStore,
    /// The batch that is not written yet.
    records: Vec<Write>,
    facts: Vec<StoreOp>,
    batch_bytes: usize,
    written: Sum,
    hints: usize,
    told_at: Instant,
}

/// How the old node has ended.
#[derive(Default)]
struct Past {
    /// Its clock, if it was stopped cleanly.
    stopped_at: Option<Hlc>,
    /// It had come so far as to note which copies it lacks.
    knows_copies: bool,
    /// Buckets whose copies it was rebuilding.
    rebuilding: BTreeSet<BucketId>,
}

/// Records in any order.
#[derive(Default, PartialEq, Eq, Debug)]
struct Sum {
    count: u64,
    hash: u128,
}

impl Sum {
    fn add(&mut self, key: &RecordKey, record: &Record) {
        self.count += 1;
        self.hash = self.hash.wrapping_add(codec::record_hash(key, record));
    }
}

impl Conversion {
    fn copy_record(&mut self, name: &Name, record: Record) -> anyhow::Result<()> {
        let key = self.key_of(name)?;
        let bytes = key.as_bytes().len() + record.weight();
        self.written.add(&key, &record);
        let record = Some(Arc::new(record));
        let class = StorageClass::Disk;
        self.records.push(Write { key, record, class });
        self.grow(bytes)
    }

    fn copy_fact(&mut self, fact: Fact, past: &mut Past) -> anyhow::Result<()> {
        match fact {
            Fact::Stopped(hlc) => past.stopped_at = Some(hlc),
            Fact::KnowsCopies => past.knows_copies = true,
            Fact::Rebuilding(bucket) => drop(past.rebuilding.insert(self.bucket_of(bucket)?)),
            // By these the replicas recognise a disk that was put back from before they forgot a tombstone.
            Fact::Collected(partition, bucket, generation) => {
                self.put(
                    Meta::Collected(PartitionId(partition), self.bucket_of(bucket)?, generation),
                    0,
                )?;
            }
            Fact::Hint(hint) => {
                let replica = self.derived.nodes.get(&hint.replica);
                let replica = *replica.with_context(|| old::damaged("a hint is for a node that is no member"))?;
                let key = self.key_of(&hint.name)?;
                let bytes = hint.record.weight();
                let record = Arc::new(hint.record);
                let since = hint.since;
                self.hints += 1;
                self.put(
                    Meta::Hint(Box::new(HintMemory {
                        replica,
                        key,
                        record,
                        since,
                    })),
                    bytes,
                )?;
            }
        }
        Ok(())
    }

    /// The old release said which copies it can't rely on; this one says which it can.
    fn write_replica_states(&mut self, past: &Past) -> anyhow::Result<()> {
        let own = self.derived.own;
        let places = Vec::from_iter(self.ring.places().filter(|place| self.ring.is_replica(own, *place)));
        for (partition, bucket) in places {
            let is_complete = past.knows_copies && !past.rebuilding.contains(&bucket);
            let replica_state = if is_complete {
                ReplicaState::Complete
            } else {
                ReplicaState::Rebuilding
            };
            self.put(Meta::ReplicaState(partition, bucket, Some(replica_state)), 0)?;
        }
        Ok(())
    }

    /// Writes the cluster, and compares what a node will find with what was written.
    fn finish(mut self, dir: &Path, identity: &Identity, stopped_at: Option<Hlc>) -> anyhow::Result<Report> {
        let log = self.derived.log(getrandom::u64()?);
        self.facts.push(StoreOp::ChangeLog(Box::new(log)));
        self.write_batch()?;
        self.store.close(None)?;

        let (mut store, boot) = NewStore::open(dir, identity)?;
        let mut found = Sum::default();
        for &bucket in self.derived.buckets.values() {
            read_back(&mut store, bucket, &mut found, &mut self.told_at)?;
        }
        let cluster = (self.derived.own, self.derived.snapshot.cluster.clone());
        ensure!(
            found == self.written
                && boot.hints.len() == self.hints
                && torc_core::metadata::known(&boot) == Some(cluster),
            "the new store does not give back what was written to it: see to the disk, and run this again"
        );
        // A node that was killed gets no marker, and so mistrusts its buffered buckets as it would have. The actor
        // epoch is a new one: the node has another id now.
        let actor_epoch = ActorEpoch(getrandom::u64()?);
        let marker = stopped_at.map(|hlc| CleanMarker {
            actor_epoch,
            key_epoch: 0,
            hlc,
            incarnation: boot.incarnation,
        });
        store.close(marker)?;
        Ok(Report {
            records: found.count,
            hints: self.hints,
            cluster_digest: self.derived.digest(),
        })
    }

    fn bucket_of(&self, old: u32) -> anyhow::Result<BucketId> {
        let bucket = self.derived.buckets.get(&old).copied();
        bucket.with_context(|| old::damaged(format!("there are data of bucket {old}, which does not exist")))
    }

    fn key_of(&self, name: &Name) -> anyhow::Result<RecordKey> {
        let key = name.converted(self.bucket_of(name.bucket)?, self.ring.partitions());
        key.with_context(|| old::damaged(format!("{name:?} is no record's name")))
    }

    fn put(&mut self, meta: Meta, bytes: usize) -> anyhow::Result<()> {
        self.facts.push(StoreOp::PutMeta(meta));
        self.grow(bytes)
    }

    fn grow(&mut self, bytes: usize) -> anyhow::Result<()> {
        self.batch_bytes += bytes + OVERHEAD_BYTES;
        if self.batch_bytes >= BATCH_BYTES {
            self.write_batch()?;
            tell_progress("copied", self.written.count, &mut self.told_at);
        }
        Ok(())
    }

    fn write_batch(&mut self) -> anyhow::Result<()> {
        let mut ops = std::mem::take(&mut self.facts);
        ops.push(StoreOp::Commit {
            writes: std::mem::take(&mut self.records),
            durability: Durability::Synced,
            is_cold: true,
        });
        self.batch_bytes = 0;
        self.store.perform(ops).map(drop)
    }
}

fn read_back(store: &mut NewStore, bucket: BucketId, found: &mut Sum, told_at: &mut Instant) -> anyhow::Result<()> {
    let mut next = Some(RecordKey::range_start(bucket, 0));
    while let Some(start) = next {
        let scan = StoreOp::Scan {
            range: Range {
                bucket,
                start,
                end: None,
            },
            direction: Direction::Forwards,
            class: StorageClass::Disk,
            records_max: PAGE_RECORDS,
            bytes_max: BATCH_BYTES,
            is_background: false,
        };
        let Some(StoreReply::Page(page)) = store.perform(vec![scan])?.pop() else {
            bail!("the new store answers a scan with no page");
        };
        page.records.iter().for_each(|(key, record)| found.add(key, record));
        next = page.next;
        tell_progress("verified", found.count, told_at);
    }
    Ok(())
}

fn tell_progress(what: &str, records: u64, told_at: &mut Instant) {
    if told_at.elapsed() >= PROGRESS_EVERY {
        eprintln!("torc-migrate: {records} records {what}");
        *told_at = Instant::now();
    }
}
