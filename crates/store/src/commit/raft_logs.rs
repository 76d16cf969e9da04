//! Raft logs: the logs that this node keeps as a member of groups. They are stored only in the write-ahead log, never
//! in tables, since most entries are dropped before their segment is full. What is needed longer is rewritten to the
//! WAL, so an idle group pins no segment. Used only by the node's thread.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use itertools::Itertools;
use torc_core::base::id::{GroupId, Token};
use torc_core::consistent::applied_in;
use torc_core::model::storage::{GroupLog, LogChange, StoreError, StoreReply, one_batch};
use torc_core::raft::Entry;

use crate::base::checksum::without_sum;
use crate::disk::page_cache::Wait;
use crate::shared::state::Shared;
use crate::wal::format::{Batch, Extent};
use crate::wal::memtable::Name;
use crate::wal::raft_items::{ENTRY, HEAD, ItemId, RaftItems, SNAPSHOT, name_of, note_durable, parse_name};
use crate::wal::segment::{SEGMENT_BYTES, Segment};
use crate::wal::unflushed::WalValue;

/// The bytes rewritten at a time, or one item if that is longer: they are read on the node's thread. Clients may write
/// fifty times as much meanwhile.
const REWRITE_BYTES: usize = 1 << 20;
/// The token of the commits that rewrite items. The core uses neither this one nor the next.
const REWRITTEN: Token = Token(0);
/// The flusher tells the node's thread with this answer that a segment is in tables.
pub(crate) const FLUSHED: Token = Token(u64::MAX);

/// A commit of a group that has no answer yet.
#[derive(Debug)]
struct Commit {
    token: Token,
    /// One item at least.
    written: Vec<(Name, Extent)>,
    /// It is written to this segment or a later one. None of them may go before the answer is seen.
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
    /// All that is needed, and where it is. A segment stays as long as something here is in it.
    live: RaftItems,
    /// The entries of each log, including those of commits in flight.
    ranges: BTreeMap<GroupId, IndexRange>,
    /// What is in segments that nothing else needs, the oldest first.
    to_rewrite: VecDeque<Name>,
    /// In order.
    in_flight: VecDeque<Commit>,
}

/// Adds an item to a batch, with its checksum.
fn store(batch: &mut Batch, name: Name, parts: &[&[u8]]) -> (Name, Extent) {
    let extent = batch.store(&name, |stored| {
        let begin = stored.len();
        parts.iter().for_each(|part| stored.extend_from_slice(part));
        let sum = crc_fast::crc32_iscsi(&stored[begin..]);
        stored.extend_from_slice(&sum.to_le_bytes());
    });
    (name, extent)
}

/// What was stored there, without its checksum.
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

    /// Commits a change.
    pub(crate) fn change(&mut self, token: Token, change: &LogChange, shared: &Shared) {
        let LogChange { group, start, .. } = *change;
        let last = change.after + change.entries.len() as u64;
        let old = self
            .ranges
            .insert(group, IndexRange { start, last })
            .unwrap_or_default();
        let dropped = (old.start + 1..=old.last.min(start)).chain(old.start.max(last) + 1..=old.last);
        self.commit(token, shared, |batch| {
            let dropped = dropped.map(|number| name_of(group, ENTRY, number));
            let mut written = Vec::from_iter(dropped.map(|name| (name.clone(), batch.remove(&name))));
            let head = name_of(group, HEAD, 0);
            written.push(store(batch, head, &[&start.to_le_bytes(), &change.head]));
            if let Some(snapshot) = &change.snapshot {
                written.push(store(batch, name_of(group, SNAPSHOT, 0), &[snapshot]));
            }
            for (number, entry) in (change.after + 1..).zip(&change.entries) {
                written.push(store(batch, name_of(group, ENTRY, number), &[entry]));
            }
            written
        });
    }

    fn commit(&mut self, token: Token, shared: &Shared, encode: impl FnOnce(&mut Batch) -> Vec<(Name, Extent)>) {
        let _held = shared.log.newest();
        let written = shared.queue.push(token, true, encode);
        self.in_flight.push_back(Commit { token, written, _held });
    }

    /// Must see every answer. A segment's commits are answered before it is flushed.
    pub(crate) fn answered(&mut self, token: Token, reply: &StoreReply, shared: &Shared) {
        if let Some(commit) = self.in_flight.pop_front_if(|commit| commit.token == token)
            && *reply == StoreReply::Done
        {
            let (_, first) = commit.written[0];
            let segment = shared.log.segment(first.at.segment());
            note_durable(&mut self.live, commit.written, &segment.expect("the commit holds it"));
        }
        if token == FLUSHED {
            self.plan_rewrites(shared);
        }
        if !self.to_rewrite.is_empty() && self.in_flight.iter().all(|commit| commit.token != REWRITTEN) {
            self.rewrite_next(shared);
        }
    }

    /// Lists the live items of flushed segments, if rewriting them frees more than it writes; otherwise long logs would
    /// be rewritten for ever. A damaged segment must go whatever that costs.
    fn plan_rewrites(&mut self, shared: &Shared) {
        let to_rewrite = self.live.iter().filter(|(_, found)| found.segment.is_flushed());
        let bytes: u64 = to_rewrite.clone().map(|(_, found)| u64::from(found.extent.bytes)).sum();
        let is_damaged = shared.log.bytes_of(Segment::is_damaged) > 0;
        if is_damaged || 2 * bytes < shared.log.bytes_of(Segment::is_flushed).max(SEGMENT_BYTES) {
            let to_rewrite = to_rewrite.sorted_by_key(|(_, found)| found.segment.number);
            self.to_rewrite = to_rewrite.map(|(name, _)| name.clone()).collect();
        }
    }

    /// Rewrites the next items, so that their segments can go. Skips names with a commit in flight, which the rewrite
    /// would undo.
    fn rewrite_next(&mut self, shared: &Shared) {
        let (mut copies, mut bytes) = (Vec::new(), 0);
        while bytes < REWRITE_BYTES
            && let Some(name) = self.to_rewrite.pop_front()
        {
            let mut being_written = self.in_flight.iter().flat_map(|commit| &commit.written);
            let found = self.live.get(&name).filter(|found| found.segment.is_flushed());
            match found
                .filter(|_| being_written.all(|(other, _)| *other != name))
                .map(read)
            {
                Some(Ok(body)) => {
                    bytes += body.len();
                    copies.push((name, body));
                }
                // Its segment stays for now. If it is damaged, the next start says so.
                Some(Err(error)) => tracing::error!(%error, "an entry of a group can't be copied"),
                None => {}
            }
        }
        if !copies.is_empty() {
            let copies = copies.into_iter();
            self.commit(REWRITTEN, shared, |batch| {
                copies.map(|(name, body)| store(batch, name, &[&body])).collect()
            });
            shared.queue.write_out();
        }
    }

    /// The durable entries after one and up to another, as far as they are there.
    pub(crate) fn read_entries(&self, group: GroupId, after: u64, upto: u64) -> StoreReply {
        let found = (after + 1..=upto).map_while(|number| self.live.get(&name_of(group, ENTRY, number)));
        let batch = one_batch(found, |found| found.extent.bytes.into());
        let entries: Result<_, _> = batch.map(read).collect();
        entries.map_or_else(StoreReply::Failed, StoreReply::Entries)
    }

    /// All logs as a start finds them, without the data of applied entries. `Damaged` also if something is missing.
    pub(crate) fn read_all(&mut self) -> Result<Vec<GroupLog>, StoreError> {
        let (mut logs, mut applied): (Vec<GroupLog>, u64) = (Vec::new(), 0);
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
