//! The logs that this node keeps as a member of groups. They are in the store's own log alone and never in tables, since most
//! entries are dropped before their segment is full. What is needed longer is written to the log again, so that a group
//! that has nothing to say holds no segment back. Used by the node's thread alone.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use torc_core::id::GroupId;
use torc_core::storage::{GroupLog, LogChange, StoreError};

use crate::log::{Batch, Spot};
use crate::meta::without_sum;
use crate::names::Name;
use crate::unflushed::Found;

/// What the names of their parts begin with.
///
/// ```text
/// name:   | ff ff ff ff | 'l' | group u64 BE | kind u8 | entry's number u64 BE, else 0 |
/// stored: | what the core keeps there | CRC32C u32 LE of all before |
///
/// kind 0  the head: start u64 LE and what the core says     kind 1  the page     kind 2  an entry
/// ```
pub(crate) const PREFIX: [u8; 5] = *b"\xff\xff\xff\xffl";
const HEAD: u8 = 0;
const PAGE: u8 = 1;
const ENTRY: u8 = 2;
/// So much is written again at a time, or one thing that is longer: it is read on the node's thread. Clients may write fifty times as
/// much meanwhile.
const COPY_BYTES: usize = 1 << 20;

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    /// All that is needed, and where it is. A segment stays as long as something here is in it.
    needed: BTreeMap<Name, Found>,
    /// The numbers before the first entry and of the last one. What is on its way to the disk counts.
    extents: BTreeMap<GroupId, (u64, u64)>,
    /// What is in segments that nothing else needs, the oldest first.
    left: VecDeque<Name>,
}

/// True if it is the name of something that a group keeps.
pub(crate) fn is_of_group(name: &[u8]) -> bool {
    name.starts_with(&PREFIX)
}

fn name_of(group: GroupId, kind: u8, number: u64) -> Name {
    let of_what = [&group.0.to_be_bytes()[..], &[kind], &number.to_be_bytes()].concat();
    Name::from_slice(&[&PREFIX[..], &of_what].concat())
}

/// What [`name_of`] was given.
fn parts_of(name: &[u8]) -> Option<(GroupId, u8, u64)> {
    let (group, rest) = name.strip_prefix(&PREFIX)?.split_first_chunk()?;
    let (kind, number) = rest.split_first()?;
    let number = u64::from_be_bytes(number.try_into().ok()?);
    Some((GroupId(u64::from_be_bytes(*group)), *kind, number))
}

/// Adds an item to a batch, with its sum.
pub(crate) fn store(batch: &mut Batch, name: &[u8], parts: &[&[u8]]) -> (Name, Spot) {
    batch.store(name, |stored| {
        let begin = stored.len();
        parts.iter().for_each(|part| stored.extend_from_slice(part));
        let sum = crc_fast::crc32_iscsi(&stored[begin..]);
        stored.extend_from_slice(&sum.to_le_bytes());
    })
}

/// What was stored there, without its sum.
fn read(found: &Found) -> Result<Bytes, StoreError> {
    let stored = found.read()?.ok_or(StoreError::Damaged)?;
    Ok(stored.slice_ref(without_sum(&stored).ok_or(StoreError::Damaged)?))
}

impl Groups {
    /// Writes a change to a batch, and says what it has written where.
    pub fn change(&mut self, change: &LogChange, batch: &mut Batch) -> Vec<(Name, Spot)> {
        let LogChange { group, start, .. } = *change;
        let last = change.after + change.entries.len() as u64;
        let (old_start, old_last) = self.extents.insert(group, (start, last)).unwrap_or_default();
        let dropped = (old_start + 1..=old_last.min(start)).chain(old_start.max(last) + 1..=old_last);
        let mut written = Vec::from_iter(dropped.map(|number| batch.remove(&name_of(group, ENTRY, number))));
        let head = name_of(group, HEAD, 0);
        written.push(store(batch, &head, &[&start.to_le_bytes(), &change.head]));
        if let Some(page) = &change.page {
            written.push(store(batch, &name_of(group, PAGE, 0), &[page]));
        }
        for (number, entry) in (change.after + 1..).zip(&change.entries) {
            written.push(store(batch, &name_of(group, ENTRY, number), &[entry]));
        }
        written
    }

    /// Notes an item whose commit is durable.
    pub fn insert(&mut self, name: Name, found: Found) {
        if found.place.is_removal() {
            self.needed.remove(&name);
        } else {
            self.needed.insert(name, found);
        }
    }

    /// A segment was flushed. Lists what groups still need of all flushed segments.
    pub fn look_for_left(&mut self) {
        let left = self.needed.iter().filter(|(_, found)| found.segment.is_flushed());
        let mut left: Vec<_> = left.map(|(name, found)| (found.segment.number, name.clone())).collect();
        left.sort_unstable();
        self.left = left.into_iter().map(|(_, name)| name).collect();
    }

    /// Whether something is to be written again.
    pub fn has_left(&self) -> bool {
        !self.left.is_empty()
    }

    /// Reads the next items to copy. Skips names with a commit on its way: the copy would undo that commit.
    pub fn next_copies(&mut self, is_on_its_way: impl Fn(&Name) -> bool) -> Vec<(Name, Bytes)> {
        let (mut copies, mut bytes) = (Vec::new(), 0);
        while bytes < COPY_BYTES
            && let Some(name) = self.left.pop_front()
        {
            let found = self.needed.get(&name).filter(|found| found.segment.is_flushed());
            if let Some(found) = found.filter(|_| !is_on_its_way(&name)) {
                match read(found) {
                    Ok(body) => {
                        bytes += body.len();
                        copies.push((name, body));
                    }
                    // Its segment stays for now. If it is damaged, the next start says so.
                    Err(error) => tracing::error!(%error, "an entry of a group can't be copied"),
                }
            }
        }
        copies
    }

    /// Everything, as a start finds it. `Damaged` also if something is missing.
    pub fn read_all(&mut self) -> Result<Vec<GroupLog>, StoreError> {
        let mut logs: Vec<GroupLog> = Vec::new();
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
                continue;
            }
            let log = logs.last_mut().filter(|log| log.group == group);
            let log = log.ok_or(StoreError::Damaged)?;
            let next = log.start + log.entries.len() as u64 + 1;
            match kind {
                PAGE => log.page = body,
                ENTRY if number == next => log.entries.push(body),
                _ => return Err(StoreError::Damaged),
            }
        }
        let extent = |log: &GroupLog| (log.start, log.start + log.entries.len() as u64);
        self.extents = logs.iter().map(|log| (log.group, extent(log))).collect();
        Ok(logs)
    }
}
