//! Trims: removals of ranges of any size. A command detaches their subtrees, and a background sweep deletes those.
//!
//! The sweep knows a collection only by its id, and must not seem to change its key. So while sweep tasks remain, the
//! body is *external*: it lies in record 0, not in the key's head. The first write after the last task moves it back.
//!
//! In a sorted set, the tree of members keeps the entries of trimmed members until they are swept: those that the
//! sequence lacks. A long text belongs to its entry in the sequence, so a member that returns gets a new copy.

use std::ops::Range;

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number};
use torc_txn::mutants::{Mutant, active};
use torc_txn::{Head, Kind, Trim};

use crate::collection::loaded_nodes::NODE_WORK;
use crate::collection::node::{Node, Subtree};
use crate::collection::rows::packed;
use crate::collection::{Body, Collection, Entry, Side, Text, hash_of};
use crate::execution::tx::Tx;
use crate::limits::{MEMBERS_PER_TRIMMED_MAX, NODE_ENTRIES_MAX};
use crate::protocol::error::{Error, Result};

/// The part (numbered record) that holds an external body. A body has the roots of a collection's trees, and normally
/// lies in the head, the key's main record. No node or text has this number. Its record is
/// `kind | number of the last trim | root of the sweep tasks | body`.
pub(crate) const BODY_PART: u64 = 0;

/// The work that deleting a trimmed node counts as. Such nodes are mostly old, and read from the disk while clients
/// wait, so a step of the sweep takes fewer of them.
const TRIMMED_NODE_WORK: usize = 5 * NODE_WORK;

/// Work that a trim has left to the sweep, which does the tasks in order. A task is stored as a tag and three numbers.
#[derive(Clone, Copy)]
enum SweepTask {
    /// Delete the nodes and long texts of a subtree.
    Subtree(Subtree),
    /// Delete a subtree of a sorted set, and look up each of its members to remove it from the tree of members.
    SubtreeAndMembers(Subtree),
    /// Scan the tree of members from the hash `from` on, and remove the trimmed ones whose scores lie in `low..=high`.
    /// This writes each leaf once, where look-ups would write one leaf for each member.
    Members { from: u64, low: u64, high: u64 },
}

impl SweepTask {
    const ALL_MEMBERS: Self = Self::Members {
        from: 0,
        low: 0,
        high: u64::MAX,
    };

    fn entry(self) -> Entry {
        let numbers = match self {
            Self::Subtree(Subtree { part, count }) => [0, part, count, 0],
            Self::SubtreeAndMembers(Subtree { part, count }) => [1, part, count, 0],
            Self::Members { from, low, high } => [2, from, low, high],
        };
        Entry {
            value: Text::Short(packed(&numbers, b"")),
            ..Entry::default()
        }
    }

    fn of(entry: &Entry) -> Option<Self> {
        let Text::Short(value) = &entry.value else { return None };
        let mut reader = Reader::new(value);
        match [reader.number()?, reader.number()?, reader.number()?, reader.number()?] {
            [0, part, count, _] => Some(Self::Subtree(Subtree { part, count })),
            [1, part, count, _] => Some(Self::SubtreeAndMembers(Subtree { part, count })),
            [2, from, low, high] => Some(Self::Members { from, low, high }),
            _ => None,
        }
    }
}

impl Body {
    /// Loads the [external body](has_external_body) of the collection with this id.
    pub(super) async fn load(tx: &Tx, id: u64) -> Result<Self> {
        let record = Self::read(tx, id).await;
        let (_, body) = record.as_ref().and_then(Self::decode_external).ok_or(Error::DAMAGED)?;
        Ok(body)
    }

    async fn read(tx: &Tx, id: u64) -> Option<Bytes> {
        tx.get(&tx.name(id, &[&BODY_PART.to_be_bytes()])).await
    }

    pub(crate) fn decode_external(record: &Bytes) -> Option<(Kind, Self)> {
        let mut reader = Reader::new(record);
        let kind = *Kind::ALL.get(usize::from(reader.byte()?))?;
        let last_trim = reader.number()?;
        let sweep_tasks = Node::decode(&mut reader)?;
        let body = Self {
            last_trim,
            sweep_tasks,
            ..Self::decode(&mut reader)?
        };
        Some((kind, body))
    }
}

/// True if a collection's body lies in [`BODY_PART`] and not in its head. Trimmed records may then await the sweep.
pub(crate) fn has_external_body(head: &Head) -> bool {
    head.id.is_some() && head.body.is_empty()
}

impl Collection<'_> {
    /// Up to this many elements, removing or copying them one by one is as cheap as a trim.
    pub(super) fn few_elements_max(&self) -> u64 {
        match self.kind {
            // Removing a member of a sorted set also rewrites a leaf of the tree of members, usually another one each
            // time.
            Kind::SortedSet => NODE_ENTRIES_MAX as u64,
            _ => 4 * NODE_ENTRIES_MAX as u64,
        }
    }

    /// Removes the elements at some ranks of the sequence, and leaves their records to the sweep.
    pub(super) async fn detach(&mut self, ranks: Range<u64>) -> Result<()> {
        let is_sorted_set = self.kind == Kind::SortedSet;
        let is_large_share = ranks.end - ranks.start >= self.members.len() / MEMBERS_PER_TRIMMED_MAX;
        let mut sweep_tasks = Vec::new();
        if is_sorted_set && is_large_share {
            let low = self.sequence.at(ranks.start).await?.order;
            let high = self.sequence.at(ranks.end - 1).await?.order;
            sweep_tasks.push(SweepTask::Members { from: 0, low, high });
        }
        let elements = ranks.end - ranks.start;
        let subtrees = self.sequence.detach(ranks).await?.into_iter();
        if is_sorted_set && !is_large_share {
            sweep_tasks.extend(subtrees.map(SweepTask::SubtreeAndMembers));
        } else {
            sweep_tasks.extend(subtrees.map(SweepTask::Subtree));
        }
        for task in sweep_tasks {
            self.sweep_tasks.insert(self.sweep_tasks.len(), task.entry()).await?;
        }
        let id = self.parts.id.get().expect("a detached subtree is a part");
        self.last_trim = self.parts.last.get();
        let number = self.last_trim;
        self.tx.record_trim(Trim { id, number }, elements);
        Ok(())
    }

    pub(super) fn store_external_body(&mut self) {
        let mut record = vec![self.kind as u8];
        put_number(&mut record, self.last_trim);
        self.sweep_tasks.store(&mut record);
        self.store(&mut record);
        self.parts.put(BODY_PART, record.into());
    }

    /// True if the tree of members still has entries of trimmed members, which no command may see.
    pub(crate) fn has_trimmed_members(&self) -> bool {
        self.sweep_tasks.len() > 0 && self.kind == Kind::SortedSet && self.members.len() > self.sequence.len()
    }

    /// True if this entry of the tree of members belongs to a trimmed member.
    pub(crate) async fn is_trimmed(&mut self, entry: &Entry) -> Result<bool> {
        if !self.has_trimmed_members() {
            return Ok(false);
        }
        let member = self.parts.read(&entry.key).await?;
        Ok(Box::pin(self.rank_in_sequence(&member, entry)).await?.is_none())
    }

    /// A member that is not trimmed, in the form of an entry of the tree of members. The ranks below
    /// [`Collection::len`] give each member once.
    pub(crate) async fn member_at(&mut self, rank: u64) -> Result<Entry> {
        if !self.has_trimmed_members() {
            return self.members.at(rank).await;
        }
        let Entry { order, key, value, .. } = self.sequence.at(rank).await?;
        Ok(Entry {
            order: hash_of(&self.parts.read(&key).await?),
            score: order,
            key,
            value,
        })
    }

    /// A shortcut for a listing by hash, which would mostly pass trimmed members. If there are some and the remaining
    /// set fits one page, returns its members from the hash `from` on.
    pub(crate) async fn last_page(
        &mut self,
        from: u64,
        count_max: u64,
        bytes_max: usize,
    ) -> Result<Option<Vec<Entry>>> {
        if !self.has_trimmed_members() || self.len() > count_max {
            return Ok(None);
        }
        let mut entries = Vec::new();
        let mut bytes = 0;
        for rank in 0..self.len() {
            let entry = self.member_at(rank).await?;
            bytes += entry.bytes();
            if bytes > bytes_max {
                return Ok(None);
            } else if entry.order >= from {
                entries.push(entry);
            }
        }
        Ok(Some(entries))
    }

    /// Does the first sweep task, or a part of it. What is left of the task stays at the front.
    async fn run_sweep_task(&mut self, work_max: usize) -> Result<()> {
        let task = SweepTask::of(&self.sweep_tasks.at(0).await?).ok_or(Error::DAMAGED)?;
        let left = match task {
            SweepTask::Subtree(subtree) => match self.delete_root(subtree).await {
                Some((children, entries)) => {
                    entries.iter().for_each(|entry| self.release(entry));
                    Vec::from_iter(children.into_iter().map(SweepTask::Subtree))
                }
                None => Vec::new(),
            },
            SweepTask::SubtreeAndMembers(subtree) => match self.delete_root(subtree).await {
                Some((children, entries)) => {
                    for entry in entries {
                        self.remove_if_trimmed(&entry.key).await?;
                        self.release(&entry);
                    }
                    Vec::from_iter(children.into_iter().map(SweepTask::SubtreeAndMembers))
                }
                // The node is unreadable, so its members are unknown. Without a scan of all members they would become
                // visible again once the tasks are done.
                None => vec![SweepTask::ALL_MEMBERS],
            },
            // The task of an earlier trim may have removed this trim's members too.
            SweepTask::Members { .. } if !self.has_trimmed_members() => Vec::new(),
            SweepTask::Members { from, low, high } => {
                let next = self.remove_trimmed_from(from, low, high, work_max).await?;
                Vec::from_iter(next.map(|from| SweepTask::Members { from, low, high }))
            }
        };
        self.sweep_tasks.remove(0).await?;
        for (rank, task) in (0..).zip(left) {
            self.sweep_tasks.insert(rank, task.entry()).await?;
        }
        Ok(())
    }

    /// Deletes the root of a subtree, and returns its children and elements. A damaged node is skipped, or it would
    /// hold up all later trims of its key. The records below it stay until the key is deleted.
    async fn delete_root(&self, subtree: Subtree) -> Option<(Vec<Subtree>, Vec<Entry>)> {
        let decode = |record: &Bytes| {
            let node = Node::load(record.clone()).filter(|node| node.count() == subtree.count)?;
            node.subtrees().zip(node.elements())
        };
        let root = self.parts.take_trimmed(subtree.part, decode).await;
        self.tx.work(TRIMMED_NODE_WORK).await;
        if root.as_ref().is_none_or(|(children, _)| children.is_empty()) {
            self.tx.record_trimmed_swept(subtree.count);
        }
        root
    }

    /// Removes a member's entry if it is still trimmed. The member may have been added again since, and even removed
    /// again.
    async fn remove_if_trimmed(&mut self, member: &Text) -> Result<()> {
        let name = self.parts.read(member).await?;
        let found = self.locate(hash_of(&name), &name).await?;
        if let Some(entry) = &found.entry
            && (self.is_trimmed(entry).await? || active(Mutant::ReaddedMemberSwept))
        {
            self.members.remove(found.rank).await?;
        }
        Ok(())
    }

    /// Does a [`SweepTask::Members`] until `work_max` is reached. Returns the hash at which to continue, if any.
    async fn remove_trimmed_from(&mut self, from: u64, low: u64, high: u64, work_max: usize) -> Result<Option<u64>> {
        let mut rank = self.members.rank(&Side::Before.of_order(from)).await?;
        let mut last_hash = None;
        while rank < self.members.len() {
            let entry = self.members.at(rank).await?;
            let is_new_hash = last_hash.replace(entry.order).is_some_and(|last| last != entry.order);
            if is_new_hash && self.tx.work_done() >= work_max {
                return Ok(Some(entry.order));
            }
            if (low..=high).contains(&entry.score) && self.is_trimmed(&entry).await? {
                self.members.remove(rank).await?;
            } else {
                rank += 1;
            }
        }
        Ok(None)
    }
}

/// See [`Language::sweep_trim`](torc_txn::Language::sweep_trim). Returns false, for "nothing left to do", also if the
/// key was deleted or is damaged: a damaged key must not hold up the others.
pub(crate) async fn sweep(tx: &Tx, trim: Trim, work_max: usize) -> bool {
    let Some(body) = Body::read(tx, trim.id).await else {
        return false;
    };
    let swept = tx.attempt(run_sweep_tasks(tx, &body, trim, work_max)).await;
    swept.inspect_err(|_| tx.record_malformed_trim()).unwrap_or(false)
}

async fn run_sweep_tasks(tx: &Tx, body: &Bytes, trim: Trim, work_max: usize) -> Result<bool> {
    let (kind, body) = Body::decode_external(body).ok_or(Error::DAMAGED)?;
    let no_key = Bytes::new();
    let mut collection = Collection::of(tx, &no_key, kind, None, body);
    collection.parts.id.set(Some(trim.id));
    while collection.sweep_tasks.len() > 0 {
        collection.run_sweep_task(work_max).await?;
        if tx.work_done() >= work_max {
            break;
        }
    }
    if collection.sweep_tasks.is_changed {
        collection.store_external_body();
    }
    // Each trim leaves a cleanup task that calls the sweep. If there was a later trim, its cleanup task makes the sweep
    // come back, so this trim's cleanup task can be deleted.
    Ok(collection.sweep_tasks.len() > 0 && collection.last_trim == trim.number)
}
