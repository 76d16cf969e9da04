//! A leader's record table: the latest records, committed or not, that its jobs have read or written during its term.
//! A job finds a record here without suspending, and only asks the driver for those that are missing.
//!
//! The writes of finished jobs change the table in place, and are collected for the *open* entry, the next one that the
//! leader proposes. A written record is pinned until the store has applied its entry, so for a record that the table
//! lacks, the store is current. Nothing but this leader's entries may change the store's records: whatever else does,
//! such as a repair, must drop the table first.

pub(crate) mod cache;
mod segments;
mod slot;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::model::codec::{put_bytes, take_slice};
use crate::model::names::{self, Name};
use crate::model::page::{Page, Range, Write};
use crate::state::job::scratch::Scratch;
use crate::state::table::cache::{Slots, TableCache};
use crate::state::table::slot::{Owner, Slot};

/// The record table of one leader, for one term.
pub struct Table {
    cache: TableCache,
    owner: Owner,
    open: Entry,
    /// An upper bound on the bytes of the open entry's names and values.
    open_bytes: usize,
    /// The proposed entries that the store has not applied yet, the oldest first, each after its index in the log.
    logged: VecDeque<(u64, Entry)>,
    /// Pinned names in order, each with the number of the last entry that wrote it. Only scans need them, so they are
    /// added when one asks.
    sorted: BTreeMap<Name, u64>,
}

/// What the table remembers of a log entry.
struct Entry {
    /// Counts the entries of this term from 1. An entry's index is not known while it is open.
    number: u64,
    /// The names that it writes, each once and after its length.
    names: Vec<u8>,
    /// So many bytes of `names` are in [`Table::sorted`].
    sorted_bytes: usize,
}

impl Entry {
    fn new(number: u64) -> Self {
        Self {
            number,
            names: Vec::new(),
            sorted_bytes: 0,
        }
    }
}

fn names_in(mut names: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || take_slice(&mut names))
}

impl Table {
    /// An empty table. `seed` must be random.
    pub fn new(cache: &TableCache, seed: u64) -> Self {
        Self {
            owner: cache.slots().add_owner(seed),
            cache: cache.clone(),
            open: Entry::new(1),
            open_bytes: 0,
            logged: VecDeque::new(),
            sorted: BTreeMap::new(),
        }
    }

    /// The record's value, or `Some(None)` if it is absent. `None` means that the store must be asked.
    #[inline]
    pub(crate) fn get(&self, name: &[u8], scratch: &mut Scratch) -> Option<Option<Bytes>> {
        Some(self.cache.slots().read(self.owner, name)?.lend(scratch))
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
    /// to lack. In a short loop the processor overlaps the cache misses of many records, so each step has its own.
    pub(crate) fn prefetch(&self, names: impl Iterator<Item: AsRef<[u8]>>) -> Vec<usize> {
        let slots = self.cache.slots();
        let hashes = Vec::from_iter(names.map(|name| slots.hash(self.owner, name.as_ref())));
        let found = Vec::from_iter(hashes.into_iter().map(|hash| slots.guess(self.owner, hash)));
        found.iter().flatten().for_each(|slot| slot.prefetch());
        (0..found.len()).filter(|at| found[*at].is_none()).collect()
    }

    /// Adds the writes of a finished job to the open entry. Later jobs see them.
    pub fn write(&mut self, writes: &[Write]) {
        let mut slots = self.cache.slots();
        for (name, value) in writes {
            assert!(names::is_name(name), "members could not read the entry");
            self.open_bytes += name.len() + value.as_ref().map_or(0, Bytes::len);
            if slots.write(self.owner, name, value.as_deref(), self.open.number) != self.open.number {
                put_bytes(&mut self.open.names, name);
            }
        }
    }

    /// An upper bound on the bytes of the open entry's names and values; 0 if there is nothing to log.
    #[inline]
    pub fn open_bytes(&self) -> usize {
        self.open_bytes
    }

    /// Visits each record that the open entry writes, with its latest value. `None` deletes the record.
    pub fn visit_open(&self, mut visit: impl FnMut(&[u8], Option<&[u8]>)) {
        let slots = self.cache.slots();
        names_in(&self.open.names).for_each(|name| visit(name, self.pinned(&slots, name).value()));
    }

    /// Notes that the open entry was appended to the log at this index, and opens the next.
    pub fn on_logged(&mut self, index: u64) {
        let next = Entry::new(self.open.number + 1);
        self.logged.push_back((index, std::mem::replace(&mut self.open, next)));
        self.open_bytes = 0;
    }

    /// Unpins the writes of entries up to the index `stored`. The store must have applied them all, and no scan of the
    /// store that began before that may still be pending.
    #[inline]
    pub fn on_stored(&mut self, stored: u64) {
        let applied = std::iter::from_fn(|| self.logged.pop_front_if(|(index, _)| *index <= stored));
        if let Some((_, last)) = applied.last() {
            self.sorted.retain(|_, entry| *entry > last.number);
            self.cache.slots().on_stored(self.owner, last.number);
        }
    }

    /// A page of the store, with the writes applied that the store may not show yet.
    pub fn over(&mut self, page: Page, range: &Range) -> Page {
        self.sort();
        let slots = self.cache.slots();
        let names = range.direction.over(self.sorted.range::<Name, _>(range.names()));
        let value_of = |name: &Name| self.pinned(&slots, name).to_bytes();
        page.overlaid(range, names.map(|(name, _)| (name, value_of(name))))
    }

    fn sort(&mut self) {
        // A scan sorts all that there is, so only the newest entries can have names left.
        let logged = self.logged.iter_mut().rev().map(|(_, entry)| entry);
        let unsorted = logged.take_while(|entry| entry.sorted_bytes < entry.names.len());
        for entry in unsorted.chain([&mut self.open]) {
            for name in names_in(&entry.names[entry.sorted_bytes..]) {
                let last = self.sorted.entry(Name::copy_from_slice(name)).or_default();
                *last = entry.number.max(*last);
            }
            entry.sorted_bytes = entry.names.len();
        }
    }

    fn pinned<'a>(&self, slots: &'a Slots, name: &[u8]) -> &'a Slot {
        slots.peek(self.owner, name).expect("a pinned record is not evicted")
    }
}

impl Drop for Table {
    fn drop(&mut self) {
        self.cache.slots().remove_owner(self.owner);
    }
}

#[cfg(test)]
mod tests;
