//! The storage interface: the core's requests to a store and the store's replies, as plain values.
//!
//! A record's *name* is its [`RecordKey`], and its *stored form* is its encoding. A *hint* is a write that is kept for
//! an unreachable replica. The *scrub* verifies everything on disk in the background. A *boot* is one start of a node,
//! numbered by its *incarnation*; peers remember boots in order to notice a disk that was wiped or replaced by an older
//! copy. The *shell* is the server or the simulator around the core.

use std::sync::Arc;

use bytes::Bytes;
pub use torc_txn::codec::{put_number, take_number};
pub use torc_txn::{Direction, TableUsage};

use crate::base::id::{BucketId, Epoch, GroupId, NodeId, PartitionId, Place};
use crate::base::limits::RAFT_APPEND_BYTES_MAX;
use crate::base::time::{Hlc, Wall};
use crate::model::bucket::{Durability, StorageClass};
use crate::model::causality::{Record, codec};
use crate::model::hashes::HashRange;
use crate::model::key::RecordKey;
use crate::model::loss::LostRanges;
use crate::model::outline::ScanFronts;
use crate::model::summary::{Summarize, Summary};

/// One write of one key: the whole new record, or that there is none any more.
#[derive(Clone, PartialEq, Debug)]
pub struct Write {
    pub key: RecordKey,
    /// What it holds from now on; `None`: nothing.
    pub record: Option<Arc<Record>>,
    /// Disk or memory, as the key's bucket says.
    pub class: StorageClass,
}

/// The records of one bucket in the range `start..end` of names; `end` of `None` is the end of the bucket's.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Range {
    pub bucket: BucketId,
    /// First name included.
    pub start: Bytes,
    /// First name excluded.
    pub end: Option<Bytes>,
}

impl Range {
    /// The range that has only this record.
    #[must_use]
    pub(crate) fn of_record(key: &RecordKey) -> Self {
        let (start, end) = key.bounds();
        Self {
            bucket: key.bucket(),
            start,
            end: Some(end),
        }
    }

    #[must_use]
    pub fn contains(&self, key: &RecordKey) -> bool {
        let name = key.as_bytes();
        key.bucket() == self.bucket && &self.start[..] <= name && self.end.as_ref().is_none_or(|end| name < &end[..])
    }

    /// The names that lie in both ranges; `None` if there are none.
    #[must_use]
    pub(crate) fn overlap(&self, other: &Self) -> Option<Self> {
        let start = (&self.start).max(&other.start);
        let end = self.end.iter().chain(&other.end).min();
        (self.bucket == other.bucket && end.is_none_or(|end| start < end)).then(|| Self {
            bucket: self.bucket,
            start: start.clone(),
            end: end.cloned(),
        })
    }

    /// The smallest range that includes both, which are of one bucket.
    #[must_use]
    pub(crate) fn spanning(&self, other: &Self) -> Self {
        let ends = self.end.clone().zip(other.end.clone());
        Self {
            bucket: self.bucket,
            start: (&self.start).min(&other.start).clone(),
            end: ends.map(|(one, another)| one.max(another)),
        }
    }

    /// The name at which the range begins, if it ends within the same partition key.
    #[must_use]
    pub(crate) fn first_name_if_within_key(&self) -> Option<RecordKey> {
        let first = RecordKey::from_bytes(&self.start).filter(|first| first.bucket() == self.bucket)?;
        self.end.as_ref()?.starts_with(first.group()).then_some(first)
    }
}

/// A store effect. Each is answered once, by `Input::Stored` with its token.
#[derive(Clone, PartialEq, Debug)]
pub enum StoreOp {
    /// Read one record.
    Get {
        key: RecordKey,
        /// Where its bucket lives.
        class: StorageClass,
    },
    /// Read one record of a consistent bucket. A long one may come as that of its [outline](crate::model::outline).
    GetOutline(RecordKey),
    /// Read records in order from a snapshot.
    Scan {
        /// The range to read.
        range: Range,
        /// The end of the range at which the scan begins.
        direction: Direction,
        /// Where the bucket lives.
        class: StorageClass,
        /// Most records.
        records_max: u32,
        /// Stop after this many payload bytes (at least one record is given).
        bytes_max: usize,
        /// The scan is background work: it may take long, and must not hold up anything else. Its records may share
        /// their memory, so none is kept for long.
        is_background: bool,
    },
    /// A forward scan on disk that goes on past corrupt blocks. Its page lacks their records, and the older versions
    /// that those may have replaced.
    ScanIntact(Box<Range>, PageSize),
    /// A scan whose page is reduced to its summary.
    Summarize(Box<Summarize>),
    /// A scan whose page has the hashes of its records.
    HashRange(Box<HashRange>),
    /// A scan whose values are cut short.
    ScanFronts(Box<ScanFronts>),
    /// Write all or nothing. `Synced`: answered once durable. `Buffered`: answered once applied. Commits are applied
    /// and become durable in the order in which they were asked for.
    Commit {
        /// What to write.
        writes: Vec<Write>,
        /// When to answer.
        durability: Durability,
        /// Nobody is expected to read these records here, so a cache need not keep them.
        is_cold: bool,
    },
    /// Write the records of committed entries, like a `Buffered` commit whose records are cold.
    Apply(Apply),
    /// Make these records of a disk bucket read as damaged until they are written again, like a `Buffered` commit.
    MarkLost(Vec<RecordKey>),
    /// Persist a small piece of node metadata (answered once durable, except [`Meta::ClockMark`]).
    PutMeta(Meta),
    /// Change the log of a group, all of it or nothing (answered once durable).
    ChangeLog(Box<LogChange>),
    /// Read durable entries of the log of a group, as many as [`one_batch`] takes.
    ReadLog {
        group: GroupId,
        /// The entry before the first one.
        after: u64,
        /// The last entry that is wanted.
        upto: u64,
    },
    /// Verify a part of what is on disk, past every cache.
    Scrub {
        /// Where the part before ended; empty at the beginning of a pass.
        from: Bytes,
        /// About how many bytes to read.
        bytes_max: u64,
    },
    /// Give up the damaged blocks that were reported for a file between these names. All readable records stay. Asked
    /// for only when the replicas that may have records in those blocks are durably marked as being rebuilt.
    Discard(Corruption),
}

impl StoreOp {
    /// True for the writes of records and of logs that are answered after a sync.
    #[must_use]
    pub(crate) fn waits_for_sync(&self) -> bool {
        let Self::Commit { writes, durability, .. } = self else {
            return matches!(self, Self::ChangeLog(_));
        };
        *durability == Durability::Synced && writes.iter().any(|write| write.class == StorageClass::Disk)
    }
}

/// Committed entries of a bucket's group, whose records are to be written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Apply {
    pub group: GroupId,
    pub bucket: BucketId,
    /// The index and the data of each entry, in order. [`crate::consistent::records`] reads the data.
    pub entries: Vec<(u64, Bytes)>,
    /// How many records they write or remove.
    pub records: u64,
}

/// The Raft log that this node keeps as a member of a group. It is opaque to the store.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupLog {
    pub group: GroupId,
    /// The log's metadata, which is small.
    pub head: Bytes,
    /// A snapshot of the state that its entries have led to, if the group keeps that here; else empty.
    pub snapshot: Bytes,
    /// The number of the entry before the first one that is here.
    pub start: u64,
    /// The entries. When the node starts, those up to [`applied_in`](crate::consistent::applied_in) may come without
    /// their data.
    pub entries: Vec<Bytes>,
}

/// A change of such a log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogChange {
    pub group: GroupId,
    /// Replaces the log's previous hard state.
    pub head: Bytes,
    /// Replaces the previous snapshot, if set.
    pub snapshot: Option<Bytes>,
    /// Entries up to this one are dropped.
    pub start: u64,
    /// Entries after this one are replaced by `entries`. At least `start`; beyond the end of the log only if equal to
    /// `start`.
    pub after: u64,
    /// The new entries, in order. Those in `to_apply` lack their data here, which would be one more copy.
    pub entries: Vec<Bytes>,
    /// The index and the data of those of them that will come again in an [`Apply`]. The core keeps these very bytes
    /// until then, so the store can keep them too at no cost.
    pub to_apply: Vec<(u64, Bytes)>,
}

impl LogChange {
    /// Each new entry's index and first bytes, and the rest if that is in `to_apply`.
    pub fn entries_in_parts(&self) -> impl Iterator<Item = (u64, &Bytes, Option<&Bytes>)> {
        let mut to_apply = self.to_apply.iter().peekable();
        (self.after + 1..).zip(&self.entries).map(move |(index, front)| {
            let data = to_apply.next_if(|(of, _)| *of == index);
            (index, front, data.map(|(_, data)| data))
        })
    }

    /// The new entries with their data.
    pub fn whole_entries(&self) -> impl Iterator<Item = Bytes> {
        self.entries_in_parts().map(|(_, front, data)| match data {
            Some(data) => [&front[..], data].concat().into(),
            None => front.clone(),
        })
    }
}

/// The first of these entries, and more while they fit one message. Whoever asks for entries may not know their sizes.
pub fn one_batch<T>(entries: impl Iterator<Item = T>, bytes_of: impl Fn(&T) -> u64) -> impl Iterator<Item = T> {
    let mut bytes = 0;
    entries.take_while(move |entry| {
        let is_first = bytes == 0;
        bytes += bytes_of(entry);
        is_first || bytes <= RAFT_APPEND_BYTES_MAX
    })
}

impl GroupLog {
    /// What a store answers to [`StoreOp::ReadLog`].
    #[must_use]
    pub fn read(&self, after: u64, upto: u64) -> StoreReply {
        let entry = |index: u64| self.entries.get(index.checked_sub(self.start + 1)? as usize).cloned();
        let entries = (after + 1..=upto).map_while(entry);
        StoreReply::Entries(one_batch(entries, |entry| entry.len() as u64).collect())
    }

    /// What a store does with a change.
    pub fn change(&mut self, change: &LogChange) {
        self.group = change.group;
        self.head = change.head.clone();
        if let Some(snapshot) = &change.snapshot {
            self.snapshot = snapshot.clone();
        }
        let entries_upto = |index: u64| index.saturating_sub(self.start) as usize;
        let kept = entries_upto(change.after);
        let dropped = entries_upto(change.start);
        self.entries.truncate(kept);
        self.entries.drain(..dropped.min(self.entries.len()));
        self.entries.extend(change.whole_entries());
        self.start = change.start;
    }
}

/// A part of what is on disk that can't be read, or not be trusted: more than one record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Corruption {
    /// The first name that may be in it.
    pub first: Bytes,
    /// The last name that may be in it.
    pub last: Bytes,
    /// Which file it is, for people.
    pub file: String,
}

/// A part of a scrub.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Scrubbed {
    /// Bytes read.
    pub bytes: u64,
    /// Records whose own checksum was verified.
    pub records: u64,
    /// Records that failed it.
    pub damaged: Vec<RecordKey>,
    /// What is damaged beyond a record.
    pub corrupt: Vec<Corruption>,
    /// Damaged segments of the write-ahead log. The store replaces them by itself.
    pub damaged_segments: u64,
    /// Where to go on; `None` at the end of the pass.
    pub next: Option<Bytes>,
    /// How far the pass has come, in thousandths.
    pub done_per_mille: u16,
}

/// A small piece of durable node metadata.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Meta {
    /// What this node remembers of a peer's boots.
    Peer(NodeId, PeerMemory),
    /// This node's own incarnation, where a peer has seen a higher one than the disk held.
    Incarnation(u64),
    /// What this node holds of a partition of a bucket; `None`: nothing.
    ReplicaState(PartitionId, BucketId, Option<ReplicaState>),
    /// The state [`ReplicaState::Rebuilding`] for a replica that lacks only this range of its partition. The replica's
    /// next state replaces it. A store may forget the range, and then the whole partition is rebuilt.
    Hole(PartitionId, Box<StoredHole>),
    /// All lost ranges of a partition of a bucket. Needs [`crate::base::features::RELEASE_0_6`].
    Lost(PartitionId, BucketId, LostRanges),
    /// Where the scrub is.
    Scrub(ScrubMemory),
    /// A hint. It replaces an earlier one for the same replica and name.
    Hint(Box<HintMemory>),
    /// Deletes the hint for this replica and name.
    Delivered(NodeId, RecordKey),
    /// The GC generation of a partition of a bucket.
    Collected(PartitionId, BucketId, Generation),
    /// The high-water mark of the hybrid clock, from which the clock resumes after a crash. It shares the next sync,
    /// and is durable no later than what is asked for after it. Nobody waits for its answer.
    ClockMark(Hlc),
}

/// How complete a node's replica of a partition of a bucket is. Without a recorded state, nothing there may be relied
/// on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicaState {
    /// It holds everything that it has ever acknowledged.
    Complete,
    /// It may have lost data: it takes writes, but counts for no read quorum until it is rebuilt from other replicas.
    Rebuilding,
    /// A partial copy at the target of a move. No read asks it.
    Copying,
    /// Obsolete records are being removed. Nothing is written there until they are gone.
    Clearing,
    /// Its records are from a restored disk, and may have been deleted since. Until they are replaced, it shows none of
    /// them and takes no writes.
    Outdated,
}

impl ReplicaState {
    /// True for a replica that other replicas have yet to fill again.
    #[must_use]
    pub fn is_rebuilding(self) -> bool {
        matches!(self, Self::Rebuilding | Self::Outdated)
    }
}

/// The progress of tombstone GC in a partition of a bucket at one replica. A generation numbers one round of
/// collection. All replicas *pin* it (record it durably) before any of them collects under it. So if a node has pinned
/// less than another has collected, its disk was replaced by an older copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Generation {
    /// The last generation that this replica has pinned.
    pub pinned: u64,
    /// The last one under which it has collected something.
    pub collected: u64,
    /// The partition's epoch (its version in the ring) at that time: a node that became a replica later need not have
    /// pinned anything. At a node that keeps hints for the partition, the epoch since which it does.
    pub epoch: Epoch,
}

/// A hint, as stored on disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HintMemory {
    pub replica: NodeId,
    pub key: RecordKey,
    /// What the replica is to merge.
    pub record: Arc<Record>,
    /// When it was taken, or changed last.
    pub since: Wall,
}

/// The scrub's durable progress, so that it resumes after a restart.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ScrubMemory {
    /// Where the pass that is under way goes on.
    pub position: Option<Bytes>,
    /// When the current pass, or the last one, began.
    pub begun: Wall,
    /// When the last complete pass ended.
    pub ended: Option<Wall>,
}

/// How many of its last boots a node names to its peers, this one included.
pub const LINEAGE_MAX: usize = 64;

/// Boots of one peer that may be remembered at once.
pub(crate) const HEARD_MAX: usize = 4;

/// What a node remembers of a peer's boots.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PeerMemory {
    /// The highest incarnation heard of.
    pub incarnation: u64,
    /// The nonce of the boot heard last.
    pub nonce: u64,
    /// The highest incarnation heard of before that boot.
    pub before: u64,
    /// Nonces of boots that the peer's disk must remember, or it was wiped or replaced by an older copy; 0 marks an
    /// empty slot. Usually there is only one.
    pub heard: [u64; HEARD_MAX],
}

/// A store effect's answer.
#[derive(Clone, PartialEq, Debug)]
pub enum StoreReply {
    /// The reply to `Get` and `GetOutline`.
    Record(Option<Arc<Record>>),
    /// The reply to `Scan`, `Summarize` and `HashRange`.
    Page(ScanPage),
    /// The reply to a write or a `Discard`: applied or durable, as was asked.
    Done,
    /// The reply to `ReadLog`: the entries, up to the first one that is gone.
    Entries(Vec<Bytes>),
    /// The reply to `Scrub`.
    Scrubbed(Scrubbed),
    /// It failed. For a commit: some of it may be on disk, none of it may be relied upon.
    Failed(StoreError),
}

/// A part of a scan. It may be short, or empty, before the range ends: a store passes only so many tombstones for one
/// page.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ScanPage {
    /// In the direction of the scan.
    pub records: Vec<(RecordKey, Arc<Record>)>,
    /// Names in the page whose record is damaged: they count as unknown, not as absent.
    pub damaged: Vec<RecordKey>,
    /// The `start` of the rest of the range, or backwards its `end`; `None` if there is no rest. The page is complete
    /// below this name, or backwards from it up.
    pub next: Option<Bytes>,
    /// Only in the answer to [`StoreOp::Summarize`].
    pub summary: Option<Box<Summary>>,
    /// Only in the answer to [`StoreOp::HashRange`]: of all records that are not damaged, in order.
    pub hashes: Vec<(RecordKey, u128)>,
    /// About the weight of those records.
    pub hashed_weight: u64,
}

impl ScanPage {
    /// Lends the name and the stored form of each record, as a store does that keeps them encoded.
    pub(crate) fn visit_stored(&self, mut visit: impl FnMut(&[u8], &[u8])) {
        let mut stored = Vec::new();
        for (name, record) in &self.records {
            stored.clear();
            codec::encode_into(record, &mut stored);
            visit(name.as_bytes(), &stored);
        }
    }
}

/// Which writes the free disk space allows. The core does the refusing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DiskSpace {
    /// All writes are allowed.
    #[default]
    Enough,
    /// Only deletes and replica repair are allowed, through which space comes back. Clients' values are refused.
    Scarce,
    /// No write is allowed: the remaining space is needed to maintain the existing data.
    Gone,
}

impl DiskSpace {
    /// True if a write with this need for space is accepted.
    #[must_use]
    pub fn takes(self, space: Space) -> bool {
        match self {
            Self::Enough => true,
            Self::Scarce => space == Space::NotNeeded,
            Self::Gone => false,
        }
    }
}

/// What the shell knows of the store's health; given to the core when it changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StoreHealth {
    pub space: DiskSpace,
    /// Syncs take longer than their limit: this node leaves the coordination of writes to other replicas if it can.
    pub slow: bool,
    /// The store has met a damaged file, which the next scrub will report.
    pub is_damaged: bool,
}

/// Why a store effect failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum StoreError {
    /// Proven damage: a checksum does not match, or what is stored makes no sense. The record is unknown, not absent,
    /// and reading it again would not help.
    #[error("the record is damaged on disk")]
    Damaged,
    /// The record could not be read this time: an I/O error, too many open files. It may be intact, so nothing may be
    /// written in its place.
    #[error("the record could not be read")]
    Unreadable,
    /// Free space is under the watermark. Nothing was written.
    #[error("the disk is full")]
    DiskFull,
    /// A write or sync failed: the store is out of service until it is reopened.
    #[error("the store is out of service")]
    OutOfService,
}

/// A record in the form in which a store has it in memory.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Kept<'a> {
    Decoded(&'a Record),
    /// As [`codec::encode`] makes it.
    Encoded(&'a [u8]),
}

impl Kept<'_> {
    /// About the length of the stored form.
    #[inline]
    #[must_use]
    pub fn bytes(self) -> usize {
        match self {
            Self::Encoded(stored) => stored.len(),
            Self::Decoded(record) => record.weight(),
        }
    }
}

/// Where a page of a scan ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PageSize {
    pub records_max: u32,
    /// The page ends after this many payload bytes, but has at least one record.
    pub bytes_max: usize,
}

/// The records that a store can show without waiting.
pub trait CachedRecords {
    /// `Some` with the record, or with its absence; `None` if finding out may take long, or if the store can't say.
    fn at_hand(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<&Arc<Record>>>;

    /// Like [`Self::at_hand`], but a long record may come as that of its [outline](crate::model::outline).
    fn outline_at_hand(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<Arc<Record>>> {
        self.at_hand(key, class).map(Option::<&Arc<Record>>::cloned)
    }

    /// Like [`Self::at_hand`], but it neither copies nor loads a record.
    fn kept(&mut self, key: &RecordKey, class: StorageClass) -> Option<Option<Kept<'_>>> {
        Some(self.at_hand(key, class)?.map(|record| Kept::Decoded(record)))
    }

    /// The reply to a forward [`StoreOp::Scan`] of an available bucket; `None` if finding out may take long, as it does
    /// for a range of several keys. It shows each commit that is not answered whole or not at all.
    fn page_at_hand(&mut self, _range: &Range, _class: StorageClass, _size: PageSize) -> Option<ScanPage> {
        None
    }

    /// Like [`Self::page_at_hand`], for the reply to [`StoreOp::Summarize`].
    fn summary_at_hand(&mut self, _ask: &Summarize) -> Option<ScanPage> {
        None
    }

    /// Like [`Self::page_at_hand`], but it neither copies nor loads a record. It lends each to `visit`, and returns
    /// where the next page begins. It may give up after some records.
    fn lend_page(
        &mut self,
        _range: &Range,
        _class: StorageClass,
        _size: PageSize,
        _visit: &mut dyn FnMut(&RecordKey, Kept<'_>),
    ) -> Option<Option<Bytes>> {
        None
    }

    /// These records will be asked for next. Only speed may depend on it.
    fn look_ahead(&self, _keys: &[RecordKey]) {}

    /// As [`Self::look_ahead`], for records of which the outlines will do.
    fn look_ahead_to_outlines(&self, _keys: &[RecordKey]) {}

    /// As [`Self::look_ahead`], for the first pages of the keys with these heads.
    fn look_ahead_to_pages(&self, _heads: &[RecordKey]) {}

    /// Like [`Self::at_hand`], for a record on disk that the caller caches itself.
    fn take(&mut self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        self.at_hand(key, StorageClass::Disk)
            .map(Option::<&Arc<Record>>::cloned)
    }

    /// Like [`Self::take`], but a long record may come as that of its outline.
    fn take_outline(&mut self, key: &RecordKey) -> Option<Option<Arc<Record>>> {
        self.outline_at_hand(key, StorageClass::Disk)
    }

    /// The caller caches this record itself, so the store need not.
    fn forget(&mut self, _key: &RecordKey) {}

    /// The record tables of this node's leaders share a budget with the store's cache. Told what they hold, this
    /// returns how many bytes they may.
    fn share_cache(&mut self, _tables: TableUsage) -> u64 {
        0
    }
}

/// Stands in for the store in a step to which the driver has not lent it.
pub(crate) struct Uncached;

impl CachedRecords for Uncached {
    fn at_hand(&mut self, _: &RecordKey, _: StorageClass) -> Option<Option<&Arc<Record>>> {
        None
    }
}

/// What a node writes when it stops cleanly, so that its next boot can go on numbering writes under the same ids
/// ([`ActorId`](crate::base::id::ActorId)).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CleanMarker {
    /// The actor epoch that ended cleanly.
    pub actor_epoch: crate::base::id::ActorEpoch,
    /// Its last key epoch.
    pub key_epoch: u64,
    /// The last clock reading.
    pub hlc: Hlc,
    /// The boot that it belongs to.
    pub incarnation: u64,
}

/// The only range that a rebuilding replica lacks. A directory of format 8 may have a hole that a later boot has
/// outdated without removing it. So only the next boot trusts a stored hole, and stores it again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredHole {
    pub range: Range,
    /// The number of the boot that has stored it, or [`Self::WIPED`].
    pub boot: u64,
}

impl StoredHole {
    /// Marks a replica whose disk was wiped. No boot follows this one, so earlier releases ignore the hole.
    pub const WIPED: u64 = u64::MAX;
}

/// What the shell found on disk when it started the node.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct BootState {
    /// This boot's number: one more than the last one kept on disk, 1 on a new directory. Durable before the node
    /// starts.
    pub incarnation: u64,
    /// Nonces of the last boots of this directory, at most `LINEAGE_MAX`, this boot's own at the end: random, and
    /// durable before the node starts. The boot number alone would not reveal a disk that was replaced by an older copy
    /// and booted as often.
    pub lineage: Vec<u64>,
    /// Present only after a clean stop, and deleted durably before the node starts.
    pub marker: Option<CleanMarker>,
    /// The hybrid clock's last high-water mark; zero if there is none.
    pub clock_mark: Hlc,
    /// What is remembered of each peer's boots.
    pub peers: Vec<(NodeId, PeerMemory)>,
    pub replica_states: Vec<(Place, ReplicaState)>,
    /// The replicas whose state was stored as a [`Meta::Hole`], each with the range that it lacks.
    pub holes: Vec<(Place, StoredHole)>,
    /// The ranges of each replica of which no replica has all records.
    pub lost: Vec<(Place, LostRanges)>,
    /// For each partition that FLUSHDB has cleared: the key of its head record, and the clock up to which its records
    /// are gone.
    pub cleared: Vec<(RecordKey, Hlc)>,
    /// Where the scrub was.
    pub scrub: ScrubMemory,
    pub hints: Vec<HintMemory>,
    /// GC generations.
    pub generations: Vec<(PartitionId, BucketId, Generation)>,
    /// The Raft logs of the groups that the node is a member of.
    pub logs: Vec<GroupLog>,
    /// The Merkle trees as saved by the clean stop that left the marker; empty if there is no marker.
    pub trees: Vec<u8>,
}

impl BootState {
    /// A log was changed, durably, after the disk was read.
    pub fn change_log(&mut self, change: &LogChange) {
        let known = self.logs.iter().position(|log| log.group == change.group);
        let mut log = known.map(|at| self.logs.remove(at)).unwrap_or_default();
        log.change(change);
        self.logs.push(log);
    }

    /// True if some copy was being rebuilt when the node stopped.
    #[must_use]
    pub fn is_rebuilding(&self) -> bool {
        self.replica_states.iter().any(|held| held.1.is_rebuilding())
    }
}

/// Whether a write is refused on a full disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Space {
    /// A client's value: it is refused.
    Needed,
    /// A delete or a replica repair: it is accepted, since that is how space comes back.
    NotNeeded,
}

impl Space {
    /// What a client's write needs, which may free space.
    #[must_use]
    pub(crate) fn of_write(frees_space: bool) -> Self {
        if frees_space { Self::NotNeeded } else { Self::Needed }
    }
}
