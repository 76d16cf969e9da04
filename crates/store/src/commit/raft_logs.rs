//! The logs that this node keeps as a member of Raft groups. Each consists of *items*: a head with the hard state, a
//! snapshot, and entries. Used only by the node's thread.
//!
//! Items are stored only in the write-ahead log, never in tables, since most entries are dropped before their segment
//! (a file of that log) is full. Items that live longer are rewritten to the newest segment, so an idle group keeps no
//! old one from being deleted.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use torc_core::base::id::{GroupId, Token};
use torc_core::consistent::applied_in;
use torc_core::model::storage::{Apply, GroupLog, LogChange, StoreError, StoreReply, one_batch};
use torc_core::raft::Entry;

use crate::base::checksum::without_sum;
use crate::commit::applying::RecentEntries;
use crate::disk::page_cache::Wait;
use crate::shared::state::Shared;
use crate::wal::format::{Extent, WalBatch};
use crate::wal::memtable::Name;
use crate::wal::raft_items::{ENTRY, HEAD, ItemId, RaftItems, SNAPSHOT, name_of, parse_name, record_durable};
use crate::wal::segment::{SEGMENT_BYTES, Segment};
use crate::wal::unflushed::WalValue;

/// How many bytes are rewritten at a time, or one item if that is longer. It is small because the node's thread reads
/// them. A rewrite advances by one such commit at a time, during which clients may write fifty times as much.
const REWRITE_BYTES: usize = 1 << 20;
/// The token of the commits that rewrite items. The core uses neither this token nor [`FLUSHED`].
const REWRITTEN: Token = Token(0);
/// The token with which the flusher tells the node's thread that a segment has been flushed.
pub(crate) const FLUSHED: Token = Token(u64::MAX);

/// A commit of Raft items that has not been answered yet.
#[derive(Debug)]
struct Commit {
    token: Token,
    /// The items that it stores or removes; never empty.
    written: Vec<(Name, Extent)>,
    /// The commit is written to this segment or a later one. Holding it keeps it and all later segments from being
    /// deleted until the answer is seen.
    _held: Arc<Segment>,
}

/// The entries that a Raft log holds.
#[derive(Clone, Copy, Debug, Default)]
struct IndexRange {
    /// The index before the first entry.
    start: u64,
    last: u64,
}

#[derive(Debug, Default)]
pub(crate) struct RaftLogs {
    /// The durable items that are still needed. Each keeps its segment from being released.
    live: RaftItems,
    /// The entries of each log, including those of commits in flight.
    ranges: BTreeMap<GroupId, IndexRange>,
    /// The live items that are to be rewritten because their segments are flushed, the oldest first.
    to_rewrite: VecDeque<Name>,
    /// The unanswered commits, the oldest first.
    in_flight: VecDeque<Commit>,
    recent: RecentEntries,
}

/// Adds an item to a batch, with its checksum.
fn store(batch: &mut WalBatch, name: Name, front: &[u8], data: &Bytes) -> (Name, Extent) {
    let mut sum = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
    sum.update(front);
    sum.update(data);
    let extent = batch.store_parts(&name, front, data, &(sum.finalize() as u32).to_le_bytes());
    (name, extent)
}

/// Reads an item, and verifies and strips its checksum.
fn read(found: &WalValue) -> Result<Bytes, StoreError> {
    let stored = found.read(Wait::Always)?.ok_or(StoreError::Damaged)?;
    Ok(stored.slice_ref(without_sum(&stored).ok_or(StoreError::Damaged)?))
}

impl RaftLogs {
    /// Takes over the items that recovery has found.
    pub(crate) fn new(live: RaftItems) -> Self {
        Self {
            live,
            ..Self::default()
        }
    }

    /// Commits a change of one group's log: removes the entries that are compacted away or cut off, and stores the
    /// head, the new snapshot if there is one, and the new entries.
    pub(crate) fn change(&mut self, token: Token, change: &LogChange, shared: &Shared) {
        let LogChange { group, start, .. } = *change;
        let last = change.after + change.entries.len() as u64;
        let old = self
            .ranges
            .insert(group, IndexRange { start, last })
            .unwrap_or_default();
        let dropped = (old.start + 1..=old.last.min(start)).chain(old.start.max(last) + 1..=old.last);
        let mut recent = std::mem::take(&mut self.recent);
        dropped.clone().for_each(|index| recent.on_dropped(group, index));
        self.commit(token, shared, |batch| {
            let dropped = dropped.map(|number| name_of(group, ENTRY, number));
            let mut written = Vec::from_iter(dropped.map(|name| (name.clone(), batch.remove(&name))));
            let head = name_of(group, HEAD, 0);
            written.push(store(batch, head, &start.to_le_bytes(), &change.head));
            if let Some(snapshot) = &change.snapshot {
                written.push(store(batch, name_of(group, SNAPSHOT, 0), &[], snapshot));
            }
            for (number, front, data) in change.entries_in_parts() {
                let name = name_of(group, ENTRY, number);
                let (name, extent) = store(batch, name, front, data.unwrap_or(&Bytes::new()));
                recent.on_stored(group, number, data, extent.at);
                written.push((name, extent));
            }
            written
        });
        self.recent = recent;
    }

    /// Commits the records of entries. They need no sync of their own.
    pub(crate) fn apply(&mut self, token: Token, apply: &Apply, shared: &Shared) {
        (shared.queue).push(token, false, |batch| self.recent.apply(apply, batch));
    }

    fn commit(&mut self, token: Token, shared: &Shared, encode: impl FnOnce(&mut WalBatch) -> Vec<(Name, Extent)>) {
        let _held = shared.log.newest();
        let written = shared.queue.push(token, true, encode);
        self.in_flight.push_back(Commit { token, written, _held });
    }

    /// Must be called with every answer of the store. It relies on a segment's commits being answered before the
    /// segment is flushed.
    pub(crate) fn answered(&mut self, token: Token, reply: &StoreReply, shared: &Shared) {
        if let Some(commit) = self.in_flight.pop_front_if(|commit| commit.token == token)
            && *reply == StoreReply::Done
        {
            let (_, first) = commit.written[0];
            let segment = shared.log.segment(first.at.segment());
            record_durable(&mut self.live, commit.written, &segment.expect("the commit holds it"));
        }
        if token == FLUSHED {
            self.plan_rewrites(shared);
        }
        if !self.to_rewrite.is_empty() && self.in_flight.iter().all(|commit| commit.token != REWRITTEN) {
            self.rewrite_next(shared);
        }
    }

    /// Schedules the live items of flushed segments for rewriting, but only if that frees more than it writes;
    /// otherwise long logs would be rewritten for ever. A damaged segment must be released whatever that costs.
    fn plan_rewrites(&mut self, shared: &Shared) {
        let to_rewrite = self.live.iter().filter(|(_, found)| found.segment.is_flushed());
        let bytes: u64 = to_rewrite.clone().map(|(_, found)| u64::from(found.extent.bytes)).sum();
        let is_damaged = shared.log.bytes_of(Segment::is_damaged) > 0;
        if is_damaged || 2 * bytes < shared.log.bytes_of(Segment::is_flushed).max(SEGMENT_BYTES) {
            let to_rewrite = to_rewrite.sorted_by_key(|(_, found)| found.segment.number);
            self.to_rewrite = to_rewrite.map(|(name, _)| name.clone()).collect();
        }
    }

    /// Rewrites the next scheduled items, so that their segments can be released. Skips items with a commit in flight,
    /// which the rewrite would undo.
    fn rewrite_next(&mut self, shared: &Shared) {
        let mut copies = Vec::new();
        let mut bytes = 0;
        while bytes < REWRITE_BYTES
            && let Some(name) = self.to_rewrite.pop_front()
        {
            let mut being_written = self.in_flight.iter().flat_map(|commit| &commit.written);
            let found = self.live.get(&name).filter(|found| found.segment.is_flushed());
            if found.is_some() && being_written.any(|(other, _)| *other == name) {
                continue;
            }
            match found.map(read) {
                Some(Ok(body)) => {
                    bytes += body.len();
                    copies.push((name, body));
                }
                // The item's segment stays for now. If it is damaged, the next start reports that.
                Some(Err(error)) => tracing::error!(%error, "an entry of a group can't be copied"),
                None => {}
            }
        }
        if !copies.is_empty() {
            let copies = copies.into_iter();
            self.commit(REWRITTEN, shared, |batch| {
                copies.map(|(name, body)| store(batch, name, &[], &body)).collect()
            });
            shared.queue.write_out();
        }
    }

    /// Reads the durable entries of a group after the index `after` and up to `upto`, as far as they exist and fit into
    /// one batch.
    pub(crate) fn read_entries(&self, group: GroupId, after: u64, upto: u64) -> StoreReply {
        let found = (after + 1..=upto).map_while(|number| self.live.get(&name_of(group, ENTRY, number)));
        let batch = one_batch(found, |found| found.extent.bytes.into());
        let entries: Result<_, _> = batch.map(read).collect();
        entries.map_or_else(StoreReply::Failed, StoreReply::Entries)
    }

    /// Reads all logs at startup, leaving out the data of applied entries. A missing item also counts as `Damaged`.
    pub(crate) fn read_all(&mut self) -> Result<Vec<GroupLog>, StoreError> {
        let mut logs: Vec<GroupLog> = Vec::new();
        let mut applied: u64 = 0;
        for (name, found) in &self.live {
            let ItemId { group, kind, number } = parse_name(name).ok_or(StoreError::Damaged)?;
            let body = read(found)?;
            if kind == HEAD {
                let start = u64::from_le_bytes(*body.first_chunk().ok_or(StoreError::Damaged)?);
                let head = body.slice(8..);
                logs.push(GroupLog {
                    group,
                    head,
                    start,
                    ..GroupLog::default()
                });
                applied = logs.last().map_or(0, applied_in);
                continue;
            }
            let log = logs.last_mut().filter(|log| log.group == group);
            let log = log.ok_or(StoreError::Damaged)?;
            let next = log.start + log.entries.len() as u64 + 1;
            match kind {
                SNAPSHOT => log.snapshot = body,
                ENTRY if number == next && number <= applied => log.entries.push(Entry::without_data(&body)),
                ENTRY if number == next => log.entries.push(body),
                _ => return Err(StoreError::Damaged),
            }
        }
        let range_of = |log: &GroupLog| IndexRange {
            start: log.start,
            last: log.start + log.entries.len() as u64,
        };
        self.ranges = logs.iter().map(|log| (log.group, range_of(log))).collect();
        Ok(logs)
    }
}
