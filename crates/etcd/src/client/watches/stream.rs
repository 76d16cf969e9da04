//! One stream of the method `Watch`: its watches, and the responses that it has yet to send. Events and progress
//! notifications share that queue, since a notification promises that no earlier event is to come. A stream
//! whose client reads nothing gives its events up, and keeps only the position of each watch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use crate::client::watches::delivery::{Delivery, Filter, Pages, Response};
use crate::client::watches::events::{Encoding, EventPage};
use crate::job::{Reply, Summary};
use crate::mutants::{Mutant, active};
use crate::protocol::keys::{KeyRange, NO_END};
use crate::protocol::messages::watch::{WatchCreateRequest, WatchResponse, event_kind};

/// A stream that keeps more bytes in memory, shared or not, takes no further events. Its watches fall behind.
const QUEUED_BYTES_MAX: usize = 4 << 20;
/// A watch catches up while its stream keeps less than this. Nobody shares the pages that it reads.
const CATCH_UP_BYTES_MAX: usize = 256 << 10;
/// The memory of a watch beside its keys, and of a queued response beside its bytes.
const WATCH_BYTES: usize = 400;
const RESPONSE_BYTES: usize = 96;

/// The `watch_id` of a response that is about no watch, or about all of the stream.
pub(super) const NO_WATCH: i64 = -1;

#[derive(Debug)]
pub(super) struct Watch {
    pub filter: Arc<Filter>,
    /// The `start_revision` of its request.
    pub start_revision: i64,
    /// It has got all events before this revision. If it is up to date, it has also got all up to the hub's revision.
    pub next_revision: i64,
    pub wants_progress: bool,
    /// It has got no event since the last round of progress notifications.
    pub is_quiet: bool,
}

#[derive(Debug)]
enum Queued {
    /// A watch was created or has ended.
    Notice(Reply),
    Progress {
        watch_id: i64,
        revision: i64,
    },
    /// With the bytes of its pages, unless the entry after it has the same.
    Events(Delivery, usize),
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
    /// It has given its events up, and its client has asked for nothing since.
    is_stalled: bool,
    queue: VecDeque<Queued>,
    /// The bytes of the pages that the queue keeps.
    pages_bytes: usize,
    watches_bytes: usize,
}

impl Watch {
    pub(super) fn new(request: &WatchCreateRequest, bucket: &Summary) -> Self {
        let keys = KeyRange::new(&request.key, &request.range_end);
        let start = if keys.start.is_empty() { NO_END } else { &keys.start };
        let filter = Filter {
            // These are copied, or they would keep the whole request in memory.
            keys: KeyRange {
                start: Bytes::copy_from_slice(start),
                end: Bytes::copy_from_slice(&keys.end),
            },
            floor: bucket.floor,
            wants_previous: request.prev_kv,
            wants_fragments: request.fragment,
            drops_puts: request.filters.contains(&event_kind::PUT),
            drops_deletions: request.filters.contains(&event_kind::DELETE),
        };
        Self {
            filter: Arc::new(filter),
            start_revision: request.start_revision,
            next_revision: match request.start_revision {
                0 => bucket.revision + 1,
                named => named,
            },
            wants_progress: request.progress_notify,
            is_quiet: true,
        }
    }

    fn bytes(&self) -> usize {
        WATCH_BYTES + self.filter.keys.start.len() + self.filter.keys.end.len()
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
        !self.is_stalled && self.queued_bytes() < QUEUED_BYTES_MAX
    }

    /// As [`Self::has_room`], but all watches of a stream get the pages that one of them has got.
    pub(super) fn has_room_for(&self, pages: &Pages) -> bool {
        self.has_room() || self.ends_with(pages)
    }

    pub(super) fn may_catch_up(&self) -> bool {
        !self.is_stalled && self.queued_bytes() < CATCH_UP_BYTES_MAX
    }

    pub(super) fn has_events(&self) -> bool {
        self.pages_bytes > 0
    }

    /// The memory of the stream alone, without the pages.
    pub(super) fn held_bytes(&self) -> usize {
        self.queue.len() * RESPONSE_BYTES + self.watches_bytes
    }

    fn queued_bytes(&self) -> usize {
        self.queue.len() * RESPONSE_BYTES + self.pages_bytes
    }

    pub(super) fn ends_with(&self, pages: &Pages) -> bool {
        matches!(self.queue.back(), Some(Queued::Events(last, _)) if Arc::ptr_eq(&last.pages, pages))
    }

    pub(super) fn push(&mut self, revision: i64, response: &WatchResponse) {
        self.highest_revision = self.highest_revision.max(revision);
        self.queue.push_back(Queued::Notice(Reply::new(revision, response)));
    }

    /// Queues a watch's events among the pages, which hold the first to the last of these revisions.
    pub(super) fn push_events(&mut self, watch_id: i64, pages: &Pages, [first, last]: [i64; 2]) {
        let Some(watch) = self.watches.get_mut(&watch_id) else {
            return;
        };
        let revisions = [first.max(watch.next_revision), last];
        let Some(delivery) = Delivery::new(watch_id, &watch.filter, pages, revisions) else {
            return;
        };
        watch.is_quiet = false;
        self.highest_revision = self.highest_revision.max(last);
        let is_shared = self.ends_with(pages);
        let bytes = match self.queue.back_mut() {
            Some(Queued::Events(_, bytes)) if is_shared => std::mem::take(bytes),
            _ => {
                let bytes = pages.iter().map(EventPage::bytes).sum();
                self.pages_bytes += bytes;
                bytes
            }
        };
        self.queue.push_back(Queued::Events(delivery, bytes));
    }

    pub(super) fn push_progress(&mut self, watch_id: i64, revision: i64) {
        self.highest_revision = self.highest_revision.max(revision);
        self.queue.push_back(Queued::Progress { watch_id, revision });
    }

    /// See [`Delivery::prepare`].
    pub(super) fn prepare(&mut self, encoding: Encoding) -> bool {
        match self.queue.front_mut() {
            Some(Queued::Events(delivery, _)) => delivery.prepare(encoding),
            _ => false,
        }
    }

    pub(super) fn pop(&mut self, encoding: Encoding) -> Option<Response> {
        self.is_stalled = false;
        let reply = match self.queue.pop_front()? {
            Queued::Notice(reply) => reply,
            Queued::Progress { watch_id, revision } => {
                let response = WatchResponse {
                    watch_id,
                    ..WatchResponse::default()
                };
                Reply::new(revision, &response)
            }
            Queued::Events(mut delivery, bytes) => {
                let (response, has_more) = delivery.next(encoding);
                if has_more {
                    self.queue.push_front(Queued::Events(delivery, bytes));
                } else {
                    self.pages_bytes -= bytes;
                }
                return Some(response);
            }
        };
        let events = Vec::new();
        Some(Response { reply, events })
    }

    /// Drops the queued events, and the progress that they precede. Only the rest of a fragment stays. Returns the
    /// revision at which each watch must go on, and that of a dropped answer to a progress request.
    pub(super) fn shed(&mut self) -> (BTreeMap<i64, i64>, Option<i64>) {
        let mut positions = BTreeMap::new();
        let mut asked_at = None;
        self.is_stalled = true;
        self.pages_bytes = 0;
        self.queue.retain_mut(|queued| match queued {
            Queued::Notice(_) => true,
            Queued::Progress { .. } if active(Mutant::ProgressOutlastsShedding) => true,
            Queued::Progress { watch_id, revision } => {
                if *watch_id == NO_WATCH {
                    asked_at = Some(*revision);
                }
                false
            }
            Queued::Events(delivery, bytes) if delivery.is_within_revision() => {
                *bytes = delivery.pages.iter().map(EventPage::bytes).sum();
                self.pages_bytes += *bytes;
                true
            }
            Queued::Events(delivery, _) => {
                let watch = self.watches.get(&delivery.watch_id);
                if watch.is_some_and(|watch| Arc::ptr_eq(&watch.filter, &delivery.filter)) {
                    positions.entry(delivery.watch_id).or_insert(delivery.next_revision);
                }
                false
            }
        });
        (positions, asked_at)
    }
}
