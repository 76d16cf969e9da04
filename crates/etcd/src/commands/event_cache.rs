//! The pages of events that a leader has scanned for watches that catch up. Clients resume many watches at once, and
//! most events are of other keys. So a page is scanned once, and each watch looks its own keys up in it.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use torc_txn::limits::PAGE_RECORDS_MAX;
use torc_txn::{Range, Tx};

use crate::protocol::error::Result;
use crate::protocol::keys::KeyRange;
use crate::storage::names::{self, Position};
use crate::storage::records::EventRecord;

/// Beyond this, the pages that were used longest ago are dropped.
const BYTES_MAX: usize = 8 << 20;
const UNUSED_MS_MAX: u64 = 10_000;
/// The memory of an event or a page beside its keys.
const ITEM_BYTES: usize = 128;

/// All events between two positions.
pub(super) struct StoredEvents {
    pub end: Position,
    events: Vec<(Position, EventRecord)>,
    /// The indexes of the events, in the order of their keys.
    by_key: OnceCell<Vec<usize>>,
    bytes: usize,
    used_ms: Cell<u64>,
}

/// By their first positions. They don't overlap.
#[derive(Default)]
pub(crate) struct EventCache {
    pages: RefCell<BTreeMap<Position, Rc<StoredEvents>>>,
    bytes: Cell<usize>,
}

impl StoredEvents {
    /// Reads the first events between two positions.
    pub(super) async fn scan(tx: &Tx, from: Position, end: Position) -> Result<Self> {
        let range = Range::forwards(names::event(from), names::event(end), PAGE_RECORDS_MAX);
        let page = tx.scan(range).await;
        let decoded = |(name, record): &(torc_txn::Name, _)| names::event_in(name).zip(EventRecord::decode(record));
        let events: Option<Vec<_>> = page.records.iter().map(decoded).collect();
        let events = events.ok_or(torc_txn::Error::Damaged)?;
        let after_last = events.last().map_or(from, |(position, _)| position.successor());
        Ok(Self {
            end: (page.next).map_or(end, |name| names::event_in(&name).unwrap_or(after_last)),
            bytes: ITEM_BYTES + (events.iter().map(|(_, event)| ITEM_BYTES + event.key.len())).sum::<usize>(),
            events,
            by_key: OnceCell::new(),
            used_ms: Cell::new(tx.context().time_ms),
        })
    }

    /// The events of these keys from a position on, in order.
    pub(super) fn of(&self, keys: &KeyRange, from: Position) -> impl Iterator<Item = &(Position, EventRecord)> {
        let all = 0..self.events.len();
        let indexes = if *keys == KeyRange::all() {
            Vec::from_iter(all)
        } else {
            let key = |at: &usize| &self.events[*at].1.key;
            let by_key = self.by_key.get_or_init(|| {
                let mut by_key = Vec::from_iter(all);
                by_key.sort_unstable_by_key(key);
                by_key
            });
            let rest = &by_key[by_key.partition_point(|at| *key(at) < keys.start)..];
            let mut own = rest[..rest.partition_point(|at| keys.contains(key(at)))].to_vec();
            own.sort_unstable();
            own
        };
        (indexes.into_iter().map(|at| &self.events[at])).skip_while(move |(position, _)| *position < from)
    }
}

impl EventCache {
    /// The page that has this position.
    pub(super) fn get(&self, position: Position, now_ms: u64) -> Option<Rc<StoredEvents>> {
        let pages = self.pages.borrow();
        let (_, page) = pages.range(..=position).next_back()?;
        (position < page.end).then(|| {
            page.used_ms.set(now_ms);
            Rc::clone(page)
        })
    }

    /// Reads and keeps the page from a position that no page has, up to `end` at most.
    pub(super) async fn fill(&self, tx: &Tx, from: Position, end: Position) -> Result<Rc<StoredEvents>> {
        let next = self.pages.borrow().range(from..).next().map(|(first, _)| *first);
        let page = Rc::new(StoredEvents::scan(tx, from, next.map_or(end, |next| next.min(end))).await?);
        let pages = &mut *self.pages.borrow_mut();
        while self.bytes.get() + page.bytes > BYTES_MAX
            && let Some((&first, _)) = pages.iter().min_by_key(|(_, page)| page.used_ms.get())
        {
            self.bytes
                .update(|bytes| bytes - pages.remove(&first).map_or(0, |page| page.bytes));
        }
        if from < page.end {
            self.bytes.update(|bytes| bytes + page.bytes);
            pages.insert(from, Rc::clone(&page));
        }
        Ok(page)
    }

    pub(crate) fn drop_unused(&self, now_ms: u64) {
        let pages = &mut *self.pages.borrow_mut();
        pages.retain(|_, page| now_ms < page.used_ms.get() + UNUSED_MS_MAX);
        self.bytes.set(pages.values().map(|page| page.bytes).sum());
    }
}
