//! Scenarios of what the Redis port needs from the core besides commands: the databases' own buckets, presence, and the
//! primary.

use bytes::Bytes;
use torc_core::base::features;
use torc_core::base::id::{BucketId, NodeId};
use torc_core::cluster::{self, Member};
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command, Options};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::protocol::effect::Input;
use torc_redis::{Job, RedisJob, RedisReplies, Reply};

use crate::rng::Rng;
use crate::scenarios::fixture::{Set, id};
use crate::world::lifecycle::Death;
use crate::world::presence::Table;

/// Two of the hosts are no replicas of the bucket.
const NODES: usize = 5;
const STRONG: BucketId = BucketId(1);

/// All hosts use a database at once, for the first time. Later its bucket is dropped.
pub(crate) fn a_database_is_used_and_dropped(seed: u64) {
    let mut set = Set::with_bucket(seed, NODES, Bucket::consistent(STRONG, "strong"));
    for host in 0..NODES {
        assert!(set.world.ring.catalog().named("db.5").is_none(), "not all are upgraded");
        let known = set.cluster().member(id(host)).expect("it is a member").clone();
        let (id, features) = (id(host), features::ALL);
        let member = Member { features, ..known };
        set.decide(|expected| cluster::Command::Describe { expected, id, member });
    }
    set.pass_ms(1_000);
    let bucket = set.world.ring.catalog().named("db.5").expect("all are upgraded").id;
    let requests = Vec::from_iter((0..NODES).filter_map(|host| set.world.request(host, to_count(bucket))));
    set.until(|set| requests.iter().all(|request| set.outcomes.contains_key(request)));
    let mut counts: Vec<i64> = requests
        .iter()
        .map(|request| count_in(&set.outcomes[request]))
        .collect();
    counts.sort_unstable();
    assert_eq!(counts, [1, 2, 3, 4, 5]);
    assert_eq!(set.cluster().buckets().count(), 2);

    set.decide(|_| cluster::Command::Drop(bucket));
    set.pass_ms(1_000);
    let late = set.world.request(0, to_count(bucket)).expect("the host runs");
    set.until(|set| set.outcomes.contains_key(&late));
    let outcome = &set.outcomes[&late];
    let is_gone = matches!(outcome, Outcome::Failed(failure) if failure.cause == Cause::NoSuchBucket);
    assert!(is_gone, "a dropped bucket is served under its id: {outcome:?}");
    assert_eq!(set.cluster().buckets().count(), 1);
}

/// Tables of several pages change while messages are lost, repeated and late, and while a host restarts.
pub(crate) fn presence_changes_on_a_bad_network(seed: u64) {
    let mut set = serving(seed);
    let (mut rng, mut tables) = (Rng::new(seed, 1), vec![Table::new(); NODES]);
    (set.world.network.plan.loss, set.world.network.plan.duplicates) = (150, 100);
    for round in 0..300_u64 {
        let host = rng.below(NODES as u64) as usize;
        if round == 200 {
            set.kill(host);
            set.start(host);
            set.world.serve_clients(host);
            tables[host].clear();
        }
        let change = |_| {
            let (key, is_there) = (rng.below(400).to_string(), rng.below(4) > 0);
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
        set.world.step(host, Input::Presence(changes));
        set.pass_ms(rng.below(20));
    }
    set.world.network.calm();
    set.pass_ms(20_000);
    assert_followed(&set, &tables);

    set.world.network.cut(0, 1);
    tables[0].insert("last".into(), "word".into());
    set.world
        .step(0, Input::Presence(vec![("last".into(), Some("word".into()))]));
    set.pass_ms(5);
    set.world.network.repair(0, 1);
    set.pass_ms(6_000);
    assert_followed(&set, &tables);

    set.kill(0);
    tables[0].clear();
    assert_followed(&set, &tables);
}

/// The leader is named by all. It dies, returns, and its successor withdraws.
pub(crate) fn the_primary_dies(seed: u64) {
    let mut set = serving(seed);
    let first = set.world.request(0, to_count(STRONG)).expect("the host runs");
    set.until(|set| set.outcomes.contains_key(&first));
    let dead = until_all_name_the_leader(&mut set);
    set.world.kill(dead, Death::Process, 3_600_000_000);
    let mut others = (0..NODES).filter(|host| *host != dead);
    let has_noticed = |set: &Set, host: usize| {
        let node = set.world.hosts[host].node.as_ref();
        node.is_some_and(|node| !node.is_reachable(id(dead)))
    };
    let survivor = others.next().expect("there are five");
    set.until(|set| has_noticed(set, survivor));
    set.pass_ms(150);
    let named = set.world.hosts[survivor].told.topology.primary();
    assert!(
        named.is_some_and(|named| named.id != id(dead) && named.is_ready),
        "{named:?} is named"
    );
    let next = until_all_name_the_leader(&mut set);

    set.start(dead);
    set.world.serve_clients(dead);
    assert_eq!(
        until_all_name_the_leader(&mut set),
        next,
        "clients were moved for nothing"
    );
    set.world.step(next, Input::Withdraw);
    set.pass_ms(50);
    assert!(primaries(&set).all(|named| named.is_some_and(|named| named != id(next))));
}

fn serving(seed: u64) -> Set {
    let mut set = Set::with_bucket(seed, NODES, Bucket::consistent(STRONG, "strong"));
    (0..NODES).for_each(|host| set.world.serve_clients(host));
    set.pass_ms(2_000);
    set
}

#[track_caller]
fn assert_followed(set: &Set, tables: &[Table]) {
    for (at, host) in set
        .world
        .hosts
        .iter()
        .enumerate()
        .filter(|(_, host)| host.node.is_some())
    {
        for (peer, table) in tables.iter().enumerate().filter(|(peer, _)| *peer != at) {
            let known = host.told.tables.get(&id(peer)).cloned().unwrap_or_default();
            assert!(
                known == *table,
                "host {at} has another table of host {peer} than that has"
            );
        }
    }
}

fn primaries(set: &Set) -> impl Iterator<Item = Option<NodeId>> {
    let running = set.world.hosts.iter().filter(|host| host.node.is_some());
    running.map(|host| host.told.topology.primary)
}

#[track_caller]
fn until_all_name_the_leader(set: &mut Set) -> usize {
    let leader = |set: &Set| {
        let leads = |host: &usize| {
            let copy = set.world.hosts[*host]
                .node
                .as_ref()
                .and_then(|node| node.groups().pop()?.copy);
            copy.is_some_and(|copy| copy.is_leading)
        };
        (0..NODES).find(leads)
    };
    set.until(|set| leader(set).is_some_and(|leader| primaries(set).all(|named| named == Some(id(leader)))));
    leader(set).expect("it was waited for")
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
