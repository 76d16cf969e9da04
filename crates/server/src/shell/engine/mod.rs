//! The engine: feeds inputs to the core, the node's state machine without IO, and carries out its effects, such as
//! messages, store operations and replies. Everything here runs on one thread, "the node's thread".
//!
//! A *turn* is one run of a task on that thread between two waits; its inputs share one reading of the clocks. A
//! *burst* is a series of inputs without a pause, whose messages and commits go out together (`bursts.rs`). The *ring*
//! is the cluster's current state: members, buckets, and which nodes hold each partition.

pub mod bursts;
mod charges;
pub mod completions;
mod decisions;
pub mod notices;
mod pubsub;
pub mod returns;
pub mod slow_requests;
pub mod subscriptions;
mod time_service;
pub mod waiters;

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use torc_core::base::id::{BucketId, NodeId, RequestId, Token};
use torc_core::base::time::{Now, Time};
use torc_core::cluster::ring::Ring;
use torc_core::cluster::{self, Snapshot};
use torc_core::gossip::member::Usage;
use torc_core::model::command::{Command, Options, Request};
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::{CleanMarker, StoreError, StoreHealth, StoreOp, StoreReply};
use torc_core::node::Node;
use torc_core::protocol::client_registry::Change;
use torc_core::protocol::effect::{Effect, Input, Notice, Outbox};
use torc_core::protocol::message::{Envelope, Message};
use torc_core::protocol::work::{PaceChange, Work};
use torc_core::site::admission::AdmissionLimits;
use torc_frontends::requests::Operation;
use torc_store::Store;

use crate::shell::budget::Budget;
use crate::shell::clients::{MemoryShare, OWN_BYTES};
use crate::shell::links::{Links, Postponed, Resumed, waiting_for, without_answer};
use crate::shell::measures::accounts::Accounts;
use crate::shell::measures::hot_keys::HotKeys;
use crate::shell::measures::requests::RequestMeasures;
use crate::shell::shared::SharedState;
use crate::shell::system::clock::Clock;
use bursts::{Burst, TURN_INPUTS_MAX};
use charges::Charge;
use decisions::Decisions;
use pubsub::DeliveryQueue;
use subscriptions::RemoteClients;
use waiters::{Slab, Subject, Waiter, Waiting, may_block};

/// How often the clients' memory budget is recomputed, and the store is told whether clients are active, in
/// milliseconds.
const BUDGET_MS: u64 = 5;

/// A node's core with its store, its peers and its clients.
pub struct Engine {
    shared: Arc<SharedState>,
    node: Node,
    store: Store,
    /// The connections to the other nodes.
    pub links: Links,
    pub measures: RequestMeasures,
    /// The keys that clients of this node ask for most.
    pub hot_keys: HotKeys,
    pub accounts: Accounts,
    /// The keys that sampled jobs use most, in the groups that this node leads.
    pub sampled_keys: HotKeys,
    /// Proposals that requests wait for, made to the cluster group: the Raft group that decides on the ring.
    pub decisions: Decisions,
    /// Messages for this node's subscribers.
    pub pubsub: Rc<DeliveryQueue>,
    remote_clients: RemoteClients,
    /// The core's effects that are not carried out yet.
    out: Outbox,
    /// Replies that the store gave without waiting, to be fed back to the core.
    answered_at_once: VecDeque<(Token, StoreReply)>,
    /// Failures of messages that a full queue refused, to be fed back to the core.
    unsent: VecDeque<Input>,
    waiters: Slab<Waiting>,
    clock: Clock,
    now: Now,
    /// Requests that take this long are logged; 0 logs none.
    slow_us: u64,
    /// The part of the clients' memory budget that reads have taken.
    share: MemoryShare,
    budget: Budget,
    /// When the clients' memory budget is to be recomputed next.
    budget_at: Time,
    /// The inputs whose messages and commits have not left yet.
    pub burst: Rc<Burst>,
    /// When the core's timers are to run next.
    due: Time,
    health: StoreHealth,
}

impl Engine {
    /// Wraps a node that has just been created, and carries out its first effects, which are in `out`.
    pub fn new(mut node: Node, store: Store, mut links: Links, shared: &Arc<SharedState>, out: Outbox) -> Self {
        let clock = shared.clock;
        let budget = Budget::of(&shared.config);
        node.set_backlog_bytes_max(budget.backlog());
        node.set_hint_limits(budget.hints());
        node.count_all_buckets();
        links.share(budget.peer_queues());
        shared.clients.channels.limit_unread(budget.unread_messages());
        shared.clients.channels.roster.limit(budget.subscription_registry());
        let mut engine = Self {
            shared: Arc::clone(shared),
            node,
            store,
            links,
            measures: RequestMeasures::default(),
            hot_keys: HotKeys::default(),
            accounts: Accounts::default(),
            sampled_keys: HotKeys::default(),
            decisions: Decisions::default(),
            pubsub: Rc::new(DeliveryQueue::new(Arc::clone(&shared.clients))),
            remote_clients: RemoteClients::default(),
            out,
            answered_at_once: VecDeque::new(),
            unsent: VecDeque::new(),
            waiters: Slab::default(),
            clock,
            now: clock.now(),
            slow_us: shared.config.slow_ms.saturating_mul(1_000),
            share: MemoryShare::new(Arc::clone(&shared.clients)),
            budget,
            budget_at: Time(0),
            burst: Rc::default(),
            due: Time::NEVER,
            health: StoreHealth::default(),
        };
        engine.on_ring(shared.ring());
        engine.run_effects();
        let address = shared.config.advertised_to_clients();
        engine.node.serve_clients(engine.now, &address, &mut engine.out);
        engine.run_effects();
        engine
    }

    /// Reads the clocks and updates the memory budget for reads. Call it at the start of every turn, before the first
    /// input.
    pub fn begin_turn(&mut self) {
        self.now = self.clock.now();
        // Many tasks may run before the one that ends the burst, so a long burst's commits and messages go out now.
        if self.burst.is_long(self.now.time) {
            self.store.write_out();
            self.links.write_out();
        }
        self.pubsub.begin_turn();
        if self.now.time >= self.budget_at {
            self.budget_at = self.now.time.plus_ms(BUDGET_MS);
            self.shared
                .clients
                .memory_budget
                .set_spare(self.budget.clients(self.held_bytes()));
            let controller = &self.node.background().controller;
            self.store.set_has_clients(controller.is_felt(self.now.time));
        }
        self.share.holds(self.node.read_budget_taken());
        self.update_memory_budget();
    }

    fn update_memory_budget(&mut self) {
        let bytes = self.share.may_reserve();
        self.node.set_read_budget(bytes);
        self.node.set_memory_spent(bytes <= OWN_BYTES);
    }

    /// The bytes of memory that the node holds outside the store and the clients' shared budget.
    fn held_bytes(&self) -> usize {
        let connections = self.shared.clients.open() * OWN_BYTES;
        let subscriptions = self.shared.clients.channels.roster.bytes();
        let in_core = self.node.backlog_bytes() + self.node.group_bytes() as usize;
        in_core + self.links.queued_bytes() + self.pubsub.bytes() + subscriptions + connections
    }

    /// The clocks of this turn.
    pub fn now(&self) -> Now {
        self.now
    }

    /// The outcome of a read that needs nothing but what is in memory; `None`: it must be a [`Self::request`].
    pub fn answer_now(&mut self, command: &Command) -> Option<Outcome> {
        let outcome = self.node.answer_now(self.now, command, &mut self.store)?;
        record_keys(command, &mut self.hot_keys, self.now.time);
        self.measures.answered(Operation::of(command), &outcome, 0);
        self.accounts.of_bucket(command.bucket()?).requests += 1;
        Some(outcome)
    }

    /// Passes a string that is in memory to the caller without copying it. False if the read must be a
    /// [`Self::request`].
    pub fn show_now(
        &mut self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&[u8]>),
    ) -> bool {
        let Some(value) = self.node.string_now(self.now, bucket, key, options, &mut self.store) else {
            return false;
        };
        self.hot_keys.record(bucket, key, self.now.time);
        self.measures.shown(value.is_some());
        self.accounts.of_bucket(bucket).requests += 1;
        show(value);
        true
    }

    /// Runs a command that arrived at `since` on another thread, which could not try the in-memory fast path itself.
    pub fn answer_or_request(&mut self, command: Command, waiter: Waiter, since: Time) {
        // Skip the fast path while memory is short: it reserves none, and the other thread keeps whatever it is handed.
        if self.shared.clients.memory_budget.is_short() {
            self.update_memory_budget();
            return self.request_of(command, waiter, since);
        }
        match self.answer_now(&command) {
            Some(outcome) => waiter.answer(outcome),
            None => self.request_of(command, waiter, since),
        }
    }

    /// Starts a client's command. The answer goes to `waiter`, perhaps before this returns.
    pub fn request(&mut self, command: Command, waiter: Waiter) {
        self.request_of(command, waiter, self.now.time);
    }

    fn request_of(&mut self, mut command: Command, waiter: Waiter, started: Time) {
        let operation = Operation::of(&command);
        let subject = Subject::of(&command);
        let mut charge = Charge::default();
        if waiter.is_for_client() {
            record_keys(&command, &mut self.hot_keys, self.now.time);
            charge = Charge::begin(&command, &subject, &mut self.accounts);
        } else if let Command::Call(call) = &mut command {
            // No quota may stop the node's own readers, such as that of a watch.
            call.job = call.job.clone().counting(0);
        }
        let may_block = may_block(&command);
        if may_block {
            waiter.blocks_as(self.waiters.next_number());
            self.shared
                .clients
                .blocked
                .fetch_add(waiter.is_for_client().into(), Ordering::Relaxed);
        }
        let id = self.waiters.insert(Waiting {
            waiter,
            operation,
            started,
            may_block,
            subject,
            charge,
        });
        let id = RequestId(u64::from(id));
        let request = Request { id, command };
        self.node.request(self.now, request, &mut self.store, &mut self.out);
        self.run_effects();
    }

    /// Cancels the blocking command with this number, for which nobody waits any more.
    pub fn abandon(&mut self, number: u32) {
        self.begin_turn();
        self.step(Input::Abandon(RequestId(u64::from(number))));
    }

    /// Passes a client's message to the other nodes.
    pub fn publish(&mut self, channel: Bytes, message: Bytes) {
        self.step(Input::Publish { channel, message });
    }

    /// Tells the core that subscriptions or connections of this node's clients have changed.
    pub fn change_subscriptions(&mut self, changes: Vec<Change>) {
        self.begin_turn();
        self.step(Input::Presence(changes));
    }

    /// Makes all nodes direct Redis Sentinel and Redis Cluster clients to other nodes, because this node is about to
    /// stop.
    pub fn withdraw(&mut self) {
        self.begin_turn();
        self.step(Input::Withdraw);
    }

    /// Updates the topology that clients are given.
    pub fn refresh_topology(&mut self) {
        self.begin_turn();
        self.step(Input::CheckClients);
    }

    /// Handles a peer's message. A read is postponed while the send queue to that peer is long.
    pub fn message(&mut self, from: NodeId, envelope: Box<Envelope>) {
        if matches!(envelope.message, Message::Bundle(_)) && self.links.postpones_reads_of(from) {
            return envelope.unbundle().for_each(|item| self.message(from, Box::new(item)));
        }
        match self.links.postpone(from, envelope, self.now.time) {
            Postponed::No(envelope) => {
                self.node
                    .message(self.now, from, *envelope, &mut self.store, &mut self.out);
                self.run_effects();
            }
            Postponed::Yes => {}
            Postponed::Full(op, attempt) => self.step(Input::Unanswered {
                node: from,
                op,
                attempt,
            }),
        }
    }

    /// Tells the core that bytes are arriving from a peer, and that all its complete messages were handed over.
    pub fn arriving(&mut self, from: NodeId) {
        self.step(Input::Arriving { from });
    }

    /// Resumes a peer's postponed reads after a write to it, as far as its queue has space for the replies, and refuses
    /// those that have waited too long. True if there is more to do in another turn.
    pub fn resume_reads(&mut self, from: NodeId) -> bool {
        for _ in 0..TURN_INPUTS_MAX {
            let Some(resumed) = self.links.next_postponed(from, self.now.time) else {
                return false;
            };
            self.step(match resumed {
                Resumed::Read(envelope) => Input::Message { from, envelope },
                Resumed::TooLate(op, attempt) => Input::Unanswered {
                    node: from,
                    op,
                    attempt,
                },
            });
        }
        true
    }

    /// Tells the core that the connection to a peer came up or went down.
    pub fn peer(&mut self, node: NodeId, up: bool) {
        self.step(Input::Peer { node, up });
    }

    /// Makes the other nodes give their commands to other replicas, because this node is about to stop.
    pub fn leave(&mut self) {
        self.begin_turn();
        self.step(Input::Leave);
    }

    /// Stops receiving from the other nodes, and stops waiting for their replies.
    pub fn stop_hearing(&mut self) {
        self.begin_turn();
        self.node.stop_publishing(self.now, &mut self.out);
        self.run_effects();
        for node in self.links.stop_hearing() {
            self.peer(node, false);
        }
    }

    /// Asks the replicas of all consistent buckets for their status. Their answers come later.
    pub fn poll_groups(&mut self) {
        self.begin_turn();
        self.step(Input::PollGroups);
    }

    /// Asks all nodes what they may still write to a bucket. Their answers come later.
    pub fn poll_writes(&mut self, bucket: torc_core::base::id::BucketId) {
        self.begin_turn();
        self.step(Input::PollWrites(bucket));
    }

    /// Asks the cluster group for a decision. The proposal may get lost.
    pub fn propose(&mut self, command: cluster::Command) {
        self.begin_turn();
        self.step(Input::Propose(Box::new(command)));
    }

    /// Hands the core a newer snapshot of the cluster's state, which a peer has sent in its handshake.
    pub fn snapshot(&mut self, snapshot: Box<Snapshot>) {
        self.begin_turn();
        self.step(Input::Snapshot(snapshot));
    }

    /// Founds the cluster group anew without these members, on an operator's order after its majority is lost for good.
    pub fn rescue(&mut self, lost: Vec<NodeId>) {
        self.begin_turn();
        self.step(Input::Rescue(lost));
    }

    /// Gives the core this node's resource usage, which gossip spreads.
    pub fn set_usage(&mut self, usage: Usage) {
        self.node.set_usage(usage);
    }

    /// Gives the core a table's size, for its quota.
    pub fn set_table_bytes(&mut self, table: &str, bytes: u64) {
        self.node.set_table_bytes(table, bytes);
    }

    /// Changes the pace of background work, on an operator's order.
    pub fn control(&mut self, work: Work, change: PaceChange) {
        self.step(Input::Control { work, change });
    }

    /// Removes the records of which no replica has a good copy.
    pub fn drop_lost(&mut self) {
        self.step(Input::DropLost);
    }

    /// Changes how many client requests run at a time.
    pub fn set_admission(&mut self, limits: AdmissionLimits) {
        self.node.set_admission(limits);
    }

    /// Changes the tombstone GC grace period: how long all replicas must have held a dead record before it is
    /// collected, in milliseconds.
    pub fn set_gc_grace_ms(&mut self, age_ms: u64) {
        self.node.set_gc_grace_ms(age_ms);
    }

    pub fn set_scrub_period_ms(&mut self, period_ms: u64) {
        self.node.set_scrub_period_ms(period_ms);
    }

    /// Hands the core a reply of the store, also for the other operations that the same reply answers.
    pub fn stored(&mut self, token: Token, reply: StoreReply) {
        for other in self.store.answered(token, &reply) {
            let reply = reply.clone();
            self.step(Input::Stored { token: other, reply });
        }
        self.node.stored(self.now, token, reply, &mut self.store, &mut self.out);
        self.run_effects();
    }

    /// Logs a change of the store's health, such as a full disk, and passes it to the core, which then refuses or
    /// accepts writes.
    pub fn store_health(&mut self, health: StoreHealth) {
        if health != self.health {
            notices::store_health(self.health, health);
            self.health = health;
            self.step(Input::StoreHealth(health));
        }
    }

    /// Runs due timers and flushes the burst's messages and commits. Returns the next deadline.
    pub fn end_burst(&mut self) -> Time {
        self.begin_turn();
        let waiting_since = self.burst.since().map_or(self.due, |since| since.min(self.due));
        self.node.note_delay(self.now.time.0.saturating_sub(waiting_since.0));
        self.node.end_burst(self.now, &mut self.store, &mut self.out);
        if !self.out.is_empty() {
            self.run_effects();
        }
        if self.now.time >= self.node.next_deadline() {
            self.node.tick(self.now, &mut self.store, &mut self.out);
            self.run_effects();
        }
        self.store.write_out();
        self.links.write_out();
        for (bucket, key) in self.node.take_sampled_keys() {
            self.sampled_keys.record(bucket, &key, self.now.time);
        }
        self.shared.set_peers_wall_at_start(self.node.peers_wall_at_start());
        self.due = self.node.next_deadline().max(self.now.time);
        self.due
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The store's last reported health.
    pub fn health(&self) -> StoreHealth {
        self.health
    }

    /// Client requests in flight.
    pub fn requests_in_flight(&self) -> usize {
        self.waiters.len()
    }

    /// Stops the core. Only if nothing was in flight is the clean-shutdown marker written, and returned. Without it the
    /// next start is like one after a crash.
    ///
    /// # Errors
    /// If the store fails.
    pub fn stop(&mut self) -> Result<Option<CleanMarker>, StoreError> {
        let idle = !self.node.holds_up_stop();
        let marker = if idle { self.node.clean_marker() } else { None };
        self.store.stop(marker, &self.node.checkpoint())?;
        Ok(marker)
    }

    fn step(&mut self, input: Input) {
        self.node.step(self.now, input, &mut self.out);
        self.run_effects();
    }

    fn run_effects(&mut self) {
        self.burst.record_input(self.now.time);
        loop {
            while let Some(effect) = self.out.pop() {
                match effect {
                    Effect::Store { token, op } => self.ask_store(token, op),
                    Effect::Send { to, envelope } => self.send(&to, &envelope),
                    Effect::Reply { request, outcome } => self.reply(request, outcome),
                    Effect::Reconnect { node } => self.links.renew(node),
                    Effect::Notice(notice) => self.notice(&notice),
                    Effect::Published(it) => self.pubsub.on_published(&it, self.node.ring().catalog(), self.now.wall),
                    Effect::MessagesMissed => self.pubsub.on_missed(),
                    Effect::Presence(update) => self.remote_clients.on_update(update, &self.shared),
                    Effect::Topology(topology) => self.remote_clients.on_topology(&topology, &self.shared),
                    Effect::Ring(ring) => self.on_ring(ring),
                }
            }
            if let Some((token, reply)) = self.answered_at_once.pop_front() {
                self.node.stored(self.now, token, reply, &mut self.store, &mut self.out);
            } else if let Some(unsent) = self.unsent.pop_front() {
                self.node.step(self.now, unsent, &mut self.out);
            } else {
                return;
            }
        }
    }

    fn ask_store(&mut self, token: Token, op: StoreOp) {
        let reply = self.store.gather(token, op);
        self.answered_at_once.extend(reply.map(|reply| (token, reply)));
    }

    fn on_ring(&mut self, ring: Arc<Ring>) {
        let members = ring.members().iter().map(|member| member.id);
        self.links.set_peers(members.filter(|id| *id != self.shared.id));
        self.shared.set_ring(ring);
    }

    /// Queues a message. If a peer's queue is full, whoever waits for the message is notified: the core is told that
    /// its request is unsent or its reply lost, and a node that has forwarded a command is told that the outcome is
    /// unknown. The items of a bundle that does not fit are queued or refused one by one.
    fn send(&mut self, to: &[NodeId], envelope: &Envelope) {
        for node in self.links.send_guarded(to, envelope, self.node.group().cluster()) {
            if matches!(envelope.message, Message::Bundle(_)) {
                envelope.clone().unbundle().for_each(|item| self.send(&[node], &item));
            } else if let Some(op) = waiting_for(&envelope.message) {
                let attempt = envelope.message.attempt();
                self.unsent.push_back(Input::Unanswered { node, op, attempt });
            } else if let Message::ForwardReply(reply) = &envelope.message {
                // The substitute is short, so it is accepted however long the queue is.
                let unknown = Envelope {
                    message: Message::ForwardReply(without_answer(reply.op)),
                    ..envelope.clone()
                };
                let refused = self.links.send(&[node], &unknown);
                debug_assert!(refused.is_empty(), "a short outcome is always queued");
            } else {
                let op = envelope.message.awaited_op().flatten();
                let attempt = envelope.message.attempt();
                self.unsent.extend(op.map(|op| Input::Unsent { node, op, attempt }));
            }
        }
    }

    fn reply(&mut self, request: RequestId, outcome: Outcome) {
        let Some(waiting) = self.waiters.take(request.0 as u32) else {
            tracing::error!(request = request.0, "the core answered a request that nobody waits for");
            return;
        };
        let took_us = self.now.time.0.saturating_sub(waiting.started.0);
        let own_us = if waiting.may_block { 0 } else { took_us };
        (waiting.charge).end(&waiting.subject, &outcome, own_us, &mut self.accounts);
        if waiting.may_block {
            self.shared
                .clients
                .blocked
                .fetch_sub(waiting.waiter.is_for_client().into(), Ordering::Relaxed);
        } else if !matches!(waiting.waiter, Waiter::Task(_)) {
            self.measures.answered(waiting.operation, &outcome, took_us);
            if self.slow_us > 0 && took_us >= self.slow_us {
                slow_requests::record(&self.shared, request, &waiting, took_us / 1_000, &outcome);
            }
        }
        if matches!(outcome, Outcome::Written(_)) {
            return waiting.waiter.answer(outcome);
        }
        // From here on the client accounts for the outcome's memory, so the reads' share must release it first.
        self.share.holds(self.node.read_budget_taken());
        waiting.waiter.answer(outcome);
        self.update_memory_budget();
    }

    fn notice(&mut self, notice: &Notice) {
        if let Notice::Decided { command, result, .. } = notice {
            self.decisions.on_decided(command, *result);
        }
        self.measures.noticed(notice);
        notices::log(notice, self.node.ring(), &self.shared.ring());
    }
}

/// Counts the keys that a client names, for the list of hot keys. Inspections don't count, so looking at a key does not
/// make it hot.
fn record_keys(command: &Command, hot_keys: &mut HotKeys, now: Time) {
    if matches!(command, Command::Inspect(_)) {
        return;
    }
    if let Command::Batch(batch) = command {
        for command in &batch.commands {
            record_keys(command, hot_keys, now);
        }
    } else if let Some((bucket, key)) = command.bucket().zip(command.key()) {
        hot_keys.record(bucket, key, now);
    } else if let Some((bucket, key)) = command.bucket().zip(command.first_key()) {
        hot_keys.record(bucket, &key, now);
    }
}
