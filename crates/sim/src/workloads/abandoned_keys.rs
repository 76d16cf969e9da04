//! Workload of clients that abandon their keys. Each puts a value under a request id, repeats that at other nodes until
//! it is answered, deletes what the answer names, sometimes repeats the put once more, and never touches the key again.
//! So no later write hides a resurrected value.

use torc_core::base::id::RequestId;
use torc_core::model::causality::ClientContext;
use torc_core::model::outcome::Outcome;

use crate::checkers::{Violation, acknowledged, bounds, request_ids};
use crate::history::History;
use crate::history::puts::{PutHistory, PutId, WriteFate};
use crate::rng::Rng;
use crate::workloads::closed_loop::ClosedLoop;
use crate::workloads::key_value::put_command;
use crate::world::World;
use crate::world::events::Alarm;

/// A separate random stream.
const STREAM: u64 = 21;
const CLIENTS: usize = 3;
/// The timeout is short, so that a repeat meets the same fault as the first attempt.
const TIMEOUT_MS: u64 = 300;
const GIVE_UP_AFTER_US: u64 = 300_000;
/// A client that was refused this often goes on to the next key.
const ATTEMPTS_MAX: u32 = 8;
/// The number of keys is bounded, since each is read at the end.
const KEYS_MAX: usize = 24;

#[derive(Debug)]
struct InFlight {
    host: usize,
    sent_us: u64,
}

/// What a client does with its key.
#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    /// The client has abandoned its last key, or had none yet.
    #[default]
    Left,
    /// The client repeats this put until it is acknowledged.
    Put(PutId),
    /// The client sends the first of these, a delete of what the answer to the second named.
    Delete(PutId, PutId),
    /// The put is repeated once more, as by a proxy that has not heard of the answer.
    Repeat(PutId),
}

#[derive(Debug)]
pub(crate) struct AbandonedKeys {
    /// By client.
    phases: Vec<Phase>,
    closed_loop: ClosedLoop<InFlight>,
    keys: usize,
    rng: Rng,
    until_us: u64,
}

impl AbandonedKeys {
    /// Schedules the clients' first requests, in the runs that have them. They send none after `until_us`.
    #[must_use]
    pub(crate) fn new(world: &mut World, until_us: u64) -> Self {
        let mut rng = Rng::new(world.setup.seed, STREAM);
        let count = if world.setup.has_abandoned_keys { CLIENTS } else { 0 };
        let mut closed_loop = ClosedLoop::new(count, Alarm::AbandonedKeys);
        for client in 0..count {
            let at = 400_000 + rng.below(1_000_000);
            closed_loop.wake_at(client, at, world);
        }
        Self {
            phases: vec![Phase::default(); count],
            closed_loop,
            keys: 0,
            rng,
            until_us,
        }
    }

    /// True if no client waits for an answer.
    #[must_use]
    pub(crate) fn are_done(&self) -> bool {
        self.closed_loop.are_idle()
    }

    /// A client's pause is over, or it gives up on its request.
    pub(crate) fn on_alarm(
        &mut self,
        client: usize,
        wait: u64,
        history: &mut History,
        world: &mut World,
    ) -> Result<(), Violation> {
        if !self.closed_loop.is_current(client, wait) {
            return Ok(());
        }
        if let Some(in_flight) = self.closed_loop.take(client) {
            bounds::check_time(in_flight.host, in_flight.sent_us, TIMEOUT_MS, world)?;
            self.on_failed(client, WriteFate::Unknown, history, world);
        } else if world.now_us < self.until_us {
            self.ask(client, history, world);
        }
        Ok(())
    }

    /// The node that had a request has died.
    pub(crate) fn on_hung_up(&mut self, request: RequestId, history: &mut History, world: &mut World) {
        if let Some(client) = self.closed_loop.client_of(request) {
            self.closed_loop.take(client);
            self.on_failed(client, WriteFate::Unknown, history, world);
        }
    }

    /// Judges an answer; `None` if the request is another workload's.
    pub(crate) fn on_reply(
        &mut self,
        request: RequestId,
        outcome: &Outcome,
        history: &mut History,
        world: &mut World,
    ) -> Option<Result<(), Violation>> {
        let client = self.closed_loop.client_of(request)?;
        let in_flight = self.closed_loop.take(client)?;
        let in_time = bounds::check_time(in_flight.host, in_flight.sent_us, TIMEOUT_MS, world);
        Some(in_time.and_then(|()| match outcome {
            Outcome::Written(written) => self.on_written(client, in_flight.host, &written.context, history, world),
            Outcome::Failed(failure) => {
                self.on_failed(client, WriteFate::of(failure), history, world);
                Ok(())
            }
            other => Violation::new("outcomes", format!("a put was answered {other:?}")),
        }))
    }

    fn on_written(
        &mut self,
        client: usize,
        host: usize,
        answer: &ClientContext,
        history: &mut History,
        world: &mut World,
    ) -> Result<(), Violation> {
        let phase = self.phases[client];
        let Some(id) = put_of(phase) else { return Ok(()) };
        history.end(id, WriteFate::Acknowledged, Some(answer.clone()), world);
        acknowledged::check(history, id, host, None, world)?;
        request_ids::check_answers(history, id, world)?;
        self.phases[client] = match phase {
            Phase::Put(id) => {
                let delete = history.begin(PutHistory {
                    is_delete: true,
                    saw: vec![id],
                    sent: Some(answer.clone()),
                    ..self.draw_put(history.puts[id].key, history, world)
                });
                Phase::Delete(delete, id)
            }
            Phase::Delete(_, id) if self.rng.percent(30) => Phase::Repeat(id),
            Phase::Left | Phase::Delete(..) | Phase::Repeat(_) => Phase::Left,
        };
        self.rest(client, world);
        Ok(())
    }

    fn on_failed(&mut self, client: usize, fate: WriteFate, history: &mut History, world: &mut World) {
        if let Some(id) = put_of(self.phases[client]) {
            history.end(id, fate, None, world);
            if history.puts[id].attempts >= ATTEMPTS_MAX {
                self.phases[client] = Phase::Left;
            }
        }
        self.rest(client, world);
    }

    /// Lets a client pause. Most pauses are short, so that the fault which failed an attempt has not ended by the next.
    fn rest(&mut self, client: usize, world: &mut World) {
        let think_us = self.rng.log_between(0, 1_000_000);
        self.closed_loop.wake_at(client, world.now_us + 1 + think_us, world);
    }

    fn ask(&mut self, client: usize, history: &mut History, world: &mut World) {
        let Some(id) = put_of(self.phases[client]).or_else(|| self.begin(client, history, world)) else {
            return;
        };
        let host = self.rng.index(world.hosts.len());
        let sent_us = world.now_us;
        let Some(request) = world.request(host, put_command(id, TIMEOUT_MS, history)) else {
            self.rest(client, world);
            return;
        };
        let put = &mut history.puts[id];
        put.attempts += 1;
        if put.fate != WriteFate::Acknowledged {
            put.fate = WriteFate::Pending;
        }
        self.closed_loop
            .note_sent(client, Some(request), InFlight { host, sent_us });
        self.closed_loop
            .wake_at(client, sent_us + TIMEOUT_MS * 1_000 + GIVE_UP_AFTER_US, world);
    }

    /// Goes on to the next key, if there is one.
    fn begin(&mut self, client: usize, history: &mut History, world: &World) -> Option<PutId> {
        if self.keys == KEYS_MAX {
            return None;
        }
        let bucket = world.catalog.bucket(world.setup.buckets[0].id)?;
        let key = history.add_key(bucket, &format!("left-{}", self.keys), "", world);
        self.keys += 1;
        let put = self.draw_put(key, history, world);
        let id = history.begin(put);
        self.phases[client] = Phase::Put(id);
        Some(id)
    }

    /// A put or delete that may be repeated, not sent yet.
    fn draw_put(&mut self, key: usize, history: &History, world: &World) -> PutHistory {
        let size = history.keys[key].bucket.w;
        PutHistory {
            attempts: 0,
            fate: WriteFate::NotApplied,
            request: Some(format!("left-{}", history.puts.len())),
            w: history.keys[key].answers(size, None, world.setup.dcs),
            size,
            strict: self.rng.percent(world.setup.load.strict),
            ..PutHistory::new(key, world.now_us)
        }
    }
}

fn put_of(phase: Phase) -> Option<PutId> {
    match phase {
        Phase::Left => None,
        Phase::Put(id) | Phase::Delete(id, _) | Phase::Repeat(id) => Some(id),
    }
}
