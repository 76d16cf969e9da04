//! The events that one watch has yet to be sent: a position in pages that it shares with other watches. Its responses
//! are made one at a time, when its client can take them.

use std::sync::Arc;

use bytes::Bytes;

use crate::client::watches::events::{Encoding, EventHead, EventPage};
use crate::job::Reply;
use crate::protocol::keys::KeyRange;
use crate::protocol::messages::watch::{WatchResponse, event_kind};

/// A response ends with the revision that brings it to this size.
const RESPONSE_BYTES: usize = 64 << 10;
/// A watch that asks for fragments gets responses of at most this size, or of one event.
const FRAGMENT_BYTES: usize = 1 << 20;

/// The events of whole revisions.
pub(super) type Pages = Arc<[EventPage]>;

/// Which events a watch gets, and how.
#[derive(Debug)]
pub(super) struct Filter {
    pub keys: KeyRange,
    /// The bucket's floor at the watch's creation. As in etcd, the events at that revision have no previous values,
    /// which is how Kubernetes finds out that it has begun too early.
    pub floor: i64,
    pub wants_previous: bool,
    pub wants_fragments: bool,
    pub drops_puts: bool,
    pub drops_deletions: bool,
}

/// A response of a stream.
#[derive(Debug)]
pub struct Response {
    /// All but its events.
    pub reply: Reply,
    /// Its events in the encoding that was asked for. Other responses may share these bytes.
    pub events: Vec<Bytes>,
}

#[derive(Debug)]
pub(super) struct Delivery {
    pub watch_id: i64,
    pub filter: Arc<Filter>,
    pub pages: Pages,
    /// The watch has been sent all events before this revision.
    pub next_revision: i64,
    /// The pages end with this revision.
    pub revision: i64,
    /// After a fragment: the page and the event with which the next one begins.
    resumes_at: Option<(usize, usize)>,
    /// So many pages have the form that the watch needs.
    prepared: usize,
}

impl Filter {
    fn passes(&self, event: &EventHead) -> bool {
        match event.kind {
            event_kind::DELETE => !self.drops_deletions,
            _ => !self.drops_puts,
        }
    }
}

impl Delivery {
    /// `None` if the pages have no event for the watch from `next_revision` on.
    pub(super) fn new(watch_id: i64, filter: &Arc<Filter>, pages: &Pages, revisions: [i64; 2]) -> Option<Self> {
        let [next_revision, revision] = revisions;
        let delivery = Self {
            watch_id,
            filter: Arc::clone(filter),
            pages: Arc::clone(pages),
            next_revision,
            revision,
            resumes_at: None,
            prepared: 0,
        };
        let has_any = pages.iter().any(|page| delivery.due_in(page).next().is_some());
        has_any.then_some(delivery)
    }

    /// True if the client has got a part of a revision.
    pub(super) fn is_within_revision(&self) -> bool {
        self.resumes_at.is_some()
    }

    /// Encodes one more page. False if none is left, so that [`Self::next`] has little to do.
    pub(super) fn prepare(&mut self, encoding: Encoding) -> bool {
        let with_previous = self.filter.wants_previous;
        while let Some(page) = self.pages.get(self.prepared) {
            self.prepared += 1;
            if !page.has_form(encoding, with_previous) && self.due_in(page).next().is_some() {
                page.encoded(0..0, encoding, with_previous);
                return self.prepared < self.pages.len();
            }
        }
        false
    }

    /// The next response, and whether another follows.
    pub(super) fn next(&mut self, encoding: Encoding) -> (Response, bool) {
        let pages = Arc::clone(&self.pages);
        let from = self.resumes_at.take().unwrap_or_default();
        let mut runs: Vec<(usize, std::ops::Range<usize>, bool)> = Vec::new();
        let mut bytes = 0;
        let mut last_revision = 0;
        let mut rest = None;
        'pages: for (number, page) in pages.iter().enumerate().skip(from.0) {
            let mut due = Vec::from_iter(self.due_in(page).filter(|at| (number, *at) >= from));
            due.sort_unstable();
            for at in due {
                let revision = page.events[at].revision;
                let with_previous = self.filter.wants_previous && revision > self.filter.floor;
                let more = page.encoded_bytes(at, encoding, with_previous);
                let is_fragment_full = self.filter.wants_fragments && bytes > 0 && bytes + more > FRAGMENT_BYTES;
                if is_fragment_full || (bytes >= RESPONSE_BYTES && revision > last_revision) {
                    rest = Some((number, at, revision));
                    break 'pages;
                }
                bytes += more;
                last_revision = revision;
                match runs.last_mut() {
                    Some((of, run, form)) if (*of, run.end, *form) == (number, at, with_previous) => run.end += 1,
                    _ => runs.push((number, at..at + 1, with_previous)),
                }
            }
        }
        let mut revision = self.revision;
        if let Some((number, at, next_revision)) = rest {
            self.next_revision = next_revision;
            self.resumes_at = (next_revision == last_revision).then_some((number, at));
            revision = last_revision;
        }
        let head = WatchResponse {
            watch_id: self.watch_id,
            fragment: self.is_within_revision(),
            ..WatchResponse::default()
        };
        let encoded = |(number, run, with_previous): (usize, _, _)| pages[number].encoded(run, encoding, with_previous);
        let response = Response {
            reply: Reply::new(revision, &head),
            events: runs.into_iter().map(encoded).collect(),
        };
        (response, rest.is_some())
    }

    /// The indexes of a page's events that the watch has yet to get, in the order of their keys.
    fn due_in<'a>(&'a self, page: &'a EventPage) -> impl Iterator<Item = usize> {
        let is_past = page.events.last().is_none_or(|last| last.revision < self.next_revision);
        let of_keys = if is_past { &[] } else { page.of_keys(&self.filter.keys) };
        let is_due = |event: &EventHead| event.revision >= self.next_revision && self.filter.passes(event);
        (of_keys.iter().map(|at| *at as usize)).filter(move |at| is_due(&page.events[*at]))
    }
}
