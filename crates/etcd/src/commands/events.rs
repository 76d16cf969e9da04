//! Reads a page of events for watches.

use std::rc::Rc;

use bytes::Bytes;
use torc_txn::Tx;
use torc_txn::limits::{ITEM_BYTES, PIPELINE_BYTES};

use crate::commands::event_cache::{EventCache, StoredEvents};
use crate::job::{EventsPage, EventsRequest};
use crate::mutants::{Mutant, active};
use crate::protocol::error::Result;
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::kv::KeyValue;
use crate::protocol::messages::watch::{Event, event_kind};
use crate::storage::history::History;
use crate::storage::names::{self, Position};
use crate::storage::records::EventRecord;
use crate::storage::versions::decoded;

/// A page is full once its job has asked the store for so many versions, one at a time.
const LOADS_MAX: usize = 64;

pub(crate) async fn read(history: &History<'_>, request: &EventsRequest) -> Result<EventsPage> {
    let tx = history.tx;
    let last = history.state.revision;
    let from = Position {
        revision: request.revision,
        index: request.index,
    };
    let mut page = Page::default();
    if from.revision > last {
        tx.wait_for_own();
        return Ok(page.before(from));
    } else if !history.is_stored(from.revision) && !active(Mutant::WatchIgnoresCompaction) {
        let compact_revision = history.state.floor.max(1);
        return Ok(EventsPage {
            compact_revision,
            ..page.before(from)
        });
    }
    let keys = KeyRange::new(&request.key, &request.range_end);
    let end = Position::first_of(last + 1);
    // The reader that watches share wants all keys, and reads each event once.
    let cache = (keys != KeyRange::all()).then(|| tx.memo::<EventCache>());
    let mut next = from;
    let mut has_scanned = false;
    while next < end && !has_scanned && !tx.should_yield() {
        let cached = cache.as_ref().and_then(|cache| cache.get(next, tx.context().time_ms));
        has_scanned = cached.is_none();
        let stored = match (cached, &cache) {
            (Some(stored), _) => stored,
            (None, Some(cache)) => cache.fill(tx, next, end).await?,
            (None, None) => Rc::new(StoredEvents::scan(tx, next, end).await?),
        };
        for (position, record) in stored.of(&keys, next) {
            // A page that is full ends between two revisions, unless one alone overfills it.
            if page.is_full(if position.index == 0 { 1 } else { 2 }) {
                return Ok(page.before(*position));
            }
            page.add(tx, *position, record, request.prev_kv).await?;
        }
        next = stored.end;
        tx.work(1).await;
    }
    Ok(page.before(next))
}

#[derive(Default)]
struct Page {
    events: Vec<Event>,
    bytes: usize,
    loads: usize,
}

impl Page {
    fn is_full(&self, times: usize) -> bool {
        self.bytes >= times * PIPELINE_BYTES || self.loads >= times * LOADS_MAX
    }

    fn before(self, next: Position) -> EventsPage {
        EventsPage {
            events: self.events,
            next_revision: next.revision,
            next_index: next.index,
            compact_revision: 0,
        }
    }

    async fn add(&mut self, tx: &Tx, position: Position, record: &EventRecord, wants_previous: bool) -> Result<()> {
        let prev_kv = match record.previous {
            Some(previous) if wants_previous => Some(self.version(tx, &record.key, previous).await?),
            _ => None,
        };
        let (kind, kv) = if record.is_deletion {
            self.bytes += record.key.len() + ITEM_BYTES;
            let deleted = KeyValue {
                key: record.key.clone(),
                mod_revision: position.revision,
                ..KeyValue::default()
            };
            (event_kind::DELETE, deleted)
        } else {
            (event_kind::PUT, self.version(tx, &record.key, position).await?)
        };
        let kv = Some(kv);
        self.events.push(Event { kind, kv, prev_kv });
        Ok(())
    }

    async fn version(&mut self, tx: &Tx, key: &Bytes, position: Position) -> Result<KeyValue> {
        let name = names::version(key, position);
        let record = match tx.get_now(&name, 1) {
            Some(record) => record,
            None => {
                self.loads += 1;
                tx.get(&name).await
            }
        };
        let version = decoded(record.as_ref())?;
        self.bytes += key.len() + version.value.len() + ITEM_BYTES;
        Ok((version.metadata).key_value(key.clone(), position.revision, version.value))
    }
}
