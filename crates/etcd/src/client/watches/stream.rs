//! One stream of the method `Watch`: its watches, and the responses that it has yet to send. Events and progress
//! notifications share that queue, since a notification promises that no earlier event is to come.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use prost::Message;

use crate::job::{Reply, Summary};
use crate::protocol::keys::{KeyRange, NO_END};
use crate::protocol::messages::watch::{Event, WatchCreateRequest, WatchResponse, event_kind};

/// A stream with more unsent bytes takes no further events. Its watches fall behind, and catch up when it has room.
const QUEUED_BYTES_MAX: usize = 1 << 20;
/// A watch that asks for fragments gets responses of about this size.
const FRAGMENT_BYTES: usize = 1 << 20;
/// The memory of a watch beside its keys, and of a queued response beside its bytes.
const WATCH_BYTES: usize = 400;
const RESPONSE_BYTES: usize = 64;

/// The `watch_id` of a response that is about no watch, or about all of the stream.
pub(super) const NO_WATCH: i64 = -1;

#[derive(Debug)]
pub(super) struct Watch {
    pub keys: KeyRange,
    /// The `start_revision` of its request.
    pub start_revision: i64,
    /// It has got all events before this revision. If it is up to date, it has also got all up to the hub's revision.
    pub next_revision: i64,
    /// The bucket's floor at its creation. As in etcd, the events at that revision have no previous values, which is
    /// how Kubernetes finds out that it has begun too early.
    floor: i64,
    pub wants_previous: bool,
    pub wants_progress: bool,
    wants_fragments: bool,
    drops_puts: bool,
    drops_deletions: bool,
    /// It has got no event since the last round of progress notifications.
    pub is_quiet: bool,
}

#[derive(Debug, Default)]
pub(super) struct Stream {
    pub watches: BTreeMap<i64, Watch>,
    /// The watches that catch up alone.
    pub behind: BTreeSet<i64>,
    /// The watch that has caught up last. Those that are behind are served in rotation.
    pub last_served: i64,
    /// Where the search for a free watch id begins.
    next_id: i64,
    /// The highest revision that a response has named. A progress notification must not take the client back.
    pub highest_revision: i64,
    queue: VecDeque<Reply>,
    queued_bytes: usize,
    watches_bytes: usize,
}

impl Watch {
    pub(super) fn new(request: &WatchCreateRequest, bucket: &Summary) -> Self {
        let keys = KeyRange::new(&request.key, &request.range_end);
        let start = if keys.start.is_empty() { NO_END } else { &keys.start };
        Self {
            // These are copied, or they would keep the whole request in memory.
            keys: KeyRange {
                start: Bytes::copy_from_slice(start),
                end: Bytes::copy_from_slice(&keys.end),
            },
            start_revision: request.start_revision,
            next_revision: match request.start_revision {
                0 => bucket.revision + 1,
                named => named,
            },
            floor: bucket.floor,
            wants_previous: request.prev_kv,
            wants_progress: request.progress_notify,
            wants_fragments: request.fragment,
            drops_puts: request.filters.contains(&event_kind::PUT),
            drops_deletions: request.filters.contains(&event_kind::DELETE),
            is_quiet: true,
        }
    }

    /// The event as this watch gets it; `None` if it is filtered out.
    pub(super) fn select(&self, event: &Event) -> Option<Event> {
        let is_dropped = match event.kind {
            event_kind::DELETE => self.drops_deletions,
            _ => self.drops_puts,
        };
        let has_previous = self.wants_previous && event.kv.as_ref().is_some_and(|kv| kv.mod_revision > self.floor);
        let previous = if has_previous { event.prev_kv.as_ref() } else { None };
        (!is_dropped).then(|| Event {
            kind: event.kind,
            kv: event.kv.clone(),
            prev_kv: previous.cloned(),
        })
    }

    fn bytes(&self) -> usize {
        WATCH_BYTES + self.keys.start.len() + self.keys.end.len()
    }
}

impl Stream {
    /// Adds a watch under the id that the client has chosen, or for 0 under the next free one.
    pub(super) fn add(&mut self, mut id: i64, watch: Watch) -> i64 {
        if id == 0 {
            while self.watches.contains_key(&self.next_id) {
                self.next_id += 1;
            }
            id = self.next_id;
            self.next_id += 1;
        }
        self.watches_bytes += watch.bytes();
        self.watches.insert(id, watch);
        id
    }

    pub(super) fn remove(&mut self, id: i64) -> Option<Watch> {
        let watch = self.watches.remove(&id)?;
        self.behind.remove(&id);
        self.watches_bytes -= watch.bytes();
        Some(watch)
    }

    pub(super) fn has_room(&self) -> bool {
        self.queued_bytes < QUEUED_BYTES_MAX
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.queued_bytes + self.watches_bytes
    }

    pub(super) fn push(&mut self, revision: i64, response: &WatchResponse) {
        let reply = Reply::new(revision, response);
        self.highest_revision = self.highest_revision.max(revision);
        self.queued_bytes += reply.body.len() + RESPONSE_BYTES;
        self.queue.push_back(reply);
    }

    /// Queues events of whole revisions for a watch.
    pub(super) fn push_events(&mut self, watch_id: i64, revision: i64, events: Vec<Event>) {
        let Some(watch) = self.watches.get_mut(&watch_id) else {
            return;
        };
        if events.is_empty() {
            return;
        }
        watch.is_quiet = false;
        let bytes_max = if watch.wants_fragments {
            FRAGMENT_BYTES
        } else {
            usize::MAX
        };
        let mut response = WatchResponse {
            watch_id,
            fragment: true,
            ..WatchResponse::default()
        };
        let mut bytes = 0;
        for event in events {
            bytes += event.encoded_len();
            if bytes > bytes_max && !response.events.is_empty() {
                self.push(revision, &response);
                response.events.clear();
                bytes = event.encoded_len();
            }
            response.events.push(event);
        }
        response.fragment = false;
        self.push(revision, &response);
    }

    pub(super) fn push_progress(&mut self, watch_id: i64, revision: i64) {
        let response = WatchResponse {
            watch_id,
            ..WatchResponse::default()
        };
        self.push(revision, &response);
    }

    pub(super) fn pop(&mut self) -> Option<Reply> {
        let reply = self.queue.pop_front()?;
        self.queued_bytes -= reply.body.len() + RESPONSE_BYTES;
        Some(reply)
    }
}
