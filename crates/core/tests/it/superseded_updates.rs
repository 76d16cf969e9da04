//! Update retries: a replica supersedes an update with a record that its read had not seen. Computed again, the update
//! must not mistake its own earlier write for somebody else's.

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::{Command, Options, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;

use crate::ask::strict;
use crate::cluster::{Cluster, REDIS, put, target};

/// An hour after the clocks of these clusters.
const FAST: ClientContext = ClientContext::Clock(Hlc::at(Wall(1_700_003_600_000)));

/// Reads its own replica and writes all of them.
const ONE_AND_ALL: Options = strict(Some(QuorumSize::One), Some(QuorumSize::All));

/// A replica of the key `k`, when another one has acknowledged alone what a fast clock stamped under this sort key.
fn with_a_greater_record(mut cluster: Cluster, sort: &'static [u8]) -> (Cluster, NodeId) {
    let [replica, other, ..] = cluster.preference_list(REDIS, "k").0[..] else {
        panic!("three replicas")
    };
    let alone = Options {
        write: Some(QuorumSize::One),
        strict: true,
        ..Options::default()
    };
    let Command::Put(mut greater) = put(REDIS, "k", "greater", Some(FAST), alone) else {
        panic!("a put")
    };
    greater.target.sort = Bytes::from_static(sort);
    cluster.cut(other);
    let outcome = cluster.ask(other, Command::Put(greater));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    cluster.repair();
    (cluster, replica)
}

fn update(cluster: &mut Cluster, replica: NodeId, update: Update, options: Options) -> UpdateReply {
    let command = UpdateKey {
        target: target(REDIS, "k"),
        update,
        options,
    };
    match cluster.ask(replica, Command::Update(command)) {
        Outcome::Updated(reply, _) => reply,
        other => panic!("{other:?}"),
    }
}

fn string(cluster: &mut Cluster, replica: NodeId) -> UpdateReply {
    update(cluster, replica, Update::Append(Bytes::new()), Options::default())
}

#[test]
fn a_hash_set_counts_the_fields_that_others_had_not_set() {
    let (mut cluster, replica) = with_a_greater_record(Cluster::new(3), b"\x01a");
    let pair = |field: &'static str| (Bytes::from_static(field.as_bytes()), Bytes::from_static(b"v"));
    let set = Update::HashSet(vec![pair("a"), pair("b"), pair("c")]);
    let reply = update(&mut cluster, replica, set, ONE_AND_ALL);
    assert_eq!(reply, UpdateReply::Integer(3), "its own read had found none");
    assert_eq!(cluster.nodes[&replica].stats().restamps, 1, "it was superseded");
}

#[test]
fn what_is_appended_is_appended_once() {
    let (mut cluster, replica) = with_a_greater_record(Cluster::new(3), b"");
    let append = Update::Append(Bytes::from_static(b"xy"));
    let reply = update(&mut cluster, replica, append, ONE_AND_ALL);
    assert_eq!(reply, UpdateReply::Integer(2));
    assert_eq!(cluster.nodes[&replica].stats().restamps, 1, "it was superseded");
    assert_eq!(string(&mut cluster, replica), UpdateReply::Integer(2));
}

#[test]
fn a_delete_says_that_there_was_something() {
    let mut cluster = Cluster::new(3);
    let first = cluster.names[0];
    cluster.put(first, REDIS, "k", "old", None);
    cluster.run_for_ms(1_000);
    let (mut cluster, replica) = with_a_greater_record(cluster, b"");
    let reply = update(&mut cluster, replica, Update::Del, ONE_AND_ALL);
    assert_eq!(reply, UpdateReply::Integer(1));
    assert_eq!(cluster.nodes[&replica].stats().restamps, 1, "it was superseded");
    assert_eq!(string(&mut cluster, replica), UpdateReply::Integer(0), "it is gone");
}
