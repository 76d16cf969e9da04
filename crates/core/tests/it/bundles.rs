//! The commands of a burst share their commits and their messages, in the form that all members can read.

use bytes::Bytes;
use torc_core::base::id::{BucketId, RequestId};
use torc_core::model::bucket::{Bucket, Conflict, Durability};
use torc_core::model::command::{Command, Options, ViewKey};
use torc_core::model::keyspace::{ExpireIf, Position, Update, Want};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;
use torc_core::protocol::effect::Input;
use torc_core::protocol::message::Message;

use crate::ask::update;
use crate::cluster::{Cluster, DEFAULT, REDIS, items, put, target};

const KEYS: usize = 40;

fn all() -> Options {
    Options {
        read: Some(QuorumSize::All),
        write: Some(QuorumSize::All),
        ..Options::default()
    }
}

fn of_each_key(command: impl Fn(&str) -> Command) -> Vec<Command> {
    (0..KEYS).map(|number| command(&format!("key {number}"))).collect()
}

fn have_succeeded(cluster: &mut Cluster, ids: &[RequestId]) -> bool {
    ids.iter().all(|id| {
        cluster
            .outcome(*id)
            .is_some_and(|outcome| !matches!(outcome, Outcome::Failed(_)))
    })
}

/// Runs commands in one burst of the first node. Returns all messages that this causes, and the number of commits.
fn run(cluster: &mut Cluster, commands: Vec<Command>) -> (Vec<Message>, usize) {
    let before = cluster.commits;
    let ids = cluster.turn(cluster.names[0], commands);
    let mut messages = Vec::new();
    while let Some((from, to, envelope)) = cluster.wire.pop_front() {
        messages.push(envelope.message.clone());
        cluster.step(to, Input::Message { from, envelope });
    }
    assert!(have_succeeded(cluster, &ids));
    assert!(cluster.nodes.values().all(|node| node.in_flight() == 0));
    (messages, cluster.commits - before)
}

#[test]
fn the_puts_of_a_burst_take_one_commit_at_each_replica_and_one_message_each_way() {
    for bucket in [REDIS, DEFAULT] {
        let mut cluster = Cluster::new(3);
        let (messages, commits) = run(&mut cluster, of_each_key(|key| put(bucket, key, "v", None, all())));
        let sizes = Vec::from_iter(messages.iter().map(|message| items(message).len()));
        assert_eq!((sizes, commits), (vec![KEYS; 4], 3));
        assert!(cluster.disks_agree());
    }
}

#[test]
fn forwarded_updates_and_reads_of_whole_hashes_share_messages_and_commits_too() {
    let mut cluster = Cluster::new(3);
    let hset = |key: &str| update(key, Update::HashSet(vec![(Bytes::from("f"), Bytes::from("v"))]));
    let at = torc_core::base::time::Wall(cluster.now.wall.0 + 3_600_000);
    let condition = ExpireIf::Always;
    let expire = |key: &str| update(key, Update::Expire { at, condition });
    for commands in [of_each_key(hset), of_each_key(expire)] {
        let (messages, commits) = run(&mut cluster, commands);
        // Each of the three primaries has one round of reads, and one of writes.
        assert!(messages.len() <= 32 && commits <= 9, "{} {commits}", messages.len());
    }
    let hgetall = |key: &str| {
        Command::View(ViewKey {
            target: target(REDIS, key),
            want: Want::AllFields(Position::default()),
            options: Options::default(),
        })
    };
    let (messages, commits) = run(&mut cluster, of_each_key(hgetall));
    assert_eq!((messages.len(), commits), (4, 0));
    assert!(cluster.disks_agree());
}

#[test]
fn a_bundle_is_bounded_and_a_long_write_travels_alone_and_in_its_turn() {
    let (mut cluster, node) = Cluster::new(2).with_first_node();
    let options = Options::default();
    let sizes = |cluster: &mut Cluster, values: Vec<usize>| {
        let puts = values.iter().enumerate();
        let puts = puts.map(|(key, bytes)| put(REDIS, &key.to_string(), &"v".repeat(*bytes), None, options));
        // A reply of the store would end the burst.
        cluster.stalled = vec![node];
        let ids = cluster.turn(node, Vec::from_iter(puts));
        let sizes = Vec::from_iter(cluster.wire.iter().map(|(.., envelope)| items(&envelope.message).len()));
        cluster.sync(node);
        cluster.deliver();
        assert!(have_succeeded(cluster, &ids));
        sizes
    };
    assert_eq!(sizes(&mut cluster, vec![1]), [1]);
    assert_eq!(sizes(&mut cluster, vec![1; 130]), [128, 2]);
    assert_eq!(sizes(&mut cluster, vec![3_000; 60]), [42, 18]);
    assert_eq!(sizes(&mut cluster, vec![1, 1, 5_000, 1]), [2, 1, 1]);
}

#[test]
fn a_write_that_needs_no_sync_shares_no_commit_with_one_that_does() {
    let buffered = BucketId(4);
    let mut buckets = Bucket::initial();
    buckets.push(Bucket {
        durability: Durability::Buffered,
        ..Bucket::available(buffered, "buffered", Conflict::Lww)
    });
    let mut cluster = Cluster::with_buckets(3, 16, buckets);
    let puts = [REDIS, DEFAULT, buffered, buffered].map(|bucket| put(bucket, "key", "v", None, all()));
    assert_eq!(run(&mut cluster, puts.to_vec()).1, 2 * 3);
}
