//! The history of one key: its replicas, its puts, and the faults that have hit its copies.

use std::collections::BTreeSet;
use std::sync::Arc;

use torc_core::base::id::ActorId;
use torc_core::model::bucket::{Bucket, Conflict, Durability, StorageClass};
use torc_core::model::causality::Record;
use torc_core::model::command::Target;
use torc_core::model::key::RecordKey;

use crate::history::lookup::Lookup;
use crate::history::puts::PutId;

#[derive(Debug)]
pub(crate) struct KeyHistory {
    pub bucket: Arc<Bucket>,
    /// The replication factor, for telling whether quorums overlap (`Setup::copies`).
    pub n: u8,
    /// The bucket's w, as a number.
    pub w: u8,
    pub name: RecordKey,
    /// The key as commands name it.
    pub target: Target,
    /// Hosts of its replicas.
    pub replicas: Vec<usize>,
    /// Hosts of its fallbacks, which keep writes as hints for unreachable replicas. Where the ring changes, any host
    /// may still keep a hint.
    pub fallbacks: Vec<usize>,
    /// Each time that it got more replicas.
    pub grown: Vec<Growth>,
    /// Since when one of its replicas is being replaced, in microseconds.
    pub changing_since_us: Option<u64>,
    /// All puts and deletes.
    pub puts: Vec<PutId>,
    pub lookup: Lookup,
    /// When a replica or a fallback last lost a copy of it, in microseconds.
    pub lost_at_us: Option<u64>,
    /// The copies that hosts have lost.
    pub lost: Vec<GoneCopy>,
    /// In an lww bucket: the puts that tombstone GC has seen replaced, each with the clock of the replaced version.
    pub buried: BTreeSet<(PutId, u64)>,
    /// Those that were buried when the disk of the key's only replica went back in time.
    pub unburied: BTreeSet<(PutId, u64)>,
    /// The copies that hosts have deleted because they were no replicas.
    pub cleared_out: Vec<CleanedUp>,
    /// The hints for removed replicas that their hosts have delivered to the other replicas.
    pub handed_over: Vec<GoneCopy>,
    /// The copies that removed hosts held when their disks were destroyed.
    pub destroyed: Vec<GoneCopy>,
    /// How many of its puts had a request id.
    pub request_ids: usize,
    /// The actors (authors of writes) that a host has reported as pruned from the key's causal context, each with that
    /// host. Old versions by these actors may come back.
    pub pruned: BTreeSet<(usize, ActorId)>,
}

/// A moment at which a key got more replicas.
#[derive(Debug)]
pub(crate) struct Growth {
    pub at_us: u64,
    pub replicas_before: Vec<usize>,
}

/// A record that a host has deleted because it is no replica of it.
#[derive(Debug)]
pub(crate) struct CleanedUp {
    pub at_us: u64,
    pub record: Arc<Record>,
}

/// A record that `host` held durably, and has lost, or given up after a removal.
#[derive(Debug)]
pub(crate) struct GoneCopy {
    pub host: usize,
    pub record: Arc<Record>,
}

impl KeyHistory {
    /// True if a copy was lost at this time or later.
    #[must_use]
    pub(crate) fn has_loss_since(&self, us: u64) -> bool {
        self.lost_at_us.is_some_and(|at| at >= us)
    }

    /// The records that a host has lost.
    pub(crate) fn lost_by(&self, host: usize) -> impl Iterator<Item = &Record> {
        let copies = self.lost.iter().filter(move |copy| copy.host == host);
        copies.map(|copy| &*copy.record)
    }

    /// True if some host has pruned its context.
    #[must_use]
    pub(crate) fn is_pruned(&self) -> bool {
        !self.pruned.is_empty()
    }

    /// True if its bucket acknowledges a write only once that is synced.
    #[must_use]
    pub(crate) fn is_synced(&self) -> bool {
        self.bucket.durability == Durability::Synced && self.bucket.storage == StorageClass::Disk
    }

    #[must_use]
    pub(crate) fn keeps_siblings(&self) -> bool {
        self.bucket.conflict == Conflict::Siblings
    }
}

/// True if a merge of `part` into `whole` changes nothing.
#[must_use]
pub(crate) fn includes(whole: &Record, part: &Record) -> bool {
    let mut merged = whole.clone();
    merged.merge(part).is_ok() && merged == *whole
}
