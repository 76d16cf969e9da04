//! Paged scans over the keys of a bucket: what applications list and what backups begin with.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::command::{Command, Keys, KeysStart, KeysWant, Options, UpdateKey};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::{KeyItem, Outcome};

use crate::cluster::{Cluster, REDIS, target};

/// More pages than any of these walks has.
const PAGES_MAX: usize = 2_000;

fn walk(cluster: &mut Cluster, bucket: BucketId, want: KeysWant) -> Vec<KeyItem> {
    let mut start = KeysStart::Beginning;
    let mut seen = Vec::new();
    for _ in 0..PAGES_MAX {
        let options = Options::default();
        let keys = Keys {
            bucket,
            start,
            want,
            options,
        };
        let node = cluster.names[1];
        let Outcome::Keys(page) = cluster.ask(node, Command::Keys(keys)) else {
            panic!("no page")
        };
        seen.extend(page.items);
        match page.next {
            Some(next) => start = KeysStart::At(next),
            None => return seen,
        }
    }
    panic!("the walk does not end: {} items", seen.len());
}

fn update(cluster: &mut Cluster, key: &'static str, update: Update) {
    let command = UpdateKey {
        target: target(REDIS, key),
        update,
        options: Options::default(),
    };
    let outcome = cluster.ask(cluster.names[0], Command::Update(command));
    assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
}

fn fields(names: impl Iterator<Item = String>) -> Update {
    Update::HashSet(
        names
            .map(|name| (Bytes::from(name), Bytes::from_static(b"v")))
            .collect(),
    )
}

/// If each page began at the head of the hash again, the record limit would keep the walk from ever getting further.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_hash_of_many_fields_is_walked_to_its_end() {
    let mut cluster = Cluster::new(3);
    for from in (0..10_000).step_by(500) {
        update(&mut cluster, "h", fields((from..from + 500).map(|i| format!("{i:04}"))));
    }
    let seen = walk(&mut cluster, REDIS, KeysWant::Records(50));
    assert_eq!(seen.len(), 10_000);
}

#[test]
fn fields_that_were_deleted_with_their_key_are_listed_on_no_page() {
    let mut cluster = Cluster::new(3);
    for key in ["a", "b", "c", "d"] {
        update(
            &mut cluster,
            key,
            fields(["old".to_owned(), "older".to_owned()].into_iter()),
        );
        update(&mut cluster, key, Update::Del);
        update(&mut cluster, key, fields(["new".to_owned()].into_iter()));
    }
    let seen = walk(&mut cluster, REDIS, KeysWant::Records(1));
    assert_eq!(seen.len(), 4, "{seen:?}");
    assert!(seen.iter().all(|item| item.sort.ends_with(b"new")), "{seen:?}");
}

/// Only the head of a hash says when it expires: a page of fields without it could not be copied elsewhere.
#[test]
fn whole_records_come_with_the_head_of_their_hash_on_each_page() {
    let mut cluster = Cluster::new(3);
    update(&mut cluster, "empty", fields(["f".to_owned()].into_iter()));
    update(&mut cluster, "empty", Update::HashDel(vec![Bytes::from_static(b"f")]));
    update(&mut cluster, "h", fields((0..5).map(|at| at.to_string())));
    cluster.put(cluster.names[0], REDIS, "s", "v", None);
    let seen = walk(&mut cluster, REDIS, KeysWant::Whole(3));
    assert!(seen.iter().all(|item| item.record.is_some()), "{seen:?}");
    let sorts = |key: &str| -> Vec<&[u8]> {
        let items = seen.iter().filter(|item| item.key == key.as_bytes());
        items.map(|item| &item.sort[..]).collect()
    };
    let mut of_hash = sorts("h");
    assert!(of_hash.starts_with(&[b"", b"\x010"]), "{of_hash:?}");
    of_hash.retain(|sort| !sort.is_empty());
    assert_eq!(of_hash, [b"\x010", b"\x011", b"\x012", b"\x013", b"\x014"]);
    assert_eq!((sorts("s"), sorts("empty")), (vec![&b""[..]], vec![]));
    let heads = seen.iter().filter(|item| item.key == "h" && item.sort.is_empty());
    assert!(heads.count() > 1, "one on each page");
}
