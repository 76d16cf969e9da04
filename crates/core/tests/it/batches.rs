//! The writes of a burst share a commit, and give the same answers as they do one by one.

use std::sync::Arc;

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::{Bucket, Conflict, Durability};
use torc_core::model::causality::{Record, Value};
use torc_core::model::command::{Command, Options, Put, PutAction, PutContext, Ttl};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;

use crate::ask::update;
use crate::cluster::{Cluster, REDIS, put, target};

fn set(key: &str, value: &str, w: Option<u8>) -> Command {
    Command::Put(Put {
        target: target(REDIS, key),
        action: PutAction::Value(Value::plain(Bytes::copy_from_slice(value.as_bytes())), Ttl::Never),
        context: PutContext::Blind,
        request: None,
        options: Options {
            write: w.map(QuorumSize::Count),
            ..Options::default()
        },
    })
}

fn pairs(fields: &[&'static str]) -> Vec<(Bytes, Bytes)> {
    (0..)
        .zip(fields)
        .map(|(at, field)| (Bytes::from(*field), Bytes::from(format!("{at}"))))
        .collect()
}

fn hset(key: &str, fields: &[&'static str]) -> Command {
    update(key, Update::HashSet(pairs(fields)))
}

fn sets(count: usize, w: Option<u8>) -> Vec<Command> {
    (0..count).map(|number| set(&format!("key {number}"), "v", w)).collect()
}

fn are_written(cluster: &mut Cluster, ids: &[RequestId]) -> bool {
    ids.iter()
        .all(|id| matches!(cluster.outcome(*id), Some(Outcome::Written(_))))
}

fn number(outcome: Option<Outcome>) -> i64 {
    match outcome {
        Some(Outcome::Updated(UpdateReply::Integer(number), _)) => number,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_full_batch_does_not_wait_for_the_tick() {
    let (mut cluster, node) = Cluster::new(1).with_first_node();
    let before = cluster.commits;
    let ids = Vec::from_iter(
        sets(2 * 64 + 63, None)
            .into_iter()
            .map(|set| cluster.add_to_turn(node, set)),
    );
    assert_eq!(cluster.commits - before, 2);
    assert!(ids[..128].iter().all(|id| cluster.is_answered(*id)) && !cluster.is_answered(ids[128]));
    cluster.end_turn(node);
    assert!(are_written(&mut cluster, &ids));
}

#[test]
fn writes_of_several_records_wait_for_a_tick_which_leaves_what_is_too_much_work_for_the_next() {
    let (mut cluster, node) = Cluster::new(1).with_first_node();
    // The first write also stores a mark of the clock, whose answer would end another burst.
    cluster.ask_within_turn(node, set("first", "v", None));
    let hsets = (0..1_250).map(|number| hset(&format!("key {number}"), &["a", "b"]));
    let ids = Vec::from_iter(hsets.map(|hset| cluster.add_to_turn(node, hset)));
    let answered = |cluster: &Cluster| ids.iter().filter(|id| cluster.is_answered(**id)).count();
    assert_eq!(answered(&cluster), 0);
    cluster.stalled = vec![node];
    cluster.step(node, Input::Tick);
    assert_eq!(cluster.nodes[&node].next_deadline(), cluster.now.time);
    assert_eq!(
        cluster.records_unsynced(node),
        256 * 3,
        "each has a head and two fields"
    );
    cluster.stalled.clear();
    cluster.sync(node);
    assert!(ids.iter().all(|id| number(cluster.outcome(*id)) == 2));
}

#[test]
fn each_put_of_a_batch_waits_for_its_own_quorum_of_durable_copies() {
    let (mut cluster, node) = Cluster::new(3).with_first_node();
    let last = cluster.names[2];
    cluster.stalled = vec![last];
    let ids = cluster.turn(node, [set("two", "v", Some(2)), set("all", "v", Some(3))]);
    cluster.deliver();
    assert_eq!(
        [cluster.is_answered(ids[0]), cluster.is_answered(ids[1])],
        [true, false]
    );
    cluster.sync(last);
    cluster.deliver();
    assert!(are_written(&mut cluster, &ids));
}

#[test]
fn a_replica_whose_store_fails_acknowledges_nothing_of_a_batch() {
    let (mut cluster, node) = Cluster::new(3).with_first_node();
    cluster.failing = vec![cluster.names[2]];
    let ids = cluster.turn(node, sets(3, Some(3)));
    cluster.deliver();
    for id in ids {
        let outcome = cluster.outcome(id);
        assert!(
            matches!(&outcome, Some(Outcome::Failed(it)) if it.certainty == Certainty::Unknown),
            "{outcome:?}"
        );
    }
}

/// The peer holds a write that was acknowledged earlier, and that the coordinator has missed.
#[test]
fn a_put_that_is_superseded_within_a_batch_is_stamped_again_and_the_others_are_not() {
    let (mut cluster, node) = Cluster::new(3).with_first_node();
    assert!(matches!(
        cluster.ask_within_turn(node, set("key 1", "earlier", Some(3))),
        Some(Outcome::Written(_))
    ));
    let name = cluster.name(REDIS, "key 1");
    let peer = cluster.names[1];
    let held = cluster
        .disks
        .get_mut(&peer)
        .and_then(|disk| disk.records.get_mut(&name));
    let Record::Lww(record) = Arc::make_mut(held.expect("it was written")) else {
        panic!("the bucket is last-writer-wins")
    };
    record.timestamp.hlc = Hlc::at(Wall(cluster.now.wall.0 + 50));
    record.timestamp.dot.actor.node = peer;
    let ids = cluster.turn(node, sets(3, Some(3)));
    cluster.deliver();
    assert!(are_written(&mut cluster, &ids));
    assert_eq!(cluster.get(peer, REDIS, "key 1").siblings[0].value.data, "v");
    assert!(cluster.disks_agree());
}

#[test]
fn a_record_that_is_not_at_hand_is_loaded_at_either_end() {
    let (mut cluster, node) = Cluster::new(3).with_first_node();
    for (at, key) in [(0, "key 0"), (1, "key 1")] {
        let name = cluster.name(REDIS, key);
        let node = cluster.names[at];
        cluster.disks.get_mut(&node).expect("a disk").uncached.insert(name);
    }
    let ids = cluster.turn(node, sets(3, Some(3)));
    cluster.deliver();
    assert!(are_written(&mut cluster, &ids));
    assert!(cluster.disks_agree());
}

#[test]
fn hsets_give_the_same_with_and_without_a_cache() {
    let commands = [
        hset("hash", &["a"]),
        hset("hash", &["a", "b", "b"]),
        update("hash", Update::HashSetEach(pairs(&["b", "c", "c"]))),
        set("string", "v", None),
        hset("string", &["a"]),
        update("hash", Update::Del),
        hset("hash", &["c"]),
        set("hash", "v", None),
        hset("", &["a"]),
    ];
    let mut slow = Cluster::new(1).uncached();
    let (mut quick, node) = Cluster::new(1).with_first_node();
    for command in commands {
        let slowly = slow.ask(node, command.clone());
        assert_eq!(
            quick.ask_within_turn(node, command.clone()),
            Some(slowly),
            "{command:?}"
        );
    }
    assert_eq!(quick.disks[&node].records, slow.disks[&node].records);
    assert_eq!(quick.nodes[&node].in_flight(), 0);
}

/// The `DEL` scans the store, which does not show the fields before their commit.
#[test]
fn updates_of_one_key_keep_their_order_while_a_commit_waits() {
    let (mut cluster, node) = Cluster::new(1).with_first_node();
    cluster.stalled = vec![node];
    let before = cluster.commits;
    let mut ids = cluster.turn(node, [hset("hash", &["a"]), hset("hash", &["a", "b"])]);
    ids.extend(cluster.turn(node, [hset("hash", &["b"])]));
    ids.extend(cluster.turn(node, [update("hash", Update::Del), hset("hash", &["a"])]));
    assert!(ids.iter().all(|id| !cluster.is_answered(*id)));
    cluster.stalled.clear();
    cluster.sync(node);
    assert_eq!(
        Vec::from_iter(ids.iter().map(|id| number(cluster.outcome(*id)))),
        [1, 1, 0, 1, 1]
    );
    assert_eq!((cluster.commits - before, cluster.nodes[&node].in_flight()), (4, 0));
}

#[test]
fn writes_that_share_a_commit_keep_their_own_deadlines() {
    let mut buckets = Bucket::initial();
    buckets.push(Bucket {
        durability: Durability::Buffered,
        ..Bucket::available(BucketId(4), "buffered", Conflict::Lww)
    });
    buckets.push(Bucket::available(BucketId(5), "synced", Conflict::Lww));
    let (mut cluster, node) = Cluster::with_buckets(1, 16, buckets).with_first_node();
    let set_in = |bucket, key: &str, timeout_ms| {
        let options = Options {
            timeout_ms: Some(timeout_ms),
            ..Options::default()
        };
        put(bucket, key, "v", None, options)
    };
    cluster.stalled = vec![node];
    let sets = [
        (REDIS, 100),
        (REDIS, 100),
        (REDIS, 900),
        (BucketId(4), 900),
        (BucketId(5), 900),
    ];
    let ids = cluster.turn(
        node,
        (0..)
            .zip(sets)
            .map(|(at, (bucket, ms))| set_in(bucket, &at.to_string(), ms)),
    );
    cluster.run_for_ms(200);
    for id in &ids[..2] {
        assert!(matches!(cluster.outcome(*id), Some(Outcome::Failed(it)) if it.certainty == Certainty::Unknown));
    }
    for done in 2..5 {
        assert!(ids[done..].iter().all(|id| !cluster.is_answered(*id)));
        cluster.sync_first(node);
        assert!(are_written(&mut cluster, &ids[done..=done]));
    }
}
