//! Reads events page by page, and hands them on in whole revisions.

use prost::Message;
use torc_txn::Job;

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
    begun: Vec<Event>,
    begun_bytes: usize,
}

pub(super) enum Read {
    /// All events up to [`Reader::revision`] that were not handed on before.
    Events(Vec<Event>),
    /// The next events can't be had. A watch could begin at this revision.
    Gap { next_revision: i64 },
}

pub(super) fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

impl Reader {
    pub(super) fn new(first_revision: i64, keys: &KeyRange) -> Self {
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
            begun_bytes: 0,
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
        self.next.revision = page.next_revision.max(1);
        self.next.index = page.next_index;
        let mut events = std::mem::take(&mut self.begun);
        let known = self.begun_bytes;
        events.extend(page.events);
        let whole = events.partition_point(|event| revision_of(event) < page.next_revision);
        if !active(Mutant::RevisionTorn) {
            self.begun = events.split_off(whole);
        }
        self.begun_bytes = match whole {
            _ if self.begun.is_empty() => 0,
            0 => known + reply.body.len(),
            _ => reply.body.len(),
        };
        if self.begun_bytes > REVISION_BYTES_MAX {
            return Ok(self.skip_to(page.next_revision.saturating_add(1)));
        }
        Ok(Read::Events(events))
    }

    fn skip_to(&mut self, next_revision: i64) -> Read {
        self.next.revision = next_revision.max(self.next.revision);
        self.next.index = 0;
        self.begun = Vec::new();
        self.begun_bytes = 0;
        Read::Gap { next_revision }
    }
}
