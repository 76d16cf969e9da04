//! Commands: what a client asks for, independent of the protocol that it came by.
//!
//! A record is addressed by a partition key and a *sort key*. Concurrent writes are kept as *siblings*, or in an `lww`
//! bucket the last writer wins. A *context* says which versions a client has seen. A Redis key has a *head* record
//! under the empty sort key, and one more record for each field of a hash. A *call* carries a *job*, a batch of
//! commands for a consistent bucket. The *shell* is the server or the simulator around the core.

use bytes::Bytes;
use torc_txn::Job;

use crate::base::id::{BucketId, ClientRequestId, RequestId};
use crate::base::limits::PAGE_ITEMS_MAX;
use crate::base::mutants::{Mutant, active};
use crate::base::time::Wall;
use crate::model::bucket::{Bucket, Catalog};
use crate::model::causality::{Context, Record, Value};
use crate::model::keyspace::{Update, Want};
use crate::model::quorum::QuorumSize;

/// A command with the number under which the shell awaits its outcome.
#[derive(Clone, Debug)]
pub struct Request {
    /// Given back with the outcome.
    pub id: RequestId,
    pub command: Command,
}

/// Where a command applies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Target {
    pub bucket: BucketId,
    /// The partition key, 1 to 2,048 bytes.
    pub key: Bytes,
    /// The sort key; may be empty.
    pub sort: Bytes,
}

/// A request's consistency level and timeout.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// `r`, instead of the bucket's.
    pub read: Option<QuorumSize>,
    /// `w`, instead of the bucket's.
    pub write: Option<QuorumSize>,
    /// Only replicas count for the quorum, not fallbacks, and a read writes its result back before it answers.
    pub strict: bool,
    /// The request does not become strict by its bucket's setting. Only the client's own node knows this.
    pub is_sloppy: bool,
    /// A follower of a consistent bucket may answer a read from its own records. Available buckets ignore it.
    pub stale: bool,
    /// In a split bucket, a pipeline keeps only the order of each slot, and its groups work side by side. The outcome
    /// may then be [`Outcome::Parts`](crate::model::outcome::Outcome::Parts).
    pub by_key: bool,
    /// The request is one of many that bring data in, as a restore's are. It gets only the capacity that other clients
    /// leave.
    pub is_bulk: bool,
    /// The request is a later part of a client's command, which no quota of requests may stop halfway. Only the
    /// client's own node knows this.
    pub is_continued: bool,
    /// A get, or a view of a key's head, may answer with empty values, so that no long one is read from the disk.
    pub needs_no_value: bool,
    /// Only the client's own node knows this.
    pub leader_wait: LeaderWait,
    /// The timeout in milliseconds; the default if `None`.
    pub timeout_ms: Option<u32>,
}

impl Options {
    /// True if the request is strict by its own choice, or by its bucket's.
    #[must_use]
    #[inline]
    pub(crate) fn is_strict_in(&self, bucket: &Bucket) -> bool {
        self.strict || (bucket.strict && !self.is_sloppy && !active(Mutant::StrictBucketIgnored))
    }
}

/// How long a call to a consistent bucket waits while its node knows no leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LeaderWait {
    /// For some seconds, or until its timeout if it may have been applied.
    #[default]
    Usual,
    /// Through an election, but only for a moment if the node reaches no majority. The client then tries another node.
    UnlessCutOff,
    /// Only for a moment.
    Brief,
}

/// What the client wants done.
#[derive(Clone, PartialEq, Debug)]
pub enum Command {
    /// Read one record.
    Get(Get),
    /// Write or delete one record.
    Put(Put),
    /// Read-modify-write of a Redis key at its first healthy replica.
    Update(UpdateKey),
    /// Read a Redis key: its head and some of its fields.
    View(ViewKey),
    /// List the sort keys under one partition key.
    List(List),
    /// The keys of a bucket, a page at a time.
    Keys(Keys),
    /// Forget everything in a bucket up to now (`lww` buckets).
    Clear(Clear),
    /// Several commands; per-item results, no atomicity. Items on one key run in order.
    Batch(CommandBatch),
    /// What each replica holds for a key.
    Inspect(Inspect),
    /// Merge a whole record from elsewhere.
    Import(Import),
    /// Anything in a consistent bucket.
    Call(Call),
}

/// Commands for the leader of a consistent bucket.
#[derive(Clone, PartialEq, Debug)]
pub struct Call {
    pub bucket: BucketId,
    pub job: Job,
    /// How long a job of one blocking command (BLPOP, for example) may wait for an element, in milliseconds; else 0.
    pub wait_ms: u64,
    /// The timeout. Time spent blocked (`wait_ms`) does not count towards it.
    pub options: Options,
}

/// Read one record.
#[derive(Clone, PartialEq, Debug)]
pub struct Get {
    pub target: Target,
    /// Quorum and deadline.
    pub options: Options,
}

/// When a write expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Ttl {
    /// As the bucket says.
    BucketDefault,
    /// Never.
    Never,
    /// This many milliseconds after the receiving node got it.
    AfterMs(u64),
    /// At this moment.
    At(Wall),
    /// A relative time to live, resolved when the receiving node got it. The moment holds wherever the command runs,
    /// and a later retry counts as the same request although its moment differs.
    Counted {
        /// The time to live that was asked for, in milliseconds.
        after_ms: u64,
        /// The resulting time of expiry.
        at: Wall,
    },
}

impl Ttl {
    /// This many milliseconds after `now`.
    #[must_use]
    pub fn counted(after_ms: u64, now: Wall) -> Self {
        let at = Wall(now.0.saturating_add(after_ms));
        Self::Counted { after_ms, at }
    }

    /// Resolves the time to live to `Never`, `At` or `Counted`. One that is resolved already stays as it is, wherever
    /// the command runs next.
    #[must_use]
    pub fn fixed(self, bucket_seconds: Option<u64>, now: Wall) -> Self {
        match self {
            Self::AfterMs(ms) => Self::counted(ms, now),
            Self::BucketDefault => {
                bucket_seconds.map_or(Self::Never, |seconds| Self::counted(seconds.saturating_mul(1_000), now))
            }
            Self::Never | Self::At(_) | Self::Counted { .. } => self,
        }
    }

    /// The time of expiry, if it is resolved and there is one.
    #[must_use]
    pub fn moment(self) -> Option<Wall> {
        match self {
            Self::At(at) | Self::Counted { at, .. } => Some(at),
            Self::Never | Self::AfterMs(_) | Self::BucketDefault => None,
        }
    }
}

/// What a put writes.
#[derive(Clone, PartialEq, Debug)]
pub enum PutAction {
    /// A value.
    Value(Value, Ttl),
    /// A tombstone.
    Delete,
    /// A `cleared_at` that hides all older records of the partition. It is made by `Command::Clear` and never by a
    /// client.
    ClearPartition,
}

/// Which versions a put replaces.
#[derive(Clone, PartialEq, Debug)]
pub enum PutContext {
    /// The versions that the client has seen.
    Seen(crate::model::causality::ClientContext),
    /// No versions: in a siblings bucket the new version becomes a sibling of the others.
    Blind,
    /// Exactly what a quorum read at the replica finds (Redis SET and DEL in a siblings bucket). The answer's context
    /// names the put alone: its client was not shown what it replaced.
    ReadFirst,
}

/// Write or delete one record.
#[derive(Clone, PartialEq, Debug)]
pub struct Put {
    pub target: Target,
    /// Value or tombstone.
    pub action: PutAction,
    /// What it replaces.
    pub context: PutContext,
    /// The client's request id, by which a retry is recognised.
    pub request: Option<ClientRequestId>,
    /// Quorum and deadline.
    pub options: Options,
}

/// Read-modify-write of a Redis key (`lww` buckets).
#[derive(Clone, PartialEq, Debug)]
pub struct UpdateKey {
    /// Bucket and key; the sort key is empty.
    pub target: Target,
    /// What to do with what is read.
    pub update: Update,
    /// Quorums and deadline.
    pub options: Options,
}

/// Read a Redis key (`lww` buckets).
#[derive(Clone, PartialEq, Debug)]
pub struct ViewKey {
    /// Bucket and key; the sort key is empty.
    pub target: Target,
    /// Which part of it.
    pub want: Want,
    /// Quorum and deadline.
    pub options: Options,
}

/// A listing of the sort keys under one partition key, in byte order.
#[derive(Clone, PartialEq, Debug)]
pub struct List {
    pub bucket: BucketId,
    pub key: Bytes,
    /// Only sort keys with this prefix.
    pub prefix: Bytes,
    /// From this sort key on (the cursor of the page before, or the client's own).
    pub start: Bytes,
    /// Most items.
    pub limit: u32,
    /// Quorum and deadline.
    pub options: Options,
}

/// What a walk over a bucket's keys gives.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeysWant {
    /// Every (key, sort key) with something to show, at most this many.
    Records(u32),
    /// Every partition key with something to show, once, with its kind; at most this many, but equal placement hashes
    /// are never split between two pages, since a hash is SCAN's cursor.
    Keys(u32),
    /// Every record with something to show, whole, about this many. The head of a Redis hash comes before those of its
    /// fields that the page has.
    Whole(u32),
    /// As `Whole`, but lost records are left out instead of failing the walk, and the page says so.
    Readable(u32),
    /// The number of keys that `Keys` would give, as far as one page reads.
    Count {
        /// The walk ends before this placement hash.
        end: Option<u64>,
    },
}

impl KeysWant {
    /// How many items a page may have.
    #[must_use]
    pub fn limit(self) -> u32 {
        match self {
            Self::Records(limit) | Self::Keys(limit) | Self::Whole(limit) | Self::Readable(limit) => limit,
            Self::Count { .. } => PAGE_ITEMS_MAX,
        }
    }

    /// The placement hash before which the walk ends, unless it goes to the end of the ring.
    #[must_use]
    pub(crate) fn end(self) -> Option<u64> {
        match self {
            Self::Count { end } => end,
            Self::Records(_) | Self::Keys(_) | Self::Whole(_) | Self::Readable(_) => None,
        }
    }
}

/// Where a walk over keys begins.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeysStart {
    /// At the first key.
    Beginning,
    /// At this name, as the page before said.
    At(Bytes),
    /// At the first key whose placement hash is above this (SCAN's cursor).
    AboveHash(u64),
}

/// The keys of a bucket in ring order.
#[derive(Clone, PartialEq, Debug)]
pub struct Keys {
    pub bucket: BucketId,
    pub start: KeysStart,
    /// What and how much.
    pub want: KeysWant,
    /// Quorum and deadline.
    pub options: Options,
}

/// Forget everything in an `lww` bucket that was written before.
#[derive(Clone, PartialEq, Debug)]
pub struct Clear {
    pub bucket: BucketId,
    /// Quorum and deadline.
    pub options: Options,
}

/// Several commands (no batches inside).
#[derive(Clone, PartialEq, Debug)]
pub struct CommandBatch {
    /// At most `BATCH_ITEMS_MAX`.
    pub commands: Vec<Command>,
}

/// What each replica holds for a key.
#[derive(Clone, PartialEq, Debug)]
pub struct Inspect {
    pub target: Target,
    /// Deadline.
    pub options: Options,
}

/// Merge whole records, as an export gave them, at their replicas. They have one outcome, but no atomicity.
#[derive(Clone, PartialEq, Debug)]
pub struct Import {
    /// The records, all of one bucket and of that bucket's conflict policy.
    pub records: Vec<(Target, Record)>,
    /// `w` and deadline.
    pub options: Options,
}

impl PutAction {
    /// True if it reduces the data stored.
    #[must_use]
    pub(crate) fn frees_space(&self) -> bool {
        matches!(self, Self::Delete | Self::ClearPartition)
    }
}

impl Update {
    /// True if it reduces the data stored.
    #[must_use]
    pub(crate) fn frees_space(&self) -> bool {
        if let Self::Program(program) = self {
            return !program.adds;
        }
        (self.steps().iter())
            .all(|step| matches!(step, Self::Del | Self::GetDel | Self::HashDel(_) | Self::SetRemove(_)))
    }
}

impl Command {
    /// The bytes that a put or an update brings.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        match self {
            Self::Put(Put {
                action: PutAction::Value(value, _),
                ..
            }) => value.data.len(),
            Self::Update(update) => update.update.payload_bytes(),
            _ => 0,
        }
    }

    /// The partition key that the command works on; `None` if it works on many.
    #[must_use]
    pub fn key(&self) -> Option<&Bytes> {
        match self {
            Self::Get(get) => Some(&get.target.key),
            Self::Put(put) => Some(&put.target.key),
            Self::Update(update) => Some(&update.target.key),
            Self::View(view) => Some(&view.target.key),
            Self::List(list) => Some(&list.key),
            Self::Inspect(inspect) => Some(&inspect.target.key),
            Self::Import(import) => match &import.records[..] {
                [(target, _)] => Some(&target.key),
                _ => None,
            },
            Self::Keys(_) | Self::Clear(_) | Self::Batch(_) | Self::Call(_) => None,
        }
    }

    /// Like [`Self::key`], but for a call its first key.
    #[must_use]
    pub fn first_key(&self) -> Option<Bytes> {
        match self {
            Self::Call(call) => call.job.first_key(),
            other => other.key().cloned(),
        }
    }

    /// True if it may write a key, and its outcome can be long or part of a long one.
    #[must_use]
    pub fn may_write(&self) -> bool {
        match self {
            Self::Call(call) => call.job.may_write(),
            Self::Batch(batch) => batch.commands.iter().any(Self::may_write),
            other => other.write().is_some(),
        }
    }

    /// True if a command other than a batch or a call is meant to change what a bucket holds. A program shows that only
    /// when it runs.
    #[inline]
    pub(crate) fn changes_keys(&self) -> bool {
        match self {
            Self::Update(key) => !key.update.steps().iter().all(|step| matches!(step, Update::Program(_))),
            other => matches!(other, Self::Put(_) | Self::Clear(_) | Self::Import(_)),
        }
    }

    /// Sets [`Options::is_continued`].
    pub fn mark_continued(&mut self) {
        match self {
            Self::Batch(batch) => batch.commands.iter_mut().for_each(Self::mark_continued),
            Self::Get(Get { options, .. })
            | Self::Put(Put { options, .. })
            | Self::Update(UpdateKey { options, .. })
            | Self::View(ViewKey { options, .. })
            | Self::List(List { options, .. })
            | Self::Keys(Keys { options, .. })
            | Self::Clear(Clear { options, .. })
            | Self::Inspect(Inspect { options, .. })
            | Self::Import(Import { options, .. })
            | Self::Call(Call { options, .. }) => options.is_continued = true,
        }
    }

    /// Makes a client's request to a strict bucket strict, unless it has asked not to be. The items of a batch and of a
    /// clear follow when they begin. Backups and exports choose for themselves, so that they can read a lone replica.
    #[inline]
    pub(crate) fn follow_strictness(&mut self, catalog: &Catalog) {
        let (bucket, options) = match self {
            Self::Get(Get { target, options })
            | Self::Put(Put { target, options, .. })
            | Self::Update(UpdateKey { target, options, .. })
            | Self::View(ViewKey { target, options, .. }) => (target.bucket, options),
            Self::Keys(keys) if matches!(keys.want, KeysWant::Whole(_) | KeysWant::Readable(_)) => return,
            Self::List(List { bucket, options, .. }) | Self::Keys(Keys { bucket, options, .. }) => (*bucket, options),
            Self::Batch(_) | Self::Clear(_) | Self::Inspect(_) | Self::Import(_) | Self::Call(_) => return,
        };
        if let Some(bucket) = catalog.bucket(bucket) {
            options.strict = options.is_strict_in(bucket);
        }
    }

    /// The commands of a batch, or else this one.
    #[must_use]
    #[inline]
    pub fn items(&self) -> &[Self] {
        match self {
            Self::Batch(batch) => &batch.commands,
            single => std::slice::from_ref(single),
        }
    }

    /// How many requests of clients a command other than a batch stands for, in accounts and quotas. The reads of
    /// backups, exports and inspections are none.
    #[must_use]
    #[inline]
    pub fn requests(&self) -> u32 {
        match self {
            Self::Call(call) => call.job.requests(),
            Self::Update(key) => key.update.steps().len() as u32,
            Self::Inspect(_) => 0,
            Self::Keys(keys) if matches!(keys.want, KeysWant::Whole(_) | KeysWant::Readable(_)) => 0,
            _ => 1,
        }
    }

    /// True if a full available bucket refuses the command.
    #[must_use]
    pub(crate) fn adds_data(&self) -> bool {
        let is_expiry = |step: &Update| matches!(step, Update::Expire { .. } | Update::Persist | Update::GetEx(_));
        match self {
            Self::Update(key) if key.update.steps().iter().all(is_expiry) => false,
            Self::Put(_) | Self::Update(_) | Self::Import(_) => !self.frees_space(),
            _ => false,
        }
    }

    /// The bucket that the command works on; `None` for a batch.
    #[must_use]
    pub fn bucket(&self) -> Option<BucketId> {
        match self {
            Self::Get(get) => Some(get.target.bucket),
            Self::Put(put) => Some(put.target.bucket),
            Self::Update(update) => Some(update.target.bucket),
            Self::View(view) => Some(view.target.bucket),
            Self::List(list) => Some(list.bucket),
            Self::Keys(keys) => Some(keys.bucket),
            Self::Clear(clear) => Some(clear.bucket),
            Self::Inspect(inspect) => Some(inspect.target.bucket),
            Self::Import(import) => import.records.first().map(|first| first.0.bucket),
            Self::Call(call) => Some(call.bucket),
            Self::Batch(_) => None,
        }
    }

    /// True if it reduces the data stored, and so is allowed on a full disk.
    #[must_use]
    pub(crate) fn frees_space(&self) -> bool {
        let frees_as_update = || matches!(self, Self::Update(key) if key.update.frees_space());
        matches!(self, Self::Put(put) if put.action.frees_space()) || frees_as_update()
    }

    /// The target and options of a put or an update, which one replica gives its version; `None` for every other
    /// command.
    #[must_use]
    pub fn write(&self) -> Option<(&Target, &Options)> {
        match self {
            Self::Put(put) => Some((&put.target, &put.options)),
            Self::Update(update) => Some((&update.target, &update.options)),
            Self::Get(_)
            | Self::View(_)
            | Self::List(_)
            | Self::Keys(_)
            | Self::Clear(_)
            | Self::Batch(_)
            | Self::Inspect(_)
            | Self::Import(_)
            | Self::Call(_) => None,
        }
    }

    /// Quorums and deadline; `None` for a batch, whose items have their own.
    #[must_use]
    pub fn options(&self) -> Option<&Options> {
        match self {
            Self::Get(get) => Some(&get.options),
            Self::Put(put) => Some(&put.options),
            Self::Update(update) => Some(&update.options),
            Self::View(view) => Some(&view.options),
            Self::List(list) => Some(&list.options),
            Self::Keys(keys) => Some(&keys.options),
            Self::Clear(clear) => Some(&clear.options),
            Self::Inspect(inspect) => Some(&inspect.options),
            Self::Import(import) => Some(&import.options),
            Self::Call(call) => Some(&call.options),
            Self::Batch(_) => None,
        }
    }
}

/// The context a put replaces, for buckets with siblings.
impl PutContext {
    /// The seen dots; empty for a blind put.
    #[must_use]
    pub fn dots(&self) -> Option<&Context> {
        match self {
            Self::Seen(crate::model::causality::ClientContext::Dots(context)) => Some(context),
            Self::Seen(crate::model::causality::ClientContext::Clock(_)) | Self::Blind | Self::ReadFirst => None,
        }
    }
}
