//! The commands that a connection has queued between MULTI and EXEC.

use std::collections::{BTreeMap, LinkedList};
use std::sync::Arc;

use bytes::Bytes;
use torc_core::access::Rights;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::Catalog;
use torc_redis::JobBuilder;

use crate::resp::session::choice::BucketChoice;
use crate::resp::wire::args::OwnedArgs;

/// Most bytes that MULTI holds in memory. Short commands take three times as much there as they had on the wire.
pub(crate) const TRANSACTION_BYTES_MAX: usize = 128 << 20;

/// What MULTI has queued.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// The queued commands. There may be a million, and a vector that grows would move them all at once, which stalls
    /// the thread.
    pub commands: LinkedList<OwnedArgs>,
    /// The memory of the queued commands, including overhead.
    pub bytes: usize,
    /// The bytes of their arguments.
    pub words_bytes: usize,
    /// True if a command was refused, so that EXEC will be too.
    pub is_refused: bool,
    /// True if it has a command of the connection's own, or one without keys, which may concern all groups of a split
    /// bucket. Only a job that is a transaction as a whole runs those atomically.
    pub needs_own_job: bool,
    /// True if it has a script or a PUBLISH.
    pub may_publish: bool,
    /// The cluster's buckets and databases at the time of MULTI, against which the grants of the commands were checked.
    /// `None` at an unsecured node.
    pub checked: Option<Arc<Catalog>>,
    /// The bucket that the last queued SELECT or TORC.USE will choose.
    pub choice: Option<Box<BucketChoice>>,
    /// `None` until it has a command in an available bucket.
    pub keys: Option<Box<QueuedKeys>>,
    /// The commands that `EXEC` has taken from `commands`, while it builds the job of a long transaction in slices.
    pub job: Option<Box<PartialJob>>,
}

/// The job of a transaction in a consistent bucket, with the first of its commands.
#[derive(Debug)]
pub(crate) struct PartialJob {
    pub bucket: BucketId,
    /// The rights against which its commands were checked.
    pub rights: Rights,
    pub builder: JobBuilder,
    /// How many commands it has taken, and the bytes of their arguments.
    pub commands: usize,
    pub words_bytes: usize,
    /// The commands that the connection runs itself, each at its position in the transaction.
    pub own: Vec<Option<OwnedArgs>>,
    /// The commands for the audit log, which gets them once the job is complete.
    pub audited: Vec<OwnedArgs>,
    pub extra_ms: u32,
}

/// What a transaction does to the keys of available buckets.
#[derive(Debug, Default)]
pub(crate) struct QueuedKeys {
    pub first: Option<Bytes>,
    /// True if a full bucket would refuse one of the commands.
    pub adds: bool,
    /// How many commands have divided the transaction so far.
    pub divisions: usize,
    /// By the hash of a bucket and a key: the divisions before the first read of its value.
    pub reads: BTreeMap<u64, usize>,
    /// True once the commands on several keys must run alone.
    pub has_large_group: bool,
}

impl QueuedKeys {
    /// The memory of an entry in `reads`.
    pub(crate) const READ_BYTES: usize = 32;
}

impl Transaction {
    /// The bucket in which the next queued command will run, if that is not the connection's.
    pub(crate) fn choice(&self) -> Option<&BucketChoice> {
        self.choice.as_deref()
    }

    /// Takes the first command.
    pub(crate) fn pop(&mut self) -> Option<OwnedArgs> {
        let command = self.commands.pop_front()?;
        self.bytes -= command.weight();
        Some(command)
    }

    /// Puts a command back that was taken.
    pub(crate) fn put_back(&mut self, command: OwnedArgs) {
        self.bytes += command.weight();
        self.commands.push_front(command);
    }

    /// Drops the queued commands, and makes EXEC fail.
    pub(crate) fn give_up(&mut self) {
        *self = Self {
            is_refused: true,
            ..Self::default()
        };
    }
}
