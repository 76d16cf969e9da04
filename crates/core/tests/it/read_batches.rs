//! The gets of a turn share a message to each replica, and give the same answers as they do one by one.

use torc_core::base::features;
use torc_core::base::id::{BucketId, NodeId, RequestId};
use torc_core::model::command::{Clear, Command, Options, PutContext};
use torc_core::model::outcome::{Cause, Found, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_core::protocol::read_batch::{BATCH_READS_MAX, COPY_BYTES_MAX};

use crate::cluster::{Cluster, DEFAULT, REDIS, delete, get, put};

const ALL: Options = with(Some(QuorumSize::All));
const USUAL: Options = with(None);

const fn with(size: Option<QuorumSize>) -> Options {
    Options {
        read: size,
        write: size,
        strict: false,
        stale: false,
        by_key: false,
        is_bulk: false,
        timeout_ms: None,
    }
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

/// The reads in each batch on the wire, and the number of other reads there.
fn reads(cluster: &Cluster) -> (Vec<usize>, usize) {
    let batches = cluster
        .wire
        .iter()
        .filter_map(|(.., envelope)| match &envelope.message {
            Message::ReadBatch(batch) => Some(batch.reads.len()),
            _ => None,
        });
    (batches.collect(), cluster.reads_on_the_wire())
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

fn restarted(cluster: &Cluster, node: NodeId) -> u64 {
    cluster.nodes[&node].stats().batched_reads_restarted
}

fn begin_get(cluster: &mut Cluster, node: NodeId, options: Options) -> RequestId {
    cluster.turn(node, [get(REDIS, "key", options)])[0]
}

#[test]
fn the_gets_of_a_turn_take_one_message_to_each_peer_up_to_the_limit() {
    let (mut cluster, node) = holding(3);
    let ids = cluster.turn(node, vec![get(REDIS, "key", USUAL); BATCH_READS_MAX + 5]);
    assert_eq!(reads(&cluster), (vec![BATCH_READS_MAX, BATCH_READS_MAX, 5, 5], 0));
    cluster.repeats = true;
    cluster.deliver();
    assert!(ids.into_iter().all(|id| value(&mut cluster, id) == "old") && is_idle(&cluster));
    assert_eq!(restarted(&cluster, node), 0);
}

#[test]
fn a_batch_finds_what_single_gets_find_also_at_a_node_that_is_no_replica() {
    let mut cluster = Cluster::new(5).uncached();
    let keys = Vec::from_iter((0..24).map(|number| format!("key {number}")));
    write(&mut cluster, put(REDIS, &keys[23], "cleared", None, ALL));
    let bucket = REDIS;
    let options = ALL;
    write(&mut cluster, Command::Clear(Clear { bucket, options }));
    for (number, key) in keys[..20].iter().enumerate() {
        for bucket in [REDIS, DEFAULT, DEFAULT] {
            let value = "v".repeat(if number % 7 == 0 { COPY_BYTES_MAX } else { number });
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
    let (batches, _) = reads(&cluster);
    assert!(
        batches.len() == 4 && batches.iter().sum::<usize>() > 2 * 48,
        "{batches:?}"
    );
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
        // A get whose coordinator has a damaged copy is ordinary from the start.
        let is_batched = !(is_damaged && odd == node);
        assert_eq!(restarted(&cluster, node), u64::from(is_batched), "{at} {is_damaged}");
        assert!(
            cluster.disks_agree() && cluster.disks[&odd].damaged.is_empty(),
            "{at} {is_damaged}"
        );
    }
}

#[test]
fn each_get_of_a_batch_waits_for_its_own_quorum_until_its_own_deadline() {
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
fn a_batch_shows_no_write_that_is_not_durable() {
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
fn gets_are_batched_while_a_replica_is_down_and_survive_one_that_goes_down_meanwhile() {
    let (mut cluster, node) = holding(3);
    let first = begin_get(&mut cluster, node, USUAL);
    cluster.cut(cluster.names[1]);
    cluster.deliver();
    let second = begin_get(&mut cluster, node, USUAL);
    assert_eq!(reads(&cluster), (vec![1], 0));
    cluster.deliver();
    assert_eq!([first, second].map(|id| value(&mut cluster, id)), ["old"; 2]);
}

#[test]
fn a_get_with_a_stalled_replica_is_hedged_as_an_ordinary_one() {
    let (mut cluster, node) = holding(3);
    cluster.silent = vec![cluster.names[1]];
    for _ in 0..30 {
        begin_get(&mut cluster, node, USUAL);
        cluster.run_for_ms(20);
    }
    cluster.silent = vec![cluster.names[2]];
    let id = begin_get(&mut cluster, node, USUAL);
    assert_eq!(reads(&cluster), (vec![], 1));
    cluster.run_for_ms(300);
    assert_eq!(value(&mut cluster, id), "old");
}

#[test]
fn a_get_with_a_replica_that_is_down_asks_the_fallbacks() {
    let (mut cluster, _) = holding(5);
    let (replicas, fallbacks) = cluster.preference_list(REDIS, "key");
    cluster.cut(replicas[2]);
    begin_get(&mut cluster, replicas[0], USUAL);
    assert_eq!(reads(&cluster), (vec![], 1 + fallbacks.len()));
}

#[test]
fn a_short_timeout_does_not_make_the_other_gets_of_its_batch_begin_again() {
    let (mut cluster, node) = holding(3);
    let timeout_ms = Some(30);
    let ids = cluster.turn(
        node,
        [Options { timeout_ms, ..USUAL }, USUAL].map(|options| get(REDIS, "key", options)),
    );
    let batches = std::mem::take(&mut cluster.wire);
    cluster.run_for_ms(100);
    assert_eq!(
        [cluster.is_answered(ids[0]), cluster.is_answered(ids[1])],
        [true, false]
    );
    cluster.wire = batches;
    cluster.deliver();
    assert_eq!(value(&mut cluster, ids[1]), "old");
}

#[test]
fn a_refused_batch_is_asked_again_one_by_one_and_batches_pause() {
    let (mut cluster, node) = holding(3);
    let first = begin_get(&mut cluster, node, ALL);
    let (_, peer, envelope) = cluster.wire.pop_front().expect("a batch");
    let op = envelope.message.awaited_ops().flatten().next().expect("its operation");
    cluster.step(peer, Input::Unanswered { node, op, attempt: 0 });
    cluster.deliver();
    assert_eq!(value(&mut cluster, first), "old");
    begin_get(&mut cluster, node, USUAL);
    assert_eq!(reads(&cluster), (vec![], 2));
}

#[test]
fn batches_pause_after_a_reply_without_the_records() {
    let (mut cluster, node) = holding(3);
    let name = cluster.name(REDIS, "key");
    let peer = cluster.names[1];
    cluster.disks.get_mut(&peer).expect("a disk").uncached.insert(name);
    for (expected, then_ms) in [((vec![1, 1], 0), 0), ((vec![], 2), 200), ((vec![1, 1], 0), 0)] {
        let id = begin_get(&mut cluster, node, USUAL);
        assert_eq!(reads(&cluster), expected);
        cluster.deliver();
        assert_eq!(value(&mut cluster, id), "old");
        cluster.run_for_ms(then_ms);
    }
}

#[test]
fn no_batch_is_sent_for_a_strict_get_or_while_a_member_might_not_read_it() {
    let strict = Options { strict: true, ..USUAL };
    for (cluster, options) in [
        (Cluster::new(3), strict),
        (Cluster::of_release(features::OF_0_3, 3, 16), USUAL),
    ] {
        let (mut cluster, node) = cluster.with_first_node();
        begin_get(&mut cluster, node, options);
        assert_eq!(reads(&cluster), (vec![], 2));
    }
}

#[test]
fn a_get_that_needs_another_data_centre_is_not_batched() {
    let buckets = torc_core::model::bucket::Bucket::initial();
    let (mut cluster, node) = Cluster::over_data_centres(&[2, 1], 16, buckets).with_first_node();
    for (options, expected) in [(USUAL, (vec![1, 1], 0)), (ALL, (vec![], 2))] {
        begin_get(&mut cluster, node, options);
        assert_eq!(reads(&cluster), expected);
        cluster.deliver();
    }
}
