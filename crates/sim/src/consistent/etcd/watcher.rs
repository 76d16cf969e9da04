//! A simulated watch stream: the hub of a node, and the client that it serves. The client expects exactly the events of
//! the history, in whole revisions, and none behind a progress notification. When its node dies, or now and then, it
//! resumes its watches at another node.

use std::collections::BTreeMap;

use torc_etcd::client::{CatchUp, Hub, StreamId};
use torc_etcd::protocol::keys::KeyRange;
use torc_etcd::protocol::messages::watch::{Event, WatchCreateRequest, WatchResponse};
use torc_etcd::{Reply, Summary};
use torc_txn::Job;

use crate::checkers::Violation;
use crate::consistent::etcd::checker::Checker;
use crate::consistent::etcd::request::draw_range;
use crate::rng::Rng;

const WATCHES_MAX: usize = 4;

/// A watch, as its client knows it.
#[derive(Clone, Debug)]
struct Expected {
    keys: KeyRange,
    wants_previous: bool,
    /// The first revision that it has not got; 0 until its first creation tells it.
    next_revision: i64,
    /// The bucket's floor when it was last created. Events up to that have no previous values.
    floor: i64,
    /// The present hub has it.
    is_created: bool,
    /// The client has read the response to its creation. Earlier progress of the stream is not about it.
    is_confirmed: bool,
}

/// Why the node has sent a job. Each has at most one under way.
pub(super) enum Purpose {
    Open,
    Shared,
    Create(i64),
    Progress,
    CatchUp(CatchUp),
}

pub(super) struct Watcher {
    pub host: usize,
    /// Counts the moves to another node. The replies at an earlier one are ignored.
    pub connection: u64,
    hub: Option<(Hub, StreamId)>,
    watches: BTreeMap<i64, Expected>,
    last_id: i64,
    is_reading: bool,
    is_requesting: bool,
    is_catching_up: bool,
    /// No watch catches up before this time, as if the client read nothing.
    stalled_until_us: u64,
}

impl Watcher {
    pub(super) fn new(host: usize) -> Self {
        Self {
            host,
            connection: 0,
            hub: None,
            watches: BTreeMap::new(),
            last_id: 0,
            is_reading: false,
            is_requesting: false,
            is_catching_up: false,
            stalled_until_us: 0,
        }
    }

    pub(super) fn move_to(&mut self, host: usize) {
        let mut watches = std::mem::take(&mut self.watches);
        for watch in watches.values_mut() {
            watch.is_created = false;
            watch.is_confirmed = false;
        }
        *self = Self {
            connection: self.connection + 1,
            watches,
            last_id: self.last_id,
            ..Self::new(host)
        };
    }

    /// The client changes its watches, or stalls.
    pub(super) fn act(&mut self, checker: &Checker, rng: &mut Rng, now_us: u64) {
        if self.watches.len() < WATCHES_MAX && rng.percent(30) {
            let past = rng.between(1, checker.told as u64 + 3) as i64;
            let watch = Expected {
                keys: draw_range(rng),
                wants_previous: rng.percent(40),
                next_revision: rng.pick(&[0, past, checker.compacted]),
                floor: 0,
                is_created: false,
                is_confirmed: false,
            };
            self.last_id += 1;
            self.watches.insert(self.last_id, watch);
        }
        if rng.percent(2) {
            self.stalled_until_us = now_us + rng.pick(&[300_000, 7_000_000]);
        }
        let Some((hub, stream)) = &mut self.hub else { return };
        if rng.percent(20) {
            hub.notify_progress();
        }
        if now_us < self.stalled_until_us && rng.percent(20) {
            hub.shed(*stream);
        }
        let created = self.watches.iter().find(|(_, watch)| watch.is_created);
        if let Some((&id, _)) = created
            && rng.percent(5)
        {
            hub.cancel(*stream, id);
        }
    }

    /// The next job that the node should send.
    pub(super) fn next_job(&mut self, asks_progress: bool, now_us: u64) -> Option<(Purpose, Job)> {
        let Some((hub, stream)) = &mut self.hub else {
            return (!std::mem::replace(&mut self.is_reading, true)).then(|| (Purpose::Open, Summary::job()));
        };
        if !std::mem::replace(&mut self.is_reading, true) {
            return Some((Purpose::Shared, hub.shared_job()));
        }
        let uncreated = self.watches.iter().find(|(_, watch)| !watch.is_created);
        let request = (uncreated.map(|(id, _)| Purpose::Create(*id))).or(asks_progress.then_some(Purpose::Progress));
        if let Some(request) = request
            && !self.is_requesting
        {
            self.is_requesting = true;
            return Some((request, Summary::job()));
        }
        if self.is_catching_up || now_us < self.stalled_until_us {
            return None;
        }
        let mut catch_up = hub.next_catch_up(*stream)?;
        self.is_catching_up = true;
        let job = catch_up.job();
        Some((Purpose::CatchUp(catch_up), job))
    }

    /// Takes the reply to a job, or `None` if that has failed. Returns the catch-up that needs another job.
    pub(super) fn on_reply(&mut self, purpose: Purpose, reply: Option<Reply>) -> Option<CatchUp> {
        match purpose {
            Purpose::Open | Purpose::Shared => self.is_reading = false,
            Purpose::Create(_) | Purpose::Progress => self.is_requesting = false,
            Purpose::CatchUp(_) => self.is_catching_up = false,
        }
        let reply = reply?;
        let summary = || reply.decode::<Summary>().expect("a summary can be read");
        let Some((hub, stream)) = &mut self.hub else {
            let mut hub = Hub::after(reply.revision);
            let stream = hub.open();
            self.hub = Some((hub, stream));
            return None;
        };
        match purpose {
            Purpose::Open => unreachable!("a hub is opened once"),
            Purpose::Shared => {
                // Now and then memory is short, and a stream that holds events takes no more.
                let bytes_max = if reply.revision % 8 == 0 { 1 } else { usize::MAX };
                hub.on_shared(&reply, bytes_max).expect("a page can be read");
            }
            Purpose::Progress => hub.ask_progress(*stream, &summary()),
            Purpose::Create(watch_id) => {
                let watch = self.watches.get_mut(&watch_id).expect("only a created watch ends");
                watch.is_created = true;
                watch.floor = summary().floor;
                let request = WatchCreateRequest {
                    key: watch.keys.start.clone(),
                    range_end: watch.keys.end.clone(),
                    start_revision: watch.next_revision,
                    progress_notify: true,
                    prev_kv: watch.wants_previous,
                    watch_id,
                    ..WatchCreateRequest::default()
                };
                hub.create(*stream, &request, &summary());
            }
            Purpose::CatchUp(catch_up) => {
                let next = hub.on_catch_up(catch_up, &reply).expect("a page can be read");
                self.is_catching_up = next.is_some();
                return next;
            }
        }
        None
    }

    pub(super) fn read_unless_stalled(&mut self, checker: &mut Checker, now_us: u64) -> Result<(), Violation> {
        if now_us < self.stalled_until_us {
            Ok(())
        } else {
            self.read(checker)
        }
    }

    /// Lets the client read and check all responses.
    pub(super) fn read(&mut self, checker: &mut Checker) -> Result<(), Violation> {
        while let Some(reply) = self.hub.as_mut().and_then(|(hub, stream)| hub.pop(*stream)) {
            checker.on_told(reply.revision, 0)?;
            let response: WatchResponse = reply.decode().expect("a response can be read");
            if response.watch_id < 0 {
                let mut confirmed = self.watches.values_mut().filter(|watch| watch.is_confirmed);
                confirmed.try_for_each(|watch| watch.on_progress(reply.revision, checker))?;
                continue;
            }
            let watch = self.watches.get_mut(&response.watch_id).expect("the watch is open");
            watch.is_confirmed = true;
            if response.created && watch.next_revision == 0 {
                watch.next_revision = reply.revision + 1;
            } else if response.canceled {
                if response.compact_revision > 0 && watch.next_revision >= checker.compacted {
                    return Violation::new("watches", format!("{watch:?} is cancelled by {response:?}"));
                }
                self.watches.remove(&response.watch_id);
            } else if let Some(last) = response.events.last().and_then(|event| event.kv.as_ref()) {
                watch.on_events(last.mod_revision, &response.events, checker)?;
            } else if !response.created {
                watch.on_progress(reply.revision, checker)?;
            }
        }
        Ok(())
    }

    /// A watch that lacks events of the history.
    pub(super) fn lagging(&self, checker: &Checker) -> Option<String> {
        let last = checker.history.revision();
        let lags = |watch: &&Expected| !watch.is_confirmed || !watch.due(last, checker).is_empty();
        self.watches.values().find(lags).map(|watch| format!("{watch:?}"))
    }
}

impl Expected {
    /// The events that it has yet to get, up to a revision.
    fn due(&self, revision: i64, checker: &Checker) -> Vec<Event> {
        let all = (self.next_revision..=revision).flat_map(|revision| checker.history.events_at(revision));
        let own = all.filter(|event| event.kv.as_ref().is_some_and(|kv| self.keys.contains(&kv.key)));
        let is_above_floor = |event: &Event| event.kv.as_ref().is_some_and(|kv| kv.mod_revision > self.floor);
        let shown = own.map(|event| Event {
            prev_kv: if self.wants_previous && is_above_floor(event) {
                event.prev_kv.clone()
            } else {
                None
            },
            ..event.clone()
        });
        shown.collect()
    }

    fn on_events(&mut self, revision: i64, events: &[Event], checker: &Checker) -> Result<(), Violation> {
        let due = self.due(revision, checker);
        if due != events {
            return Violation::new("watches", format!("{self:?} gets {events:?}, and not {due:?}"));
        }
        self.next_revision = revision + 1;
        Ok(())
    }

    fn on_progress(&mut self, revision: i64, checker: &Checker) -> Result<(), Violation> {
        if revision + 1 < self.next_revision || !self.due(revision, checker).is_empty() {
            return Violation::new("progress", format!("{self:?} is told of revision {revision}"));
        }
        self.next_revision = revision + 1;
        Ok(())
    }
}
