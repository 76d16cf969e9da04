//! Partition moves while clients write.

use torc_core::base::id::{BucketId, NodeId, PartitionId};
use torc_core::cluster::ring::Wanted;
use torc_core::cluster::{Command, Copies, PartId, PlacementId, Stage};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{self, List, Options, PutContext};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Input;
use torc_core::protocol::work::Work;

use crate::ask::STRICT;
use crate::cluster::{Cluster, DEFAULT, PAUSE, REDIS, RESUME, delete, get, put};

/// The only partition is to have these replicas.
pub fn goal(replicas: &[NodeId]) -> impl FnOnce(u64) -> Command {
    let placement = PlacementId(1);
    let partition = PartitionId(0);
    let copies = Copies {
        replicas: replicas.into(),
        ..Copies::default()
    };
    let goals = vec![(PartId { placement, partition }, copies)];
    |expected| Command::Plan { expected, goals }
}

/// Five nodes, of which the last three have the only partition. Nothing but moves makes their replicas equal.
fn cluster() -> (Cluster, [NodeId; 3], NodeId) {
    let mut cluster = Cluster::with_partitions(5, 1);
    let replicas = [3, 4, 5].map(NodeId);
    cluster.decide(goal(&replicas));
    cluster.come_to_rest();
    cluster.loses_comparisons = true;
    (cluster, replicas, NodeId(2))
}

fn stage(cluster: &Cluster) -> Option<Stage> {
    Some(cluster.ring().part((PartitionId(0), DEFAULT))?.change?.stage)
}

fn held(cluster: &Cluster, node: NodeId) -> usize {
    cluster.disks[&node].records.len()
}

/// Writes a key that one replica misses.
fn put_without(cluster: &mut Cluster, replica: NodeId, key: &str) {
    cluster.put(NodeId(1), DEFAULT, key, "v", None);
    let name = cluster.name(DEFAULT, key);
    cluster.disks.get_mut(&replica).expect("a disk").records.remove(&name);
}

#[test]
fn a_replica_hands_its_partition_to_another_node_and_each_record_is_sent_once() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    for number in 0..600 {
        cluster.put(a, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_until(|cluster| held(cluster, takes) == 600);
    let first_copy = cluster.nodes[&takes].stats().copied_bytes;
    cluster.put(a, DEFAULT, "meanwhile", "v", None);
    assert_eq!(held(&cluster, takes), 600, "it copies unnoticed");
    cluster.come_to_rest();
    assert_eq!((held(&cluster, takes), held(&cluster, gives)), (601, 0));
    let caught_up = cluster.nodes[&takes].stats().copied_bytes - first_copy;
    assert!(
        (1..first_copy / 300).contains(&caught_up),
        "{caught_up} after {first_copy}"
    );
    assert_eq!(cluster.get(gives, DEFAULT, "meanwhile").siblings.len(), 1);
}

/// The source's disk takes longer for a record than the whole move. Its replica no longer counts then, and the target's
/// does.
#[test]
fn a_read_that_outlasts_a_move_at_the_sources_disk_asks_the_target() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    cluster.put(a, DEFAULT, "k", "v", None);
    cluster.slow_to_load = vec![gives];
    let all = Options {
        read: Some(QuorumSize::All),
        timeout_ms: Some(30_000),
        ..STRICT
    };
    let read = cluster.begin(a, get(DEFAULT, "k", all));
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_until(|cluster| stage(cluster).is_some());
    cluster.run_until(|cluster| stage(cluster).is_none());
    cluster.run_for_ms(100);
    assert!(!cluster.is_answered(read));
    cluster.wake();
    cluster.run_for_ms(100);
    let outcome = cluster.outcome(read);
    assert!(
        matches!(&outcome, Some(Outcome::Found(found)) if found.siblings.len() == 1),
        "{outcome:?}"
    );
}

/// The source has deleted its copy by the time that its disk scans. Its empty page must not make a quorum of one.
#[test]
fn a_scan_that_outlasts_a_move_at_the_sources_disk_does_not_count() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    cluster.put(a, DEFAULT, "k", "v", None);
    cluster.slow_to_scan = vec![gives, a, b];
    let list = List {
        bucket: DEFAULT,
        key: "k".into(),
        prefix: "".into(),
        start: "".into(),
        limit: 9,
        options: Options {
            read: Some(QuorumSize::One),
            timeout_ms: Some(30_000),
            ..Options::default()
        },
    };
    let read = cluster.begin(gives, command::Command::List(list));
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_until(|cluster| held(cluster, gives) == 0);
    assert!(!cluster.is_answered(read));
    cluster.wake();
    cluster.run_for_ms(100);
    let outcome = cluster.outcome(read);
    assert!(
        matches!(&outcome, Some(Outcome::Listed(page)) if page.items.len() == 1),
        "{outcome:?}"
    );
}

/// It can't store a new ring, so the replicas refuse what it plans. It must not let each client wait until the
/// deadline.
#[test]
fn a_node_whose_store_has_failed_sends_clients_away_when_their_partition_has_moved() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    let failed = cluster.join();
    cluster.failing.push(failed);
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_until(|cluster| stage(cluster).is_some());
    cluster.run_until(|cluster| stage(cluster).is_none() && held(cluster, gives) == 0);
    for command in [get(DEFAULT, "k", STRICT), put(DEFAULT, "k", "v", None, STRICT)] {
        let asked = cluster.begin(failed, command);
        cluster.run_for_ms(100);
        let outcome = cluster.outcome(asked);
        let Some(Outcome::Failed(Failure {
            cause: Cause::Unavailable(why),
            certainty: Certainty::NotApplied,
        })) = &outcome
        else {
            panic!("{outcome:?}")
        };
        assert!(why.contains("out of service") && why.contains("another node"), "{why}");
    }
}

/// A replica that does not know of the change may still acknowledge a write after the target's last comparison.
#[test]
fn a_target_waits_until_the_replica_whose_place_it_takes_knows_of_it() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    cluster.uninformed = vec![gives];
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_for_ms(6_000);
    assert_eq!(stage(&cluster), Some(Stage::Joining));
    cluster.uninformed.clear();
    cluster.come_to_rest();
}

#[test]
fn while_a_replica_changes_a_write_needs_a_quorum_before_and_after() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_until(|cluster| stage(cluster).is_some());
    cluster.uninformed = cluster.names.clone();
    cluster.silent = vec![takes, b];
    let write = cluster.begin(gives, put(DEFAULT, "k", "v", None, STRICT));
    cluster.run_for_ms(200);
    assert!(!cluster.is_answered(write), "two of three before, one of three after");
    cluster.silent = vec![b];
    assert!(matches!(
        cluster.ask(gives, put(DEFAULT, "l", "v", None, STRICT)),
        Outcome::Written(_)
    ));
}

#[test]
fn the_replica_that_stays_inherits_what_only_the_others_had() {
    let (mut cluster, [stays, a, b], _) = cluster();
    put_without(&mut cluster, stays, "k");
    cluster.decide(goal(&[stays]));
    cluster.come_to_rest();
    assert_eq!([stays, a, b].map(|node| held(&cluster, node)), [1, 0, 0]);
}

#[test]
fn a_move_waits_for_a_source_that_is_away_and_reads_all_others_once_it_is_removed() {
    let (mut cluster, [lost, a, b], takes) = cluster();
    put_without(&mut cluster, a, "k");
    put_without(&mut cluster, b, "l");
    cluster.cut(lost);
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_for_ms(10_000);
    assert_eq!((stage(&cluster), held(&cluster, takes)), (None, 1));
    cluster.decide(|_| Command::Remove(lost));
    cluster.come_to_rest();
    assert_eq!(held(&cluster, takes), 2);
}

#[test]
fn a_target_copies_nothing_while_it_is_paused_or_its_disk_is_full() {
    let (mut cluster, [_, a, b], takes) = cluster();
    cluster.put(a, DEFAULT, "k", "v", None);
    cluster.control(takes, Work::Transfers, PAUSE);
    cluster.decide(goal(&[takes, a, b]));
    for free in [DiskSpace::Scarce, DiskSpace::Enough] {
        cluster.run_for_ms(2_000);
        assert_eq!((stage(&cluster), held(&cluster, takes)), (None, 0));
        cluster.step(
            takes,
            Input::StoreHealth(StoreHealth {
                space: free,
                ..StoreHealth::default()
            }),
        );
        cluster.control(takes, Work::Transfers, RESUME);
    }
    cluster.come_to_rest();
}

#[test]
fn one_node_grows_to_six() {
    let mut cluster = Cluster::new(1);
    for number in 0..100 {
        cluster.put(NodeId(1), DEFAULT, &format!("k{number}"), "v", None);
    }
    let joined: Vec<NodeId> = (0..5).map(|_| cluster.join()).collect();
    cluster.rebalance();
    assert_eq!(
        cluster.names.iter().map(|node| held(&cluster, *node)).sum::<usize>(),
        300
    );
    cluster.cut(NodeId(1));
    for number in 0..100 {
        assert_eq!(cluster.get(joined[0], DEFAULT, &format!("k{number}")).siblings.len(), 1);
    }
}

#[test]
fn a_bucket_is_made_while_a_node_is_away_and_leaves_nothing_when_it_is_dropped() {
    let mut cluster = Cluster::new(3);
    cluster.cut(NodeId(3));
    let bucket = Bucket::available(BucketId(4), "carts", Conflict::Siblings);
    let replicas = Vec::new();
    cluster.decide(|expected| Command::Create {
        expected,
        wanted: Wanted::Copies(bucket.n),
        bucket,
        replicas,
    });
    cluster.put(NodeId(1), BucketId(4), "k", "v", None);
    assert_eq!(cluster.get(NodeId(2), BucketId(4), "k").siblings.len(), 1);
    cluster.repair();
    cluster.run_until(|cluster| held(cluster, NodeId(3)) == 1);
    cluster.decide(|_| Command::Drop(BucketId(4)));
    cluster.run_until(|cluster| cluster.names.iter().all(|node| held(cluster, *node) == 0));
}

/// Otherwise the source would go on to clean up, and the only copy would be that of the removed node.
#[test]
fn a_source_stays_if_its_successor_is_removed_at_the_last_moment() {
    let (mut cluster, [gives, ..], takes) = cluster();
    cluster.put(gives, DEFAULT, "k", "v", None);
    cluster.decide(goal(&[gives]));
    cluster.come_to_rest();
    cluster.decide(goal(&[takes]));
    cluster.run_until(|cluster| stage(cluster) == Some(Stage::Leaving));
    cluster.cut(takes);
    cluster.decide(|_| Command::Remove(takes));
    cluster.come_to_rest();
    assert_eq!(cluster.get(gives, DEFAULT, "k").siblings.len(), 1);
}

#[test]
fn a_source_that_can_not_read_its_copy_is_passed_over_after_a_minute() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    put_without(&mut cluster, a, "k");
    let name = cluster.name(DEFAULT, "k");
    cluster.disks.get_mut(&gives).expect("a disk").unreadable.insert(name);
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_for_ms(30_000);
    assert_eq!(stage(&cluster), Some(Stage::Joining));
    cluster.run_until(|cluster| stage(cluster).is_none());
    assert_eq!(held(&cluster, takes), 1);
}

/// Otherwise the hint would wait for w replicas, of which one is alive; and its keeper can't become the second before
/// the hint is gone.
#[test]
fn a_hint_for_a_removed_replica_does_not_keep_a_node_from_clearing_out() {
    let bucket = Bucket {
        n: 2,
        ..Bucket::available(DEFAULT, "default", Conflict::Siblings)
    };
    let mut cluster = Cluster::with_buckets(3, 1, vec![bucket]);
    let (replicas, fallbacks) = cluster.preference_list(DEFAULT, "k");
    cluster.cut(replicas[1]);
    cluster.put(replicas[0], DEFAULT, "k", "v", None);
    cluster.control(fallbacks[0], Work::Transfers, PAUSE);
    cluster.decide(|_| Command::Remove(replicas[1]));
    cluster.plan();
    cluster.decide(|expected| Command::CallOff { expected });
    cluster.come_to_rest();
}

/// The others no longer name their GC promises for the bucket. If the returning node concluded that their disks are
/// old, both would give up their replicas and their votes.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_has_missed_the_drop_of_a_bucket_does_not_take_the_others_for_old_disks() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let context = cluster.put(NodeId(1), DEFAULT, "k", "v", None);
    cluster.ask(NodeId(1), delete(DEFAULT, "k", PutContext::Seen(context)));
    cluster.run_in_steps(200, 900_000);
    assert_eq!(held(&cluster, NodeId(3)), 0, "it was collected");
    cluster.cut(NodeId(3));
    cluster.decide(|_| Command::Drop(DEFAULT));
    let actor_epoch = cluster.nodes[&NodeId(1)].actor_epoch();
    cluster.repair();
    cluster.run_until(|cluster| cluster.nodes[&NodeId(3)].is_reachable(NodeId(1)));
    assert_eq!(cluster.nodes[&NodeId(1)].actor_epoch(), actor_epoch);
}

#[test]
fn quorums_by_number_do_not_fall_before_the_copies_have() {
    let mut cluster = Cluster::new(3).newest().snapshot().cluster;
    let r = QuorumSize::Count(1);
    let w = QuorumSize::Count(1);
    let command = cluster.to_adjust(
        Bucket {
            r,
            w,
            ..Bucket::initial().remove(0)
        },
        Wanted::Copies(1),
    );
    let refusal = cluster
        .apply(100, command)
        .expect_err("three replicas remain for a while");
    assert!(refusal.to_string().contains("could miss writes"), "{refusal}");
}

/// A source that has not heard of the switch still answers reads, so it must go on getting every write.
#[test]
fn a_change_does_not_end_before_the_source_knows_that_reads_ask_others() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    cluster.decide(goal(&[takes, a, b]));
    cluster.run_until(|cluster| stage(cluster) == Some(Stage::Joining));
    cluster.uninformed = vec![gives];
    cluster.run_for_ms(6_000);
    assert_eq!(stage(&cluster), Some(Stage::Leaving));
    cluster.uninformed.clear();
    cluster.come_to_rest();
}

/// The write would become durable, and be acknowledged, after the target's last comparison.
#[test]
fn a_source_does_not_act_on_a_change_before_its_earlier_writes_are_durable() {
    let (mut cluster, [gives, ..], takes) = cluster();
    cluster.decide(goal(&[gives]));
    cluster.come_to_rest();
    cluster.stalled = vec![gives];
    assert_eq!(cluster.ask_within_turn(gives, put(REDIS, "k", "v", None, STRICT)), None);
    // The put's commit still waits, but the disk takes the entries of the cluster group.
    cluster.stalled.clear();
    cluster.asleep = vec![gives];
    let before = cluster.ring().epoch();
    cluster.decide(goal(&[takes]));
    cluster.run_for_ms(1_000);
    assert_eq!(cluster.nodes[&gives].ring().epoch(), before);
    cluster.wake();
    cluster.come_to_rest();
    assert_eq!(held(&cluster, takes), 1);
}

/// The target has no clients yet, so it has to hear of those at the source.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_move_is_slower_only_while_the_clients_of_its_source_wait() {
    let [calm_ms, jammed_ms] = [0, 10_000].map(|delay_us| {
        let (mut cluster, [gives, a, b], takes) = cluster();
        let value = "v".repeat(20_000);
        for number in 0..600 {
            cluster.put(a, DEFAULT, &format!("k{number}"), &value, None);
        }
        let pass = |cluster: &mut Cluster| {
            cluster.get(a, DEFAULT, "k0");
            for source in [gives, a, b] {
                cluster.nodes.get_mut(&source).expect("a node").note_delay(delay_us);
            }
            cluster.run_for_ms(20);
        };
        (0..100).for_each(|_| pass(&mut cluster));
        cluster.decide(goal(&[takes, a, b]));
        let began = cluster.now.time;
        let mut backlogs = Vec::new();
        while held(&cluster, takes) < 600 && cluster.now.time < began.plus_ms(10_000) {
            pass(&mut cluster);
            let backlog = cluster.nodes[&takes]
                .background()
                .backlog(Work::Transfers, cluster.now.time);
            backlogs.push((backlog, 600 - held(&cluster, takes) as u64));
        }
        for (backlog, left) in backlogs.iter().skip(100) {
            let is_near = backlog.records.abs_diff(*left) < 200 && backlog.seconds_left.is_some_and(|left| left <= 7);
            assert!(is_near, "{backlog:?} with {left} records left");
        }
        began.ms_until(cluster.now.time)
    });
    // At the floor, 12 MB take nearly three seconds.
    assert!(
        calm_ms < 500 && (2_200..7_000).contains(&jammed_ms),
        "{calm_ms} and {jammed_ms} ms"
    );
}

/// A wiped node gets its ring from a peer on a restored disk, and is the only replica by that ring. It must not answer
/// a strict read with nothing, nor acknowledge a write that it then cleans up.
#[test]
fn an_empty_node_that_was_given_an_old_ring_answers_nothing_alone() {
    let bucket = Bucket {
        n: 1,
        ..Bucket::available(DEFAULT, "default", Conflict::Siblings)
    };
    let mut cluster = Cluster::with_buckets(3, 1, vec![bucket]);
    let (replicas, fallbacks) = cluster.preference_list(DEFAULT, "k");
    let wiped = replicas[0];
    let replica = fallbacks[0];
    let old = cluster.newest().snapshot();
    cluster.decide(goal(&[replica]));
    cluster.come_to_rest();
    cluster.put(replica, DEFAULT, "k", "v", None);

    cluster.cut(wiped);
    cluster.start(wiped, &old.log_of(wiped, 7));
    assert_eq!(cluster.ask_now(wiped, &get(DEFAULT, "k", STRICT)), None);
    let read = cluster.begin(wiped, get(DEFAULT, "k", STRICT));
    let write = cluster.begin(wiped, put(DEFAULT, "new", "v", None, STRICT));
    cluster.run_for_ms(200);
    cluster.repair();
    cluster.run_for_ms(3_000);
    let outcomes = [read, write].map(|request| cluster.outcome(request));
    assert!(
        matches!(&outcomes, [Some(Outcome::Found(found)), Some(Outcome::Written(_))] if found.siblings.len() == 1),
        "{outcomes:?}"
    );
    assert_eq!(cluster.get(replica, DEFAULT, "new").siblings.len(), 1);
}

/// Many new rings a second would raise the clients' tail latency. But the last steps have nothing to wait for.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn beside_clients_the_steps_of_a_move_are_batched_until_all_is_copied() {
    let (mut cluster, [gives, a, b], takes) = cluster();
    for number in 0..1_000 {
        cluster.put(a, DEFAULT, &format!("k{number}"), "v", None);
    }
    let pass = |cluster: &mut Cluster| {
        for node in [gives, takes] {
            cluster.begin(node, get(DEFAULT, "none", STRICT));
        }
        cluster.run_in_steps(1, 2);
        cluster.ring().epoch().number
    };
    (0..600).for_each(|_| _ = pass(&mut cluster));
    cluster.decide(goal(&[takes, a, b]));
    let began = cluster.now.time;
    let mut before = pass(&mut cluster);
    while !cluster.ring().cluster().is_at_rest() {
        assert!(began.ms_until(cluster.now.time) < 1_000, "{:?}", stage(&cluster));
        let ring = pass(&mut cluster);
        assert!(ring == before || cluster.now.wall.0 % 50 < 20, "{:?}", cluster.now);
        before = ring;
    }
    assert_eq!([gives, takes].map(|node| held(&cluster, node)), [0, 1_000]);
}

/// If each node's steps were an entry of their own, every node would sync, and build a ring, several times per pacing
/// interval.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_steps_of_all_nodes_share_one_entry_per_interval() {
    let mut cluster = Cluster::with_partitions(3, 16);
    (0..3).for_each(|_| _ = cluster.join());
    let pass = |cluster: &mut Cluster| {
        for node in cluster.names.clone() {
            cluster.begin(node, get(DEFAULT, "none", STRICT));
        }
        cluster.run_in_steps(1, 10);
    };
    (0..600).for_each(|_| pass(&mut cluster));
    // One target has its copies before it throughout.
    cluster.control(NodeId(6), Work::Transfers, PAUSE);
    assert!(cluster.plan());
    let began = cluster.now.time;
    let first = cluster.ring().epoch().number;
    (0..300).for_each(|_| pass(&mut cluster));
    let entries = cluster.ring().epoch().number - first;
    let beats = began.ms_until(cluster.now.time) / 500 + 1;
    assert!((4..=beats).contains(&entries), "{entries} entries in {beats} beats");
}
