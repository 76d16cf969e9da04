//! Reads events page by page, and hands them on in whole revisions.

use prost::Message;
use torc_txn::Job;

use crate::client::watches::delivery::Pages;
use crate::client::watches::events::{EventPage, Memory};
use crate::job::{Access, EventsPage, EventsRequest, Kind, Reply};
use crate::limits::REVISION_BYTES_MAX;
use crate::mutants::{Mutant, active};
use crate::protocol::error::Result;
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::watch::Event;

#[derive(Debug)]
pub(super) struct Reader {
    next: EventsRequest,
    /// The first events of the revision within which the last page has ended.
    begun: Vec<EventPage>,
    memory: Memory,
}

pub(super) enum Read {
    /// All events up to [`Reader::revision`] that were not handed on before.
    Events(Pages),
    /// The next events can't be had. A watch could begin at this revision.
    Gap { next_revision: i64 },
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

impl Reader {
    pub(super) fn new(first_revision: i64, keys: &KeyRange, memory: &Memory) -> Self {
        let next = EventsRequest {
            revision: first_revision,
            index: 0,
            key: keys.start.clone(),
            range_end: keys.end.clone(),
            prev_kv: false,
        };
        Self {
            next,
            begun: Vec::new(),
            memory: memory.clone(),
        }
    }

    /// All events up to this revision have been handed on.
    pub(super) fn revision(&self) -> i64 {
        self.next.revision - 1
    }

    pub(super) fn is_within_revision(&self) -> bool {
        self.next.index > 0
    }

    /// True if the events of the last job have their previous values.
    pub(super) fn has_previous(&self) -> bool {
        self.next.prev_kv
    }

    pub(super) fn job(&mut self, wants_previous: bool) -> Job {
        if !self.is_within_revision() {
            self.next.prev_kv = wants_previous;
        }
        Kind::Events.job(Access::Read, &[], &self.next.encode_to_vec())
    }

    pub(super) fn on_reply(&mut self, reply: &Reply) -> Result<Read> {
        let page: EventsPage = reply.decode()?;
        if page.compact_revision > 0 {
            return Ok(self.skip_to(page.compact_revision));
        }
        let is_torn = active(Mutant::RevisionTorn);
        let mut pages = Vec::new();
        if page.next_revision > self.next.revision || is_torn {
            pages = std::mem::take(&mut self.begun);
        }
        self.next.revision = page.next_revision.max(1);
        self.next.index = page.next_index;
        let whole = (page.events).partition_point(|event| revision_of(event) < page.next_revision || is_torn);
        let (whole, begun) = page.events.split_at(whole);
        let shared = |events: &[Event]| (!events.is_empty()).then(|| EventPage::new(events, &self.memory));
        pages.extend(shared(whole));
        self.begun.extend(shared(begun));
        if self.begun_bytes() > REVISION_BYTES_MAX {
            return Ok(self.skip_to(page.next_revision.saturating_add(1)));
        }
        Ok(Read::Events(pages.into()))
    }

    pub(super) fn begun_bytes(&self) -> usize {
        self.begun.iter().map(EventPage::bytes).sum()
    }

    fn skip_to(&mut self, next_revision: i64) -> Read {
        self.next.revision = next_revision.max(self.next.revision);
        self.next.index = 0;
        self.begun = Vec::new();
        Read::Gap { next_revision }
    }
}
