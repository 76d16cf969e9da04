//! The link between two data centres with three replicas each: a write crosses it once, and a local read never.

use torc_core::base::id::{BucketId, NodeId, RequestId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;

use crate::cluster::{Cluster, get, put};

const BUCKET: BucketId = BucketId(10);
const NEAR: NodeId = NodeId(1);

fn cluster() -> Cluster {
    let bucket = Bucket {
        n: 6,
        ..Bucket::available(BUCKET, "wide", Conflict::Lww)
    };
    Cluster::over_data_centres(&[3, 3], 16, vec![bucket])
}

fn at(size: QuorumSize) -> Options {
    Options {
        read: Some(size),
        write: Some(size),
        ..Options::default()
    }
}

fn set(w: QuorumSize) -> Command {
    put(BUCKET, "key", "v", None, at(w))
}

fn is_far(node: NodeId) -> bool {
    node.0 > 3
}

/// Runs a command at the near data centre, and returns how many messages have gone to the far one.
fn crossings(cluster: &mut Cluster, command: Command) -> usize {
    let id = cluster.begin(NEAR, command);
    let mut crossings = 0;
    while let Some((from, to, envelope)) = cluster.wire.pop_front() {
        crossings += usize::from(!is_far(from) && is_far(to));
        if !cluster.down.contains(&to) {
            cluster.step(to, Input::Message { from, envelope });
        }
    }
    assert!(
        cluster
            .outcome(id)
            .is_some_and(|outcome| !matches!(outcome, Outcome::Failed(_)))
    );
    crossings
}

/// Begins a put whose message to the relay is lost. Returns the request and the relay.
fn put_that_no_relay_gets(cluster: &mut Cluster, w: QuorumSize) -> (RequestId, NodeId) {
    let id = cluster.begin(NEAR, set(w));
    let is_to_relay = |message: &Message| matches!(message, Message::RelayWrite(_));
    let at = cluster
        .wire
        .iter()
        .position(|(.., envelope)| is_to_relay(&envelope.message));
    let (_, relay, _) = cluster.wire.remove(at.expect("it is relayed")).expect("it is there");
    cluster.deliver();
    (id, relay)
}

#[test]
fn a_write_crosses_the_link_once_and_a_local_read_never() {
    let mut cluster = cluster();
    for w in [QuorumSize::LocalQuorum, QuorumSize::EachQuorum, QuorumSize::All] {
        assert_eq!(crossings(&mut cluster, set(w)), 1);
        assert!(cluster.disks_agree());
    }
    let read = get(BUCKET, "key", at(QuorumSize::LocalQuorum));
    assert_eq!(crossings(&mut cluster, read.clone()), 0);
    let of_two = get(BUCKET, "key", at(QuorumSize::Count(2)));
    assert_eq!(crossings(&mut cluster, of_two), 0);
    for down in [NodeId(6), NodeId(2)] {
        cluster.cut(down);
        cluster.deliver();
        assert_eq!(crossings(&mut cluster, read.clone()), 0);
    }
}

#[test]
fn a_write_that_needs_the_far_replicas_reaches_them_although_their_relay_is_silent_or_gone() {
    for is_gone in [false, true] {
        let mut cluster = cluster();
        let (id, relay) = put_that_no_relay_gets(&mut cluster, QuorumSize::EachQuorum);
        assert!(!cluster.is_answered(id));
        if is_gone {
            cluster.cut(relay);
            cluster.deliver();
        } else {
            cluster.run_for_ms(400);
        }
        assert!(matches!(cluster.outcome(id), Some(Outcome::Written(_))));
    }
}
