//! How many round trips and reads a replica takes to catch up. Each answer takes a step of 20 ms, so time counts round
//! trips.

use torc_core::available::hinted_handoff::HintLimits;
use torc_core::base::id::NodeId;
use torc_core::model::command::{Command, Options, PutContext};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::BootState;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_core::protocol::work::Work;

use crate::cluster::{Cluster, DEFAULT, PAUSE, REDIS, delete, put};

const KEYS: usize = 6_000;

/// A node without room for hints has none for the names of missed writes either.
pub fn without_hints(cluster: &mut Cluster, nodes: &[NodeId]) {
    let limits = HintLimits {
        bytes_max: 0,
        ..HintLimits::default()
    };
    for node in nodes {
        cluster.nodes.get_mut(node).expect("a node").set_hint_limits(limits);
    }
}

/// One partition. Returns the replicas, the last of which is cut off, and the fallbacks.
fn with_one_away(nodes: usize) -> (Cluster, Vec<NodeId>, Vec<NodeId>) {
    let mut cluster = Cluster::with_partitions(nodes, 1);
    let (replicas, fallbacks) = cluster.preference_list(DEFAULT, "k");
    cluster.cut(replicas[2]);
    (cluster, replicas, fallbacks)
}

/// Brings a replica back. Returns the milliseconds from its first record to its last.
fn catch_up(cluster: &mut Cluster, from: NodeId, behind: NodeId) -> u64 {
    for number in 0..KEYS {
        cluster.put(from, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.is_slow = true;
    cluster.repair();
    cluster.run_until(|cluster| !cluster.disks[&behind].records.is_empty());
    let began = cluster.now.time;
    cluster.run_until(|cluster| cluster.disks[&behind].records.len() == KEYS);
    began.ms_until(cluster.now.time)
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn leaves_that_differ_are_listed_several_pages_at_a_time() {
    let (mut cluster, replicas, _) = with_one_away(3);
    without_hints(&mut cluster, &replicas);
    let ms = catch_up(&mut cluster, replicas[0], replicas[2]);
    assert!(ms < 1_000, "{ms} ms");
}

/// A node's round covers half of the partitions, and here no other node does the rest.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_round_that_has_repaired_much_is_followed_by_the_next_at_once() {
    let mut cluster = Cluster::with_partitions(3, 2);
    let [from, other, behind] = [1, 2, 3].map(NodeId);
    without_hints(&mut cluster, &[from, other]);
    cluster.control(from, Work::AntiEntropy, PAUSE);
    cluster.control(behind, Work::AntiEntropy, PAUSE);
    cluster.cut(behind);
    let ms = catch_up(&mut cluster, from, behind);
    assert!(ms < 2_500, "{ms} ms");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn hints_are_delivered_several_batches_at_a_time() {
    let (mut cluster, replicas, _) = with_one_away(4);
    for node in cluster.names.clone() {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    let ms = catch_up(&mut cluster, replicas[0], replicas[2]);
    assert!(ms < 1_000, "{ms} ms");
}

/// The fallback refuses a write only after its quorum is reached, so its coordinator never hears of that.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn what_a_full_fallback_refused_is_sent_at_once_and_without_a_listing() {
    let (mut cluster, replicas, fallbacks) = with_one_away(4);
    without_hints(&mut cluster, &fallbacks);
    for &node in &replicas[1..] {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    let away_until = cluster.now.time;
    catch_up(&mut cluster, replicas[0], replicas[2]);
    let ms = away_until.ms_until(cluster.now.time);
    assert!(ms < 3_000, "{ms} ms");
    assert_eq!(cluster.named, 0);
}

/// The records of one key share a leaf, as a thousand keys do among a billion.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_few_missed_writes_in_a_full_leaf_are_sent_without_reading_it() {
    let mut cluster = Cluster::new(3);
    let [writer, other, behind] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.run_for_ms(6_000);
    for node in [other, behind] {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    for number in 0..1_010 {
        if number == 1_000 {
            cluster.cut(behind);
        }
        let Command::Put(mut field) = put(DEFAULT, "leaf", "v", None, Options::default()) else {
            unreachable!()
        };
        field.target.sort = format!("{number}").into();
        cluster.ask(writer, Command::Put(field));
    }
    cluster.repair();
    cluster.run_for_ms(20_000);
    assert_eq!((cluster.disks[&behind].records.len(), cluster.named), (1_010, 0));
    assert_eq!(cluster.nodes[&writer].stats().entropy_keys_repaired, 10);
}

/// A tree that can't be built stands for one that takes hours.
#[test]
fn a_node_without_trees_replays_missed_writes_which_count_as_no_clients() {
    let (mut cluster, replicas, _) = with_one_away(3);
    let writer = replicas[0];
    let behind = replicas[2];
    for &node in &replicas[1..] {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    cluster.put(writer, DEFAULT, "unreadable", "v", None);
    let name = cluster.name(DEFAULT, "unreadable");
    cluster.disks.get_mut(&writer).expect("a disk").unreadable.insert(name);
    let boot = BootState {
        incarnation: 2,
        lineage: vec![cluster.nodes[&writer].actor_epoch().0, 900],
        replica_states: cluster.all_complete(writer),
        ..BootState::default()
    };
    cluster.cut(writer);
    cluster.restart(writer, boot);
    cluster.repair();
    cluster.run_for_ms(3_000);
    cluster.cut(behind);
    for number in 0..100 {
        cluster.put(writer, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.repair();
    cluster.run_for_ms(20_000);
    assert_eq!(cluster.nodes[&writer].anti_entropy().trees_counted, 0);
    assert_eq!(cluster.disks[&behind].records.len(), 100);
    assert_eq!(cluster.nodes[&behind].stats().peer_requests, 0);
}

/// The trees would find the records too, but by reading a leaf for each.
#[test]
fn missed_writes_that_got_lost_on_their_way_are_sent_again_without_a_listing() {
    let (mut cluster, replicas, _) = with_one_away(3);
    for &node in &replicas[1..] {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    for number in 0..500 {
        cluster.put(replicas[0], DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.is_slow = true;
    cluster.repair();
    cluster.run_until(|cluster| cluster.nodes[&replicas[0]].stats().entropy_keys_repaired > 100);
    // Its messages are lost for a moment, while its connections stay up.
    cluster.down.push(replicas[2]);
    cluster.run_for_ms(100);
    cluster.down.clear();
    cluster.run_until(|cluster| cluster.disks[&replicas[2]].records.len() == 500);
    let sent = cluster.nodes[&replicas[0]].stats().entropy_keys_repaired;
    assert!(sent > 500, "none was lost");
    assert_eq!(cluster.named, 0);
}

/// The link loses every write. An exchange begins with the replay, and must still get to the trees.
#[test]
fn a_batch_of_missed_writes_that_never_arrives_holds_up_no_other_repair() {
    let mut cluster = Cluster::with_partitions(2, 1);
    let [asker, other] = <[_; 2]>::try_from(cluster.names.clone()).expect("two");
    cluster.run_for_ms(6_000);
    cluster.control(other, Work::AntiEntropy, PAUSE);
    cluster.cut(other);
    let alone = Options {
        write: Some(QuorumSize::One),
        ..Options::default()
    };
    for (node, key) in [(asker, "replayed"), (other, "listed")] {
        cluster.ask(node, put(DEFAULT, key, "v", None, alone));
    }
    cluster.is_slow = true;
    cluster.repair();
    let give_up_at = cluster.now.time.plus_ms(30_000);
    let mut lost = 0;
    while cluster.disks[&asker].records.len() < 2 {
        assert!(cluster.now.time < give_up_at, "{lost} batches, and no listing");
        cluster.stand_still_for_ms(20);
        for node in [asker, other] {
            cluster.step(node, Input::Tick);
        }
        let sent = cluster.wire.len();
        (cluster.wire)
            .retain(|(.., envelope)| !matches!(crate::cluster::items(&envelope.message), [Message::Write(_), ..]));
        lost += sent - cluster.wire.len();
        cluster.deliver();
    }
    assert!(lost > 0 && cluster.disks[&other].records.len() == 1);
    cluster.run_until(|cluster| cluster.disks[&other].records.len() == 2);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_replica_that_is_far_behind_gets_its_first_records_after_a_few_round_trips() {
    let (mut cluster, replicas, _) = with_one_away(3);
    cluster.run_for_ms(6_000);
    for number in 0..3_000 {
        cluster.put(replicas[0], DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.run_for_ms(100);
    cluster.is_slow = true;
    cluster.repair();
    cluster.run_for_ms(400);
    assert!(!cluster.disks[&replicas[2]].records.is_empty());
}

/// Its connections stay up, and it is back before gossip suspects it.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn most_of_what_a_silent_replica_has_missed_is_sent_without_a_listing() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let [writer, other, behind] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.run_for_ms(6_000);
    for node in [other, behind] {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    cluster.down.push(behind);
    cluster.run_for_ms(300);
    for number in 0..3_000 {
        cluster.put(writer, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.down.clear();
    cluster.is_slow = true;
    cluster.run_until(|cluster| cluster.disks[&behind].records.len() >= 2_700);
    assert_eq!(cluster.named, 0);
    cluster.run_until(|cluster| cluster.disks[&behind].records.len() == 3_000);
}

/// One disk takes long over the removal. Were it for ever, the tombstone would have to come back for another round.
#[test]
fn a_tombstone_that_is_being_collected_comes_back_only_if_a_replica_keeps_it_for_long() {
    let mut cluster = Cluster::with_partitions(2, 1);
    let [quick, slow] = <[_; 2]>::try_from(cluster.names.clone()).expect("two");
    cluster.nodes.values_mut().for_each(|node| node.set_gc_grace_ms(8_000));
    cluster.run_for_ms(61_000);
    cluster.ask(quick, delete(REDIS, "k", PutContext::Blind));
    cluster.stalled.push(slow);
    let held = |cluster: &Cluster| [quick, slow].map(|node| cluster.disks[&node].records.len());
    assert_eq!(held(&cluster), [1, 1]);
    cluster.run_until(|cluster| held(cluster) == [0, 1]);
    cluster.run_for_ms(12_000);
    assert_eq!(held(&cluster), [0, 1]);
    assert!(cluster.listings > 0, "the replicas were not compared");
    cluster.run_until(|cluster| held(cluster) == [1, 1]);
}
