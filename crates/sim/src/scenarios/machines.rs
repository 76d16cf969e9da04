//! Scenarios in which whole machines crash: three of them, with three nodes each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::limits::TIMEOUT_MS_MAX;
use torc_core::cluster::{self, Conditions, Member, PlannerTask};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize::Quorum;
use torc_redis::{RedisJob, RedisReplies, Reply};
use torc_txn::Job;

use crate::scenarios::fixture::{BUCKET, EVER_US, Fixture, id};
use crate::setup::Setup;
use crate::setup::kinds::RunKind;
use crate::setup::releases::ReleasePlan;
use crate::world::World;
use crate::world::lifecycle::Death;

const MACHINES: usize = 3;
const NODES_PER_MACHINE: usize = 3;
const HOSTS: usize = MACHINES * NODES_PER_MACHINE;
const AVAILABLE: BucketId = BucketId(1);
/// The consistent buckets. Each lies in the partition that its name selects.
const CONSISTENT: [BucketId; 4] = [BucketId(2), BucketId(3), BucketId(4), BucketId(5)];
const KEYS_PER_ROUND: i64 = 16;
const DOWN_MS: u64 = 30_000;

/// Each machine loses power in turn. The other two must keep serving all buckets, and commit changes of the cluster.
pub(crate) fn each_machine_crashes(seed: u64) {
    let mut clients = Clients::new(seed);
    (0..MACHINES).for_each(|machine| clients.outlive(machine));
}

/// The founder's machine crashes, and the others must still commit changes of the cluster. Its nodes have the lowest
/// ids, which break ties when the voters of the cluster's Raft group are chosen.
pub(crate) fn the_machine_of_the_founder_crashes(seed: u64) {
    Clients::new(seed).outlive(0);
}

/// Two machines lose power. The third has a replica and a fallback of every key, which make no quorum of two. They do
/// together with any node of another machine that is a replica or a fallback.
pub(crate) fn only_one_machine_is_left(seed: u64) {
    let mut clients = Clients::new(seed);
    clients.fixture.is_strict = false;
    let name = clients.fixture.name();
    let ring = &clients.fixture.world.ring;
    let part = ring
        .part(ring.partitions().place_of(&name))
        .expect("the bucket is there");
    let others = NODES_PER_MACHINE..HOSTS;
    let fallback = others.clone().find(|host| part.fallbacks.contains(&id(*host)));
    others.for_each(|host| clients.fixture.world.kill(host, Death::Machine, EVER_US));
    clients.fixture.pass_ms(10_000);
    let put = clients.fixture.to_write(Some("v"), Quorum);
    let outcome = clients.ask(0, put.clone());
    let is_refused = matches!(&outcome, Outcome::Failed(failure) if failure.certainty == Certainty::NotApplied);
    assert!(is_refused, "{outcome:?}");
    clients.fixture.start(fallback.expect("each machine has a fallback"));
    let outcome = clients.ask(0, put);
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
}

/// The cluster has data when it learns that other nodes share a machine than it thought. It must rearrange its replicas
/// so that it survives the crash of each of the newly named machines.
pub(crate) fn the_nodes_name_other_machines(seed: u64) {
    let mut clients = Clients::new(seed);
    clients.work(0);
    let fixture = &mut clients.fixture;
    for host in 0..HOSTS {
        let id = id(host);
        let member = Member {
            machine: Some(format!("other{}", host % MACHINES).into()),
            ..fixture.cluster().member(id).expect("a founder").clone()
        };
        fixture.propose(|expected| cluster::Command::Describe { expected, id, member });
        fixture.pass_ms(500);
    }
    let mut plans = 0;
    while !fixture.cluster().is_settled() {
        plans += 1;
        assert!(plans < 10, "the cluster does not settle");
        if let Some(command) = PlannerTask::Plan(Arc::new(fixture.cluster().clone()), Conditions::default()).work() {
            fixture.propose(|_| command);
        }
        fixture.come_to_rest();
    }
    (0..MACHINES).for_each(|machine| clients.outlive(machine));
}

struct Clients {
    fixture: Fixture,
    /// The rounds of work so far. Each has written new keys, and raised every counter by one.
    rounds: i64,
}

impl Clients {
    fn new(seed: u64) -> Self {
        let mut buckets = vec![Bucket::available(AVAILABLE, BUCKET, Conflict::Siblings)];
        buckets.extend(CONSISTENT.map(|id| Bucket::consistent(id, &format!("strong{}", id.0))));
        let mut setup = Setup {
            nodes: HOSTS,
            nodes_per_machine: NODES_PER_MACHINE,
            dcs: 1,
            partitions: 16,
            buckets,
            hostile_us: 3_600_000_000,
            releases: ReleasePlan::PRESENT,
            ..Setup::draw(RunKind::RingOnly.seed(seed))
        };
        setup.network.delay_us = (50, 1_000);
        setup.disk.sync_us = (50, 1_000);
        setup.disk.read_us_max = 100;
        let mut fixture = Fixture {
            world: World::new(setup, 0),
            bucket: AVAILABLE,
            is_strict: true,
            watched: None,
            outcomes: BTreeMap::new(),
        };
        fixture.pass_ms(7_000);
        Self { fixture, rounds: 0 }
    }

    /// A machine loses its power. The others must have all that was acknowledged, take writes, and commit changes of
    /// the cluster.
    fn outlive(&mut self, machine: usize) {
        let cluster = self.fixture.cluster();
        let machine_of = |host: usize| cluster.member(id(host)).expect("a founder").machine();
        let name = BTreeSet::from_iter((0..HOSTS).map(machine_of)).into_iter().nth(machine);
        let (struck, others): (Vec<_>, Vec<_>) = (0..HOSTS).partition(|host| Some(machine_of(*host)) == name);
        assert_eq!(struck.len(), NODES_PER_MACHINE);
        self.work(struck[0]);
        for host in struck {
            self.fixture.world.kill(host, Death::Machine, DOWN_MS * 1_000);
        }
        let back_us = self.fixture.world.now_us + DOWN_MS * 1_000;
        self.fixture.pass_ms(10_000);
        self.work(others[0]);
        let events = 1 << (machine + 2);
        self.fixture
            .decide(|expected| cluster::Command::SetEvents { expected, events });
        assert!(
            self.fixture.world.now_us < back_us,
            "the others have waited for the machine"
        );
        self.fixture.pass_ms(DOWN_MS);
    }

    /// Does one round of work at a host. Only replicas count for its quorums.
    fn work(&mut self, host: usize) {
        self.rounds += 1;
        for key in 0..self.rounds * KEYS_PER_ROUND {
            let is_new = key >= (self.rounds - 1) * KEYS_PER_ROUND;
            let mut command = if is_new {
                self.fixture.to_write(Some("v"), Quorum)
            } else {
                self.fixture.to_read(Quorum)
            };
            match &mut command {
                Command::Put(put) => put.target.key = Bytes::from(key.to_string()),
                Command::Get(get) => get.target.key = Bytes::from(key.to_string()),
                _ => unreachable!("it is a put or a get"),
            }
            let outcome = self.ask(host, command);
            assert!(
                matches!(outcome, Outcome::Written(_) | Outcome::Found(_)),
                "key {key}: {outcome:?}"
            );
        }
        for bucket in CONSISTENT {
            let call = Call {
                bucket,
                job: Job::of(&[&b"INCR"[..], b"n"]),
                wait_ms: 0,
                options: Options {
                    timeout_ms: Some(TIMEOUT_MS_MAX),
                    ..Options::default()
                },
            };
            let Outcome::Replies(replies, _) = self.ask(host, Command::Call(call)) else {
                panic!("{bucket:?} does not serve");
            };
            assert_eq!(
                replies.decode().and_then(|mut all| all.pop()),
                Some(Reply::Integer(self.rounds))
            );
        }
    }

    fn ask(&mut self, host: usize, command: Command) -> Outcome {
        let request = self.fixture.world.request(host, command).expect("the host runs");
        self.fixture.until(|fixture| fixture.outcomes.contains_key(&request));
        self.fixture.outcomes.remove(&request).expect("it was waited for")
    }
}
