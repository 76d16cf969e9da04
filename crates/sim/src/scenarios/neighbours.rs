//! Scenarios in which buckets and tables share a cluster: one of them is heavy, or meets its quota.

use bytes::Bytes;
use torc_core::base::id::{BucketId, GroupId, RequestId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{
    Call, Clear, Command, Get, Options, Put, PutAction, PutContext, Target, Ttl, UpdateKey,
};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_core::site::admission::AdmissionLimits;
use torc_redis::{JobBuilder, Reply};
use torc_txn::TableUse;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;
use crate::world::disk::SyncMode;
use crate::world::observations::Observation;

const HEAVY: BucketId = BucketId(1);
const LIGHT: BucketId = BucketId(2);
const NODES: usize = 5;
const VALUE_BYTES: usize = 1_000;

fn cluster_with(seed: u64, heavy: Bucket, partitions: u32) -> Fixture {
    Fixture::with_setup(seed, NODES, heavy, |setup| {
        setup.releases = ReleasePlan::PRESENT;
        setup.partitions = partitions;
        setup.buckets.push(Bucket::available(LIGHT, "light", Conflict::Lww));
    })
}

/// A cluster whose heavy bucket is consistent, and the host that leads it.
fn with_leader(seed: u64) -> (Fixture, usize) {
    let mut fixture = cluster_with(seed, Bucket::consistent(HEAVY, BUCKET), 1);
    fixture.call(0, HEAVY, &[b"SET", b"k", b"v"], Options::default());
    fixture.pass_ms(2_000);
    let leads = |host: &usize| fixture.node(*host).leads(GroupId::of(HEAVY));
    let leader = (0..NODES).find(leads).expect("the group has a leader");
    (fixture, leader)
}

fn heavy_bucket() -> Bucket {
    Bucket::available(HEAVY, BUCKET, Conflict::Lww)
}

fn target(bucket: BucketId, key: usize) -> Target {
    Target {
        bucket,
        key: key.to_string().into(),
        sort: Bytes::new(),
    }
}

fn get(bucket: BucketId) -> Command {
    Command::Get(Get {
        target: target(bucket, 0),
        options: Options::default(),
    })
}

fn put(key: usize, ttl: Ttl) -> Command {
    put_of(VALUE_BYTES, key, ttl)
}

fn put_of(bytes: usize, key: usize, ttl: Ttl) -> Command {
    put_in(HEAVY, bytes, key, ttl)
}

fn put_in(bucket: BucketId, bytes: usize, key: usize, ttl: Ttl) -> Command {
    Command::Put(Put {
        target: target(bucket, key),
        action: PutAction::Value(Value::plain(vec![b'x'; bytes].into()), ttl),
        context: PutContext::Blind,
        request: None,
        options: Options::default(),
    })
}

fn update(update: Update) -> Command {
    Command::Update(UpdateKey {
        target: target(HEAVY, 0),
        update,
        options: Options::default(),
    })
}

fn begin(fixture: &mut Fixture, host: usize, command: Command) -> RequestId {
    fixture.world.request(host, command).expect("the host runs")
}

fn refusal(outcome: &Outcome) -> Option<&Cause> {
    let Outcome::Failed(Failure { cause, certainty }) = outcome else {
        return None;
    };
    assert_eq!(*certainty, Certainty::NotApplied);
    Some(cause)
}

/// The heavy bucket's writes wait for slow disks, and hold every slot. Reads of the other begin at once, or take turns.
pub(crate) fn a_bucket_floods_a_node(seed: u64) {
    let mut fixture = cluster_with(seed, heavy_bucket(), 4);
    let node = fixture.world.hosts[0].node.as_mut().expect("it runs");
    node.set_admission(AdmissionLimits {
        running_max: 8,
        waiting_ms_max: 1_000,
    });
    (fixture.world.hosts.iter_mut()).for_each(|host| host.disk.mode = SyncMode::Slow(200_000));
    let writes = Vec::from_iter((0..200).map(|key| begin(&mut fixture, 0, put(key, Ttl::Never))));
    let first = begin(&mut fixture, 0, get(LIGHT));
    fixture.pass_ms(50);
    assert!(fixture.outcomes.contains_key(&first), "a read has waited for a write");
    let reads = Vec::from_iter((0..10).map(|_| begin(&mut fixture, 0, get(LIGHT))));
    fixture.pass_ms(3_000);
    let is_refused = |id: &&RequestId| refusal(&fixture.outcomes[*id]).is_some();
    assert_eq!(reads.iter().filter(is_refused).count(), 0);
    assert!(
        writes.iter().filter(is_refused).count() > 100,
        "the node had room for all"
    );
}

/// Only a few long writes are under way at first, so the other bucket finds short queues. Slow disks don't keep the
/// rest from beginning, and the bucket's requests keep their order.
pub(crate) fn a_bucket_writes_long_values(seed: u64) {
    let mut fixture = cluster_with(seed, heavy_bucket(), 4);
    (fixture.world.hosts.iter_mut()).for_each(|host| host.disk.mode = SyncMode::Slow(1_000_000));
    let writes = Vec::from_iter((0..16).map(|key| begin(&mut fixture, 0, put_of(512 << 10, key, Ttl::Never))));
    let reads = [LIGHT, HEAVY].map(|bucket| begin(&mut fixture, 0, get(bucket)));
    let running = |fixture: &Fixture| fixture.node(0).admission().running;
    fixture.pass_ms(40);
    assert_eq!(running(&fixture), 4);
    assert_eq!(reads.map(|id| fixture.outcomes.contains_key(&id)), [true, false]);
    fixture.pass_ms(400);
    assert!(running(&fixture) >= writes.len(), "writes wait for slow ones");
    fixture.pass_ms(5_000);
    assert!(writes.iter().all(|id| refusal(&fixture.outcomes[id]).is_none()));
}

/// A bucket has few writes under way while another has a client, at this node or at a peer, and many once it is alone.
pub(crate) fn another_bucket_narrows_the_window(seed: u64) {
    for light_host in [0, 1] {
        let mut fixture = cluster_with(seed, heavy_bucket(), 4);
        for key in 0..20 {
            let light = put_in(LIGHT, 1, key, Ttl::Never);
            assert_eq!(refusal(&fixture.outcome_of(light_host, light)), None);
        }
        let mut begun_at_once = || {
            let writes = Vec::from_iter((0..3_000).map(|key| begin(&mut fixture, 0, put_of(1, key, Ttl::Never))));
            let running = fixture.node(0).admission().running;
            fixture.pass_ms(10_000);
            assert!(writes.iter().all(|id| refusal(&fixture.outcomes[id]).is_none()));
            running
        };
        let shared = begun_at_once();
        let alone = begun_at_once();
        assert!(shared < 500 && alone > 2_000, "{shared} and {alone} writes ran");
    }
}

/// The entries that an idle consistent bucket logs now and then leave the window of another bucket wide.
pub(crate) fn an_idle_bucket_leaves_the_window_wide(seed: u64) {
    const WRITES: usize = 500;
    let (mut fixture, leader) = with_leader(seed);
    let is_follower = |host: &usize| *host != leader && fixture.node(*host).groups()[0].copy.is_some();
    let follower = (0..NODES).find(is_follower).expect("the group has followers");
    fixture.pass_ms(6_000);
    for round in 0..16 {
        for key in 0..WRITES {
            begin(&mut fixture, follower, put_in(LIGHT, 1, key, Ttl::Never));
        }
        assert_eq!(fixture.node(follower).admission().running, WRITES, "round {round}");
        fixture.pass_ms(4_000);
    }
}

/// One table sends costly jobs, and another many cheap ones, which must not wait for a costly one each.
pub(crate) fn a_table_has_costly_jobs(seed: u64) {
    let (mut fixture, leader) = with_leader(seed);
    let mut call = |table: &str, commands: usize| {
        let mut job = JobBuilder::pipeline();
        (0..commands).for_each(|_| job.push(["GET", "k"]));
        let table = TableUse {
            name: table.into(),
            adds_data: false,
        };
        let call = Call {
            bucket: HEAVY,
            job: job.finish().using([table].into()),
            wait_ms: 0,
            options: Options::default(),
        };
        begin(&mut fixture, leader, Command::Call(call))
    };
    let costly = Vec::from_iter((0..30).map(|_| call("events", 2_000)));
    let cheap = Vec::from_iter((0..30).map(|_| call("sessions", 1)));
    let until_us = fixture.world.now_us + 1_000_000;
    while fixture.world.advance(until_us).is_some() {}
    let answered = Vec::from_iter(
        fixture
            .world
            .observations
            .iter()
            .filter_map(|observation| match observation {
                Observation::Replied(id, Outcome::Replies(..)) => Some(*id),
                _ => None,
            }),
    );
    assert_eq!(answered.len(), costly.len() + cheap.len());
    let passed = answered
        .iter()
        .rposition(|id| cheap.contains(id))
        .map(|last| last + 1 - cheap.len());
    assert!(
        passed <= Some(5),
        "the cheap jobs have waited for {passed:?} costly ones"
    );
}

/// Its writes enter the log's next entry over several turns. A leader that died in between must leave none of them.
/// The next job waits until that entry is applied.
pub(crate) fn a_large_transaction_is_one_entry(seed: u64) {
    const KEYS: usize = 10_000;
    let (mut fixture, leader) = with_leader(seed);
    let proposals = |fixture: &Fixture| fixture.node(leader).groups()[0].proposals;
    let before = proposals(&fixture);
    let [large, next] = [KEYS, 1].map(|keys| {
        let mut job = JobBuilder::transaction(&[]);
        (0..keys).for_each(|key| job.push(["SET", &key.to_string(), "v"]));
        let call = Call {
            bucket: HEAVY,
            job: job.finish(),
            wait_ms: 0,
            options: Options::default(),
        };
        begin(&mut fixture, leader, Command::Call(call))
    });
    while !fixture.outcomes.contains_key(&large) {
        assert!(proposals(&fixture) - before <= 1);
        fixture.pass_ms(1);
    }
    fixture.pass_ms(2_000);
    assert_eq!([large, next].map(|id| refusal(&fixture.outcomes[&id])), [None, None]);
    assert_eq!(proposals(&fixture) - before, 2);
    let keys = fixture.call(leader, HEAVY, &[b"DBSIZE"], Options::default());
    assert_eq!(keys, Some(Reply::Integer(KEYS as i64 + 1)));
}

/// A node alone may use the whole quota, and five nodes together no more.
pub(crate) fn all_nodes_meet_a_quota_of_requests(seed: u64) {
    let bucket = Bucket {
        requests_max: 100,
        ..heavy_bucket()
    };
    let mut fixture = cluster_with(seed, bucket, 4);
    let mut served_a_second = |hosts: usize, gap_ms: u64| {
        let mut counted = Vec::new();
        for round in 0..14_000 / gap_ms {
            let ids = Vec::from_iter((0..hosts).map(|host| begin(&mut fixture, host, get(HEAVY))));
            if round * gap_ms >= 4_000 {
                counted.extend(ids);
            }
            fixture.pass_ms(gap_ms);
        }
        assert!(refusal(&fixture.outcome_of(0, get(LIGHT))).is_none());
        fixture.pass_ms(100);
        let refusals = Vec::from_iter(counted.iter().filter_map(|id| refusal(&fixture.outcomes[id])));
        assert!(
            refusals
                .iter()
                .all(|cause| matches!(cause, Cause::TooManyRequests { limit: 100, .. }))
        );
        ((counted.len() - refusals.len()) / 10, refusals.len())
    };
    for (hosts, gap_ms) in [(1, 4), (NODES, 10)] {
        let (served, _) = served_a_second(hosts, gap_ms);
        assert!((95..=105).contains(&served), "{served} a second at {hosts} nodes");
    }
    assert_eq!(served_a_second(NODES, 55).1, 0, "below the quota");
}

/// Each node refuses, also those that have no replica of the one large hash. Every way of deleting makes room again.
pub(crate) fn a_bucket_fills_up_and_is_emptied(seed: u64) {
    let mut bucket = heavy_bucket();
    bucket.size.bytes_max = 50 * VALUE_BYTES as u64;
    let mut fixture = cluster_with(seed, bucket, 8);
    let full_nodes = |fixture: &mut Fixture| {
        fixture.pass_ms(6_000);
        let is_full = |host: &usize| {
            let outcome = fixture.outcome_of(*host, put(1_000, Ttl::AfterMs(1)));
            refusal(&outcome).is_some_and(|cause| matches!(cause, Cause::Full { .. }))
        };
        (0..NODES).filter(is_full).count()
    };
    let fields = |names: std::ops::Range<usize>| {
        let field = |name: usize| (name.to_string().into(), vec![b'x'; VALUE_BYTES].into());
        update(Update::HashSet(names.map(field).collect()))
    };
    let run = |fixture: &mut Fixture, command| assert_eq!(refusal(&fixture.outcome_of(0, command)), None);
    run(&mut fixture, fields(0..45));
    assert_eq!(full_nodes(&mut fixture), 0);
    run(&mut fixture, fields(45..55));
    assert_eq!(full_nodes(&mut fixture), NODES);
    run(&mut fixture, update(Update::Del));
    assert_eq!(full_nodes(&mut fixture), 0, "after a DEL");

    let fill = |fixture: &mut Fixture, ttl| {
        (1..60).for_each(|key| _ = begin(fixture, 0, put(key, ttl)));
        assert_eq!(full_nodes(fixture), NODES);
    };
    for _ in 0..2 {
        fill(&mut fixture, Ttl::Never);
        let options = Options::default();
        run(&mut fixture, Command::Clear(Clear { bucket: HEAVY, options }));
        assert_eq!(full_nodes(&mut fixture), 0, "after a FLUSHDB");
    }
    fill(&mut fixture, Ttl::AfterMs(8_000));
    assert_eq!(full_nodes(&mut fixture), 0, "after an expiry");
}
