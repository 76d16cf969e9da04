//! The leader's write overlay: records that jobs (batches of commands) have written and that the store does not show
//! yet. Jobs read through it, so they see the latest state without waiting for entries to be applied.

use std::collections::BTreeMap;

use bytes::Bytes;
use torc_txn::{Name, Page, Range};

use crate::consistent::records;

/// A record's name (its key in the state machine), preceded by its first eight bytes as a number. The order is that of
/// the names. Those bytes hold a hash, so a search mostly compares numbers.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Ranked(u64, Name);

impl Ranked {
    fn of(name: Name) -> Self {
        Self(records::front_of(&name), name)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Overlay {
    /// The writes that will form the next entry. `None` deletes a record.
    open: BTreeMap<Ranked, Option<Bytes>>,
    open_bytes: usize,
    /// The writes of proposed entries, each with the index of the last entry that wrote the record.
    logged: BTreeMap<Ranked, (u64, Option<Bytes>)>,
    /// The writes of all entries up to this one have been dropped from `logged`.
    forgotten: u64,
}

impl Overlay {
    /// The record's value, or `Some(None)` if it is deleted. `None` means that the store must be asked.
    pub(crate) fn get(&self, name: &Name) -> Option<Option<Bytes>> {
        if self.open.is_empty() && self.logged.is_empty() {
            return None;
        }
        let name = Ranked::of(name.clone());
        let logged = || self.logged.get(&name).map(|record| &record.1);
        self.open.get(&name).or_else(logged).cloned()
    }

    /// A page of the store with the overlay applied.
    pub(crate) fn over(&self, page: Page, range: &Range) -> Page {
        let [start, end] = [range.names().start, range.names().end].map(|name| Ranked::of(name.clone()));
        let logged = range.direction.over(self.logged.range(&start..&end));
        let open = range.direction.over(self.open.range(&start..&end));
        page.overlaid(range, logged.map(|(name, record)| (&name.1, record.1.as_ref())))
            .overlaid(range, open.map(|(name, value)| (&name.1, value.as_ref())))
    }

    pub(crate) fn write(&mut self, writes: Vec<(Name, Option<Bytes>)>) {
        for (name, value) in writes {
            assert!(records::is_name(&name), "members could not read the entry");
            self.open_bytes += name.len() + value.as_ref().map_or(0, Bytes::len);
            self.open.insert(Ranked::of(name), value);
        }
    }

    /// An upper bound on the bytes of records in the next entry; 0 if there is nothing to log.
    pub(crate) fn open_bytes(&self) -> usize {
        self.open_bytes
    }

    /// The data of the next entry.
    pub(crate) fn entry(&self) -> Bytes {
        records::to_entry(self.open.iter().map(|(name, value)| (&name.1, value)))
    }

    /// Notes that the open writes were appended to the log at this index.
    pub(crate) fn on_logged(&mut self, index: u64) {
        self.open_bytes = 0;
        for (name, value) in std::mem::take(&mut self.open) {
            self.logged.insert(name, (index, value));
        }
    }

    /// Drops the writes of entries up to `stored`. The store must have applied them all, and no read of the store that
    /// began before that may still be pending.
    pub(crate) fn forget(&mut self, stored: u64) {
        if stored > self.forgotten {
            self.forgotten = stored;
            self.logged.retain(|_, record| record.0 > stored);
        }
    }
}
