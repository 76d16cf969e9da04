//! A fault-free cluster, with no network delay and disks that answer at once and keep everything. It serves to measure
//! the core (a node's state machine), and to test what clients can do to it without any help from faults.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use torc_core::base::features;
use torc_core::base::id::{NodeId, RequestId};
use torc_core::base::map::FastMap;
use torc_core::base::time::{Now, Time, Wall};
use torc_core::cluster::ring::Ring;
use torc_core::cluster::routing::Routing;
use torc_core::cluster::{self, Cluster, Member};
use torc_core::consistent::records;
use torc_core::model::bucket::{Bucket, Catalog};
use torc_core::model::causality::Record;
use torc_core::model::command::{Command, Request};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::{BootState, Range, ReplicaState, ScanPage, Scrubbed, StoreOp, StoreReply};
use torc_core::node::Node;
use torc_core::protocol::client_registry::Topology;
use torc_core::protocol::effect::{Effect, Input, Notice, Outbox};
use torc_core::protocol::message::Envelope;

/// The number of nodes to which clients send requests. Most clusters have no others.
pub(crate) const NODES: usize = 3;

#[derive(Debug)]
pub struct FaultFreeCluster {
    pub nodes: Vec<Node>,
    /// The buckets that every cluster has.
    pub catalog: Arc<Catalog>,
    pub ring: Arc<Ring>,
    /// The time on every node's clocks.
    pub now: Now,
    /// Calls of `Node::step`.
    pub steps: u64,
    pub steps_by_node: Vec<u64>,
    /// The answers that no client has taken yet, each with its node and its request.
    pub replies: VecDeque<(usize, RequestId, Outcome)>,
    /// What nodes told their operator.
    pub notices: VecDeque<(usize, Notice)>,
    /// What each node tells its clients, once it serves any.
    pub topologies: Vec<Arc<Topology>>,
    disks: Vec<FastMap<RecordKey, Arc<Record>>>,
    index_of: BTreeMap<NodeId, usize>,
    ids: Vec<NodeId>,
    inputs: VecDeque<(usize, Input)>,
}

impl FaultFreeCluster {
    /// A cluster of three nodes that have greeted one another.
    #[must_use]
    pub fn new(partitions: u32, seed: u64) -> Self {
        Self::of_size(NODES, partitions, seed)
    }

    /// A cluster of any size. Only those nodes are connected that requests need, since a million greetings would take
    /// minutes.
    #[must_use]
    pub fn of_size(nodes: usize, partitions: u32, seed: u64) -> Self {
        let members = (1..=nodes).map(|number| Member {
            features: features::ALL,
            ..Member::named(&format!("n{number}"))
        });
        Self::of_members(members.collect(), partitions, seed, NODES)
    }

    /// A cluster of these members, in which the first `asked` nodes are connected to all.
    pub(crate) fn of_members(members: Vec<Member>, partitions: u32, seed: u64, asked: usize) -> Self {
        let nodes = members.len();
        let cluster = Cluster::found(1, partitions, members, Bucket::initial().into_iter().collect());
        let snapshot = cluster::Snapshot::founding(cluster.clone(), NodeId(1), seed);
        let ring = Arc::new(Ring::of(Arc::new(cluster)));
        let catalog = Arc::clone(ring.catalog());
        let ids: Vec<NodeId> = ring.members().iter().map(|member| member.id).collect();
        let now = Now {
            time: Time(1_000_000),
            wall: Wall(1_800_000_000_000),
        };
        let node = |(number, &id): (usize, &NodeId)| {
            let places = Routing::new(id, Arc::clone(&ring));
            let own = places.own_places().into_iter();
            let mut boot = BootState {
                incarnation: 2,
                lineage: vec![100 + number as u64],
                replica_states: own.map(|place| (place, ReplicaState::Complete)).collect(),
                ..BootState::default()
            };
            boot.change_log(&if number == 0 {
                snapshot.log_of_founder()
            } else {
                snapshot.log_of(id, seed)
            });
            Node::new(
                seed ^ u64::from(id.0),
                boot,
                torc_redis::Redis::default().into(),
                now,
                &mut Outbox::new(),
            )
        };
        let mut cluster = Self {
            nodes: ids.iter().enumerate().map(node).collect(),
            catalog,
            ring: Arc::clone(&ring),
            now,
            steps: 0,
            steps_by_node: vec![0; nodes],
            replies: VecDeque::new(),
            notices: VecDeque::new(),
            topologies: vec![Arc::default(); nodes],
            disks: (0..nodes).map(|_| FastMap::default()).collect(),
            index_of: ids.iter().enumerate().map(|(index, &id)| (id, index)).collect(),
            ids,
            inputs: VecDeque::new(),
        };
        cluster.connect(asked);
        cluster
    }

    fn connect(&mut self, asked: usize) {
        let mut pairs = BTreeSet::new();
        for part in self.ring.cluster().parts() {
            let concerned = || part.replicas.iter().chain(&self.ids[..asked]).copied();
            pairs.extend(concerned().flat_map(|a| concerned().map(move |b| (a, b))));
        }
        for (own, node) in pairs.into_iter().filter(|(a, b)| a != b) {
            self.step(self.index_of[&own], Input::Peer { node, up: true });
        }
        self.drain();
    }

    /// Handles all inputs, and those that they cause, without letting time pass.
    pub(crate) fn drain(&mut self) {
        while let Some((node, input)) = self.inputs.pop_front() {
            self.step(node, input);
        }
    }

    /// Queues a client's request, which the node gets in the next [`Self::turn`].
    pub(crate) fn ask(&mut self, node: usize, id: RequestId, command: Command) {
        self.inputs
            .push_back((node, Input::Request(Box::new(Request { id, command }))));
    }

    /// Handles the queued inputs and the due ticks. As in one pass of the server's loop, they share one reading of the
    /// clock.
    pub fn turn(&mut self) {
        for _ in 0..self.inputs.len() {
            let Some((node, input)) = self.inputs.pop_front() else {
                break;
            };
            self.step(node, input);
        }
        for node in 0..self.nodes.len() {
            if self.nodes[node].next_deadline() <= self.now.time {
                self.step(node, Input::Tick);
            }
        }
    }

    /// Alters or drops the messages that a node has sent since the last turn.
    pub(crate) fn alter_messages(&mut self, of: usize, mut alter: impl FnMut(&Envelope) -> Option<Envelope>) {
        let speaker = self.ids[of];
        self.inputs.retain_mut(|(_, input)| match input {
            Input::Message { from, envelope } if *from == speaker => {
                let altered = alter(envelope);
                let is_heard = altered.is_some();
                altered.into_iter().for_each(|altered| **envelope = altered);
                is_heard
            }
            _ => true,
        });
    }

    /// True if nothing happens before time passes.
    #[must_use]
    pub(crate) fn is_quiet(&self) -> bool {
        self.inputs.is_empty()
    }

    pub(crate) fn step(&mut self, index: usize, input: Input) {
        self.steps += 1;
        self.steps_by_node[index] += 1;
        let mut out = Outbox::new();
        self.nodes[index].step(self.now, input, &mut out);
        self.perform(index, out);
    }

    /// All nodes tell one another where clients find them.
    pub(crate) fn serve_clients(&mut self) {
        for index in 0..self.nodes.len() {
            let mut out = Outbox::new();
            self.nodes[index].serve_clients(self.now, &format!("n{}:7000", index + 1), &mut out);
            self.perform(index, out);
        }
    }

    fn perform(&mut self, index: usize, mut out: Outbox) {
        while let Some(effect) = out.pop() {
            match effect {
                Effect::Send { to, envelope } => {
                    let from = self.ids[index];
                    let (last, others) = to.split_last().expect("a message has a receiver");
                    for node in others {
                        let envelope = envelope.clone();
                        self.inputs
                            .push_back((self.index_of[node], Input::Message { from, envelope }));
                    }
                    self.inputs
                        .push_back((self.index_of[last], Input::Message { from, envelope }));
                }
                Effect::Store { token, op } => {
                    let reply = self.store(index, op);
                    self.inputs.push_back((index, Input::Stored { token, reply }));
                }
                Effect::Reply { request, outcome } => self.replies.push_back((index, request, outcome)),
                Effect::Notice(notice) => self.notices.push_back((index, notice)),
                Effect::Topology(topology) => self.topologies[index] = topology,
                Effect::Reconnect { .. }
                | Effect::Published(_)
                | Effect::MessagesMissed
                | Effect::Presence(_)
                | Effect::Ring(_) => {}
            }
        }
    }

    fn store(&mut self, index: usize, op: StoreOp) -> StoreReply {
        let disk = &mut self.disks[index];
        match op {
            StoreOp::Get { key, .. } | StoreOp::GetOutline(key) => StoreReply::Record(disk.get(&key).cloned()),
            StoreOp::Apply(apply) => self.store(index, records::commit_of(&apply)),
            StoreOp::Commit { writes, .. } => {
                for write in writes {
                    match write.record {
                        Some(record) => disk.insert(write.key, record),
                        None => disk.remove(&write.key),
                    };
                }
                StoreReply::Done
            }
            StoreOp::PutMeta(_) | StoreOp::ChangeLog(_) => StoreReply::Done,
            StoreOp::Scan { range, records_max, .. } => StoreReply::Page(scan(disk, &range, records_max as usize)),
            StoreOp::Summarize(ask) => ask.reduce(StoreReply::Page(scan(disk, &ask.range, ask.records_max as usize))),
            StoreOp::ScanFronts(ask) => ask.reduce(StoreReply::Page(scan(disk, &ask.range, ask.records_max as usize))),
            StoreOp::HashRange(ask) => ask.reduce(StoreReply::Page(scan(disk, &ask.range, ask.records_max as usize))),
            StoreOp::ScanIntact(..) => unreachable!("no block is corrupt"),
            StoreOp::ReadLog { .. } => StoreReply::Entries(Vec::new()),
            StoreOp::Scrub { .. } => StoreReply::Scrubbed(Scrubbed::default()),
            StoreOp::Discard(_) | StoreOp::MarkLost(_) => StoreReply::Done,
        }
    }
}

/// Scans an unsorted disk. That is slow, but only Merkle trees need it, and they are seldom built or compared.
fn scan(disk: &FastMap<RecordKey, Arc<Record>>, range: &Range, records_max: usize) -> ScanPage {
    let is_within = |key: &RecordKey| {
        let name = key.as_bytes();
        key.bucket() == range.bucket && name >= &range.start[..] && range.end.as_ref().is_none_or(|end| name < &end[..])
    };
    let found = disk.iter().filter(|entry| is_within(entry.0));
    let mut records: Vec<(RecordKey, Arc<Record>)> =
        found.map(|(key, record)| (key.clone(), Arc::clone(record))).collect();
    records.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    let next = records.get(records_max).map(|entry| entry.0.to_bytes());
    records.truncate(records_max);
    ScanPage {
        records,
        next,
        ..ScanPage::default()
    }
}
