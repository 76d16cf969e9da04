//! Admission control and circuit breakers: who waits, who is turned away, and which slow nodes are avoided.

use bytes::Bytes;
use torc_core::base::id::{NodeId, OpId};
use torc_core::base::limits::HOLD_BACK_MS_MAX;
use torc_core::model::command::{Command, Options, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::{Cause, Certainty, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;
use torc_core::site::admission::AdmissionLimits;
use torc_core::site::circuit::CircuitView;

use crate::cluster::{Cluster, DEFAULT, REDIS, get, put, target};

const SLOW: StoreHealth = StoreHealth {
    space: DiskSpace::Enough,
    slow: true,
    is_damaged: false,
};

/// A node's circuit breaker for reads from a peer.
fn circuit(cluster: &Cluster, node: NodeId, peer: NodeId) -> CircuitView {
    let mut circuits = cluster.nodes[&node].circuits();
    circuits.find(|circuit| circuit.0 == peer).expect("a peer").1
}

fn limit(cluster: &mut Cluster, node: NodeId, running_max: usize) {
    let limits = AdmissionLimits {
        running_max,
        waiting_ms_max: 500,
    };
    cluster.nodes.get_mut(&node).expect("a node").set_admission(limits);
}

fn write(cluster: &mut Cluster, node: NodeId, key: &str) -> Outcome {
    cluster.ask(node, put(DEFAULT, key, "v", None, Options::default()))
}

#[test]
fn requests_beyond_the_limit_wait_and_are_answered_in_their_turn() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    limit(&mut cluster, node, 2);
    let asked: Vec<_> = (0..10)
        .map(|at| cluster.begin(node, put(DEFAULT, &format!("k{at}"), "v", None, Options::default())))
        .collect();
    let view = cluster.nodes[&node].admission();
    assert_eq!((view.running, view.waiting), (2, 8));
    cluster.run_for_ms(20);
    for id in asked {
        let outcome = cluster.outcome(id);
        assert!(matches!(outcome, Some(Outcome::Written(_))), "{outcome:?}");
    }
    let view = cluster.nodes[&node].admission();
    assert_eq!((view.running, view.waiting, view.stats.waited), (0, 0, 8));
}

#[test]
fn who_waits_too_long_is_told_that_nothing_was_done_and_when_to_come_back() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    limit(&mut cluster, node, 1);
    // The others are silent, so that the first request stays where it is.
    let others = [cluster.names[1], cluster.names[2]];
    cluster.silent.extend(others);
    let first = cluster.begin(node, put(DEFAULT, "first", "v", None, Options::default()));
    let second = cluster.begin(node, put(DEFAULT, "second", "v", None, Options::default()));
    cluster.run_for_ms(480);
    assert_eq!(cluster.outcome(second), None, "it may still begin");
    cluster.run_for_ms(60);
    let Some(Outcome::Failed(failure)) = cluster.outcome(second) else {
        panic!("the second has waited too long")
    };
    assert!(
        matches!(failure.cause, Cause::Busy { retry_after_ms } if retry_after_ms >= 100),
        "{failure:?}"
    );
    assert_eq!(failure.certainty, Certainty::NotApplied);
    assert_eq!(cluster.outcome(first), None, "what runs goes on");
    for disk in cluster.disks.values() {
        assert!(disk.records.len() <= 1, "the second was written somewhere");
    }
    cluster.silent.clear();
    cluster.run_for_ms(6_000);
    assert!(cluster.outcome(first).is_some());
    assert_eq!(cluster.nodes[&node].admission().running, 0);
}

/// Puts that were done and that were turned away, of so many every 20 ms for ten seconds.
fn load(cluster: &mut Cluster, puts: usize) -> (usize, usize) {
    let node = cluster.names[0];
    let mut asked = Vec::new();
    for _ in 0..500 {
        for at in 0..puts {
            let put = put(REDIS, &format!("k{at}"), "v", None, Options::default());
            asked.push(cluster.begin(node, put));
        }
        cluster.run_for_ms(20);
    }
    cluster.run_for_ms(1_000);
    let mut done = 0;
    for &id in &asked {
        match cluster.outcome(id) {
            Some(Outcome::Written(_)) => done += 1,
            Some(Outcome::Failed(failure)) if matches!(failure.cause, Cause::Busy { .. }) => {}
            other => panic!("neither done nor turned away: {other:?}"),
        }
    }
    (done, asked.len() - done)
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn three_times_the_load_costs_nothing_of_what_can_be_done_and_leaves_nothing_behind() {
    const AT_ONCE: usize = 12;
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    limit(&mut cluster, node, AT_ONCE);
    cluster.is_slow = true;
    // A put takes two steps: to the other replicas, and back.
    let (capacity, busy) = load(&mut cluster, AT_ONCE / 2);
    assert_eq!((capacity, busy), (500 * AT_ONCE / 2, 0));
    let (done, busy) = load(&mut cluster, 3 * AT_ONCE / 2);
    assert!(busy > capacity, "no overload: {busy} of {capacity} were turned away");
    assert!(done >= capacity, "{done} of {capacity}");
    assert_eq!(load(&mut cluster, AT_ONCE / 2), (capacity, 0));
}

#[test]
fn a_node_that_says_that_its_syncs_are_slow_is_avoided_by_reads_and_does_not_stamp() {
    let mut cluster = Cluster::new(3);
    let [slow, other, third] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.step(slow, Input::StoreHealth(SLOW));
    // It says so at once, not with its next period.
    cluster.deliver();
    for node in [other, third] {
        assert!(circuit(&cluster, node, slow).says_slow, "{node:?}");
    }
    let forwards = cluster.nodes[&slow].stats().forwards;
    for at in 0..20 {
        let outcome = write(&mut cluster, slow, &format!("k{at}"));
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
        let outcome = cluster.ask(other, get(DEFAULT, &format!("k{at}"), Options::default()));
        assert!(
            matches!(&outcome, Outcome::Found(found) if found.siblings.len() == 1),
            "{outcome:?}"
        );
    }
    assert_eq!(cluster.nodes[&slow].stats().forwards - forwards, 20);
    assert_eq!(circuit(&cluster, other, slow).avoided, 20);
    assert_eq!(cluster.disks[&slow].records.len(), 20, "writes go to it all the same");

    cluster.step(slow, Input::StoreHealth(StoreHealth::default()));
    cluster.deliver();
    let outcome = write(&mut cluster, slow, "after");
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    assert_eq!(cluster.nodes[&slow].stats().forwards - forwards, 20, "it stamps again");
}

/// A write is refused only if too few can take it.
#[test]
fn where_all_replicas_are_slow_they_stamp() {
    for count in [1, 2, 3] {
        let mut cluster = Cluster::new(count);
        for node in cluster.names.clone() {
            cluster.step(node, Input::StoreHealth(SLOW));
        }
        // Nobody has heard yet that the others are slow.
        for node in cluster.names.clone() {
            let outcome = write(&mut cluster, node, &format!("early{}", node.0));
            assert!(matches!(outcome, Outcome::Written(_)), "{count} nodes: {outcome:?}");
        }
        cluster.run_for_ms(3_000);
        for node in cluster.names.clone() {
            let outcome = write(&mut cluster, node, &format!("late{}", node.0));
            assert!(matches!(outcome, Outcome::Written(_)), "{count} nodes: {outcome:?}");
        }
    }
}

#[test]
fn a_slow_replica_is_asked_after_all_if_the_others_take_long() {
    let mut cluster = Cluster::new(3);
    let [slow, other, third] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    write(&mut cluster, other, "k");
    cluster.step(slow, Input::StoreHealth(SLOW));
    cluster.deliver();
    cluster.silent.push(third);
    let reads: Vec<_> = (0..40)
        .map(|_| cluster.begin(other, get(DEFAULT, "k", Options::default())))
        .collect();
    cluster.run_for_ms(HOLD_BACK_MS_MAX - 50);
    assert!(!reads.iter().any(|&id| cluster.is_answered(id)));
    cluster.run_for_ms(100);
    for id in reads {
        let outcome = cluster.outcome(id);
        assert!(matches!(outcome, Some(Outcome::Found(_))), "{outcome:?}");
    }
}

#[test]
fn a_peer_that_answers_no_reads_is_avoided_and_comes_back_by_a_read_that_tries_it() {
    let mut cluster = Cluster::new(3);
    let [node, other, silent] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    write(&mut cluster, node, "k");
    cluster.silent.push(silent);
    for _ in 0..5 {
        cluster.get(node, DEFAULT, "k");
    }
    cluster.run_for_ms(600);
    assert!(circuit(&cluster, node, silent).is_open);
    assert!(!circuit(&cluster, node, other).is_open);
    let avoided = circuit(&cluster, node, silent).avoided;
    cluster.get(node, DEFAULT, "k");
    assert_eq!(circuit(&cluster, node, silent).avoided, avoided + 1);
    cluster.silent.clear();
    cluster.run_for_ms(5_000);
    cluster.get(node, DEFAULT, "k");
    cluster.get(node, DEFAULT, "k");
    let circuit = circuit(&cluster, node, silent);
    assert_eq!(
        (circuit.is_open, circuit.avoided),
        (false, avoided + 1),
        "it is asked again"
    );
}

/// An update at all replicas, up to where its writes are on their way: the other replica that is asked last, the
/// operation, and the numbers of its read and of its write.
fn update_that_writes(cluster: &mut Cluster) -> (NodeId, torc_core::base::id::RequestId, NodeId, OpId, [u16; 2]) {
    let (replicas, _) = cluster.preference_list(REDIS, "k");
    let node = replicas[0];
    let update = Command::Update(UpdateKey {
        target: target(REDIS, "k"),
        update: Update::Append(Bytes::from_static(b"x")),
        options: Options {
            write: Some(QuorumSize::All),
            ..Options::default()
        },
    });
    let request = cluster.begin(node, update);
    let mut read_attempt = 0;
    loop {
        for (from, to, envelope) in &cluster.wire {
            match &envelope.message {
                Message::Read(read) if *from == node => read_attempt = read.attempt,
                Message::Write(write) if *from == node => {
                    let op = write.op.expect("somebody waits");
                    return (node, request, *to, op, [read_attempt, write.attempt]);
                }
                _ => {}
            }
        }
        let (from, to, envelope) = cluster.wire.pop_front().expect("the update goes on");
        cluster.step(to, Input::Message { from, envelope });
    }
}

/// A replica that refuses the read late, because of a long queue, has not refused the write that follows.
#[test]
fn the_refusal_of_a_read_is_not_taken_for_one_of_the_write_that_follows() {
    for is_of_the_read in [true, false] {
        let mut cluster = Cluster::new(3);
        let (at, request, node, op, [read, write]) = update_that_writes(&mut cluster);
        assert!(read != 0 && write != 0 && read != write);
        let attempt = if is_of_the_read { read } else { write };
        // The replica does not get the write. It is sent again only if it is known to be refused.
        cluster.wire.retain(|(_, to, _)| *to != node);
        cluster.step(at, Input::Unsent { node, op, attempt });
        cluster.run_for_ms(100);
        let outcome = cluster.outcome(request);
        let is_done = matches!(outcome, Some(Outcome::Updated(UpdateReply::Integer(1), _)));
        assert_eq!(is_done, !is_of_the_read, "{outcome:?}");
    }
}
