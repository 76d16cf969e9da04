//! The fixture of a scenario: a simulated world with one partition and one key, and no faults but those that the
//! scenario injects. Anti-entropy is paused, so it hides no bug of a move. The *voters* of the cluster group, the Raft
//! group that decides where replicas go, hold no data. So a scenario can keep any replica from hearing that group's
//! decisions.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use torc_core::base::features;
use torc_core::base::id::{BucketId, NodeId, PartitionId, RequestId};
use torc_core::base::limits::TIMEOUT_MS_MAX;
use torc_core::base::time::Wall;
use torc_core::cluster::ring::placement_hash;
use torc_core::cluster::{self, Cluster, Conditions, Copies, Part, PartId, PlacementId, RingPlan, Stage};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::{Record, Value};
use torc_core::model::command::{
    Call, Command, Get, Import, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey,
};
use torc_core::model::key::RecordKey;
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;
use torc_core::node::Node;
use torc_core::protocol::effect::Input;
use torc_core::protocol::work::Work;
use torc_redis::{RedisJob, RedisReplies, Reply};
use torc_txn::Job;

use crate::setup::Setup;
use crate::setup::kinds::RunKind;
use crate::setup::releases::ReleasePlan;
use crate::world::World;
use crate::world::clock::EPOCH_MS;
use crate::world::lifecycle::Death;
use crate::world::membership::Standing;
use crate::world::observations::Observation;

/// This many events at one simulated instant mean that a node is in an endless loop.
const EVENTS_AT_ONCE_MAX: u32 = 1_000_000;

pub(crate) const VOTERS: Range<usize> = 0..5;
/// `A` and `B` are the replicas that stay in a move, `SOURCE` is the one that leaves, and `TARGET` the one that comes.
pub(crate) const A: usize = 5;
pub(crate) const B: usize = 6;
pub(crate) const SOURCE: usize = 7;
pub(crate) const TARGET: usize = 8;
/// The one partition.
pub(crate) const PLACE: PartId = PartId {
    placement: PlacementId(1),
    partition: PartitionId(0),
};
pub(crate) const BUCKET: &str = "default";
const KEY: &[u8] = b"k";
/// Longer than any scenario, in microseconds.
pub(crate) const EVER_US: u64 = 3_600_000_000;

pub(crate) fn id(host: usize) -> NodeId {
    NodeId(host as u32 + 1)
}

pub(crate) struct Fixture {
    pub world: World,
    /// The bucket of the key.
    pub bucket: BucketId,
    /// Only replicas count for the quorums of requests.
    pub is_strict: bool,
    /// The only host whose memory is judged, if the others have larger bounds.
    pub watched: Option<usize>,
    pub outcomes: BTreeMap<RequestId, Outcome>,
}

impl Fixture {
    /// A cluster of nine nodes, of which these are the replicas. A move first copies from the first of them.
    pub(crate) fn new(seed: u64, replicas: &[usize]) -> Self {
        let mut fixture = Self::founded(seed, TARGET + 1, replicas.len() as u8);
        fixture.move_to(replicas);
        let founder = fixture.world.hosts[0].node.as_ref().expect("it runs");
        assert!(
            founder.group().voters().all(|voter| voter < id(VOTERS.end)),
            "{}",
            founder.group()
        );
        fixture
    }

    /// As [`Self::new`], with any available bucket.
    pub(crate) fn with_replicas(seed: u64, replicas: &[usize], bucket: Bucket) -> Self {
        let n = replicas.len() as u8;
        let mut fixture = Self::with_bucket(seed, TARGET + 1, Bucket { n, ..bucket });
        fixture.move_to(replicas);
        fixture
    }

    /// A cluster of `nodes` nodes and two spare hosts, with an available bucket of `n` replicas.
    pub(crate) fn founded(seed: u64, nodes: usize, n: u8) -> Self {
        let bucket = Bucket {
            n,
            ..Bucket::available(BucketId(1), BUCKET, Conflict::Siblings)
        };
        Self::with_bucket(seed, nodes, bucket)
    }

    /// As [`Self::founded`], with any bucket.
    pub(crate) fn with_bucket(seed: u64, nodes: usize, only: Bucket) -> Self {
        Self::with_partitions(seed, nodes, only, 1)
    }

    /// As [`Self::with_bucket`], with several partitions, of which [`Self::part`] is the first.
    pub(crate) fn with_partitions(seed: u64, nodes: usize, only: Bucket, partitions: u32) -> Self {
        Self::with_setup(seed, nodes, only, |setup| setup.partitions = partitions)
    }

    /// As [`Self::with_bucket`], with any change of the setup.
    pub(crate) fn with_setup(seed: u64, nodes: usize, only: Bucket, change: impl FnOnce(&mut Setup)) -> Self {
        let bucket = only.id;
        let mut setup = Setup {
            nodes,
            partitions: 1,
            buckets: vec![only],
            pauses_anti_entropy: true,
            hostile_us: EVER_US,
            releases: match seed % 5 {
                0..3 => ReleasePlan::PRESENT,
                3 => ReleasePlan::staying_at(features::PREVIOUS),
                _ => ReleasePlan::upgrading_from(features::PREVIOUS, 0),
            },
            declines_quick_paths: seed % 3 == 2,
            burst_us_max: 0,
            wide_reads_per_second: 100,
            ..Setup::draw(RunKind::RingOnly.seed(seed))
        };
        setup.ring.iter_mut().for_each(|plan| plan.spares = 2);
        setup.network.delay_us = (50, 1_000);
        setup.disk.sync_us = (50, 1_000);
        setup.disk.read_us_max = 100;
        change(&mut setup);
        let mut fixture = Self {
            world: World::new(setup, 0),
            bucket,
            is_strict: true,
            watched: None,
            outcomes: BTreeMap::new(),
        };
        // The cluster group takes its voters from the nodes that run, so the others start later.
        (VOTERS.end..nodes).for_each(|host| fixture.world.hosts[host].standing = Standing::Gone);
        fixture.pass_ms(4_000);
        (VOTERS.end..nodes).for_each(|host| fixture.world.add(host));
        fixture.pass_ms(3_000);
        // The announcements of an upgrade would make the commands of the scenario stale.
        fixture.until(|fixture| !fixture.world.is_upgrading());
        fixture
    }

    pub(crate) fn pass_ms(&mut self, ms: u64) {
        let until_us = self.world.now_us + ms * 1_000;
        let mut at_us = self.world.now_us;
        let mut events = 0;
        while self.world.advance(until_us).is_some() {
            events = if self.world.now_us == at_us { events + 1 } else { 0 };
            assert!(events < EVENTS_AT_ONCE_MAX, "a node spins, and no time passes");
            at_us = self.world.now_us;
        }
        for observation in self.world.observations.drain(..) {
            if let Observation::Replied(request, outcome) = observation {
                self.outcomes.insert(request, outcome);
            }
        }
    }

    /// What a correct wall clock will say in so many milliseconds.
    pub(crate) fn wall_after_ms(&self, ms: u64) -> Wall {
        Wall(EPOCH_MS + self.world.now_us / 1_000 + ms)
    }

    /// Lets time pass until the condition holds. Panics after 90 simulated seconds.
    #[track_caller]
    pub(crate) fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        let give_up_us = self.world.now_us + 90_000_000;
        while !holds(self) {
            assert!(
                self.world.now_us < give_up_us,
                "the scenario is stuck at {:?}",
                self.part()
            );
            self.pass_ms(1);
        }
    }

    /// Waits until these hosts know that the move is in this stage.
    #[track_caller]
    pub(crate) fn until_known(&mut self, stage: Stage, hosts: &[usize]) {
        let known = |fixture: &Self, host| Some(fixture.world.cluster_at(host)?.part(PLACE)?.change?.stage);
        self.until(|fixture| hosts.iter().all(|host| known(fixture, *host) == Some(stage)));
    }

    /// Waits until all moves are over.
    #[track_caller]
    pub(crate) fn come_to_rest(&mut self) {
        self.until(|fixture| fixture.cluster().is_at_rest());
        self.pass_ms(200);
    }

    #[track_caller]
    pub(crate) fn node(&self, host: usize) -> &Node {
        self.world.hosts[host].node.as_ref().expect("the host runs")
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        self.world.ring.cluster()
    }

    pub(crate) fn part(&self) -> &Part {
        self.world
            .ring
            .part((PLACE.partition, self.bucket))
            .expect("the bucket is there")
    }

    /// Hands the leader a command, which is made for the newest epoch. True if it changes the cluster.
    #[track_caller]
    pub(crate) fn propose(&mut self, command: impl FnOnce(u64) -> cluster::Command) -> bool {
        let leader = |fixture: &Self| {
            let mut hosts = fixture.world.hosts.iter();
            hosts.position(|host| {
                host.hears_late_us == 0 && host.node.as_ref().is_some_and(|node| node.group().is_leading())
            })
        };
        self.until(|fixture| leader(fixture).is_some());
        let host = leader(self).expect("it was waited for");
        let epoch = self.cluster().epoch();
        self.world.step(host, Input::Propose(Box::new(command(epoch))));
        self.pass_ms(30);
        self.cluster().epoch() > epoch
    }

    /// As `propose`, but panics unless the command changes the cluster.
    #[track_caller]
    pub(crate) fn decide(&mut self, command: impl FnOnce(u64) -> cluster::Command) {
        assert!(self.propose(command), "the group refuses it at {:?}", self.part());
    }

    /// Makes these hosts the partition's replicas, and waits until all moves are over.
    #[track_caller]
    pub(crate) fn move_to(&mut self, replicas: &[usize]) {
        // A primary replica that has not heard of the goal would be passed over.
        replicas
            .iter()
            .for_each(|replica| self.world.pause_work(*replica, Work::Transfers, true));
        self.decide(goal(replicas, &[]));
        replicas
            .iter()
            .for_each(|replica| self.world.pause_work(*replica, Work::Transfers, false));
        self.come_to_rest();
    }

    /// Decides the plan that a planner would make.
    pub(crate) fn replan(&mut self) {
        let goals = RingPlan::new(self.cluster(), &Conditions::default())
            .expect("there is room")
            .goals;
        self.decide(|expected| cluster::Command::Plan { expected, goals });
    }

    /// From now on exactly these hosts hear nothing of the cluster group.
    pub(crate) fn keep_news_from(&mut self, hosts: &[usize]) {
        for (at, host) in self.world.hosts.iter_mut().enumerate() {
            host.hears_late_us = if hosts.contains(&at) { EVER_US } else { 0 };
        }
    }

    /// A host dies, and its peers notice it.
    pub(crate) fn kill(&mut self, host: usize) {
        self.world.kill(host, Death::Process, EVER_US);
        self.pass_ms(2_100);
    }

    pub(crate) fn start(&mut self, host: usize) {
        self.world.add(host);
        self.pass_ms(3_000);
    }

    /// A host is lost with its disk, and is removed.
    pub(crate) fn lose(&mut self, host: usize) {
        self.world.destroy(host);
        self.decide(|_| cluster::Command::Remove(id(host)));
    }

    pub(crate) fn name(&self) -> RecordKey {
        self.name_of(KEY)
    }

    pub(crate) fn name_of(&self, key: &[u8]) -> RecordKey {
        RecordKey::new(self.bucket, placement_hash(BUCKET, key), key, b"")
    }

    /// True if the host has a record of the key, be it a value or a tombstone.
    pub(crate) fn holds(&self, host: usize) -> bool {
        self.world.current(host, &self.name()).is_some()
    }

    fn about(&self, size: QuorumSize) -> (Target, Options) {
        let bucket = self.bucket;
        let key = Bytes::from_static(KEY);
        let sort = Bytes::new();
        let options = Options {
            read: Some(size),
            write: Some(size),
            strict: self.is_strict,
            timeout_ms: Some(TIMEOUT_MS_MAX),
            ..Options::default()
        };
        (Target { bucket, key, sort }, options)
    }

    /// A put that replaces nothing; without a value, a delete of all that there is.
    pub(crate) fn to_write(&self, value: Option<&'static str>, w: QuorumSize) -> Command {
        let (target, options) = self.about(w);
        let (action, context) = match value {
            Some(value) => (
                PutAction::Value(Value::plain(value.into()), Ttl::Never),
                PutContext::Blind,
            ),
            None => (PutAction::Delete, PutContext::ReadFirst),
        };
        Command::Put(Put {
            target,
            action,
            context,
            request: None,
            options,
        })
    }

    /// As [`Self::to_write`], with any change of the put.
    pub(crate) fn to_write_with(
        &self,
        value: Option<&'static str>,
        w: QuorumSize,
        change: impl FnOnce(&mut Put),
    ) -> Command {
        let mut command = self.to_write(value, w);
        if let Command::Put(put) = &mut command {
            change(put);
        }
        command
    }

    /// An import of a value that another cluster has stamped.
    pub(crate) fn to_import(&self, value: &'static str, w: QuorumSize) -> Command {
        let mut other = Self::founded(0, 1, 1);
        other.put(0, value, w, &[]);
        let record = Record::clone(other.world.current(0, &other.name()).expect("it was put"));
        let (target, options) = self.about(w);
        let records = vec![(target, record)];
        Command::Import(Import { records, options })
    }

    pub(crate) fn to_read(&self, r: QuorumSize) -> Command {
        let (target, options) = self.about(r);
        Command::Get(Get { target, options })
    }

    /// What a host answers within 50 ms, in which all its messages to the `unreached` are lost.
    pub(crate) fn ask(&mut self, host: usize, command: Command, unreached: &[usize]) -> Option<Outcome> {
        unreached.iter().for_each(|other| self.world.network.cut(host, *other));
        let request = self.world.request(host, command).expect("the host runs");
        self.pass_ms(50);
        unreached
            .iter()
            .for_each(|other| self.world.network.repair(host, *other));
        self.outcomes.remove(&request)
    }

    /// Sends a command, and waits for its outcome.
    #[track_caller]
    pub(crate) fn outcome_of(&mut self, host: usize, command: Command) -> Outcome {
        let [outcome] = self.outcomes_of([(host, command)]);
        outcome
    }

    /// Sends commands to their hosts at the same moment, and waits for all outcomes.
    #[track_caller]
    pub(crate) fn outcomes_of<const N: usize>(&mut self, commands: [(usize, Command); N]) -> [Outcome; N] {
        let requests = commands.map(|(host, command)| self.world.request(host, command).expect("the host runs"));
        self.until(|fixture| requests.iter().all(|request| fixture.outcomes.contains_key(request)));
        requests.map(|request| self.outcomes.remove(&request).expect("it was waited for"))
    }

    /// Sends a Redis command to a consistent bucket.
    pub(crate) fn begin_call(&mut self, host: usize, bucket: BucketId, words: &[&[u8]], options: Options) -> RequestId {
        let call = Call {
            bucket,
            job: Job::of(words),
            wait_ms: 0,
            options,
        };
        self.world.request(host, Command::Call(call)).expect("the host runs")
    }

    /// Sends a Redis command to a consistent bucket, and waits for its reply; `None` if the call fails.
    #[track_caller]
    pub(crate) fn call(&mut self, host: usize, bucket: BucketId, words: &[&[u8]], options: Options) -> Option<Reply> {
        let request = self.begin_call(host, bucket, words, options);
        self.until(|fixture| fixture.outcomes.contains_key(&request));
        match &self.outcomes[&request] {
            Outcome::Replies(replies, _) => replies.decode()?.pop(),
            _ => None,
        }
    }

    #[track_caller]
    pub(crate) fn put(&mut self, host: usize, value: &'static str, w: QuorumSize, unreached: &[usize]) {
        let outcome = self.ask(host, self.to_write(Some(value), w), unreached);
        assert!(matches!(outcome, Some(Outcome::Written(_))), "{outcome:?}");
    }

    /// Updates the key, which reads one replica. Fallbacks count for `w`.
    #[track_caller]
    pub(crate) fn update(&mut self, host: usize, update: Update, w: QuorumSize) {
        let outcome = self.ask(host, self.to_update(update, w), &[]);
        assert!(matches!(outcome, Some(Outcome::Updated(..))), "{outcome:?}");
    }

    /// An update of the key that reads one replica.
    pub(crate) fn to_update(&self, update: Update, w: QuorumSize) -> Command {
        let options = Options {
            read: Some(QuorumSize::One),
            write: Some(w),
            ..Options::default()
        };
        let (target, _) = self.about(w);
        let update = UpdateKey {
            target,
            update,
            options,
        };
        Command::Update(update)
    }

    /// Reads the key, and returns its values, sorted.
    #[track_caller]
    pub(crate) fn get(&mut self, host: usize, r: QuorumSize, unreached: &[usize]) -> Vec<Bytes> {
        let outcome = self.ask(host, self.to_read(r), unreached);
        let Some(Outcome::Found(found)) = outcome else {
            panic!("a read gave {outcome:?}")
        };
        let mut values: Vec<Bytes> = found.siblings.into_iter().map(|sibling| sibling.value.data).collect();
        values.sort_unstable();
        values
    }
}

/// The command that gives the partition these replicas and fallbacks as its goal.
pub(crate) fn goal(replicas: &[usize], fallbacks: &[usize]) -> impl FnOnce(u64) -> cluster::Command {
    let [replicas, fallbacks] = [replicas, fallbacks].map(|hosts| hosts.iter().copied().map(id).collect());
    let goals = vec![(PLACE, Copies { replicas, fallbacks })];
    |expected| cluster::Command::Plan { expected, goals }
}
