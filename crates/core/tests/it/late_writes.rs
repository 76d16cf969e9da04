//! Reordered writes: a write that reaches a replica after another one that had seen it came first, and must not win in
//! the end.

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::model::command::{Command, Options, PutContext, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;

use crate::ask::strict;
use crate::cluster::{Cluster, REDIS, delete, put, target};

const ALL: Options = strict(None, Some(QuorumSize::All));

/// Runs a write that all replicas hold except the last, which gets it only after a delete at `deleted_at` has arrived
/// there.
fn overtaken(command: Command, deleted_at: impl Fn(&[NodeId]) -> NodeId) -> (Cluster, Outcome) {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    // The replica stamps once its own copies of the key are read, and then the wire holds what it sends.
    let asked = cluster.begin(replicas[0], command);
    let mut late = cluster.hold_back(replicas[2]);
    while !cluster.wire.is_empty() {
        let (from, to, envelope) = cluster.wire.pop_front().expect("a message");
        cluster.step(to, torc_core::protocol::effect::Input::Message { from, envelope });
        late.extend(cluster.hold_back(replicas[2]));
    }
    assert!(!cluster.is_answered(asked), "one replica has not got it");
    let deleted = cluster.ask(deleted_at(&replicas), delete(REDIS, "k", PutContext::Blind));
    assert!(matches!(deleted, Outcome::Written(_)), "{deleted:?}");
    cluster.wire.extend(late);
    cluster.deliver();
    let outcome = cluster.outcome(asked).expect("all replicas have answered");
    (cluster, outcome)
}

fn assert_deleted(cluster: &mut Cluster) {
    for node in cluster.names.clone() {
        let found = cluster.get(node, REDIS, "k");
        assert!(found.siblings.is_empty(), "it was deleted, and shows {found:?}");
    }
}

/// If it were stamped again above the delete, the value would be back.
#[test]
fn a_put_that_comes_late_does_not_undo_a_delete_that_had_seen_it() {
    for deleted_at in [0, 1] {
        let command = put(REDIS, "k", "v", None, ALL);
        let (mut cluster, outcome) = overtaken(command, |replicas| replicas[deleted_at]);
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
        assert_deleted(&mut cluster);
    }
}

/// If it were computed again, it would be applied twice.
#[test]
fn an_update_that_comes_late_does_not_undo_a_delete_that_had_seen_it() {
    for deleted_at in [0, 1] {
        let command = UpdateKey {
            target: target(REDIS, "k"),
            update: Update::Append(Bytes::from_static(b"v")),
            options: Options {
                read: Some(QuorumSize::One),
                ..ALL
            },
        };
        let (mut cluster, outcome) = overtaken(Command::Update(command), |replicas| replicas[deleted_at]);
        let Outcome::Updated(reply, _) = outcome else {
            panic!("{outcome:?}")
        };
        assert_eq!(reply, UpdateReply::Integer(1));
        assert_deleted(&mut cluster);
    }
}
