//! Wall clock jumps: no lasting decision depends on a clock that has jumped, not even in an operation that began
//! before.

use bytes::Bytes;
use torc_core::base::id::{BucketId, ClientRequestId, NodeId, RequestId};
use torc_core::model::causality::{ClientContext, Record};
use torc_core::model::command::{Command, Import, Options, PutAction, PutContext, Ttl, UpdateKey};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::Outcome;
use torc_core::protocol::work::Work;

use crate::basics::values;
use crate::cluster::{Cluster, DEFAULT, REDIS, RUN, delete, put, target};

const HOUR_MS: i64 = 3_600_000;

/// Where a write waits when the clock jumps.
#[derive(Clone, Copy, Debug)]
enum WaitsFor {
    Disk,
    Peers,
}

/// Begins the commands at `replica`, lets its clock jump, and gives their outcomes.
fn across_a_jump(
    cluster: &mut Cluster,
    replica: NodeId,
    commands: Vec<Command>,
    waits_for: WaitsFor,
    by_ms: i64,
) -> Vec<Outcome> {
    if matches!(waits_for, WaitsFor::Disk) {
        cluster.asleep.push(replica);
    }
    let begun = commands.into_iter().map(|command| cluster.begin(replica, command));
    let asked: Vec<RequestId> = begun.collect();
    if matches!(waits_for, WaitsFor::Disk) {
        cluster.deliver();
    }
    assert!(!asked.iter().any(|id| cluster.is_answered(*id)));
    cluster.clocks_off.insert(replica, by_ms);
    cluster.wake();
    cluster.run_for_ms(100);
    let outcomes = asked.into_iter().map(|id| cluster.outcome(id));
    outcomes.map(|outcome| outcome.expect("an answer")).collect()
}

fn put_with_id(bucket: BucketId) -> Command {
    let Command::Put(mut put) = put(bucket, "k", "v", None, Options::default()) else {
        unreachable!()
    };
    put.request = ClientRequestId::parse("order-1");
    Command::Put(put)
}

fn context_of(outcome: Outcome) -> ClientContext {
    match outcome {
        Outcome::Written(written) => written.context,
        other => panic!("a put gave {other:?}"),
    }
}

/// Sets the clocks right, and writes the key at `replica`. No timestamp of the future must be left, in the record or in
/// that node's clock.
fn assert_no_timestamp_is_ahead(cluster: &mut Cluster, replica: NodeId) {
    cluster.clocks_off.clear();
    let outcome = cluster.ask(replica, put(REDIS, "k", "next", None, Options::default()));
    let ClientContext::Clock(timestamp) = context_of(outcome) else {
        unreachable!()
    };
    let ahead_ms = timestamp.wall().0.saturating_sub(cluster.now.wall.0);
    assert_eq!(ahead_ms, 0, "the next write is stamped in the future");
}

/// If the replica dated the request an hour back, another replica would take its id for expired, and stamp the repeat
/// again.
#[test]
fn a_repeat_undoes_no_delete_after_a_clock_jumped_back() {
    for waits_for in [WaitsFor::Disk, WaitsFor::Peers] {
        let mut cluster = Cluster::new(3);
        let replicas = cluster.preference_list(DEFAULT, "k").0;
        let mut first = across_a_jump(
            &mut cluster,
            replicas[0],
            vec![put_with_id(DEFAULT)],
            waits_for,
            -HOUR_MS,
        );
        let seen = PutContext::Seen(context_of(first.remove(0)));
        context_of(cluster.ask(replicas[1], delete(DEFAULT, "k", seen)));
        context_of(cluster.ask(replicas[1], put_with_id(DEFAULT)));
        assert_eq!(
            values(&cluster.get(replicas[1], DEFAULT, "k")),
            [""; 0],
            "{waits_for:?}"
        );
    }
}

#[test]
fn a_put_is_not_stamped_by_a_clock_that_jumped_ahead() {
    let plain = put(REDIS, "k", "v", None, Options::default());
    for (command, waits_for) in [(plain, WaitsFor::Disk), (put_with_id(REDIS), WaitsFor::Peers)] {
        let mut cluster = Cluster::new(3);
        let replicas = cluster.preference_list(REDIS, "k").0;
        context_of(across_a_jump(&mut cluster, replicas[0], vec![command], waits_for, HOUR_MS).remove(0));
        assert_eq!(values(&cluster.get(replicas[1], REDIS, "k")), ["v"]);
        assert_no_timestamp_is_ahead(&mut cluster, replicas[0]);
    }
}

/// The first update holds the key's lock, and the others wait for it.
#[test]
fn updates_are_not_stamped_by_a_clock_that_jumped_ahead() {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    let append = Command::Update(UpdateKey {
        target: target(REDIS, "k"),
        update: Update::Append(Bytes::from_static(b"v")),
        options: Options::default(),
    });
    for outcome in across_a_jump(&mut cluster, replicas[0], vec![append; 3], WaitsFor::Peers, HOUR_MS) {
        assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
    }
    assert_eq!(values(&cluster.get(replicas[1], REDIS, "k")), ["vvv"]);
    assert_no_timestamp_is_ahead(&mut cluster, replicas[0]);
}

fn put_for_ten_minutes() -> Command {
    let Command::Put(mut put) = put(REDIS, "k", "v", None, Options::default()) else {
        unreachable!()
    };
    let PutAction::Value(_, ttl) = &mut put.action else {
        unreachable!()
    };
    *ttl = Ttl::AfterMs(600_000);
    Command::Put(put)
}

/// If the node let another one stamp but counted the TTL from its own clock, the value would have expired when it is
/// acknowledged.
#[test]
fn a_time_to_live_is_counted_from_the_peers_time_at_a_node_whose_clock_is_off() {
    for by_ms in [-HOUR_MS, HOUR_MS] {
        let mut cluster = Cluster::new(3);
        let [off, healthy, _] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
        cluster.clocks_off.insert(off, by_ms);
        let end = cluster.now.wall.0 + 600_000;
        context_of(cluster.ask(off, put_for_ten_minutes()));
        let found = cluster.get(healthy, REDIS, "k");
        let ends = Vec::from_iter(found.siblings.iter().map(|sibling| sibling.expires_at.map(|at| at.0)));
        assert_eq!(ends, [Some(end)], "off by {by_ms}");
    }
}

/// It must not forget its peers' clocks after 40 s, and trust its own again.
#[test]
fn a_node_that_hears_nobody_remembers_that_its_clock_is_off() {
    let mut cluster = Cluster::new(3);
    let [off, one, other] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.clocks_off.insert(off, HOUR_MS);
    cluster.run_for_ms(1_000);
    cluster.cut(one);
    cluster.cut(other);
    cluster.run_for_ms(120_000);
    assert!(!cluster.nodes[&off].is_clock_healthy());
    cluster.clocks_off.clear();
    cluster.run_for_ms(1_000);
    assert!(cluster.nodes[&off].is_clock_healthy(), "it was set right");
}

/// Half against half proves nothing. Those that are left must not refuse writes for as long as the others are away.
#[test]
fn half_of_the_nodes_trust_their_clocks_again_when_the_slow_half_is_gone() {
    for half in [1, 2] {
        let mut cluster = Cluster::new(2 * half);
        let slow = cluster.names[..half].to_vec();
        let healthy = cluster.names[half];
        cluster.clocks_off.extend(slow.iter().map(|node| (*node, -HOUR_MS)));
        cluster.run_for_ms(60_000);
        assert!(!cluster.nodes[&healthy].is_clock_healthy());
        slow.into_iter().for_each(|node| cluster.cut(node));
        cluster.run_for_ms(60_000);
        assert!(cluster.nodes[&healthy].is_clock_healthy(), "{half} against {half}");
    }
}

/// The slower clock wins a tie. TTLs counted from it would have ended once it is set right.
#[test]
fn a_time_to_live_is_counted_from_the_later_of_two_clocks() {
    for at in 0..2 {
        let mut cluster = Cluster::new(2);
        let slow = cluster.names[0];
        let asked = cluster.names[at];
        cluster.clocks_off.insert(slow, -HOUR_MS);
        cluster.run_for_ms(60_000);
        context_of(cluster.ask(asked, put_for_ten_minutes()));
        cluster.clocks_off.clear();
        cluster.run_for_ms(1_000);
        assert_eq!(values(&cluster.get(asked, REDIS, "k")), ["v"], "asked at {asked:?}");
    }
}

/// Nobody is left to break the tie, or a second clock confirms the first.
#[test]
fn request_ids_are_taken_beside_a_fast_clock_that_absent_members_cannot_confirm() {
    for (nodes, absent) in [(2, 0), (4, 0), (3, 0), (7, 4)] {
        let mut cluster = Cluster::new(nodes);
        let replicas = cluster.preference_list(DEFAULT, "k").0;
        let others = Vec::from_iter(cluster.names.iter().copied().filter(|node| !replicas.contains(node)));
        others[..absent].iter().for_each(|node| cluster.cut(*node));
        cluster.run_for_ms(60_000);
        cluster.clocks_off.insert(replicas[1], HOUR_MS);
        cluster.run_for_ms(5_000);
        let outcome = cluster.ask(replicas[0], put_with_id(DEFAULT));
        assert!(matches!(outcome, Outcome::Written(_)), "{nodes} nodes: {outcome:?}");
    }
}

/// The slow clocks win the tie, and the node that is away will outvote them.
#[test]
fn two_slow_clocks_of_five_date_no_request_id_while_a_node_is_away() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(DEFAULT, "k");
    cluster.cut(others[0]);
    cluster.run_for_ms(60_000);
    cluster
        .clocks_off
        .extend([(replicas[0], -HOUR_MS), (replicas[1], -HOUR_MS)]);
    cluster.run_for_ms(5_000);
    assert_is_refused_for_its_clock(&mut cluster, replicas[0]);
}

/// The node that is away had an even slower clock, which makes this one the median.
#[test]
fn the_old_sample_of_an_absent_node_does_not_let_a_slow_clock_date_request_ids() {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(DEFAULT, "k").0;
    cluster.clocks_off.insert(replicas[2], -2 * HOUR_MS);
    cluster.run_for_ms(60_000);
    cluster.cut(replicas[2]);
    cluster.clocks_off.insert(replicas[0], -HOUR_MS);
    cluster.run_for_ms(60_000);
    assert_is_refused_for_its_clock(&mut cluster, replicas[0]);
}

fn assert_is_refused_for_its_clock(cluster: &mut Cluster, node: NodeId) {
    let outcome = cluster.ask(node, put_with_id(DEFAULT));
    assert!(format!("{outcome:?}").contains("can't be dated"), "{outcome:?}");
}

/// If the healthy node forgot its dead peer's clock it would lose the tie, while the slow one remembers being outvoted.
/// Then nobody would stamp.
#[test]
fn a_healthy_node_goes_on_stamping_beside_a_slow_one_when_the_third_dies() {
    let mut cluster = Cluster::new(3);
    let [healthy, dead, slow] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.clocks_off.insert(slow, -HOUR_MS);
    cluster.run_for_ms(60_000);
    cluster.cut(dead);
    cluster.run_for_ms(120_000);
    assert_eq!(
        [healthy, slow].map(|node| cluster.nodes[&node].is_clock_healthy()),
        [true, false]
    );
    context_of(cluster.ask(slow, put_for_ten_minutes()));
}

/// The walk finds the value expired. Once the clock is set right the value is visible again, and must not be removed
/// minutes later.
#[test]
fn what_had_expired_by_a_fast_clock_is_not_collected_after_that_was_set_right() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    context_of(cluster.ask(node, put_for_ten_minutes()));
    cluster.clocks_off.insert(node, HOUR_MS);
    cluster.control(node, Work::TombstoneGc, RUN);
    cluster.run_until(|cluster| cluster.nodes[&node].tombstone_gc().walks > 0);
    cluster.clocks_off.clear();
    cluster.run_for_ms(300_000);
    assert_eq!(values(&cluster.get(node, REDIS, "k")), ["v"]);
}

/// By the fast clock the imported value has expired. It would not be stamped again above the delete, and the import
/// would report success.
#[test]
fn a_node_whose_clock_is_off_imports_nothing() {
    let mut cluster = Cluster::new(3);
    let off = cluster.names[0];
    context_of(cluster.ask(off, put_for_ten_minutes()));
    let record = Record::clone(&cluster.disks[&off].records[&cluster.name(REDIS, "k")]);
    let import = Command::Import(Import {
        records: vec![(target(REDIS, "k"), record)],
        options: Options::default(),
    });
    context_of(cluster.ask(off, delete(REDIS, "k", PutContext::Blind)));
    cluster.clocks_off.insert(off, HOUR_MS);
    let outcome = cluster.ask(off, import);
    assert!(matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
}
