//! The simulated world: hosts with a node, a disk and clocks each, and a network between them, driven by one queue of
//! events in virtual time. Everything that happens follows from the seed.
//!
//! A *step* is one input to a node's state machine, and a *boot* is one start of its process. The *driver* is the code
//! that runs clients, faults and checkers on the world.

pub(crate) mod bandwidth;
pub(crate) mod client_registry;
pub(crate) mod clock;
pub(crate) mod data_centres;
pub(crate) mod disk;
pub(crate) mod events;
mod failed_pulls;
pub(crate) mod handshakes;
pub(crate) mod host;
pub(crate) mod image;
pub(crate) mod lifecycle;
mod links;
pub(crate) mod membership;
pub(crate) mod network;
pub(crate) mod observations;
mod previous_release;
mod queue;
pub(crate) mod sending;
mod storing;
pub(crate) mod trace;
mod upgrade;

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::base::id::{NodeId, RequestId};
use torc_core::base::time::Time;
use torc_core::cluster::ring::Ring;
use torc_core::model::bucket::{Catalog, Durability, StorageClass};
use torc_core::model::causality::Record;
use torc_core::model::command::{Command, Request};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::{StoreError, StoreOp, StoreReply};
use torc_core::protocol::effect::{Effect, Input, Notice, Outbox};

use crate::coverage::{Coverage, Situation, SplitEvent};
use crate::rng::Rng;
use crate::setup::Setup;
use crate::world::events::{Alarm, Event};
use crate::world::failed_pulls::FailedPulls;
use crate::world::handshakes::Handshakes;
use crate::world::host::Host;
use crate::world::membership::{Standing, founding};
use crate::world::network::Network;
use crate::world::observations::Observation;
use crate::world::queue::{PeriodicSync, Queue};
use crate::world::trace::Trace;

#[derive(Debug)]
pub(crate) struct World {
    pub setup: Setup,
    pub hosts: Vec<Host>,
    pub network: Network,
    /// Set in runs about access. In other runs, members link without a handshake.
    pub handshakes: Option<Handshakes>,
    pub trace: Trace,
    pub coverage: Coverage,
    pub failed_pulls: FailedPulls,
    /// A leader has dropped records of a bucket's change feed for lack of space, and a checker has agreed.
    pub has_dropped_changes: bool,
    /// What the driver has to check. It takes these after each event.
    pub observations: Vec<Observation>,
    /// The setup's buckets, as they were founded. It lacks those that are created later.
    pub catalog: Arc<Catalog>,
    /// The newest ring that any node has applied.
    pub ring: Arc<Ring>,
    /// The true time, in microseconds.
    pub now_us: u64,
    index_of: BTreeMap<NodeId, usize>,
    queue: Queue,
    /// Empty between steps, and kept for its capacity.
    outbox: Outbox,
    rng: Rng,
    /// Decides which reads fail. A separate stream, so that it shifts no other draws.
    read_rng: Rng,
    next_request: u64,
    /// The number of the last connection that was opened.
    generation: u32,
    last_boot_us: Vec<u64>,
    /// A bit for each host that has taken a step since [`Self::take_stepped`] last returned it.
    stepped: u64,
    /// A disk was lost, replaced by an older copy, or had lied when the power failed.
    pub has_lost_disk: bool,
    /// The operator has founded the cluster's Raft group again, after it lost its majority.
    pub is_rescued: bool,
    /// The latest time at which a message of a consistent bucket was lost or overdue, or a node was paused.
    pub held_up_until_us: u64,
}

impl World {
    /// Builds a world whose founding members are all about to start.
    #[must_use]
    pub(crate) fn new(setup: Setup, steps_kept: usize) -> Self {
        let mut rng = Rng::new(setup.seed, 3);
        let read_rng = Rng::new(setup.seed, 16);
        let catalog = Arc::new(Catalog::new(setup.buckets.iter().cloned()));
        let snapshot = founding(&setup);
        let ring = Arc::new(Ring::of(Arc::new(snapshot.cluster.clone())));
        let mut hosts: Vec<Host> = (0..setup.hosts()).map(|_| Host::new(&setup, &mut rng)).collect();
        for (host, member) in hosts.iter_mut().zip(ring.members()) {
            host.id = member.id;
            host.standing = Standing::Wanted;
            let is_founder = member.id == NodeId(1);
            host.disk.begin_log(if is_founder {
                snapshot.log_of_founder()
            } else {
                snapshot.log_of(member.id, setup.seed)
            });
        }
        let index_of = ring.members().iter().map(|member| member.id).zip(0..).collect();
        let count = hosts.len();
        let mut world = Self {
            network: Network::new(count, setup.network.clone(), setup.seed),
            handshakes: setup.access.map(|_| Handshakes::default()),
            trace: Trace::new(count, steps_kept),
            coverage: Coverage::default(),
            failed_pulls: FailedPulls::default(),
            has_dropped_changes: false,
            setup,
            hosts,
            observations: Vec::new(),
            catalog,
            ring,
            now_us: 0,
            index_of,
            queue: Queue::default(),
            outbox: Outbox::new(),
            rng,
            read_rng,
            next_request: 0,
            generation: 0,
            stepped: 0,
            last_boot_us: vec![0; count],
            has_lost_disk: false,
            is_rescued: false,
            held_up_until_us: 0,
        };
        for index in 0..world.setup.nodes {
            let at = world.rng.between(0, 200_000);
            world.schedule(at, Event::Boot(index, 0));
        }
        if let Some(at_us) = world.setup.releases.upgrade_at_us {
            world.schedule(at_us, Event::AnnounceRelease(0));
        }
        world
    }

    /// Queues an event at a true time.
    pub(crate) fn schedule(&mut self, at_us: u64, event: Event) {
        self.queue.push(at_us, event);
    }

    /// The host of a node.
    #[must_use]
    pub(crate) fn index_of(&self, node: NodeId) -> usize {
        self.index_of[&node]
    }

    /// Lets the next event happen. Returns `None` if there is none until `until_us`, and moves the time there. An alarm
    /// is returned to the driver, and any other event gives `Some(None)`.
    pub(crate) fn advance(&mut self, until_us: u64) -> Option<Option<Alarm>> {
        while let Some(PeriodicSync { at_us, host, boot, .. }) = self.queue.pop_sync(until_us) {
            if self.is_boot(host, boot) {
                self.hosts[host].disk.sync_in_background();
                self.queue.push_sync(at_us + self.setup.disk.interval_us, host, boot);
            }
            if !self.observations.is_empty() {
                self.now_us = at_us;
                return Some(None);
            }
        }
        let Some((at_us, event)) = self.queue.pop(until_us) else {
            self.now_us = until_us;
            return None;
        };
        self.now_us = at_us;
        if let Event::Outside(alarm) = event {
            return Some(Some(alarm));
        }
        self.on_event(event);
        Some(None)
    }

    /// Notes an event for the coverage, if a Raft group is being split.
    pub(crate) fn split_meets(&mut self, event: SplitEvent) {
        if self.ring.cluster().splits().next().is_some() {
            self.coverage.met.insert(Situation::SplitMeets(event));
        }
    }

    /// Hands a client's command to a node; `None` if nobody listens there.
    pub(crate) fn request(&mut self, host: usize, command: Command) -> Option<RequestId> {
        if self.hosts[host].node.is_none() || self.hosts[host].is_closed {
            return None;
        }
        self.next_request += 1;
        let id = RequestId(self.next_request);
        self.hosts[host].requests.insert(id);
        if !self.answer_now(host, id, &command) {
            self.step(host, Input::Request(Box::new(Request { id, command })));
        }
        Some(id)
    }

    /// Answers a read without a step if the node can, as the server does. True if it was answered.
    fn answer_now(&mut self, host: usize, request: RequestId, command: &Command) -> bool {
        let now = self.hosts[host].clock.now(self.now_us);
        let Host {
            node: Some(node),
            disk,
            is_paused: false,
            ..
        } = &mut self.hosts[host]
        else {
            return false;
        };
        let Some(outcome) = node.answer_now(now, command, disk) else {
            return false;
        };
        // Redis's GET takes a shorter way. It must show what the checkers are about to see.
        if let (Command::Get(get), Outcome::Found(found)) = (command, &outcome)
            && get.target.sort.is_empty()
            && let Some(shown) = node.string_now(now, get.target.bucket, &get.target.key, &get.options, disk)
        {
            let values = Vec::from_iter(found.siblings.iter().map(|sibling| &sibling.value.data[..]));
            assert!(
                values == shown.as_slice() && !found.is_hash,
                "{shown:?} is shown for {found:?}"
            );
        }
        let mut out = Outbox::new();
        out.push(Effect::Reply { request, outcome });
        self.perform(host, out);
        true
    }

    /// What a host would read of a record, whether it is durable or not.
    #[must_use]
    pub(crate) fn current(&self, host: usize, key: &RecordKey) -> Option<&Arc<Record>> {
        self.hosts[host].disk.current(key, self.class_of(key))
    }

    /// The record that others believe a host to hold, going by its answers: what it has called durable, or in buffered
    /// and memory buckets what it has applied. `None` for a removed host, on which nobody counts.
    #[must_use]
    pub(crate) fn believed(&self, host: usize, key: &RecordKey) -> Option<&Arc<Record>> {
        if self.is_removed(host) {
            None
        } else {
            self.vouched_for(host, key)
        }
    }

    /// As [`Self::believed`], but also for a removed host.
    #[must_use]
    pub(crate) fn vouched_for(&self, host: usize, key: &RecordKey) -> Option<&Arc<Record>> {
        let disk = &self.hosts[host].disk;
        let bucket = self.catalog.bucket(key.bucket());
        let is_synced = bucket
            .is_some_and(|bucket| bucket.durability == Durability::Synced && bucket.storage == StorageClass::Disk);
        if is_synced {
            disk.believed(key)
        } else {
            disk.current(key, self.class_of(key))
        }
    }

    /// A host's hints of a record (copies kept for other replicas) that are believed to be durable. A removed host has
    /// none.
    pub(crate) fn kept<'a>(&'a self, host: usize, key: &'a RecordKey) -> impl Iterator<Item = &'a Record> {
        let records = self.kept_for(host, key).map(|(_, record)| record);
        records.filter(move |_| !self.is_removed(host))
    }

    /// As [`Self::kept`], but also for a removed host, and with the host of the replica that each hint is for.
    pub(crate) fn kept_for<'a>(&'a self, host: usize, key: &'a RecordKey) -> impl Iterator<Item = (usize, &'a Record)> {
        let hints = self.hosts[host].disk.believed_hints();
        let of_key = hints.iter().filter(move |hint| hint.0.1 == *key);
        of_key.map(|hint| (self.index_of(hint.0.0), &**hint.1))
    }

    /// True if a host is a replica of a record, or is joining or leaving its replicas.
    #[must_use]
    pub(crate) fn takes_writes(&self, host: usize, key: &RecordKey) -> bool {
        self.ring
            .is_replica(self.hosts[host].id, self.ring.partitions().place_of(key))
    }

    /// Whether a record's bucket is on disk or in memory.
    #[must_use]
    pub(crate) fn class_of(&self, key: &RecordKey) -> StorageClass {
        let bucket = self.catalog.bucket(key.bucket());
        bucket.map_or(StorageClass::Disk, |bucket| bucket.storage)
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Deliver(to, from, parcel) => {
                if self.hosts[to].node.is_some() {
                    let envelope = parcel.open();
                    self.step(to, Input::Message { from, envelope });
                }
            }
            Event::DeliverOnLink(to, boot, from, parcel) => {
                if self.is_boot(to, boot) {
                    self.on_event(Event::Deliver(to, from, parcel));
                }
            }
            Event::Arriving(to, from) => self.step(to, Input::Arriving { from }),
            Event::Tick(host, boot) => {
                if self.is_boot(host, boot) && self.hosts[host].tick_at_us <= self.now_us {
                    self.hosts[host].tick_at_us = u64::MAX;
                    self.step(host, Input::Tick);
                }
            }
            Event::Read { host, boot, token, op } => {
                if self.is_boot(host, boot) {
                    let reply = match &op {
                        _ if self.is_read_lost(host, &op) => StoreReply::Failed(StoreError::Unreadable),
                        StoreOp::Discard(corrupt) => self.discard(host, corrupt),
                        StoreOp::Get { .. }
                        | StoreOp::Scan { .. }
                        | StoreOp::Summarize(_)
                        | StoreOp::HashRange(_)
                        | StoreOp::GetOutline(_)
                        | StoreOp::ScanFronts(_)
                        | StoreOp::ScanIntact(..)
                        | StoreOp::ReadLog { .. }
                        | StoreOp::Scrub { .. }
                        | StoreOp::Commit { .. }
                        | StoreOp::Apply(_)
                        | StoreOp::MarkLost(_)
                        | StoreOp::PutMeta(_)
                        | StoreOp::ChangeLog(_) => self.hosts[host].disk.read(&op),
                    };
                    self.step(host, Input::Stored { token, reply });
                }
            }
            Event::Commit(host, boot) => self.commit(host, boot),
            Event::Synced(host, boot) => {
                if self.is_running(host, boot) {
                    let (answers, has_more) = self.hosts[host].disk.finish_sync();
                    if has_more {
                        self.schedule_next_batch(host, boot);
                    }
                    self.answer(host, answers);
                }
            }
            Event::Link(news) => self.on_link(news),
            Event::AnnounceRelease(host) => self.announce_release(host),
            Event::Dismissed(host) => self.destroy(host),
            Event::Boot(host, boot) => {
                if self.is_boot(host, boot) {
                    self.boot(host);
                }
            }
            Event::Resume(host, boot) => {
                if self.is_boot(host, boot) {
                    self.resume(host);
                }
            }
            Event::Drain { host, boot, polls } => self.drain(host, boot, polls),
            Event::Outside(_) => {}
        }
    }

    /// Returns a host that has taken a step since this last returned it.
    pub(crate) fn take_stepped(&mut self) -> Option<usize> {
        let host = self.stepped.checked_ilog2()?;
        self.stepped ^= 1 << host;
        Some(host as usize)
    }

    /// True if a host has not restarted since this boot.
    fn is_boot(&self, host: usize, boot: u32) -> bool {
        self.hosts[host].boot == boot
    }

    /// True if the process of this boot has not ended. Its writes and syncs end with it.
    fn is_running(&self, host: usize, boot: u32) -> bool {
        self.is_boot(host, boot) && self.hosts[host].node.is_some()
    }

    /// Hands an input to a host's node. A paused node gets it when it resumes.
    pub(crate) fn step(&mut self, host: usize, input: Input) {
        if self.hosts[host].is_paused {
            self.hosts[host].inbox.push_back(input);
            return;
        }
        self.hosts[host].has_heard_peer |= matches!(input, Input::Message { .. });
        if let Some(inputs) = &mut self.hosts[host].recorded_inputs {
            inputs.push(input.clone());
        }
        let now = self.hosts[host].clock.now(self.now_us);
        let Host {
            node: Some(node), disk, ..
        } = &mut self.hosts[host]
        else {
            return;
        };
        self.stepped |= 1 << host;
        self.trace.input(self.now_us, host, &input);
        self.failed_pulls.on_input(&input, host, self.now_us);
        if self.setup.kind.is_split() {
            self.coverage.on_input(&input, self.ring.cluster());
        }
        let mut out = std::mem::take(&mut self.outbox);
        let ends_burst = self.setup.burst_us_max == 0 && matches!(input, Input::Message { .. } | Input::Stored { .. });
        match input {
            // As in the server, these inputs may read the store's cache directly.
            Input::Request(request) => node.request(now, *request, disk, &mut out),
            Input::Message { from, envelope } => node.message(now, from, *envelope, disk, &mut out),
            Input::Stored { token, reply } => node.stored(now, token, reply, disk, &mut out),
            Input::Tick => node.tick(now, disk, &mut out),
            input => node.step(now, input, &mut out),
        }
        if ends_burst {
            node.end_burst(now, disk, &mut out);
        }
        let deadline = node.next_deadline();
        self.follow(host);
        self.perform(host, out);
        self.schedule_tick(host, deadline);
    }

    fn schedule_tick(&mut self, host: usize, deadline: Time) {
        let Host {
            clock,
            tick_at_us,
            boot,
            ..
        } = &mut self.hosts[host];
        if deadline == Time::NEVER {
            return;
        }
        let at = clock.true_us(deadline).max(self.now_us);
        if at < *tick_at_us {
            *tick_at_us = at;
            let boot = *boot;
            let late_us = match (&self.setup.group, self.setup.burst_us_max) {
                (Some(plan), _) => self.rng.below(plan.turn_us_max),
                (None, 0) => 0,
                (None, burst_us_max) => self.rng.below(burst_us_max),
            };
            self.schedule(at + late_us, Event::Tick(host, boot));
        }
    }

    fn perform(&mut self, host: usize, mut out: Outbox) {
        while let Some(effect) = out.pop() {
            self.trace.effect(self.now_us, host, &effect);
            match effect {
                Effect::Send { to, envelope } => self.send(host, &to, envelope),
                Effect::Store { token, op } => self.store(host, token, op),
                Effect::Reply { request, outcome } => {
                    assert!(
                        self.hosts[host].requests.remove(&request),
                        "a request is answered once, by the node that got it"
                    );
                    self.observations.push(Observation::Replied(request, outcome));
                }
                Effect::Published(it) => self.hosts[host].client_facts.on_published(it.message),
                Effect::MessagesMissed => self.hosts[host].client_facts.has_missed = true,
                Effect::Presence(update) => self.hosts[host].client_facts.on_update(update),
                Effect::Topology(topology) => self.hosts[host].client_facts.topology = topology,
                Effect::Reconnect { node } => {
                    let peer = self.index_of(node);
                    self.disconnect(host, peer);
                    self.connect(host, peer);
                }
                Effect::Notice(notice) => {
                    if let Notice::Decided { command, result, .. } = &notice {
                        self.hosts[host].verdicts.push(((**command).clone(), *result));
                    }
                    self.observations.push(Observation::Noticed(host, notice));
                }
                Effect::Ring(ring) => self.on_ring(host, &ring),
            }
        }
        self.outbox = out;
    }
}
