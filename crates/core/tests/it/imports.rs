//! Imports of many records with one command.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Record;
use torc_core::model::command::{Command, Import, Options, PutContext, Target};
use torc_core::model::outcome::{Cause, Certainty, Outcome};
use torc_core::protocol::message::Message;

use crate::cluster::{Cluster, DEFAULT, REDIS, delete, target};

const KEYS: usize = 600;
const PARTITIONS: u64 = 16;

/// The records of another cluster, for the bucket `into`.
fn exported(from: BucketId, into: BucketId) -> Vec<(Target, Record)> {
    let mut source = Cluster::new(1);
    let node = source.names[0];
    let export = |number| {
        let key = format!("k{number}");
        source.put(node, from, &key, "v", None);
        let record = &source.disks[&node].records[&source.name(from, &key)];
        (target(into, &key), Record::clone(record))
    };
    (0..KEYS).map(export).collect()
}

fn import(records: Vec<(Target, Record)>) -> Command {
    let options = Options::default();
    Command::Import(Import { records, options })
}

#[test]
fn the_records_of_a_partition_share_a_commit_and_what_was_deleted_comes_back() {
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    let records = exported(REDIS, REDIS);
    cluster.run_for_ms(10_000);
    cluster.ask(node, delete(REDIS, "k7", PutContext::Blind));
    let before = cluster.nodes[&node].stats().commits;
    let outcome = cluster.ask(node, import(records));
    assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    assert_eq!(cluster.nodes[&node].stats().commits - before, PARTITIONS);
    assert!(cluster.disks.values().all(|disk| disk.records.len() == KEYS));
    assert_eq!(cluster.get(node, REDIS, "k7").siblings.len(), 1);
}

/// The tombstone covered the imported dots, so the import succeeded and the key stayed deleted.
#[test]
fn deleted_siblings_come_back_once_and_a_newer_value_stays() {
    let mut cluster = Cluster::new(5);
    let node = cluster.names[0];
    cluster.run_for_ms(10_000);
    cluster.put(node, DEFAULT, "cart", "bread", None);
    cluster.put(node, DEFAULT, "cart", "tea", None);
    let name = cluster.name(DEFAULT, "cart");
    let record = cluster.disks.values().find_map(|disk| disk.records.get(&name));
    let records = vec![(target(DEFAULT, "cart"), Record::clone(record.unwrap()))];
    let values_after_import = |cluster: &mut Cluster, node| {
        let outcome = cluster.ask(node, import(records.clone()));
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
        let found = cluster.get(node, DEFAULT, "cart");
        assert_eq!(found.tombstones, 0);
        Vec::from_iter(found.siblings.iter().map(|sibling| sibling.value.data.clone()))
    };
    // Two of the nodes are no replicas of the key.
    for node in cluster.names.clone() {
        cluster.ask(node, delete(DEFAULT, "cart", PutContext::ReadFirst));
        assert!(cluster.get(node, DEFAULT, "cart").siblings.is_empty());
        for _ in 0..2 {
            assert_eq!(values_after_import(&mut cluster, node), ["bread", "tea"]);
        }
    }
    let context = cluster.get(node, DEFAULT, "cart").context;
    cluster.put(node, DEFAULT, "cart", "milk", context);
    assert_eq!(values_after_import(&mut cluster, node), ["milk"]);
}

#[test]
fn a_hidden_bucket_takes_records_without_a_read() {
    let mut buckets = Bucket::initial();
    buckets.push(Bucket {
        is_hidden: true,
        ..Bucket::available(BucketId(4), "restored", Conflict::Lww)
    });
    let mut cluster = Cluster::with_buckets(3, PARTITIONS as u32, buckets);
    let request = cluster.begin(cluster.names[0], import(exported(REDIS, BucketId(4))));
    assert_eq!(cluster.reads_on_the_wire(), 0);
    cluster.deliver();
    assert!(matches!(cluster.outcome(request), Some(Outcome::Written(_))));
    assert!(cluster.disks.values().all(|disk| disk.records.len() == KEYS));
}

/// The other partitions are written, so the client must not hear that nothing was.
#[test]
fn one_refused_record_fails_the_import_with_an_unknown_outcome() {
    let mut cluster = Cluster::new(3);
    let mut records = exported(REDIS, REDIS);
    records[5] = exported(DEFAULT, REDIS).remove(5);
    let Outcome::Failed(failure) = cluster.ask(cluster.names[0], import(records)) else {
        panic!("a record with siblings is in a last-writer-wins bucket")
    };
    assert!(matches!(failure.cause, Cause::BadRequest(_)), "{failure:?}");
    assert_eq!(failure.certainty, Certainty::Unknown);
}

fn as_bulk(records: &[(Target, Record)]) -> Command {
    let options = Options {
        is_bulk: true,
        ..Options::default()
    };
    let records = records.to_vec();
    Command::Import(Import { records, options })
}

#[test]
fn bulk_requests_ask_the_peers_for_their_room_and_are_not_paced_without_clients() {
    let records = exported(REDIS, REDIS);
    let mut cluster = Cluster::new(3);
    let node = cluster.names[0];
    cluster.run_for_ms(3_000);
    let requests = Vec::from_iter(records.chunks(100).map(|batch| cluster.begin(node, as_bulk(batch))));
    let mut sent = cluster.wire.iter().map(|(.., envelope)| &envelope.message);
    assert!(sent.any(|message| matches!(message, Message::Presence(_))));
    let is_done = |cluster: &Cluster| requests.iter().all(|request| cluster.is_answered(*request));
    cluster.stalled = cluster.names.clone();
    cluster.deliver();
    let commits = cluster.nodes[&node].stats().commits;
    assert!(commits > 3 * PARTITIONS, "{commits} commits at once");
    cluster.stalled.clear();
    cluster.wake();
    cluster.run_until(is_done);
    assert!(cluster.disks.values().all(|disk| disk.records.len() == KEYS));
}

#[test]
fn bulk_requests_beyond_their_bound_are_refused() {
    let mut cluster = Cluster::new(3);
    let records = exported(REDIS, REDIS);
    let requests = Vec::from_iter((0..257).map(|_| cluster.begin(cluster.names[0], as_bulk(&records[..1]))));
    assert!(!cluster.is_answered(requests[255]));
    let refused = cluster.outcome(requests[256]);
    assert!(matches!(refused, Some(Outcome::Failed(failure)) if matches!(failure.cause, Cause::Busy { .. })));
}
