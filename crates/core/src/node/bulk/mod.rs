//! Admission of bulk requests: the writes of imports, restores and loads. While no node has clients they begin at once.
//! Beside clients they go at the lowest rate that any node allows its background work, and only a few at a time, since
//! a client's request queues behind them at every thread, link and disk that it passes. Their senders keep each request
//! small, and many under way.
//!
//! ```text
//! request ──▶ waiting ──no clients; in pace and window; below the floor with no queue; or overdue──▶ running
//! ```

mod rooms;

use std::collections::{BTreeMap, VecDeque};

use self::rooms::Rooms;
use super::Node;
use crate::base::id::{NodeId, RequestId};
use crate::base::mutants::{Mutant, active};
use crate::base::time::Time;
use crate::model::command::{Command, Request};
use crate::model::outcome::{Cause, Failure, Outcome};
use crate::model::storage::CachedRecords;
use crate::protocol::client_registry::{RegistryMessage, Room};
use crate::protocol::message::Message;
use crate::site::Site;
use crate::site::background::microseconds_at;
use crate::site::local::{Origin, RunsAt};

/// The least rate while requests don't queue, in bytes a second, also where round trips are too long for the window.
const FLOOR: u64 = 2 << 20;
/// The *window*: while there are clients, a request begins only if the running ones cost fewer bytes than this. That is
/// a millisecond or two of work for each node.
const WINDOW_BYTES: u64 = 32 << 10;
/// A request has met a queue if it takes so many times as long as usual. Even without a queue it may wait for two
/// syncs.
const QUEUED_FACTOR: u64 = 3;
/// The bytes that a command costs beyond its payload: the time that small ones take depends on their number.
const COMMAND_BYTES: usize = 128;
/// The pace may catch up by this many microseconds, since timers fire about a millisecond late.
const SLACK_US: u64 = 2_000;
/// Most requests that wait or run, unless admission control allows fewer. Further ones are refused.
const REQUESTS_MAX: usize = 256;

#[derive(Debug)]
struct Waiting {
    request: Request,
    deadline: Time,
    /// The request begins once half of its time is over, whatever the pace, and has the other half to run.
    overdue_at: Time,
}

#[derive(Debug)]
struct Running {
    cost: u64,
    since: Time,
    began_within_window: bool,
}

#[derive(Debug, Default)]
pub(super) struct Bulk {
    waiting: VecDeque<Waiting>,
    running: BTreeMap<RequestId, Running>,
    /// How long a request takes without a queue, in microseconds.
    usual_us: Option<u64>,
    rooms: Rooms,
    /// When the next request may begin at the lowest rate that any node allows; `floor_until` is the same at [`FLOOR`].
    paced_until: Time,
    floor_until: Time,
    /// No waiting request can begin before this.
    due: Time,
}

/// True for a command that is paced as a bulk request. A blocking call never is: it would hold its place in the window
/// while it waits.
pub(super) fn is_bulk(command: &Command) -> bool {
    match command {
        Command::Batch(batch) => batch.commands.first().is_some_and(is_bulk),
        Command::Call(call) if call.wait_ms > 0 => false,
        other => other.options().is_some_and(|options| options.is_bulk),
    }
}

impl Node {
    pub(super) fn queue_bulk(&mut self, request: Request) {
        self.site.stats.requests += u64::from(active(Mutant::BulkIsItsOwnClient));
        let limits = self.admission.view(self.site.now.time).limits;
        if self.bulk.waiting.len() + self.bulk.running.len() >= REQUESTS_MAX.min(limits.running_max) {
            self.site.stats.busy += 1;
            let failure = Failure::refused(Cause::Busy { retry_after_ms: 100 });
            return self.reply(request.id, Outcome::Failed(failure));
        }
        let now = self.site.now.time;
        let deadline = self.deadline_of(&request.command);
        let overdue_at = if active(Mutant::BulkWaitsUntilItFails) {
            Time::NEVER
        } else {
            now.plus_ms(now.ms_until(deadline) / 2)
        };
        self.bulk.waiting.push_back(Waiting {
            request,
            deadline,
            overdue_at,
        });
        self.bulk.due = now;
    }

    /// Starts the requests whose turn it is.
    pub(super) fn let_bulk_in(&mut self, cache: &mut dyn CachedRecords) {
        self.bulk.rooms.record_clients(&self.site);
        while self.bulk.due() <= self.site.now.time
            && let Some(Waiting { request, deadline, .. }) = self.bulk.next(&mut self.site)
        {
            self.begin(Origin::Bulk(request.id), request.command, deadline, RunsAt::Anywhere);
            self.settle(cache);
        }
    }

    pub(super) fn on_bulk_ended(&mut self, id: RequestId, outcome: Outcome) {
        self.bulk.on_ended(id, &outcome, self.site.now.time);
        self.reply(id, outcome);
    }

    pub(super) fn on_room_asked(&mut self, from: NodeId) {
        self.bulk.rooms.record_clients(&self.site);
        let room = self.bulk.rooms.own(&self.site);
        self.site.send(&[from], Message::Presence(RegistryMessage::Room(room)));
    }
}

impl Bulk {
    pub(super) fn due(&self) -> Time {
        if self.waiting.is_empty() { Time::NEVER } else { self.due }
    }

    /// The requests that have not begun.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn on_room(&mut self, from: NodeId, room: Room, now: Time) {
        self.rooms.on_answer(from, room, now);
        self.due = now;
    }

    fn on_ended(&mut self, id: RequestId, outcome: &Outcome, now: Time) {
        let ended = self.running.remove(&id);
        if let Some(ended) = ended
            && !matches!(outcome, Outcome::Failed(_))
        {
            let took_us = now.0.saturating_sub(ended.since.0).max(1);
            // Requests beyond the window may build a queue, and a single slow one proves little.
            let growth = if ended.began_within_window { 2 } else { 1 };
            self.usual_us = Some(self.usual_us.map_or(took_us, |usual_us| took_us.min(growth * usual_us)));
        }
        self.due = now;
    }

    /// The first waiting request, if it may begin now. If any request is overdue, so may all that wait before it.
    fn next(&mut self, site: &mut Site) -> Option<Waiting> {
        let now = site.now.time;
        self.rooms.ask(site);
        let room = self.rooms.least(site);
        let overdue_at = self.waiting.iter().map(|waiting| waiting.overdue_at).min()?;
        let slice_at = self.next_slice_among_clients(now).min(overdue_at);
        if room.has_clients && now < slice_at {
            self.due = slice_at.min(self.rooms.ask_at);
            return None;
        }
        let first = self.waiting.pop_front()?;
        let cost = cost_of(&first.request.command) as u64;
        let running = Running {
            cost,
            since: now,
            began_within_window: self.is_within_window(),
        };
        self.running.insert(first.request.id, running);
        if room.has_clients {
            self.pay(cost, room.bytes_per_second, now);
        }
        Some(first)
    }

    fn is_within_window(&self) -> bool {
        self.running.values().map(|running| running.cost).sum::<u64>() < WINDOW_BYTES
    }

    fn next_slice_among_clients(&self, now: Time) -> Time {
        if self.is_within_window() || active(Mutant::BulkFloods) {
            self.paced_until
        } else if active(Mutant::BulkHasNoFloor) || (self.may_be_queueing(now) && !active(Mutant::BulkFloorQueues)) {
            Time::NEVER
        } else {
            self.floor_until
        }
    }

    /// True if some running request takes so long that it has probably met a queue. More requests in flight bridge a
    /// long round trip, but in a queue they would only lengthen the clients' wait.
    fn may_be_queueing(&self, now: Time) -> bool {
        let queued_us = QUEUED_FACTOR * self.usual_us.unwrap_or(0);
        (self.running.values()).any(|running| now.0.saturating_sub(running.since.0) >= queued_us)
    }

    /// Counts a request against the pace. One that begins early adds no debt, so the next never waits longer than one
    /// request's cost.
    fn pay(&mut self, cost: u64, bytes_per_second: u64, now: Time) {
        self.floor_until = Time(now.0 + microseconds_at(FLOOR, cost));
        if !active(Mutant::BulkUnpaced) {
            let from = self.paced_until.0.clamp(now.0.saturating_sub(SLACK_US), now.0);
            self.paced_until = Time(from + microseconds_at(bytes_per_second.max(FLOOR), cost));
        }
    }
}

fn cost_of(command: &Command) -> usize {
    match command {
        Command::Import(import) => {
            let records = import.records.iter();
            let costs = records.map(|(at, record)| at.key.len() + at.sort.len() + record.weight());
            costs.sum()
        }
        Command::Batch(batch) => batch.commands.iter().map(cost_of).sum(),
        Command::Call(call) => COMMAND_BYTES + call.job.as_bytes().len(),
        other => COMMAND_BYTES + other.payload_bytes(),
    }
}
