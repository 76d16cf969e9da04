//! Gossip simulation, for many nodes and long times: the state machine that runs in every node, on a network with loss,
//! delay and partitions, and nothing else. It measures how fast news spreads, how often live nodes are declared dead,
//! and what gossip costs.

pub mod rules;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use bytes::BytesMut;
use torc_core::base::id::NodeId;
use torc_core::base::time::{Hlc, Time, Wall};
use torc_core::cluster::ring::RingEpoch;
use torc_core::gossip::failure_detector::Reason;
use torc_core::gossip::liveness::Liveness;
use torc_core::gossip::member::Load;
use torc_core::gossip::message::GossipMessage;
use torc_core::gossip::{Gossip, Output};
use torc_core::protocol::message::{Envelope, Message};
use torc_core::protocol::wire::encode_frame;

use crate::rng::Rng;

/// One message of so many is encoded, to measure their size.
const MEASURED_ONE_OF: u64 = 16;

/// What the network does to every message.
#[derive(Clone, Copy, Debug)]
pub struct LinkQuality {
    /// How many messages of a thousand are lost.
    pub loss_per_mille: u64,
    /// The shortest and the longest delay, in microseconds.
    pub delay_us: (u64, u64),
}

impl LinkQuality {
    /// Nothing is lost.
    pub const LOSSLESS: Self = Self {
        loss_per_mille: 0,
        delay_us: (200, 20_000),
    };
    /// A fifth is lost.
    pub const LOSSY: Self = Self {
        loss_per_mille: 200,
        delay_us: (200, 20_000),
    };
}

/// A change of what one node believes of another.
#[derive(Clone, Copy, Debug)]
pub struct BeliefChange {
    /// When, in microseconds.
    pub at_us: u64,
    /// The node whose belief has changed.
    pub at: usize,
    /// The node that the belief is about.
    pub of: usize,
    /// The belief before.
    pub from: Liveness,
    /// The belief now.
    pub to: Liveness,
    pub reason: Reason,
}

#[derive(Debug)]
struct Host {
    gossip: Option<Gossip>,
    boot: u64,
    /// The node is paused until this time, and its messages wait.
    paused_until_us: u64,
    waiting: Vec<(NodeId, GossipMessage)>,
}

#[derive(Debug, PartialEq, Eq)]
enum Event {
    Tick(usize, u64),
    Deliver(usize, usize, Box<GossipMessage>),
    Resume(usize),
}

#[derive(Debug)]
struct Queued {
    at_us: u64,
    order: u64,
    event: Event,
}

impl PartialEq for Queued {
    fn eq(&self, other: &Self) -> bool {
        self.order == other.order
    }
}

impl Eq for Queued {}

impl PartialOrd for Queued {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Queued {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at_us, self.order).cmp(&(other.at_us, other.order))
    }
}

#[derive(Debug)]
pub struct GossipSim {
    pub links: LinkQuality,
    /// The true time, in microseconds.
    pub now_us: u64,
    /// Everything that changed in what the nodes believe.
    pub belief_changes: Vec<BeliefChange>,
    /// Messages sent.
    pub messages: u64,
    hosts: Vec<Host>,
    /// Directed links on which everything is lost.
    cuts: BTreeSet<(usize, usize)>,
    queue: BinaryHeap<Reverse<Queued>>,
    order: u64,
    rng: Rng,
    seed: u64,
    /// How many messages were encoded, to learn their size.
    measured_messages: u64,
    measured_bytes: u64,
    index_of: BTreeMap<NodeId, usize>,
}

impl GossipSim {
    /// A cluster of `nodes` nodes that have just started, and are all connected.
    #[must_use]
    pub fn new(nodes: usize, links: LinkQuality, seed: u64) -> Self {
        let host = || Host {
            gossip: None,
            boot: 0,
            paused_until_us: 0,
            waiting: Vec::new(),
        };
        let mut sim = Self {
            links,
            now_us: 0,
            belief_changes: Vec::new(),
            messages: 0,
            hosts: (0..nodes).map(|_| host()).collect(),
            cuts: BTreeSet::new(),
            queue: BinaryHeap::new(),
            order: 0,
            rng: Rng::new(seed, 4),
            seed,
            measured_messages: 0,
            measured_bytes: 0,
            index_of: (0..nodes).map(|index| (node_of(index), index)).collect(),
        };
        for index in 0..nodes {
            sim.start(index);
        }
        sim
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty()
    }

    /// What one node believes of another.
    #[must_use]
    pub fn belief(&self, at: usize, of: usize) -> Liveness {
        let gossip = self.hosts[at].gossip.as_ref();
        gossip.map_or(Liveness::Suspect, |gossip| gossip.liveness(node_of(of)))
    }

    /// The mean length of a message's frame, in bytes.
    #[must_use]
    pub(crate) fn bytes_a_message(&self) -> f64 {
        self.measured_bytes as f64 / self.measured_messages.max(1) as f64
    }

    /// Restarts a node.
    pub fn start(&mut self, index: usize) {
        let host = &mut self.hosts[index];
        host.boot += 1;
        let seed = self.seed ^ (host.boot << 32) ^ index as u64;
        let members = (0..self.hosts.len()).map(node_of);
        let now = Time(self.now_us);
        let boot = self.hosts[index].boot;
        let mut gossip = Gossip::new(node_of(index), boot, members, seed.wrapping_mul(0x9e37_79b9), now);
        for peer in 0..self.hosts.len() {
            if peer != index && self.hosts.len() <= 100 {
                gossip.on_connection(node_of(peer), true, now);
            } else if peer != index {
                gossip.connect_quietly(node_of(peer));
            }
        }
        self.hosts[index].gossip = Some(gossip);
        self.hosts[index].waiting.clear();
        self.after(index);
        // The nodes' first ticks are spread over a second.
        let at_us = self.now_us + self.rng.below(1_000_000);
        self.schedule(at_us, Event::Tick(index, boot));
    }

    pub fn kill(&mut self, index: usize) {
        self.hosts[index].gossip = None;
    }

    pub fn pause(&mut self, index: usize, for_us: u64) {
        let until = self.now_us + for_us;
        self.hosts[index].paused_until_us = until;
        self.schedule(until, Event::Resume(index));
    }

    /// Loses everything from one node to another.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.cuts.insert((from, to));
    }

    /// Ends a cut: the link is back to the network's usual loss.
    pub fn repair(&mut self, from: usize, to: usize) {
        self.cuts.remove(&(from, to));
    }

    /// Runs the simulation for so long.
    pub fn run_for(&mut self, us: u64) {
        let until_us = self.now_us + us;
        while self.queue.peek().is_some_and(|next| next.0.at_us <= until_us) {
            let Some(Reverse(Queued { at_us, event, .. })) = self.queue.pop() else {
                break;
            };
            self.now_us = at_us;
            self.on_event(event);
        }
        self.now_us = until_us;
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Tick(index, boot) => {
                let host = &mut self.hosts[index];
                if host.boot != boot || host.gossip.is_none() {
                    return;
                }
                if host.paused_until_us > self.now_us {
                    let at_us = host.paused_until_us;
                    self.schedule(at_us, Event::Tick(index, boot));
                    return;
                }
                let now = Time(self.now_us);
                if let Some(gossip) = &mut host.gossip {
                    gossip.enter(now);
                    gossip.on_tick(Load::default(), now);
                }
                self.after(index);
                let due = self.hosts[index].gossip.as_ref().map_or(Time(0), Gossip::next_deadline);
                // A busy machine wakes a process a little late.
                let at_us = due.0.max(self.now_us) + self.rng.below(5_000);
                self.schedule(at_us, Event::Tick(index, boot));
            }
            Event::Deliver(from, to, message) => {
                if self.hosts[to].paused_until_us > self.now_us {
                    self.hosts[to].waiting.push((node_of(from), *message));
                } else {
                    self.deliver(node_of(from), to, *message);
                }
            }
            Event::Resume(index) => {
                // What piled up is read after the timers, as it may be on a real machine.
                for (from, message) in std::mem::take(&mut self.hosts[index].waiting) {
                    let at_us = self.now_us + 1_000 + self.rng.below(50_000);
                    self.schedule(at_us, Event::Deliver(self.index_of[&from], index, Box::new(message)));
                }
            }
        }
    }

    fn deliver(&mut self, from: NodeId, to: usize, message: GossipMessage) {
        let now = Time(self.now_us);
        let Some(gossip) = &mut self.hosts[to].gossip else {
            return;
        };
        gossip.enter(now);
        gossip.on_direct(from, now);
        gossip.on_message(from, message, now);
        self.after(to);
    }

    /// Does what a node's gossip asks for.
    fn after(&mut self, index: usize) {
        while let Some(output) = self.hosts[index].gossip.as_mut().and_then(Gossip::take) {
            match output {
                Output::Send { to, message } => {
                    for node in to {
                        self.send(index, self.index_of[&node], &message);
                    }
                }
                Output::Liveness { node, from, to, reason } => self.belief_changes.push(BeliefChange {
                    at_us: self.now_us,
                    at: index,
                    of: self.index_of[&node],
                    from,
                    to,
                    reason,
                }),
                // A cut here outlasts a new connection, and nothing is routed.
                Output::Reachable { .. } | Output::Reconnect { .. } => {}
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, message: &GossipMessage) {
        self.messages += 1;
        if self.messages.is_multiple_of(MEASURED_ONE_OF) {
            self.measured_messages += 1;
            self.measured_bytes += frame_bytes(message);
        }
        if self.cuts.contains(&(from, to)) || self.rng.per_mille(self.links.loss_per_mille) {
            return;
        }
        let (least, most) = self.links.delay_us;
        let at_us = self.now_us + self.rng.between(least, most);
        self.schedule(at_us, Event::Deliver(from, to, Box::new(message.clone())));
    }

    fn schedule(&mut self, at_us: u64, event: Event) {
        self.order += 1;
        let order = self.order;
        self.queue.push(Reverse(Queued { at_us, order, event }));
    }
}

/// The id of the node with this index. Ids are spread as widely as hashes of names would be.
fn node_of(index: usize) -> NodeId {
    NodeId((index as u32).wrapping_mul(0x9e37_79b9))
}

fn frame_bytes(message: &GossipMessage) -> u64 {
    let envelope = Envelope {
        epoch: RingEpoch {
            number: 1,
            hash: u64::MAX,
        },
        hlc: Hlc(u64::MAX),
        wall: Wall(1_790_000_000_000),
        session: u64::MAX,
        message: Message::Gossip(message.clone()),
    };
    let mut frame = BytesMut::new();
    encode_frame(&envelope, &mut frame).expect("small");
    frame.len() as u64
}
