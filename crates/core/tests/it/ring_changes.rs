//! Ring changes during requests: the order of a key's replicas changes, and nodes learn of it one after the other.
//! Those that know refuse what was planned before, and the coordinator plans it again.

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::cluster::{Snapshot, Step};
use torc_core::model::command::{Command, Options, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;

use crate::cluster::{Cluster, DEFAULT, REDIS, get, put, target};
use crate::moves::goal;

/// The cluster of one partition after `first` became its primary replica. Nodes learn of it only when the test tells
/// them.
fn led_by(cluster: &mut Cluster, first: NodeId) -> Box<Snapshot> {
    cluster.uninformed = cluster.names.clone();
    let mut snapshot = cluster.newest().snapshot();
    let mut replicas = replicas(cluster);
    replicas.sort_by_key(|replica| *replica != first);
    snapshot.start.at.index += 1;
    let goal = goal(&replicas)(snapshot.cluster.epoch());
    snapshot
        .cluster
        .apply(snapshot.start.at.index, goal)
        .expect("they are members");
    let (place, part) = snapshot.cluster.restless().next().expect("it has a goal");
    let switch = torc_core::cluster::Command::Steps(vec![(place, part.epoch, Step::Switch)]);
    snapshot.start.at.index += 1;
    snapshot
        .cluster
        .apply(snapshot.start.at.index, switch)
        .expect("it is next");
    Box::new(snapshot)
}

/// The replicas of everything, the primary first.
fn replicas(cluster: &Cluster) -> Vec<NodeId> {
    cluster.preference_list(REDIS, "k").0
}

fn append(text: &'static str) -> Command {
    Command::Update(UpdateKey {
        target: target(REDIS, "k"),
        update: Update::Append(Bytes::from_static(text.as_bytes())),
        options: Options::default(),
    })
}

#[test]
fn a_read_waits_for_a_change_that_its_replicas_know_already() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let replicas = replicas(&cluster);
    cluster.put(replicas[0], DEFAULT, "k", "v", None);
    let ring = led_by(&mut cluster, replicas[2]);
    for &replica in &replicas[1..] {
        cluster.step(replica, Input::Snapshot(ring.clone()));
    }
    let read = cluster.begin(replicas[0], get(DEFAULT, "k", Options::default()));
    cluster.run_for_ms(200);
    assert!(!cluster.is_answered(read));
    cluster.step(replicas[0], Input::Snapshot(ring));
    cluster.run_for_ms(20);
    let Some(Outcome::Found(found)) = cluster.outcome(read) else {
        panic!("an answer")
    };
    assert_eq!(found.siblings.len(), 1);
}

#[test]
fn a_write_waits_for_replicas_that_have_yet_to_hear_of_a_change() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let replicas = replicas(&cluster);
    let ring = led_by(&mut cluster, replicas[2]);
    cluster.step(replicas[0], Input::Snapshot(ring.clone()));
    let write = cluster.begin(replicas[0], put(DEFAULT, "k", "v", None, Options::default()));
    cluster.run_for_ms(200);
    assert!(!cluster.is_answered(write));
    cluster.step(replicas[1], Input::Snapshot(ring));
    // It goes on at once: no time passes.
    cluster.deliver();
    assert!(matches!(cluster.outcome(write), Some(Outcome::Written(_))));
}

/// Its record is being loaded when the replica hears of the change: it would land after the others' comparison.
#[test]
fn a_write_that_loads_while_the_ring_changes_is_not_taken_and_comes_again() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let replicas = replicas(&cluster);
    let ring = led_by(&mut cluster, replicas[2]);
    cluster.silent = vec![replicas[2]];
    cluster.asleep = vec![replicas[1]];
    let write = cluster.begin(replicas[0], put(DEFAULT, "k", "v", None, Options::default()));
    cluster.deliver();
    cluster.step(replicas[1], Input::Snapshot(ring.clone()));
    cluster.wake();
    let name = cluster.name(DEFAULT, "k");
    assert!(!cluster.disks[&replicas[1]].records.contains_key(&name));
    assert!(!cluster.is_answered(write));
    cluster.step(replicas[0], Input::Snapshot(ring));
    cluster.run_for_ms(40);
    assert!(matches!(cluster.outcome(write), Some(Outcome::Written(_))));
    assert!(cluster.disks[&replicas[1]].records.contains_key(&name));
}

/// The former primary replica has read, and would write concurrently with the new one.
#[test]
fn an_update_is_run_by_the_replica_that_is_first_when_it_is_written() {
    let mut cluster = Cluster::with_partitions(3, 1);
    let replicas = replicas(&cluster);
    let ring = led_by(&mut cluster, replicas[2]);
    let first = cluster.begin(replicas[0], append("a"));
    cluster.step(replicas[0], Input::Snapshot(ring.clone()));
    for &replica in &replicas[1..] {
        cluster.step(replica, Input::Snapshot(ring.clone()));
    }
    cluster.run_for_ms(100);
    let appended = |outcome: Option<Outcome>| match outcome {
        Some(Outcome::Updated(UpdateReply::Integer(length), _)) => length,
        other => panic!("{other:?}"),
    };
    assert_eq!(appended(cluster.outcome(first)), 1);
    let second = cluster.ask(replicas[1], append("b"));
    assert_eq!(appended(Some(second)), 2);
    let name = cluster.name(REDIS, "k");
    let record = cluster.disks[&replicas[2]].records[&name].as_lww().expect("a register");
    assert_eq!(record.timestamp.dot.actor.node, replicas[2]);
}

/// Updates that are being written at that moment must not end `unknown`, and one that was planned on the new ring must
/// not fail as unreadable because it was coalesced with an older one.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_update_fails_while_the_primary_changes() {
    let mut cluster = Cluster::with_partitions(4, 1);
    let goals: [&[u32]; 6] = [&[1, 2, 3], &[4, 2, 3], &[2, 3, 4], &[1, 2, 3], &[3, 2, 1], &[2, 1]];
    let mut appends = Vec::new();
    cluster.is_slow = true;
    for (number, wanted) in goals.iter().cycle().take(18).enumerate() {
        // Without pacing, a change that takes a second has waited for a handover that did not come.
        let batches_proposals = number < 4;
        if !batches_proposals {
            cluster.nodes.values_mut().for_each(|node| node.skip_batching());
        }
        let wanted: Vec<NodeId> = wanted.iter().copied().map(NodeId).collect();
        let command = goal(&wanted)(cluster.ring().epoch().number);
        cluster.step(NodeId(1), Input::Propose(Box::new(command)));
        let give_up = cluster.now.time.plus_ms(if batches_proposals { 8_000 } else { 950 });
        while replicas(&cluster) != wanted || !cluster.ring().cluster().is_at_rest() {
            assert!(cluster.now.time < give_up, "somebody has waited in vain for {wanted:?}");
            appends.push(cluster.begin(cluster.names[appends.len() % 4], append("a")));
            cluster.run_in_steps(1, 3);
        }
        cluster.run_in_steps(1, 200);
    }
    let length = |request| match cluster.outcome(request) {
        Some(Outcome::Updated(UpdateReply::Integer(length), _)) => length,
        other => panic!("{other:?}"),
    };
    let mut lengths: Vec<_> = appends.into_iter().map(length).collect();
    lengths.sort_unstable();
    assert!(lengths.into_iter().zip(1..).all(|(length, count)| length == count));
}
