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
    /// Its record's name.
    pub name: RecordKey,
    /// As commands name it.
    pub target: Target,
    /// Hosts of its replicas.
    pub replicas: Vec<usize>,
    /// Hosts of its fallbacks. Where the ring changes, any host may still keep a hint.
    pub fallbacks: Vec<usize>,
    /// Each time that it got more replicas.
    pub grown: Vec<Growth>,
    /// Since when one of its replicas is changing.
    pub changing_since_us: Option<u64>,
    /// All puts and deletes.
    pub puts: Vec<PutId>,
    /// Indexes into them.
    pub lookup: Lookup,
    /// When a replica last lost something of it.
    pub lost_at_us: Option<u64>,
    /// Records that hosts have cleaned up because they were no replicas, and when.
    pub cleared_out: Vec<CleanedUp>,
    /// Hints for removed replicas that these hosts have handed to the other replicas.
    pub handed_over: Vec<HandedOver>,
    /// Client request ids used so far.
    pub request_ids: usize,
    /// Whose entries of its context an operator was told had been pruned, and at which host: old versions of
    /// theirs may come back.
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

/// A hint for a removed replica, which `host` has delivered to the other replicas.
#[derive(Debug)]
pub(crate) struct HandedOver {
    pub host: usize,
    pub record: Arc<Record>,
}

impl KeyHistory {
    /// Some context of it was pruned.
    #[must_use]
    pub(crate) fn is_pruned(&self) -> bool {
        !self.pruned.is_empty()
    }

    /// Acknowledged means synced.
    #[must_use]
    pub(crate) fn is_synced(&self) -> bool {
        self.bucket.durability == Durability::Synced && self.bucket.storage == StorageClass::Disk
    }

    /// Keeps siblings.
    #[must_use]
    pub(crate) fn keeps_siblings(&self) -> bool {
        self.bucket.conflict == Conflict::Siblings
    }
}
