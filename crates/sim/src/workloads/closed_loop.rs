//! The bookkeeping of closed-loop clients, which wait for an answer or a timeout before they send their next request.
//! It draws no random numbers: each workload decides what to send and when.

use torc_core::base::id::RequestId;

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
