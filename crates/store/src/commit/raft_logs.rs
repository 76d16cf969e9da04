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
use crate::wal::format::{Batch, Spot};
use crate::wal::memtable::Name;
use crate::wal::raft_items::{ENTRY, HEAD, RaftItems, SNAPSHOT, name_of, note_durable, parts_of};
use crate::wal::segment::{SEGMENT_BYTES, Segment};
use crate::wal::unflushed::Found;

/// The bytes rewritten at a time, or one item if that is longer: they are read on the node's thread. Clients may write
/// fifty times as much meanwhile.
const COPY_BYTES: usize = 1 << 20;
/// The token of the commits that rewrite items. The core uses neither this one nor the next.
const COPIED: Token = Token(0);
/// The flusher tells the node's thread with this answer that a segment is in tables.
pub(crate) const FLUSHED: Token = Token(u64::MAX);

/// A commit of a group that has no answer yet.
#[derive(Debug)]
struct Commit {
    token: Token,
    /// One item at least.
    written: Vec<(Name, Spot)>,
    /// It is written to this segment or a later one. None of them may go before the answer is seen.
    _held: Arc<Segment>,
}

#[derive(Debug, Default)]
pub(crate) struct Groups {
    /// All that is needed, and where it is. A segment stays as long as something here is in it.
    needed: RaftItems,
    /// The index before the first entry, and that of the last. Commits in flight count.
    extents: BTreeMap<GroupId, (u64, u64)>,
    /// What is in segments that nothing else needs, the oldest first.
    left: VecDeque<Name>,
    /// In order.
    on_their_way: VecDeque<Commit>,
}

/// Adds an item to a batch, with its checksum.
fn store(batch: &mut Batch, name: Name, parts: &[&[u8]]) -> (Name, Spot) {
    let place = batch.store(&name, |stored| {
        let begin = stored.len();
        parts.iter().for_each(|part| stored.extend_from_slice(part));
        let sum = crc_fast::crc32_iscsi(&stored[begin..]);
        stored.extend_from_slice(&sum.to_le_bytes());
    });
    (name, place)
}

/// What was stored there, without its checksum.
fn read(found: &Found) -> Result<Bytes, StoreError> {
    let stored = found.read(Wait::Always)?.ok_or(StoreError::Damaged)?;
    Ok(stored.slice_ref(without_sum(&stored).ok_or(StoreError::Damaged)?))
}

impl Groups {
    /// Takes over the items that recovery has found.
    pub(crate) fn new(needed: RaftItems) -> Self {
        Self {
            needed,
            ..Self::default()
        }
    }

    /// Commits a change.
    pub(crate) fn change(&mut self, token: Token, change: &LogChange, shared: &Shared) {
        let LogChange { group, start, .. } = *change;
        let last = change.after + change.entries.len() as u64;
        let (old_start, old_last) = self.extents.insert(group, (start, last)).unwrap_or_default();
        let dropped = (old_start + 1..=old_last.min(start)).chain(old_start.max(last) + 1..=old_last);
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

    fn commit(&mut self, token: Token, shared: &Shared, encode: impl FnOnce(&mut Batch) -> Vec<(Name, Spot)>) {
        let _held = shared.log.newest();
        let written = shared.queue.push(token, true, encode);
        self.on_their_way.push_back(Commit { token, written, _held });
    }

    /// Must see every answer. A segment's commits are answered before it is flushed.
    pub(crate) fn answered(&mut self, token: Token, reply: &StoreReply, shared: &Shared) {
        if let Some(commit) = self.on_their_way.pop_front_if(|commit| commit.token == token)
            && *reply == StoreReply::Done
        {
            let segment = shared.log.segment(commit.written[0].1.at.segment());
            note_durable(&mut self.needed, commit.written, &segment.expect("the commit holds it"));
        }
        if token == FLUSHED {
            self.look_for_left(shared);
        }
        if !self.left.is_empty() && self.on_their_way.iter().all(|commit| commit.token != COPIED) {
            self.copy_left(shared);
        }
    }

    /// Lists the live items of flushed segments, if rewriting them frees more than it writes; otherwise long logs would
    /// be rewritten for ever. A damaged segment must go whatever that costs.
    fn look_for_left(&mut self, shared: &Shared) {
        let left = self.needed.iter().filter(|(_, found)| found.segment.is_flushed());
        let bytes: u64 = left.clone().map(|(_, found)| u64::from(found.place.bytes)).sum();
        let is_damaged = shared.log.bytes_of(Segment::is_damaged) > 0;
        if is_damaged || 2 * bytes < shared.log.bytes_of(Segment::is_flushed).max(SEGMENT_BYTES) {
            let left = left.sorted_by_key(|(_, found)| found.segment.number);
            self.left = left.map(|(name, _)| name.clone()).collect();
        }
    }

    /// Rewrites the next items, so that their segments can go. Skips names with a commit in flight, which the rewrite
    /// would undo.
    fn copy_left(&mut self, shared: &Shared) {
        let (mut copies, mut bytes) = (Vec::new(), 0);
        while bytes < COPY_BYTES
            && let Some(name) = self.left.pop_front()
        {
            let mut coming = self.on_their_way.iter().flat_map(|commit| &commit.written);
            let found = self.needed.get(&name).filter(|found| found.segment.is_flushed());
            match found.filter(|_| coming.all(|(other, _)| *other != name)).map(read) {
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
            self.commit(COPIED, shared, |batch| {
                copies.map(|(name, body)| store(batch, name, &[&body])).collect()
            });
            shared.queue.write_out();
        }
    }

    /// The durable entries after one and up to another, as far as they are there.
    pub(crate) fn read_entries(&self, group: GroupId, after: u64, upto: u64) -> StoreReply {
        let found = (after + 1..=upto).map_while(|number| self.needed.get(&name_of(group, ENTRY, number)));
        let batch = one_batch(found, |found| found.place.bytes.into());
        let entries: Result<_, _> = batch.map(read).collect();
        entries.map_or_else(StoreReply::Failed, StoreReply::Entries)
    }

    /// All logs as a start finds them, without the data of applied entries. `Damaged` also if something is missing.
    pub(crate) fn read_all(&mut self) -> Result<Vec<GroupLog>, StoreError> {
        let (mut logs, mut applied): (Vec<GroupLog>, u64) = (Vec::new(), 0);
        for (name, found) in &self.needed {
            let (group, kind, number) = parts_of(name).ok_or(StoreError::Damaged)?;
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
        let extent = |log: &GroupLog| (log.start, log.start + log.entries.len() as u64);
        self.extents = logs.iter().map(|log| (log.group, extent(log))).collect();
        Ok(logs)
    }
}
