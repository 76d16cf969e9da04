//! The bookkeeping of closed-loop clients, which wait for an answer or a timeout before they send their next request.
//! Each workload decides what to send, and lends its own random stream.

use torc_core::base::id::RequestId;

use crate::rng::Rng;
use crate::world::World;
use crate::world::events::{Alarm, Event};

/// The timers and the requests of a workload's clients. `D` is what the workload remembers about a request.
#[derive(Debug)]
pub(crate) struct ClosedLoop<D> {
    /// Makes the workload's alarm from the number of a client and that of its wait.
    alarm: fn(usize, u64) -> Alarm,
    clients: Vec<Client<D>>,
}

#[derive(Debug)]
struct Client<D> {
    /// The number of its latest wait. A queued alarm can't be cancelled, so those of earlier waits are ignored.
    wait: u64,
    sent: Option<Sent<D>>,
}

#[derive(Debug)]
struct Sent<D> {
    request: RequestId,
    details: D,
}

impl<D> ClosedLoop<D> {
    /// `count` clients, which sleep until they are woken.
    pub(crate) fn new(count: usize, alarm: fn(usize, u64) -> Alarm) -> Self {
        let clients = (0..count).map(|_| Client { wait: 0, sent: None }).collect();
        Self { alarm, clients }
    }

    /// Sets a client's alarm, in place of any earlier one.
    pub(crate) fn wake_at(&mut self, client: usize, at_us: u64, world: &mut World) {
        self.clients[client].wait += 1;
        world.schedule(at_us, Event::Outside((self.alarm)(client, self.clients[client].wait)));
    }

    /// Sets a client's alarm to the setup's first tick after a pause, so that clients often act at the same instant.
    pub(crate) fn wake_on_tick(&mut self, client: usize, after_us: u64, world: &mut World) {
        let at_us = (world.now_us + after_us).next_multiple_of(world.setup.load.tick_us);
        self.wake_at(client, at_us, world);
    }

    /// False if the alarm of this wait has been replaced by a later one.
    pub(crate) fn is_current(&self, client: usize, wait: u64) -> bool {
        self.clients[client].wait == wait
    }

    /// Notes a client's latest request, or that no node has taken it. The client forgets its previous one.
    pub(crate) fn note_sent(&mut self, client: usize, request: Option<RequestId>, details: D) {
        self.clients[client].sent = request.map(|request| Sent { request, details });
    }

    /// Makes a client forget its request, and returns the details of that.
    pub(crate) fn take(&mut self, client: usize) -> Option<D> {
        Some(self.clients[client].sent.take()?.details)
    }

    pub(crate) fn request_of(&self, client: usize) -> Option<RequestId> {
        Some(self.clients[client].sent.as_ref()?.request)
    }

    pub(crate) fn details_of(&self, client: usize) -> Option<&D> {
        Some(&self.clients[client].sent.as_ref()?.details)
    }

    /// The client that has sent a request, unless it has forgotten it since.
    pub(crate) fn client_of(&self, request: RequestId) -> Option<usize> {
        (0..self.clients.len()).find(|client| self.request_of(*client) == Some(request))
    }

    /// True if no client has a request that it has not forgotten.
    pub(crate) fn are_idle(&self) -> bool {
        self.clients.iter().all(|client| client.sent.is_none())
    }
}

/// The clients of a consistent bucket. They stop waiting for a slow answer, which is still judged if it comes.
impl ClosedLoop<()> {
    /// The setup's clients, which all make their first call at `at_us`.
    pub(crate) fn calling_from(at_us: u64, world: &mut World) -> Self {
        let count = world.setup.load.clients;
        let mut closed_loop = Self::new(count, Alarm::Client);
        (0..count).for_each(|client| closed_loop.wake_at(client, at_us, world));
        closed_loop
    }

    /// True if this alarm is a client's latest, and the phase in which clients work is not over.
    pub(crate) fn is_call_due(&self, client: usize, wait: u64, world: &World) -> bool {
        self.is_current(client, wait) && world.now_us < world.setup.hostile_us
    }

    /// Lets a client wait a while for its answer, or only a moment if no node has taken its request.
    pub(crate) fn await_answer(&mut self, client: usize, request: Option<RequestId>, rng: &mut Rng, world: &mut World) {
        self.note_sent(client, request, ());
        let give_up_after_us = request.map_or(10_000, |_| rng.between(200_000, 2_000_000));
        self.wake_on_tick(client, give_up_after_us, world);
    }

    /// Lets a client pause between an answer and its next call.
    pub(crate) fn think(&mut self, client: usize, rng: &mut Rng, world: &mut World) {
        let think_us = rng.log_between(10, world.setup.load.think_us_max);
        self.wake_on_tick(client, think_us, world);
    }
}
