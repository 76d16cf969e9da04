//! How a hash, list, set, sorted set or stream is stored: as two B+trees whose roots lie in the key's main record.
//!
//! | type | entries of `sequence` | entries of `members` (order: a hash of the key) |
//! |---|---|---|
//! | list | value; score: the fingerprint of a long value | |
//! | stream | order and key: the id; value: the fields | the rows of [`groups`], in their own order |
//! | hash, set | the rows of [`field_expiry`] | key, value; score: counts insertions |
//! | sorted set | order: the score; key | key; score |

mod entry;
pub(crate) mod field_expiry;
pub(crate) mod groups;
mod listing;
mod lists;
mod loaded_nodes;
mod members;
pub(crate) mod node;
pub(crate) mod old_form;
mod parts;
mod rows;
mod scores;
pub(crate) mod stream_id;
mod tree;
pub(crate) mod trims;

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use torc_txn::codec::{Reader, put_number};
use torc_txn::{Head, Kind};

use crate::blocking;
pub(crate) use crate::collection::entry::{Entry, Text};
pub(crate) use crate::collection::listing::Listing;
pub(crate) use crate::collection::lists::Wanted;
use crate::collection::loaded_nodes::NODE_WORK;
pub(crate) use crate::collection::members::hash_of;
use crate::collection::node::Node;
use crate::collection::parts::Parts;
pub(crate) use crate::collection::scores::order_of;
pub(crate) use crate::collection::scores::score_of;
pub(crate) use crate::collection::tree::{Gap, Side};
use crate::collection::tree::{Sorted, Tree};
use crate::collection::trims::{BODY_PART, has_external_body};
use crate::execution::tx::Tx;
use crate::limits::{LEAF_BYTES, REBUILD_BYTES_MAX, SORTED_SET_LEAF_BYTES};
use crate::protocol::error::{Error, Result};

/// An open collection, as one command sees it. A command that changes it must end with [`Collection::save`]. The key's
/// main record is its *head*. Nodes below the roots and long values are numbered records, called *parts*. A *rank* is a
/// position in a tree.
pub(crate) struct Collection<'a> {
    pub tx: &'a Tx,
    pub kind: Kind,
    pub parts: Rc<Parts<'a>>,
    pub sequence: Tree<'a>,
    pub members: Tree<'a>,
    /// The last id of a stream, or the number of insertions into a hash or set.
    pub serial: u128,
    /// Only a stream has a history.
    pub history: History,
    /// A third tree: the deletions that [`trims`] (removals of large ranges) have left to the background sweep.
    sweep_tasks: Tree<'a>,
    /// The number of the latest trim. The record that tells the sweep of that trim has the same number.
    last_trim: u64,
    key: &'a Bytes,
    head: Option<Head>,
    /// The length of `sequence` when the collection was opened. If it has grown, saving wakes blocked clients.
    length_before: u64,
    /// The time under which the sweep's index of expiring fields lists this key.
    indexed_ms: Option<u64>,
}

/// What a stream remembers beside its entries. It is stored only if it can't be derived from them.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct History {
    /// How many entries were ever added to the stream.
    pub added: u64,
    /// The highest id that XDEL has removed.
    pub deleted_max: u128,
    /// The last number that was given to a group or a consumer.
    last_number: u64,
}

/// The body of a collection's head: the number of the last part, both halves of the serial, both roots, and perhaps a
/// history.
#[derive(Default)]
pub(crate) struct Body {
    last_part: u64,
    serial: u128,
    pub sequence: Node,
    pub members: Node,
    history: History,
    /// Only an [external body](has_external_body) has this and the next field.
    pub sweep_tasks: Node,
    last_trim: u64,
}

impl<'a> Collection<'a> {
    /// The collection at a key. It is empty if the key does not exist.
    pub(crate) async fn open(tx: &'a Tx, key: &'a Bytes, kind: Kind) -> Result<Self> {
        Self::open_any(tx, key, &[kind]).await
    }

    /// Like [`Collection::open`], for a command that takes several types.
    pub(crate) async fn open_any(tx: &'a Tx, key: &'a Bytes, kinds: &[Kind]) -> Result<Self> {
        let collection = Self::open_as_stored(tx, key, kinds).await?;
        if collection.has_due_fields() {
            return Box::pin(collection.without_expired_fields()).await;
        }
        Ok(collection)
    }

    /// Like [`Collection::open_any`], but fields that have expired stay.
    pub(crate) async fn open_as_stored(tx: &'a Tx, key: &'a Bytes, kinds: &[Kind]) -> Result<Self> {
        let Some(head) = tx.head(key).await? else {
            return Ok(Self::of(tx, key, kinds[0], None, Body::default()));
        };
        if !kinds.contains(&head.kind) {
            return Err(Error::WRONG_TYPE);
        }
        tx.work(NODE_WORK).await;
        let body = match head.id {
            Some(id) if has_external_body(&head) => Box::pin(Body::load(tx, id)).await?,
            _ => Body::decode(&mut Reader::new(&head.body)).ok_or(Error::DAMAGED)?,
        };
        let mut collection = Self::of(tx, key, head.kind, Some(head), body);
        if collection.has_field_expiry() {
            collection.indexed_ms = Box::pin(collection.first_expiry_ms()).await?;
        }
        Ok(collection)
    }

    /// An empty collection that replaces whatever the key holds when it is saved.
    pub(crate) fn replacing(tx: &'a Tx, key: &'a Bytes, kind: Kind) -> Self {
        let mut collection = Self::of(tx, key, kind, None, Body::default());
        collection.sequence.is_changed = true;
        collection
    }

    fn of(tx: &'a Tx, key: &'a Bytes, kind: Kind, head: Option<Head>, body: Body) -> Self {
        let id = Cell::new(head.as_ref().and_then(|head| head.id));
        let parts = Rc::new(Parts {
            tx,
            key,
            id,
            last: Cell::new(body.last_part),
            prefix: Cell::default(),
        });
        let members_sorted = if kind == Kind::Stream {
            Sorted::ByOrderAndKey
        } else {
            Sorted::ByOrder
        };
        let sequence_sorted = if kind == Kind::SortedSet {
            Sorted::AsScores
        } else {
            Sorted::ByOrderAndKey
        };
        let leaf_bytes = if kind == Kind::SortedSet {
            SORTED_SET_LEAF_BYTES
        } else {
            LEAF_BYTES
        };
        Collection {
            length_before: body.sequence.count(),
            sequence: Tree::new(parts.clone(), body.sequence, sequence_sorted, leaf_bytes),
            members: Tree::new(parts.clone(), body.members, members_sorted, leaf_bytes),
            serial: body.serial,
            history: body.history,
            sweep_tasks: Tree::new(parts.clone(), body.sweep_tasks, Sorted::ByOrder, LEAF_BYTES),
            last_trim: body.last_trim,
            indexed_ms: None,
            tx,
            kind,
            parts,
            key,
            head,
        }
    }

    /// Whether the key existed when it was opened.
    pub(crate) fn exists(&self) -> bool {
        self.head.is_some()
    }

    pub(crate) fn len(&self) -> u64 {
        match self.kind {
            Kind::List | Kind::SortedSet | Kind::Stream => self.sequence.len(),
            _ => self.members.len(),
        }
    }

    /// True if a stream has lost entries, or has had groups.
    pub(crate) fn has_history(&self) -> bool {
        self.kind == Kind::Stream && self.history != History::of_length(self.len())
    }

    /// Writes what has changed, and returns the length. Only a stream can exist without elements.
    pub(crate) async fn save(&mut self) -> Result<u64> {
        let length = self.len();
        if !self.sequence.is_changed && !self.members.is_changed {
            return Ok(length);
        }
        if self.has_field_expiry() || self.indexed_ms.is_some() {
            Box::pin(self.update_index()).await?;
        }
        let was_external = self.has_stored_parts() && self.head.as_ref().is_some_and(has_external_body);
        let has_sweep_tasks = self.sweep_tasks.len() > 0;
        if length == 0 && self.kind != Kind::Stream {
            match &self.head {
                // Each part was deleted with its element, so a queue that runs empty leaves nothing to sweep.
                Some(head) if self.has_stored_parts() && !was_external && !has_sweep_tasks => {
                    self.tx.detach(self.key, head)
                }
                _ => _ = self.tx.remove(self.key).await?,
            }
            return Ok(0);
        }
        let mut body = Vec::with_capacity(LEAF_BYTES);
        if has_sweep_tasks {
            self.store_external_body();
        } else {
            self.store(&mut body);
        }
        if was_external && !has_sweep_tasks {
            self.parts.delete(BODY_PART);
        }
        let head = self
            .head
            .get_or_insert_with(|| self.tx.new_head(self.kind, Bytes::new()));
        head.id = self.parts.id.get();
        head.body = body.into();
        self.tx.put_head(self.key, head).await?;
        if self.sequence.len() > self.length_before {
            blocking::wake(self.tx, self.kind, self.key);
        }
        Ok(length)
    }

    /// Writes the nodes that have changed, and appends the body.
    fn store(&mut self, body: &mut Vec<u8>) {
        for number in [self.parts.last.get(), (self.serial >> 64) as u64, self.serial as u64] {
            put_number(body, number);
        }
        self.sequence.store(body);
        self.members.store(body);
        if self.has_history() {
            let History {
                added,
                deleted_max,
                last_number,
            } = self.history;
            for number in [added, (deleted_max >> 64) as u64, deleted_max as u64, last_number] {
                put_number(body, number);
            }
        }
    }

    /// The ranks of the sequence's elements between two gaps (positions between entries).
    pub(crate) async fn between(&mut self, from: &Gap, to: &Gap) -> Result<Range<u64>> {
        let start = self.sequence.rank(from).await?;
        Ok(start..self.sequence.rank(to).await?.max(start))
    }

    /// Removes the element at a rank of the sequence.
    pub(crate) async fn remove_at(&mut self, rank: u64) -> Result<()> {
        let entry = self.sequence.remove(rank).await?;
        if self.kind == Kind::SortedSet {
            let member = self.parts.read(&entry.key).await?;
            let found = self.locate(hash_of(&member), &member).await?;
            found.entry.ok_or(Error::DAMAGED)?;
            self.members.remove(found.rank).await?;
        }
        self.release(&entry);
        Ok(())
    }

    /// Removes the elements at some ranks of the sequence.
    pub(crate) async fn remove_range(&mut self, ranks: Range<u64>) -> Result<()> {
        if self.rebuild([0..ranks.start, ranks.end..self.len()]).await? {
            return Ok(());
        } else if ranks.end - ranks.start > self.few_elements_max() && self.has_stored_parts() {
            return Box::pin(self.detach(ranks)).await;
        }
        for rank in ranks.rev() {
            self.remove_at(rank).await?;
        }
        Ok(())
    }

    /// Removes all elements of the sequence outside these ranks.
    pub(crate) async fn keep_range(&mut self, ranks: Range<u64>) -> Result<()> {
        if !self.rebuild([ranks.clone(), 0..0]).await? {
            self.remove_range(ranks.end..self.len()).await?;
            self.remove_range(0..ranks.start).await?;
        }
        Ok(())
    }

    /// If only a small share of the elements is kept, copies those to new trees and returns true. The sweep deletes the
    /// old trees later.
    async fn rebuild(&mut self, kept: [Range<u64>; 2]) -> Result<bool> {
        let rows = self.row_count();
        let count = rows + kept.iter().map(|ranks| ranks.end - ranks.start).sum::<u64>();
        if count >= self.len() / 8 || count > self.few_elements_max() || !self.has_stored_parts() {
            return Ok(false);
        }
        let mut bytes = 0;
        for rank in kept.clone().into_iter().flatten() {
            bytes += size_of::<Entry>() + self.sequence.at(rank).await?.bytes();
            if bytes > REBUILD_BYTES_MAX {
                return Ok(false);
            }
        }
        for rank in 0..rows {
            bytes += size_of::<Entry>() + self.members.at(rank).await?.bytes();
        }
        if bytes > REBUILD_BYTES_MAX {
            return Ok(false);
        }
        let new = Box::pin(self.copy(kept, self.key)).await?;
        self.parts = new.parts;
        self.sequence = new.sequence;
        self.members = new.members;
        self.sweep_tasks = new.sweep_tasks;
        Ok(true)
    }

    /// Copies the collection for another key, and returns the id and the body for that key's head. Trimmed records that
    /// wait for the sweep are not copied.
    pub(crate) async fn duplicate(&mut self, key: &Bytes) -> Result<(Option<u64>, Bytes)> {
        let mut body = Vec::new();
        let mut new = self.copy([0..self.len(), 0..0], key).await?;
        new.store(&mut body);
        Ok((new.parts.id.get(), body.into()))
    }

    /// Copies the elements at these ranks of a list, sorted set or stream into a collection with a new id.
    async fn copy<'k>(&mut self, kept: [Range<u64>; 2], key: &'k Bytes) -> Result<Collection<'k>>
    where
        'a: 'k,
    {
        let mut new = Collection::replacing(self.tx, key, self.kind);
        new.serial = self.serial;
        new.history = self.history;
        for rank in 0..self.row_count() {
            let row = self.members.row(rank).await?;
            new.members.set(row.order, &row.key, &row.value).await?;
        }
        let mut scored = Vec::new();
        for rank in kept.into_iter().flatten() {
            if self.kind == Kind::SortedSet {
                scored.push(self.scored_at(rank).await?);
            } else {
                let entry = self.sequence.at(rank).await?;
                let value = new.parts.keep_any(&self.parts.read(&entry.value).await?);
                new.sequence.insert(new.len(), Entry { value, ..entry }).await?;
            }
        }
        new.fill(scored).await?;
        Ok(new)
    }

    /// The number of rows that a stream has for its groups.
    fn row_count(&self) -> u64 {
        if self.kind == Kind::Stream {
            self.members.len()
        } else {
            0
        }
    }

    /// Whether the stored head names the id of the parts. Only then does replacing the head make the sweep delete them.
    fn has_stored_parts(&self) -> bool {
        self.head
            .as_ref()
            .is_some_and(|head| head.id.is_some() && head.id == self.parts.id.get())
    }

    fn release(&self, entry: &Entry) {
        self.parts.release(&entry.key);
        self.parts.release(&entry.value);
    }
}

impl History {
    fn of_length(added: u64) -> Self {
        Self {
            added,
            ..Self::default()
        }
    }
}

impl Body {
    pub(crate) fn decode(reader: &mut Reader) -> Option<Body> {
        let wide = |reader: &mut Reader| Some(u128::from(reader.number()?) << 64 | u128::from(reader.number()?));
        let last_part = reader.number()?;
        let serial = wide(reader)?;
        let sequence = Node::decode(reader)?;
        let members = Node::decode(reader)?;
        let history = if reader.is_empty() {
            History::of_length(sequence.count())
        } else {
            History {
                added: reader.counter()?,
                deleted_max: wide(reader)?,
                last_number: reader.counter()?,
            }
        };
        Some(Body {
            last_part,
            serial,
            sequence,
            members,
            history,
            ..Body::default()
        })
    }
}
