//! A quorum read asks the fewest replicas, of which those that agree with the coordinator send no records.

use torc_core::base::id::{BucketId, NodeId, RequestId};
use torc_core::model::command::{Clear, Command, Options, PutContext};
use torc_core::model::outcome::{Cause, Found, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;

use crate::ask::quorums;
use crate::cluster::{Cluster, DEFAULT, REDIS, delete, get, items, put, reads_in};

const ALL: Options = with(Some(QuorumSize::All));
const USUAL: Options = with(None);

const fn with(size: Option<QuorumSize>) -> Options {
    quorums(size, size)
}

fn write(cluster: &mut Cluster, command: Command) {
    let outcome = cluster.ask(cluster.names[0], command);
    assert!(!matches!(outcome, Outcome::Failed(_)), "{outcome:?}");
}

/// So many nodes, of which all replicas hold `key`, and the first node.
fn holding(nodes: usize) -> (Cluster, NodeId) {
    let mut cluster = Cluster::new(nodes);
    write(&mut cluster, put(REDIS, "key", "old", None, ALL));
    cluster.with_first_node()
}

/// As [`holding`], but the node has no wide reads, like a busy one.
fn busy(nodes: usize) -> (Cluster, NodeId) {
    let (mut cluster, node) = holding(nodes);
    cluster
        .nodes
        .get_mut(&node)
        .expect("a node")
        .set_wide_reads_per_second(0);
    (cluster, node)
}

fn found(cluster: &mut Cluster, id: RequestId) -> Found {
    match cluster.outcome(id) {
        Some(Outcome::Found(found)) => *found,
        other => panic!("a get gave {other:?}"),
    }
}

fn value(cluster: &mut Cluster, id: RequestId) -> bytes::Bytes {
    found(cluster, id).siblings[0].value.data.clone()
}

fn is_idle(cluster: &Cluster) -> bool {
    cluster.nodes.values().all(|node| node.in_flight() == 0)
}

fn begin_get(cluster: &mut Cluster, node: NodeId, options: Options) -> RequestId {
    cluster.turn(node, [get(REDIS, "key", options)])[0]
}

#[test]
fn the_first_hundred_reads_of_a_second_ask_all_replicas_and_later_bursts_take_turns() {
    let (mut cluster, node) = holding(3);
    for _ in 0..2 {
        let mut ids = Vec::new();
        for expected in [[50, 50], [100, 100], [150, 100], [150, 150], [200, 150], [200, 200]] {
            ids.extend(cluster.turn(node, vec![get(REDIS, "key", USUAL); 50]));
            let reads_at = |peer| {
                let messages = cluster.wire.iter().filter(|(_, to, _)| *to == peer);
                messages
                    .flat_map(|(.., envelope)| items(&envelope.message))
                    .map(reads_in)
                    .sum::<usize>()
            };
            let mut reads = [cluster.names[1], cluster.names[2]].map(reads_at);
            reads.sort_unstable_by(|a, b| b.cmp(a));
            assert_eq!(reads, expected);
        }
        cluster.repeats = true;
        cluster.deliver();
        assert!(ids.into_iter().all(|id| value(&mut cluster, id) == "old") && is_idle(&cluster));
        cluster.run_for_ms(1_000);
    }
}

#[test]
fn a_replica_that_agrees_with_the_coordinator_sends_no_record() {
    let (mut cluster, node) = busy(3);
    let id = begin_get(&mut cluster, node, USUAL);
    let (from, to, envelope) = cluster.wire.pop_front().expect("a read");
    cluster.step(to, Input::Message { from, envelope });
    assert!(cluster.wire.len() == 1 && matches!(cluster.wire[0].2.message, Message::CompareReply(_)));
    cluster.deliver();
    assert_eq!(value(&mut cluster, id), "old");
}

#[test]
fn gets_find_the_same_with_and_without_a_cache_also_at_a_node_that_is_no_replica() {
    let mut cluster = Cluster::new(5).uncached();
    let keys = Vec::from_iter((0..24).map(|number| format!("key {number}")));
    write(&mut cluster, put(REDIS, &keys[23], "cleared", None, ALL));
    let bucket = REDIS;
    let options = ALL;
    write(&mut cluster, Command::Clear(Clear { bucket, options }));
    for (number, key) in keys[..20].iter().enumerate() {
        for bucket in [REDIS, DEFAULT, DEFAULT] {
            let value = "v".repeat(if number % 7 == 0 { 5_000 } else { number });
            write(&mut cluster, put(bucket, key, &value, None, ALL));
        }
    }
    write(&mut cluster, delete(REDIS, &keys[1], PutContext::Blind));
    let gets_in = |bucket| keys.iter().map(move |key| get(bucket, key, USUAL));
    let mut gets = Vec::from_iter(gets_in(REDIS).chain(gets_in(DEFAULT)));
    let too_many = with(Some(QuorumSize::Count(4)));
    gets.extend([
        get(REDIS, "", USUAL),
        get(BucketId(3), "k", USUAL),
        get(REDIS, "k", too_many),
    ]);
    let node = cluster.names[0];
    let expected = Vec::from_iter(gets.iter().map(|get| Some(cluster.ask(node, get.clone()))));

    cluster.has_caches = true;
    let ids = cluster.turn(node, gets);
    cluster.deliver();
    assert_eq!(Vec::from_iter(ids.into_iter().map(|id| cluster.outcome(id))), expected);
    assert!(is_idle(&cluster));
}

#[test]
fn a_stale_or_damaged_replica_is_outvoted_and_repaired_whenever_it_answers() {
    for (at, is_damaged) in (0..3).flat_map(|at| [(at, false), (at, true)]) {
        let mut cluster = Cluster::new(3);
        let name = cluster.name(REDIS, "key");
        let odd = cluster.names[at];
        write(&mut cluster, put(REDIS, "key", "old", None, ALL));
        let old = cluster.disks[&odd].records[&name].clone();
        write(&mut cluster, put(REDIS, "key", "new", None, ALL));
        let disk = cluster.disks.get_mut(&odd).expect("a disk");
        disk.records.insert(name.clone(), old);
        disk.damaged.extend(is_damaged.then_some(name));

        let (mut cluster, node) = cluster.with_first_node();
        let id = begin_get(&mut cluster, node, USUAL);
        cluster.deliver();
        assert_eq!(value(&mut cluster, id), "new");
        assert!(
            cluster.disks_agree() && cluster.disks[&odd].damaged.is_empty(),
            "{at} {is_damaged}"
        );
    }
}

#[test]
fn each_get_of_a_burst_waits_for_its_own_quorum_until_its_own_deadline() {
    let (mut cluster, node) = holding(3);
    cluster.silent = vec![cluster.names[2]];
    let within = |ms| Options {
        timeout_ms: Some(ms),
        ..ALL
    };
    let ids = cluster.turn(
        node,
        [USUAL, within(100), within(900)].map(|options| get(REDIS, "key", options)),
    );
    cluster.deliver();
    assert_eq!(found(&mut cluster, ids[0]).answered.answered, 2);
    for (id, ms) in [(ids[1], 200), (ids[2], 800)] {
        assert!(!cluster.is_answered(id));
        cluster.run_for_ms(ms);
        let needed = 3;
        let answered = 2;
        let n = 3;
        let outcome = cluster.outcome(id);
        assert!(
            matches!(&outcome, Some(Outcome::Failed(it)) if it.cause == Cause::Deadline { needed, answered, n }),
            "{outcome:?}"
        );
    }
}

#[test]
fn a_get_shows_no_write_that_is_not_durable() {
    let (mut cluster, node) = holding(3);
    cluster.stalled = cluster.names.clone();
    cluster.turn(node, [put(REDIS, "key", "new", None, ALL)]);
    let id = begin_get(&mut cluster, node, USUAL);
    cluster.deliver();
    assert!(!cluster.is_answered(id));
    for node in std::mem::take(&mut cluster.stalled) {
        cluster.sync(node);
    }
    cluster.deliver();
    assert_eq!(value(&mut cluster, id), "new");
}

#[test]
fn a_read_turns_to_a_spare_if_the_replica_that_it_has_asked_goes_down_or_stays_silent() {
    for is_down in [true, false] {
        let (mut cluster, node) = busy(3);
        cluster.get(node, REDIS, "key");
        cluster.get(node, REDIS, "key");
        let id = begin_get(&mut cluster, node, USUAL);
        let (_, asked, _) = cluster.wire.pop_front().expect("a read");
        assert_eq!(cluster.reads_on_the_wire(), 0);
        if is_down {
            cluster.cut(asked);
            cluster.deliver();
        } else {
            cluster.run_for_ms(20);
        }
        assert_eq!(value(&mut cluster, id), "old");
    }
}

#[test]
fn a_replica_that_answers_late_is_soon_left_out() {
    let (mut cluster, node) = busy(3);
    let late = cluster.names[1];
    let mut asked = Vec::new();
    for _ in 0..10 {
        begin_get(&mut cluster, node, USUAL);
        let held = cluster.hold_back(late);
        asked.push(cluster.reads_on_the_wire() == 0);
        cluster.deliver();
        cluster.stand_still_for_ms(100);
        cluster.wire.extend(held);
        cluster.deliver();
        cluster.run_for_ms(20);
    }
    assert_eq!(asked.iter().filter(|is_asked| **is_asked).count(), 1, "{asked:?}");
}

/// A damaged record is replaced only by the merge of all other replicas.
#[test]
fn a_read_that_meets_damage_asks_all_replicas_although_it_has_its_quorum() {
    let (mut cluster, node) = busy(3);
    let name = cluster.name(REDIS, "key");
    cluster.disks.get_mut(&node).expect("a disk").damaged.insert(name);
    let id = begin_get(&mut cluster, node, with(Some(QuorumSize::One)));
    cluster.deliver();
    assert_eq!(value(&mut cluster, id), "old");
    assert!(cluster.disks[&node].damaged.is_empty());
}

#[test]
fn a_get_with_a_replica_that_is_down_asks_the_fallbacks() {
    let (mut cluster, _) = holding(5);
    let (replicas, fallbacks) = cluster.preference_list(REDIS, "key");
    cluster.cut(replicas[2]);
    begin_get(&mut cluster, replicas[0], USUAL);
    assert_eq!(cluster.reads_on_the_wire(), 1 + fallbacks.len());
}

#[test]
fn a_spare_is_asked_no_later_than_the_fallbacks() {
    let (mut cluster, _) = holding(5);
    let (replicas, fallbacks) = cluster.preference_list(REDIS, "key");
    let node = replicas[0];
    cluster
        .nodes
        .get_mut(&node)
        .expect("a node")
        .set_wide_reads_per_second(0);
    begin_get(&mut cluster, node, USUAL);
    let (_, asked, _) = cluster.wire.pop_front().expect("a read");
    cluster.step(node, Input::Peer { node: asked, up: false });
    assert_eq!(cluster.reads_on_the_wire(), 1 + fallbacks.len());
}

#[test]
fn a_strict_get_asks_all_replicas() {
    let (mut cluster, node) = busy(3);
    begin_get(&mut cluster, node, Options { strict: true, ..USUAL });
    assert_eq!(cluster.reads_on_the_wire(), 2);
}

#[test]
fn a_read_does_not_wait_for_a_peer_that_went_down_before_its_comparison_was_sent() {
    let (mut cluster, node) = busy(3);
    let id = cluster.add_to_turn(node, get(REDIS, "key", ALL));
    // Commands begin before the burst ends once 64 of them wait. These have a comparison of their own.
    for _ in 1..64 {
        cluster.add_to_turn(node, get(REDIS, "key", USUAL));
    }
    assert_eq!(cluster.reads_on_the_wire(), 0, "the comparison is still open");
    cluster.cut(cluster.names[1]);
    cluster.end_turn(node);
    cluster.deliver();
    assert!(matches!(cluster.outcome(id), Some(Outcome::Failed(_))));
}
