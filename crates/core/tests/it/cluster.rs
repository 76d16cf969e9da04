//! The test cluster: whole nodes on a network without delay or loss, with disks that keep everything.
//!
//! Unless a test says otherwise, the nodes are of this release, and take the server's fast paths for cached records.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::BytesMut;
use torc_core::base::features;
use torc_core::base::id::{BucketId, NodeId, Place, RequestId, Token};
use torc_core::base::time::{Now, Time, Wall};
use torc_core::cluster::ring::placement_hash;
use torc_core::cluster::routing::Routing;
use torc_core::cluster::{self, Member, Snapshot};
use torc_core::model::bucket::Bucket;
use torc_core::model::causality::ClientContext;
use torc_core::model::command::{Command, Options, Request};
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::{Found, Outcome};
use torc_core::model::storage::{BootState, LogChange, ReplicaState, StoreOp};
use torc_core::node::Node;
use torc_core::protocol::anti_entropy::AntiEntropyMessage;
use torc_core::protocol::effect::{Effect, Input, Notice, Outbox};
use torc_core::protocol::message::{Envelope, Message};
use torc_core::protocol::tombstone_gc::GcMessage;
use torc_core::protocol::wire;
use torc_core::protocol::work::{PaceChange, Work};

pub use crate::ask::{delete, get, items, keys, put, reads_in, target};
use crate::disk::Disk;

pub const DEFAULT: BucketId = BucketId(1);
pub const REDIS: BucketId = BucketId(2);
/// Pauses background work, except for requested runs.
pub const PAUSE: PaceChange = pace(Some(true), false);
pub const RESUME: PaceChange = pace(Some(false), false);
/// Start a run of background work.
pub const RUN: PaceChange = pace(None, true);

const fn pace(paused: Option<bool>, run_now: bool) -> PaceChange {
    PaceChange {
        paused,
        bytes_per_second: None,
        run_now,
    }
}

pub struct Cluster {
    pub nodes: BTreeMap<NodeId, Node>,
    pub disks: BTreeMap<NodeId, Disk>,
    pub names: Vec<NodeId>,
    pub down: Vec<NodeId>,
    /// Nodes may use what their disks hold without asking, as they use a store's cache.
    pub has_caches: bool,
    /// How many commits of records the disks have been asked for.
    pub commits: usize,
    /// How many messages the nodes have sent and their bytes, if they are counted.
    pub traffic: Option<(usize, usize)>,
    /// Every message arrives twice.
    pub repeats: bool,
    /// An answer arrives 20 ms after what it answers, and not at once.
    pub is_slow: bool,
    /// What these answer to reads and writes is lost, though they are connected and live.
    pub silent: Vec<NodeId>,
    /// The stores of these take nothing.
    pub failing: Vec<NodeId>,
    /// The disks of these answer nothing but for the cluster group until they are woken.
    pub asleep: Vec<NodeId>,
    /// The disks of these load no single record until they are woken. All else they do.
    pub slow_to_load: Vec<NodeId>,
    /// Their disks begin clients' scans only when they wake.
    pub slow_to_scan: Vec<NodeId>,
    /// The disks of these write only when they are told to sync.
    pub stalled: Vec<NodeId>,
    /// What they were asked.
    pub unanswered: Vec<(NodeId, Token, StoreOp)>,
    /// These are not told that contexts may be folded.
    pub misses_folds: Vec<NodeId>,
    pub now: Now,
    /// By how many milliseconds the wall clocks of these are ahead of `now`.
    pub clocks_off: BTreeMap<NodeId, i64>,
    next_request: u64,
    outcomes: BTreeMap<RequestId, Outcome>,
    /// Messages in flight: sender, receiver, envelope.
    pub wire: VecDeque<(NodeId, NodeId, Box<Envelope>)>,
    /// How often one replica listed its records to another, and how many.
    pub listings: usize,
    pub named: usize,
    /// How many pages the stores have hashed.
    pub hashed_pages: usize,
    /// Anti-entropy messages are lost.
    pub loses_comparisons: bool,
    /// The anti-entropy requests of these are lost.
    pub unheard: Vec<NodeId>,
    /// These hear nothing from the cluster group.
    pub uninformed: Vec<NodeId>,
    /// What the nodes have told their operator.
    pub notices: Vec<(NodeId, Notice)>,
}

impl Cluster {
    pub fn new(count: usize) -> Self {
        Self::with_partitions(count, 16)
    }

    pub fn with_partitions(count: usize, partitions: u32) -> Self {
        Self::with_buckets(count, partitions, Bucket::initial())
    }

    pub fn with_buckets(count: usize, partitions: u32, buckets: Vec<Bucket>) -> Self {
        Self::over_data_centres(&[count], partitions, buckets)
    }

    /// Nodes in data centres of these sizes: the first ones in the first.
    pub fn over_data_centres(sizes: &[usize], partitions: u32, buckets: Vec<Bucket>) -> Self {
        let places = sizes.iter().enumerate();
        let dcs = places.flat_map(|(dc, &size)| std::iter::repeat_n(dc + 1, size));
        let members = (1..).zip(dcs).map(|(i, dc)| Member {
            dc: format!("dc{dc}").into(),
            features: features::ALL,
            ..Member::named(&format!("n{i}"))
        });
        let snapshot = Snapshot::founding(
            cluster::Cluster::found(1, partitions, members.collect(), buckets),
            NodeId(1),
            1,
        );
        let names: Vec<NodeId> = snapshot.cluster.members().map(|(id, _)| id).collect();
        let now = Now {
            time: Time(1_000_000),
            wall: Wall(1_700_000_000_000),
        };
        let mut cluster = Self {
            nodes: BTreeMap::new(),
            disks: BTreeMap::new(),
            names: names.clone(),
            down: Vec::new(),
            has_caches: true,
            commits: 0,
            traffic: None,
            repeats: false,
            is_slow: false,
            silent: Vec::new(),
            failing: Vec::new(),
            asleep: Vec::new(),
            slow_to_load: Vec::new(),
            slow_to_scan: Vec::new(),
            stalled: Vec::new(),
            unanswered: Vec::new(),
            misses_folds: Vec::new(),
            now,
            clocks_off: BTreeMap::new(),
            next_request: 0,
            outcomes: BTreeMap::new(),
            wire: VecDeque::new(),
            listings: 0,
            named: 0,
            hashed_pages: 0,
            loses_comparisons: false,
            unheard: Vec::new(),
            uninformed: Vec::new(),
            notices: Vec::new(),
        };
        for &id in &names {
            let log = if id == names[0] {
                snapshot.log_of_founder()
            } else {
                snapshot.log_of(id, 1)
            };
            cluster.start(id, &log);
        }
        for &a in &names {
            for &b in &names {
                if a != b {
                    cluster.step(a, Input::Peer { node: b, up: true });
                }
            }
        }
        cluster.run_for_ms(2_000);
        cluster
    }

    pub fn run_for_ms(&mut self, ms: u64) {
        self.run_in_steps(20, ms);
    }

    /// A message takes a step.
    pub fn run_in_steps(&mut self, step_ms: u64, ms: u64) {
        let end = self.now.time.plus_ms(ms);
        while self.now.time < end {
            self.now.time = self.now.time.plus_ms(step_ms);
            self.now.wall.0 += step_ms;
            for id in self.names.clone() {
                if !self.down.contains(&id) && self.nodes[&id].next_deadline() <= self.now.time {
                    self.step(id, Input::Tick);
                }
            }
            self.deliver();
        }
    }

    /// Pauses all nodes for so long: nothing is heard or done meanwhile.
    pub fn stand_still_for_ms(&mut self, ms: u64) {
        self.now.time = self.now.time.plus_ms(ms);
        self.now.wall.0 += ms;
    }

    /// Takes the messages for a node off the wire, to be delivered later.
    pub fn hold_back(&mut self, to: NodeId) -> Vec<(NodeId, NodeId, Box<Envelope>)> {
        let (held, rest) = std::mem::take(&mut self.wire)
            .into_iter()
            .partition::<Vec<_>, _>(|message| message.1 == to);
        self.wire = rest.into();
        held
    }

    /// An operator changes the settings of a kind of background work.
    pub fn control(&mut self, node: NodeId, work: Work, change: PaceChange) {
        self.step(node, Input::Control { work, change });
    }

    /// At most a minute.
    pub fn run_until(&mut self, holds: impl Fn(&Self) -> bool) {
        let give_up = self.now.time.plus_ms(60_000);
        while !holds(self) {
            assert!(self.now.time < give_up, "not within a minute");
            self.run_for_ms(20);
        }
    }

    /// The replicas of a key, in order, and its fallbacks.
    pub fn preference_list(&self, bucket: BucketId, key: &str) -> (Vec<NodeId>, Vec<NodeId>) {
        let bucket = self.ring().catalog().bucket(bucket).expect("a bucket");
        let hash = placement_hash(&bucket.name, key.as_bytes());
        let list = self
            .ring()
            .preference_list((self.ring().partitions().of_hash(hash), bucket.id));
        (
            list.replicas.iter().map(|replica| replica.node).collect(),
            list.fallbacks.to_vec(),
        )
    }

    /// The name of a key's own record.
    pub fn name(&self, bucket: BucketId, key: &str) -> RecordKey {
        let known = self.ring().catalog().bucket(bucket).expect("a bucket");
        let hash = placement_hash(&known.name, key.as_bytes());
        RecordKey::new(bucket, hash, key.as_bytes(), b"")
    }

    pub fn cut(&mut self, node: NodeId) {
        self.down.push(node);
        for other in self.names.clone() {
            if other != node {
                self.step(other, Input::Peer { node, up: false });
                self.step(node, Input::Peer { node: other, up: false });
            }
        }
    }

    /// The replica states of a disk that lacks nothing.
    pub fn all_complete(&self, node: NodeId) -> Vec<(Place, ReplicaState)> {
        let places = Routing::new(node, Arc::clone(self.ring())).own_places();
        places
            .into_iter()
            .map(|place| (place, ReplicaState::Complete))
            .collect()
    }

    /// A node starts on a new disk.
    pub fn start(&mut self, id: NodeId, log: &LogChange) {
        let mut boot = BootState {
            incarnation: 1,
            lineage: vec![99 + u64::from(id.0)],
            ..BootState::default()
        };
        boot.change_log(log);
        self.disks.insert(id, Disk::default());
        self.store(id, StoreOp::ChangeLog(Box::new(log.clone())));
        self.restart(id, boot);
    }

    /// Restarts a node that is cut off, on the records that it has. Without a log it gets the newest snapshot.
    pub fn restart(&mut self, id: NodeId, mut boot: BootState) {
        let seed = boot.lineage.iter().sum();
        if boot.logs.is_empty() {
            boot.change_log(&self.newest().snapshot().log_of(id, seed));
        }
        let mut out = Outbox::new();
        let node = Node::new(seed, boot, torc_redis::Redis::default().into(), self.now, &mut out);
        self.nodes.insert(id, node);
        self.perform(id, out);
    }

    /// One of those that are cut off is back.
    pub fn bring_back(&mut self, node: NodeId) {
        self.down.retain(|other| *other != node);
        for other in self.names.clone() {
            if other != node && !self.down.contains(&other) {
                self.step(other, Input::Peer { node, up: true });
                self.step(node, Input::Peer { node: other, up: true });
            }
        }
        self.deliver();
    }

    pub fn repair(&mut self) {
        for node in std::mem::take(&mut self.down) {
            for other in self.names.clone() {
                if other != node {
                    self.step(other, Input::Peer { node, up: true });
                    self.step(node, Input::Peer { node: other, up: true });
                }
            }
        }
        self.deliver();
    }

    pub fn ask(&mut self, node: NodeId, command: Command) -> Outcome {
        let id = self.begin(node, command);
        self.deliver();
        for _ in 0..400 {
            if let Some(outcome) = self.outcomes.remove(&id) {
                return outcome;
            }
            self.run_for_ms(20);
        }
        panic!("no outcome within eight seconds");
    }

    /// Asks without waiting for anything. A command for an available bucket has a turn to itself, so its messages are
    /// on the wire afterwards. Calls to consistent buckets gather until the next tick.
    pub fn begin(&mut self, node: NodeId, command: Command) -> RequestId {
        let ends_turn = self.has_caches && !matches!(command, Command::Call(_));
        let id = self.add_to_turn(node, command);
        if ends_turn {
            self.end_turn(node);
        }
        id
    }

    /// Asks without ending the turn.
    pub fn add_to_turn(&mut self, node: NodeId, command: Command) -> RequestId {
        self.next_request += 1;
        let id = RequestId(self.next_request);
        self.step(node, Input::Request(Box::new(Request { id, command })));
        id
    }

    /// What became of it so far.
    pub fn outcome(&mut self, id: RequestId) -> Option<Outcome> {
        self.outcomes.remove(&id)
    }

    /// True if it is answered.
    pub fn is_answered(&self, id: RequestId) -> bool {
        self.outcomes.contains_key(&id)
    }

    /// Reads that have not been delivered yet.
    pub fn reads_on_the_wire(&self) -> usize {
        let all = self.wire.iter().flat_map(|(.., envelope)| items(&envelope.message));
        all.map(reads_in).sum()
    }

    /// As [`Self::ask`], but no time passes.
    pub fn ask_within_turn(&mut self, node: NodeId, command: Command) -> Option<Outcome> {
        let id = self.begin(node, command);
        self.deliver();
        self.outcomes.remove(&id)
    }

    /// Gives a node the ticks that are due.
    pub fn end_turn(&mut self, node: NodeId) {
        for _ in 0..100 {
            if self.nodes[&node].next_deadline() <= self.now.time {
                self.step(node, Input::Tick);
            }
        }
    }

    /// Begins the commands within one turn, and ends it. Nothing is delivered.
    pub fn turn(&mut self, node: NodeId, commands: impl IntoIterator<Item = Command>) -> Vec<RequestId> {
        let ids = commands
            .into_iter()
            .map(|command| self.add_to_turn(node, command))
            .collect();
        self.end_turn(node);
        ids
    }

    /// The cluster with no record in a cache, so that no request takes a fast path.
    pub fn uncached(mut self) -> Self {
        self.has_caches = false;
        self
    }

    pub fn with_first_node(self) -> (Self, NodeId) {
        let first = self.names[0];
        (self, first)
    }

    /// True if all disks hold the same records.
    pub fn disks_agree(&self) -> bool {
        (self.disks.values()).all(|disk| disk.records == self.disks[&self.names[0]].records)
    }

    /// What a node answers without a step.
    pub fn ask_now(&mut self, node: NodeId, command: &Command) -> Option<Outcome> {
        let asked = self.nodes.get_mut(&node).expect("a node");
        asked.answer_now(self.now, command, self.disks.get_mut(&node).expect("a disk"))
    }

    /// The string that a node shows without a step.
    pub fn string_now(&mut self, node: NodeId, bucket: BucketId, key: &str) -> Option<Option<Vec<u8>>> {
        let asked = self.nodes.get_mut(&node).expect("a node");
        let options = Options::default();
        let shown = asked.string_now(
            self.now,
            bucket,
            key.as_bytes(),
            &options,
            self.disks.get_mut(&node).expect("a disk"),
        );
        shown.map(|value| value.map(<[u8]>::to_vec))
    }

    pub fn get(&mut self, node: NodeId, bucket: BucketId, key: &str) -> Found {
        match self.ask(node, get(bucket, key, Options::default())) {
            Outcome::Found(found) => *found,
            other => panic!("a get gave {other:?}"),
        }
    }

    pub fn put(
        &mut self,
        node: NodeId,
        bucket: BucketId,
        key: &str,
        value: &str,
        context: Option<ClientContext>,
    ) -> ClientContext {
        match self.ask(node, put(bucket, key, value, context, Options::default())) {
            Outcome::Written(written) => written.context,
            other => panic!("a put gave {other:?}"),
        }
    }

    pub fn step(&mut self, id: NodeId, input: Input) {
        let out = self.step_once(id, input);
        self.perform(id, out);
    }

    fn step_once(&mut self, id: NodeId, input: Input) -> Outbox {
        let mut now = self.now;
        let mut out = Outbox::new();
        let off_ms = self.clocks_off.get(&id).copied().unwrap_or(0);
        now.wall.0 = now.wall.0.saturating_add_signed(off_ms);
        // A cache would hide that the disk is slow to read.
        let has_cache = self.has_caches && !self.asleep.contains(&id) && !self.slow_to_load.contains(&id);
        let node = self.nodes.get_mut(&id).expect("a node");
        let disk = if has_cache { self.disks.get_mut(&id) } else { None };
        match (input, disk) {
            (Input::Request(request), Some(disk)) => node.request(now, *request, disk, &mut out),
            (Input::Message { from, envelope }, Some(disk)) => {
                node.message(now, from, *envelope, disk, &mut out);
                node.end_burst(now, disk, &mut out);
            }
            (Input::Stored { token, reply }, Some(disk)) => {
                node.stored(now, token, reply, disk, &mut out);
                node.end_burst(now, disk, &mut out);
            }
            (Input::Tick, Some(disk)) => node.tick(now, disk, &mut out),
            (input, _) => node.step(now, input, &mut out),
        }
        out
    }

    /// Does what a node wants done; its disk answers at once, and it goes on with the answers.
    fn perform(&mut self, id: NodeId, out: Outbox) {
        let mut answers = self.carry_out(id, out);
        while let Some(answer) = answers.pop() {
            let out = self.step_once(id, answer);
            answers.append(&mut self.carry_out(id, out));
        }
    }

    fn sleeps_over(&self, id: NodeId, op: &StoreOp) -> bool {
        let is_slow = match op {
            StoreOp::Get { .. } => self.slow_to_load.contains(&id),
            StoreOp::Scan { is_background, .. } => !is_background && self.slow_to_scan.contains(&id),
            _ => false,
        };
        let is_stalled = self.stalled.contains(&id)
            && matches!(op, StoreOp::Commit { .. } | StoreOp::Apply(_) | StoreOp::ChangeLog(_));
        is_slow || is_stalled || (self.asleep.contains(&id) && !matches!(op, StoreOp::ChangeLog(_)))
    }

    /// The answers of the disk, the first one last.
    fn carry_out(&mut self, id: NodeId, mut out: Outbox) -> Vec<Input> {
        let mut answers = Vec::new();
        while let Some(effect) = out.pop() {
            match effect {
                Effect::Send { to, envelope } => {
                    if let Some((messages, bytes)) = &mut self.traffic {
                        let mut encoded = BytesMut::new();
                        wire::encode(&envelope, &mut encoded).expect("it can be sent");
                        *messages += to.len();
                        *bytes += to.len() * encoded.len();
                    }
                    for node in to {
                        self.wire.push_back((id, node, envelope.clone()));
                    }
                }
                Effect::Store { token, op } if self.sleeps_over(id, &op) => self.unanswered.push((id, token, op)),
                Effect::Store { token, op } => answers.push(Input::Stored {
                    token,
                    reply: self.store(id, op),
                }),
                Effect::Reply { request, outcome } => {
                    assert!(
                        self.outcomes.insert(request, outcome).is_none(),
                        "a request is answered once"
                    );
                }
                Effect::Notice(notice) => self.notices.push((id, notice)),
                Effect::Ring(_)
                | Effect::Reconnect { .. }
                | Effect::Published(_)
                | Effect::MessagesMissed
                | Effect::Presence(_)
                | Effect::Topology(_) => {}
            }
        }
        answers.reverse();
        answers
    }

    pub fn deliver(&mut self) {
        let deliveries = if self.is_slow { self.wire.len() } else { usize::MAX };
        for _ in 0..deliveries {
            let Some((from, to, envelope)) = self.wire.pop_front() else {
                break;
            };
            if let Message::AntiEntropy(message) = &envelope.message {
                let is_unheard = matches!(message, AntiEntropyMessage::Digests { .. }) && self.unheard.contains(&from);
                if self.loses_comparisons || is_unheard {
                    continue;
                }
                if let AntiEntropyMessage::Keys { entries, .. } = message {
                    self.listings += 1;
                    self.named += entries.len();
                }
            }
            let is_answer = |item: &Message| {
                matches!(
                    item,
                    Message::ReadReply(_) | Message::CompareReply(_) | Message::WriteReply(_)
                )
            };
            if self.silent.contains(&from) && items(&envelope.message).iter().any(is_answer) {
                continue;
            }
            if matches!(envelope.message, Message::Raft(..) | Message::Cluster(_)) && self.uninformed.contains(&to) {
                continue;
            }
            let is_fold = matches!(envelope.message, Message::TombstoneGc(GcMessage::Fold { .. }));
            if is_fold && self.misses_folds.contains(&to) {
                continue;
            }
            if !self.down.contains(&from) && !self.down.contains(&to) {
                if self.repeats {
                    let envelope = envelope.clone();
                    self.step(to, Input::Message { from, envelope });
                }
                self.step(to, Input::Message { from, envelope });
            }
        }
    }
}
