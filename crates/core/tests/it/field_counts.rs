//! `HLEN` of a large hash: replicas count its fields once, and then keep the count current.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_core::base::id::NodeId;
use torc_core::base::random::Random;
use torc_core::base::time::Wall;
use torc_core::model::command::{Clear, Command, Options, UpdateKey, ViewKey};
use torc_core::model::keyspace::{ExpireIf, KeyKind, KeyView, Position, Update, Want};
use torc_core::model::outcome::Outcome;

use crate::cluster::{Cluster, REDIS, target};

const NODE: NodeId = NodeId(1);

fn name(number: u64) -> Bytes {
    format!("{number:05}").into()
}

fn update(cluster: &mut Cluster, update: Update) {
    cluster.run_for_ms(5);
    let command = UpdateKey {
        target: target(REDIS, "hash"),
        update,
        options: Options::default(),
    };
    let outcome = cluster.ask(NODE, Command::Update(command));
    assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
}

fn set(cluster: &mut Cluster, numbers: impl Iterator<Item = u64>) {
    let fields = Vec::from_iter(numbers.map(|number| (name(number), Bytes::from("value"))));
    for part in fields.chunks(500) {
        update(cluster, Update::HashSet(part.to_vec()));
    }
}

fn ask(cluster: &mut Cluster, kind: KeyKind) -> Outcome {
    let command = ViewKey {
        target: target(REDIS, "hash"),
        want: Want::AllFields(Position::for_count(kind)),
        options: Options::default(),
    };
    cluster.ask(NODE, Command::View(command))
}

/// The length, and how many records all replicas have scanned for it. An earlier read may begin the count.
fn count(cluster: &mut Cluster) -> (u64, usize) {
    ask(cluster, KeyKind::Hash);
    cluster.run_in_steps(1, 10);
    cluster.disks.values().for_each(|disk| disk.scanned.set(0));
    let Outcome::Keys(page) = ask(cluster, KeyKind::Hash) else {
        panic!("the fields are read one by one")
    };
    let scanned = cluster.disks.values().map(|disk| disk.scanned.get());
    (page.counted, scanned.sum())
}

#[test]
fn the_length_follows_every_kind_of_write_without_a_scan() {
    for nodes in [1, 3] {
        let mut cluster = Cluster::with_partitions(nodes, 1);
        let mut random = Random::new(1);
        let mut fields = BTreeSet::from_iter(0..1_200);
        set(&mut cluster, 0..1_200);
        assert_eq!(count(&mut cluster), (1_200, 0));
        for _ in 0..100 {
            let number = random.below(2_000);
            match random.below(5) {
                0 | 1 => {
                    set(&mut cluster, number..=number);
                    fields.insert(number);
                }
                2 | 3 => {
                    update(&mut cluster, Update::HashDel(vec![name(number)]));
                    fields.remove(&number);
                }
                _ => {
                    let at = Wall(cluster.now.wall.0 + 3_600_000);
                    let condition = ExpireIf::Always;
                    update(&mut cluster, Update::Expire { at, condition });
                }
            }
            let outcome = ask(&mut cluster, KeyKind::Hash);
            assert!(matches!(outcome, Outcome::Keys(page) if page.counted == fields.len() as u64));
        }
    }
}

/// Where the store answers at once, as it does for a memory bucket, the scan must still leave room for other work.
#[test]
fn a_count_reads_one_page_at_a_time_and_follows_the_writes_between_them() {
    let mut cluster = Cluster::with_partitions(1, 1);
    set(&mut cluster, (0..6_000).step_by(2));
    cluster.disks[&NODE].scanned.set(0);
    ask(&mut cluster, KeyKind::Hash);
    let scanned = cluster.disks[&NODE].scanned.get();
    assert!(scanned < 2_000, "{scanned} records");
    for number in [1, 5_999] {
        let hset = UpdateKey {
            target: target(REDIS, "hash"),
            update: Update::HashSet(vec![(name(number), "value".into())]),
            options: Options::default(),
        };
        cluster.ask(NODE, Command::Update(hset));
    }
    assert_eq!(count(&mut cluster), (3_002, 0));
}

#[test]
fn an_expiry_and_a_flush_end_the_counted_fields() {
    let mut cluster = Cluster::with_partitions(3, 1);
    set(&mut cluster, 0..100);
    assert_eq!(count(&mut cluster).0, 100);
    let at = Wall(cluster.now.wall.0 + 1_000);
    let condition = ExpireIf::Always;
    update(&mut cluster, Update::Expire { at, condition });
    cluster.run_for_ms(2_000);
    assert_eq!(count(&mut cluster).0, 0);
    set(&mut cluster, 0..30);
    assert_eq!(count(&mut cluster).0, 30);
    let clear = Clear {
        bucket: REDIS,
        options: Options::default(),
    };
    cluster.ask(NODE, Command::Clear(clear));
    set(&mut cluster, 10..25);
    assert_eq!(count(&mut cluster).0, 15);
}

#[test]
fn a_key_of_another_type_is_viewed_and_not_counted() {
    let mut cluster = Cluster::with_partitions(3, 1);
    set(&mut cluster, 0..100);
    assert_eq!(count(&mut cluster).0, 100);
    let outcome = ask(&mut cluster, KeyKind::Set);
    assert!(matches!(outcome, Outcome::View(view, _) if matches!(*view, KeyView::Hash { .. })));
}
