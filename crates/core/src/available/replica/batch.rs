//! The commit of writes whose only replica is this node. They need no job: they are computed on records that are
//! *cached*, that is in memory. A write that meets any obstacle is left untouched for [`super::service`], which also
//! finds the words for a refusal.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::available::apply;
use crate::available::full_disk;
use crate::available::replica::commits::Committer;
use crate::available::replica::held::{Current, JobId};
use crate::available::replica::service::LocalReplica;
use crate::available::replica::writes::Purpose;
use crate::base::id::{OpId, Place};
use crate::model::bucket::{Bucket, Durability, StorageClass};
use crate::model::causality::Record;
use crate::model::key::RecordKey;
use crate::model::storage::{CachedRecords, Kept, Space, Write};
use crate::protocol::message::{BATCHED_ATTEMPT, WriteResult};
use crate::site::Site;
use crate::site::backlog::{Account, Charge, JOB_BYTES, bytes_of};
use crate::site::change::{Changed, PutKind, PutToStamp};
use crate::site::event::Event;
use crate::site::merkle::trees::Delta;

/// The writes, while they are collected. It must be committed before the replica is asked for
/// anything else, since its records already count as written by the next commit.
pub(crate) struct Batch {
    /// How many writes the first commit makes room for; 0 once that commit is open.
    pub capacity: usize,
    open: Option<Open>,
}

struct Open {
    /// The same for all writes, or one that needs no sync would wait for another's.
    kept: (Durability, StorageClass),
    writes: Vec<Write>,
    deltas: SmallVec<[Delta; 1]>,
    waiting: Waiting,
}

/// Who waits for the commit of a batch.
#[derive(Debug)]
pub(super) struct Waiting {
    ops: Vec<OpId>,
    /// The records that the batch holds in memory until then.
    held: Vec<RecordKey>,
    charge: Charge,
}

/// A record before and after a write.
pub(crate) struct Rewrite {
    pub key: RecordKey,
    /// What the old record adds to its Merkle tree.
    pub old_hash: u128,
    /// The old record or its absence, if that was decoded.
    pub old: Option<Option<Arc<Record>>>,
    pub new: Arc<Record>,
}

impl Rewrite {
    pub(crate) fn new(key: RecordKey, old: Option<Arc<Record>>, new: Arc<Record>, site: &Site) -> Self {
        let old_hash = site.trees.hash_of(&key, old.as_deref().map(Kept::Decoded));
        let old = Some(old);
        Self {
            key,
            old_hash,
            old,
            new,
        }
    }
}

impl Batch {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { capacity, open: None }
    }
}

impl LocalReplica {
    /// True if nothing keeps a write that is planned for this replica from being committed now.
    pub(crate) fn takes_at_once(&self, place: Place, space: Space, site: &Site) -> bool {
        !site.out_of_service
            && !site.replica_states.clearing().contains(&place)
            && !full_disk::refuses_write(space, site)
            && self.may_commit(JobId::MAX, Purpose::Stamp, site)
    }

    /// The latest state of a last-writer-wins record, durable or not; `None` if it is not in the cache.
    pub(crate) fn latest(
        &self,
        key: &RecordKey,
        bucket: &Bucket,
        storage: &mut dyn CachedRecords,
    ) -> Option<Option<Arc<Record>>> {
        let record = match self.held.find(key).map(|held| &held.current) {
            Some(Current::Known(record)) => record.clone(),
            Some(Current::Loading | Current::Damaged | Current::Unreadable) => return None,
            None => storage.at_hand(key, bucket.storage)?.cloned(),
        };
        record
            .as_ref()
            .is_none_or(|record| record.as_lww().is_some())
            .then_some(record)
    }

    /// Stamps a plain put and adds it to the batch, which [must take it](Self::takes_at_once). `Event::Wrote` comes
    /// when it is durable. `None`: nothing was done.
    pub(crate) fn stamp_cached(
        &mut self,
        batch: &mut Batch,
        op: OpId,
        (key, bucket): (&RecordKey, &Bucket),
        mut put: PutToStamp,
        site: &mut Site,
        storage: &mut dyn CachedRecords,
    ) -> Option<Changed> {
        let held;
        let old = match self.held.find(key) {
            Some(_) => {
                held = self.latest(key, bucket, storage)?;
                held.as_deref().map(Kept::Decoded)
            }
            None if let Some(old) = storage.kept(key, bucket.storage) => old,
            None => storage.at_hand(key, bucket.storage)?.map(|old| Kept::Decoded(old)),
        };
        let old_hash = site.trees.hash_of(key, old);
        if let PutKind::Lww { floor, .. } = &mut put.kind {
            *floor = (*floor).max(self.cleared.at(key));
        }
        let changed = apply::stamped_plainly(put, old, site)?;
        let Changed::New { record, .. } = &changed else {
            unreachable!("a put without a request id is new")
        };
        let key = key.clone();
        let new = Arc::clone(record);
        let old = None;
        self.add_to_batch(
            batch,
            op,
            bucket,
            [Rewrite {
                key,
                old_hash,
                old,
                new,
            }],
            site,
        );
        Some(changed)
    }

    /// Adds all records that one command writes. They were computed from [`Self::latest`].
    pub(crate) fn add_to_batch(
        &mut self,
        batch: &mut Batch,
        op: OpId,
        bucket: &Bucket,
        rewrites: impl IntoIterator<Item = Rewrite>,
        site: &mut Site,
    ) {
        let kept = (bucket.durability, bucket.storage);
        if batch.open.as_ref().is_some_and(|open| open.kept != kept) {
            self.commit_batch(batch, site);
        }
        // Only the first commit gets all the room, or writes that alternate between buckets would each get it.
        let capacity = std::mem::take(&mut batch.capacity);
        let open = batch.open.get_or_insert_with(|| Open {
            kept,
            writes: Vec::with_capacity(capacity),
            deltas: SmallVec::new(),
            waiting: Waiting {
                ops: Vec::new(),
                held: Vec::with_capacity(capacity),
                charge: site.backlog.charge(Account::Stamped, 0),
            },
        });
        if open.waiting.ops.last() != Some(&op) {
            open.waiting.ops.push(op);
        }
        open.waiting.charge.add(JOB_BYTES);
        for Rewrite {
            key,
            old_hash,
            old,
            new,
        } in rewrites
        {
            let old = old.as_ref().map(Option::as_deref);
            site.field_counts.on_write(&key, old, Some(&new), self.last_commit + 1);
            self.cleared.track_record(&key, &new);
            self.held.hold_written(&key, Some(&new), self.last_commit + 1);
            if let Some(delta) = site.trees.delta_after(&key, Some(old_hash), Some(&new)) {
                open.deltas.push(delta);
            }
            open.waiting.charge.add(bytes_of(&key, Some(&new)));
            open.waiting.held.push(key.clone());
            open.writes.push(Write {
                key,
                record: Some(new),
                class: bucket.storage,
            });
        }
    }

    /// Asks the store to commit what the batch has, if anything.
    pub(crate) fn commit_batch(&mut self, batch: &mut Batch, site: &mut Site) {
        let Some(open) = batch.open.take() else { return };
        site.trees.on_asked(self.last_commit + 1, open.deltas);
        self.ask_commit(Committer::Batch(open.waiting), open.writes, open.kept.0, false, site);
    }

    pub(super) fn on_batch_committed(&mut self, Waiting { ops, held, .. }: Waiting, site: &mut Site) {
        held.iter().for_each(|key| self.held.release(key));
        for op in ops {
            let result = if site.out_of_service {
                WriteResult::Failed
            } else {
                WriteResult::Done { winner: None }
            };
            site.notify(op, Event::Wrote(site.id, BATCHED_ATTEMPT, result));
        }
    }
}
