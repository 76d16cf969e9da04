//! Scenarios of what the Redis port needs from the core besides commands: the bucket that each numbered database gets
//! on first use, the registry of each node's subscriptions, and the *primary*, the node to which clients are
//! directed.

use bytes::Bytes;
use torc_core::base::id::{BucketId, GroupId, NodeId};
use torc_core::cluster;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::protocol::effect::Input;
use torc_redis::{Job, RedisJob, RedisReplies, Reply};

use crate::rng::Rng;
use crate::scenarios::fixture::{Fixture, id};
use crate::world::client_registry::Table;
use crate::world::disk::SyncMode;
use crate::world::lifecycle::Death;

/// Two of the hosts are no replicas of the bucket.
pub(super) const NODES: usize = 5;
pub(super) const STRONG: BucketId = BucketId(1);

/// A cluster, and the bucket that database 5 will get.
fn with_unused_database(seed: u64) -> (Fixture, BucketId) {
    let mut fixture = Fixture::with_bucket(seed, NODES, Bucket::consistent(STRONG, "strong"));
    fixture.pass_ms(1_000);
    let bucket = fixture
        .world
        .ring
        .catalog()
        .named("db.5")
        .expect("its id is reserved")
        .id;
    (fixture, bucket)
}

/// Slow disks make the bucket's creation take longer than the founding of its Raft group waits for replicas. The group
/// must still get all three voters, and retries must not flood the cluster's log.
pub(crate) fn a_database_is_first_used_on_slow_disks(seed: u64) {
    let (mut fixture, bucket) = with_unused_database(seed);
    let entries = |fixture: &Fixture| {
        let node = fixture.world.hosts[0].node.as_ref().expect("the host runs");
        node.snapshot().start.at.index
    };
    let entries_before = entries(&fixture);
    for host in &mut fixture.world.hosts {
        host.disk.mode = SyncMode::Slow(200_000);
    }
    fixture.world.request(0, to_count(bucket)).expect("the host runs");
    let group = GroupId::of(bucket);
    fixture.until(|fixture| fixture.cluster().descriptor(group).is_some());
    let voters = fixture.cluster().descriptor(group).map(|founded| founded.voters.len());
    assert_eq!(voters, Some(3), "the group is founded without a replica");
    fixture.pass_ms(2_000);
    let added = entries(&fixture) - entries_before;
    assert!(added <= 6, "a creation and a founding took {added} entries of the log");
}

/// All hosts use a database at once, for the first time, and must share one new bucket. Once that is dropped, a request
/// with its id must fail, and must not create it again.
pub(crate) fn a_database_is_used_and_dropped(seed: u64) {
    let (mut fixture, bucket) = with_unused_database(seed);
    let requests = Vec::from_iter((0..NODES).filter_map(|host| fixture.world.request(host, to_count(bucket))));
    fixture.until(|fixture| requests.iter().all(|request| fixture.outcomes.contains_key(request)));
    let mut counts: Vec<i64> = requests
        .iter()
        .map(|request| count_in(&fixture.outcomes[request]))
        .collect();
    counts.sort_unstable();
    assert_eq!(counts, [1, 2, 3, 4, 5]);
    assert_eq!(fixture.cluster().buckets().count(), 2);

    fixture.decide(|_| cluster::Command::Drop(bucket));
    fixture.pass_ms(1_000);
    let late = fixture.world.request(0, to_count(bucket)).expect("the host runs");
    fixture.until(|fixture| fixture.outcomes.contains_key(&late));
    let outcome = &fixture.outcomes[&late];
    let is_gone = matches!(outcome, Outcome::Failed(failure) if failure.cause == Cause::NoSuchBucket);
    assert!(is_gone, "a dropped bucket is served under its id: {outcome:?}");
    assert_eq!(fixture.cluster().buckets().count(), 1);
}

/// Registries of several pages change while messages are lost, repeated and late, and while a host restarts. Every host
/// must end with an exact copy of each peer's registry, also if the very last change is lost, and must forget that of a
/// dead peer.
pub(crate) fn registry_changes_on_a_bad_network(seed: u64) {
    let mut fixture = serving(seed);
    let mut rng = Rng::new(seed, 1);
    let mut tables = vec![Table::new(); NODES];
    fixture.world.network.plan.loss = 150;
    fixture.world.network.plan.duplicates = 100;
    for round in 0..300_u64 {
        let host = rng.below(NODES as u64) as usize;
        if round == 200 {
            fixture.kill(host);
            fixture.start(host);
            fixture.world.serve_clients(host);
            tables[host].clear();
        }
        let change = |_| {
            let key = rng.below(400).to_string();
            let is_there = rng.below(4) > 0;
            (
                Bytes::from(key),
                is_there.then(|| Bytes::from(round.to_string().repeat(150))),
            )
        };
        let changes: Vec<_> = (0..10).map(change).collect();
        for (key, value) in changes.clone() {
            match value {
                Some(value) => tables[host].insert(key, value),
                None => tables[host].remove(&key),
            };
        }
        fixture.world.step(host, Input::Presence(changes));
        fixture.pass_ms(rng.below(20));
    }
    fixture.world.network.calm();
    fixture.pass_ms(20_000);
    assert_followed(&fixture, &tables);

    fixture.world.network.cut(0, 1);
    tables[0].insert("last".into(), "word".into());
    fixture
        .world
        .step(0, Input::Presence(vec![("last".into(), Some("word".into()))]));
    fixture.pass_ms(5);
    fixture.world.network.repair(0, 1);
    fixture.pass_ms(6_000);
    assert_followed(&fixture, &tables);

    fixture.kill(0);
    tables[0].clear();
    assert_followed(&fixture, &tables);
}

/// All hosts name the leader as the primary. It dies and returns, and then its successor withdraws. No host may go on
/// naming a dead or withdrawn node, and the old leader's return must not move the clients back.
pub(crate) fn the_primary_dies(seed: u64) {
    let mut fixture = serving(seed);
    let first = fixture.world.request(0, to_count(STRONG)).expect("the host runs");
    fixture.until(|fixture| fixture.outcomes.contains_key(&first));
    let dead = until_all_name_the_leader(&mut fixture);
    fixture.world.kill(dead, Death::Process, 3_600_000_000);
    let mut others = (0..NODES).filter(|host| *host != dead);
    let has_noticed = |fixture: &Fixture, host: usize| {
        let node = fixture.world.hosts[host].node.as_ref();
        node.is_some_and(|node| !node.is_reachable(id(dead)))
    };
    let survivor = others.next().expect("there are five");
    fixture.until(|fixture| has_noticed(fixture, survivor));
    fixture.pass_ms(150);
    let named = fixture.world.hosts[survivor].client_facts.topology.primary();
    assert!(
        named.is_some_and(|named| named.id != id(dead) && named.is_ready),
        "{named:?} is named"
    );
    let next = until_all_name_the_leader(&mut fixture);

    fixture.start(dead);
    fixture.world.serve_clients(dead);
    assert_eq!(
        until_all_name_the_leader(&mut fixture),
        next,
        "clients were moved for nothing"
    );
    fixture.world.step(next, Input::Withdraw);
    fixture.pass_ms(50);
    assert!(primaries(&fixture).all(|named| named.is_some_and(|named| named != id(next))));
}

pub(super) fn serving(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_bucket(seed, NODES, Bucket::consistent(STRONG, "strong"));
    (0..NODES).for_each(|host| fixture.world.serve_clients(host));
    fixture.pass_ms(2_000);
    fixture
}

#[track_caller]
fn assert_followed(fixture: &Fixture, tables: &[Table]) {
    for (at, host) in fixture
        .world
        .hosts
        .iter()
        .enumerate()
        .filter(|(_, host)| host.node.is_some())
    {
        for (peer, table) in tables.iter().enumerate().filter(|(peer, _)| *peer != at) {
            let known = host.client_facts.tables.get(&id(peer)).cloned().unwrap_or_default();
            assert!(
                known == *table,
                "host {at} has another table of host {peer} than that has"
            );
        }
    }
}

fn primaries(fixture: &Fixture) -> impl Iterator<Item = Option<NodeId>> {
    let running = fixture.world.hosts.iter().filter(|host| host.node.is_some());
    running.map(|host| host.client_facts.topology.primary)
}

#[track_caller]
pub(super) fn until_all_name_the_leader(fixture: &mut Fixture) -> usize {
    let leader = |fixture: &Fixture| {
        let leads = |host: &usize| {
            let copy = fixture.world.hosts[*host]
                .node
                .as_ref()
                .and_then(|node| node.groups().pop()?.copy);
            copy.is_some_and(|copy| copy.is_leading)
        };
        (0..NODES).find(leads)
    };
    fixture.until(|fixture| {
        leader(fixture).is_some_and(|leader| primaries(fixture).all(|named| named == Some(id(leader))))
    });
    leader(fixture).expect("it was waited for")
}

fn to_count(bucket: BucketId) -> Command {
    Command::Call(Call {
        bucket,
        job: Job::of(&[b"INCR", b"n"]),
        wait_ms: 0,
        options: Options::default(),
    })
}

#[track_caller]
fn count_in(outcome: &Outcome) -> i64 {
    if let Outcome::Replies(replies, _) = outcome
        && let Some([Reply::Integer(count)]) = replies.decode().as_deref()
    {
        return *count;
    }
    panic!("INCR gave {outcome:?}")
}
