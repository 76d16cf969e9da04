//! Unresponsive replicas whose connections stay up: a paused process, a host that hangs.

use bytes::Bytes;
use torc_core::base::id::{NodeId, RequestId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Options, UpdateKey};
use torc_core::model::keyspace::{Update, UpdateReply};
use torc_core::model::outcome::{Certainty, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;

use crate::cluster::{Cluster, REDIS, get, put, target};

/// Sets one field through a node that is not the key's primary replica.
fn set(cluster: &mut Cluster, at: NodeId, field: &'static str) -> RequestId {
    let command = UpdateKey {
        target: target(REDIS, "k"),
        update: Update::HashSet(vec![(Bytes::from_static(field.as_bytes()), Bytes::from_static(b"v"))]),
        options: Options::default(),
    };
    cluster.begin(at, Command::Update(command))
}

/// How long until it is answered, in milliseconds.
fn waited_ms(cluster: &mut Cluster, asked: RequestId) -> u64 {
    for step in 0..500 {
        if cluster.is_answered(asked) {
            return step * 20;
        }
        cluster.run_for_ms(20);
    }
    panic!("no answer within ten seconds");
}

/// Otherwise each would wait for its whole deadline, until gossip suspects the replica: seconds without progress.
#[test]
fn updates_pass_a_primary_that_has_fallen_silent() {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    let warm = set(&mut cluster, replicas[1], "a");
    assert!(waited_ms(&mut cluster, warm) < 100);
    cluster.outcome(warm);
    cluster.run_for_ms(10_000);
    cluster.down.push(replicas[0]);
    let lost = set(&mut cluster, replicas[1], "b");
    let gap_ms = waited_ms(&mut cluster, lost);
    let Some(Outcome::Failed(failure)) = cluster.outcome(lost) else {
        panic!("nobody can tell whether it was run")
    };
    assert_eq!(failure.certainty, Certainty::Unknown);
    assert!(gap_ms < 500, "{gap_ms} ms without progress");
    for at in [replicas[1], replicas[2]] {
        for field in ["c", "d", "e"] {
            let next = set(&mut cluster, at, field);
            let waited_ms = waited_ms(&mut cluster, next);
            let outcome = cluster.outcome(next);
            // Each node finds out for itself.
            if at == replicas[1] || field != "c" {
                assert!(matches!(outcome, Some(Outcome::Updated(..))), "{outcome:?}");
                assert!(waited_ms < 100, "{waited_ms} ms");
            }
        }
    }
}

/// Whoever waits there for a slow disk is not given up: the replica answers, though not that.
#[test]
fn a_replica_that_is_merely_slow_is_waited_for() {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    cluster.asleep.push(replicas[0]);
    let asked = set(&mut cluster, replicas[1], "a");
    cluster.run_for_ms(2_000);
    assert!(!cluster.is_answered(asked));
    cluster.wake();
    cluster.run_for_ms(100);
    let Some(Outcome::Updated(reply, _)) = cluster.outcome(asked) else {
        panic!("its replica was there all the time")
    };
    assert_eq!(reply, UpdateReply::Integer(1));
}

/// A command that one replica has refused must not be checked twice as often. Otherwise a pause of the coordinator
/// would look like two silences of the next replica at once, before anything from it is read.
#[test]
fn a_node_that_stood_still_itself_gives_up_no_replica() {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    cluster.run_for_ms(10_000);
    cluster.asleep.push(replicas[1]);
    // The primary replica refuses, and the one that asks has not heard yet that it would.
    cluster.step(replicas[0], Input::Leave);
    cluster.hold_back(replicas[2]);
    let asked = set(&mut cluster, replicas[2], "a");
    cluster.run_for_ms(20);
    assert!(!cluster.is_answered(asked), "the second replica's disk is slow");
    cluster.stand_still_for_ms(350);
    cluster.step(replicas[2], Input::Tick);
    assert!(!cluster.is_answered(asked), "{:?}", cluster.outcome(asked));
    cluster.run_for_ms(1_000);
    cluster.wake();
    cluster.run_for_ms(100);
    let outcome = cluster.outcome(asked);
    assert!(matches!(outcome, Some(Outcome::Updated(..))), "{outcome:?}");
}

#[test]
fn the_only_replica_is_waited_for_although_it_says_nothing() {
    let bucket = Bucket {
        n: 1,
        ..Bucket::available(REDIS, "redis", Conflict::Lww)
    };
    let mut cluster = Cluster::with_buckets(2, 1, vec![bucket]);
    let (replicas, others) = cluster.preference_list(REDIS, "k");
    let asked = set(&mut cluster, others[0], "a");
    let late = cluster.hold_back(replicas[0]);
    cluster.down.push(replicas[0]);
    cluster.run_for_ms(1_000);
    cluster.down.clear();
    cluster.wire.extend(late);
    // The replica has stalled, so it lets the update be sent once more.
    assert!(waited_ms(&mut cluster, asked) < 100);
    assert!(matches!(cluster.outcome(asked), Some(Outcome::Updated(..))));
}

/// Holds back what `send` sends to the key's first replica, and hands it over as all nodes wake from a stall. Returns
/// whether the replica has written anything for it.
fn is_written_after_stall(stall_ms: u64, reads_first: bool, send: impl Fn(&mut Cluster, NodeId)) -> bool {
    let mut cluster = Cluster::new(3);
    let replicas = cluster.preference_list(REDIS, "k").0;
    send(&mut cluster, replicas[1]);
    let late = cluster.hold_back(replicas[0]);
    assert!(!late.is_empty());
    cluster.wire.clear();
    cluster.stand_still_for_ms(stall_ms);
    if reads_first {
        let read = Some(QuorumSize::One);
        let options = Options {
            read,
            ..Options::default()
        };
        cluster.ask_now(replicas[0], &get(REDIS, "other", options));
    }
    for (from, to, envelope) in late {
        cluster.step(to, Input::Message { from, envelope });
    }
    let name = cluster.name(REDIS, "k");
    let is_in_flight = cluster.nodes[&replicas[0]].in_flight() > 0;
    is_in_flight || cluster.disks[&replicas[0]].records.contains_key(&name)
}

#[test]
fn a_forward_from_before_a_stall_does_not_run_even_if_a_cached_read_comes_first() {
    let forward = |cluster: &mut Cluster, at| _ = set(cluster, at, "a");
    assert!(is_written_after_stall(100, false, forward));
    assert!(!is_written_after_stall(1_000, false, forward));
    assert!(!is_written_after_stall(1_000, true, forward));
}

#[test]
fn a_write_that_is_read_first_after_a_stall_of_minutes_is_dropped() {
    let write = |cluster: &mut Cluster, at| _ = cluster.begin(at, put(REDIS, "k", "v", None, Options::default()));
    assert!(is_written_after_stall(1_000, false, write));
    assert!(!is_written_after_stall(180_000, false, write));
}
