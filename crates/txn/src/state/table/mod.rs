//! A leader's record table: the latest records, committed or not, that its jobs have read or written during its term.
//! A job finds a record here without suspending, and only asks the driver for those that are missing.
//!
//! The writes of finished jobs change the table in place, and are collected for the *open* entry, the next one that the
//! leader proposes. A written record is pinned until the store has applied its entry, so for a record that the table
//! lacks, the store is current. Nothing but this leader's entries may change the store's records: whatever else does,
//! such as a repair, must drop the table first.

pub(crate) mod cache;
mod open_entry;
mod segments;
mod slot;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::model::codec::take_change;
use crate::model::name_hasher::NameHasher;
use crate::model::names::{self, Name};
use crate::model::page::{Page, Range, Write};
use crate::state::job::scratch::Scratch;
use crate::state::table::cache::TableCache;
use crate::state::table::open_entry::{OpenEntry, Position};
use crate::state::table::slot::Owner;

/// The record table of one leader, for one term.
pub struct Table {
    cache: TableCache,
    owner: Owner,
    open: OpenEntry,
    /// So many bytes of the open entry have their names in `sorted`.
    open_sorted_bytes: usize,
    /// The proposed entries that the store has not applied yet, the oldest first.
    logged: VecDeque<Logged>,
    /// Pinned names in order, each with a position within the last entry that wrote it. Only scans need them, so they
    /// are added when one asks.
    sorted: BTreeMap<Name, Position>,
}

struct Logged {
    /// The entry's index in the log.
    index: u64,
    /// The last position before the next entry.
    last: Position,
    /// Its data, unless their names are in [`Table::sorted`].
    unsorted: Bytes,
}

impl Table {
    /// An empty table. `seed` must be random.
    pub fn new(cache: &TableCache, seed: u64) -> Self {
        Self {
            owner: cache.slots().add_owner(seed),
            cache: cache.clone(),
            open: OpenEntry::default(),
            open_sorted_bytes: 0,
            logged: VecDeque::new(),
            sorted: BTreeMap::new(),
        }
    }

    #[inline]
    pub(crate) fn hasher(&self) -> NameHasher {
        self.cache.slots().hasher(self.owner)
    }

    /// The record's value, or `Some(None)` if it is absent. `None` means that the store must be asked. `hash` is that
    /// of the name by [`Self::hasher`].
    #[inline]
    pub(crate) fn get(&self, name: &[u8], hash: u64, scratch: &mut Scratch) -> Option<Option<Bytes>> {
        Some(self.cache.slots().read(self.owner, name, hash)?.lend(scratch))
    }

    /// Keeps what the store has answered for a record that [`Self::get`] did not find.
    pub(crate) fn fill(&self, name: &[u8], value: Option<&[u8]>) {
        self.cache.slots().fill(self.owner, name, value);
    }

    /// False if the store must be asked for the record.
    pub fn has(&self, name: &[u8]) -> bool {
        self.cache.slots().peek(self.owner, name).is_some()
    }

    /// How many reads the tables of this node have answered.
    #[inline]
    pub fn hits(&self) -> u64 {
        self.cache.slots().hits
    }

    /// Brings records into the processor's cache, and returns the positions in `names` of those that the table seems
    /// to lack.
    pub(crate) fn prefetch(&self, names: impl Iterator<Item: AsRef<[u8]>>) -> Vec<usize> {
        let hasher = self.hasher();
        self.prefetch_hashed(names.map(|name| hasher.hash(name.as_ref())).collect())
    }

    /// [`Self::prefetch`], for the heads of these keys.
    pub(crate) fn prefetch_heads<'a>(&self, generation: u16, keys: impl Iterator<Item = &'a [u8]>) -> Vec<usize> {
        let hasher = self.hasher();
        self.prefetch_hashed(keys.map(|key| hasher.hash_of_head(generation, key)).collect())
    }

    /// In a short loop the processor overlaps the cache misses of many records, so each step has its own.
    fn prefetch_hashed(&self, hashes: Vec<u64>) -> Vec<usize> {
        let slots = self.cache.slots();
        let found = Vec::from_iter(hashes.into_iter().map(|hash| slots.guess(self.owner, hash)));
        found.iter().flatten().for_each(|slot| slot.prefetch());
        (0..found.len()).filter(|at| found[*at].is_none()).collect()
    }

    /// Makes room in the open entry for writes that come in several parts.
    pub fn reserve(&mut self, writes: &[Write]) {
        self.open.reserve(writes);
    }

    /// Adds the writes of a finished job to the open entry. Later jobs see them.
    pub fn write(&mut self, writes: Vec<Write>) {
        if writes.is_empty() {
            return;
        }
        self.open.reserve(&writes);
        let mut slots = self.cache.slots();
        for (name, value) in writes {
            assert!(names::is_name(&name), "members could not read the entry");
            slots.write(self.owner, &name, value, |value, last| {
                self.open.write(&name, value, last)
            });
        }
    }

    /// An upper bound on the bytes of the open entry; 0 if there is nothing to log.
    #[inline]
    pub fn open_bytes(&self) -> usize {
        self.open.data().len()
    }

    /// Hands the data of the open entry to `propose`, which returns its index in the log, and opens the next.
    pub fn log(&mut self, propose: impl FnOnce(Bytes) -> u64) {
        assert!(self.open_bytes() > 0, "an entry has a change");
        let is_sorted = std::mem::take(&mut self.open_sorted_bytes) == self.open_bytes();
        let data = self.open.close();
        let entry = Logged {
            last: self.open.start() - 1,
            unsorted: if is_sorted { Bytes::new() } else { data.clone() },
            index: propose(data),
        };
        assert!(
            self.logged.back().is_none_or(|earlier| earlier.index < entry.index),
            "entries are logged in order, so that no write is unpinned before it is stored"
        );
        self.logged.push_back(entry);
    }

    /// Unpins the writes of entries up to the index `stored`. The store must have applied them all, and no scan of the
    /// store that began before that may still be pending.
    #[inline]
    pub fn on_stored(&mut self, stored: u64) {
        let applied = std::iter::from_fn(|| self.logged.pop_front_if(|entry| entry.index <= stored));
        if let Some(Logged { last, .. }) = applied.last() {
            self.sorted.retain(|_, position| *position > last);
            self.cache.slots().on_stored(self.owner, last);
        }
    }

    /// A page of the store, with the writes applied that the store may not show yet.
    pub fn over(&mut self, page: Page, range: &Range) -> Page {
        self.sort();
        let slots = self.cache.slots();
        let names = range.direction.over(self.sorted.range::<Name, _>(range.names()));
        let pinned = |name: &Name| slots.peek(self.owner, name).expect("a pinned record is not evicted");
        page.overlaid(range, names.map(|(name, _)| (name, pinned(name).to_bytes())))
    }

    fn sort(&mut self) {
        let mut add = |mut changes: &[u8], position: Position| {
            while let Some((name, _)) = take_change(&mut changes) {
                let last = self.sorted.entry(Name::copy_from_slice(name)).or_default();
                *last = position.max(*last);
            }
        };
        // A scan sorts all that there is, so only the newest entries can have names left.
        for entry in (self.logged.iter_mut().rev()).take_while(|entry| !entry.unsorted.is_empty()) {
            add(&std::mem::take(&mut entry.unsorted), entry.last);
        }
        add(&self.open.data()[self.open_sorted_bytes..], self.open.start());
        self.open_sorted_bytes = self.open.data().len();
    }
}

impl Drop for Table {
    fn drop(&mut self) {
        self.cache.slots().remove_owner(self.owner);
    }
}

#[cfg(test)]
mod tests;
