//! Snapshots in etcd's format. `cargo xtask etcd moves` gives them to etcd's own programs.

use std::io::Cursor;

use bytes::Bytes;
use torc_etcd::InMemory;
use torc_etcd::client::Dump;
use torc_etcd::protocol::messages::kv::{HeaderResponse, KeyValue};
use torc_etcd::protocol::messages::lease::LeaseId;
use torc_etcd::protocol::messages::load::LoadRequest;
use torc_etcd::protocol::methods::Method;
use torc_etcd::snapshot::{Reader, Writer, is_start};

use crate::bucket::{Requests, prefix};
use crate::leases::{attach, grant};

/// `meanwhile` runs after each job.
fn snapshot(bucket: &mut InMemory, mut meanwhile: impl FnMut(&mut InMemory)) -> Vec<u8> {
    let mut writer = Writer::new(Cursor::new(Vec::new()));
    let mut cursor = Some(Bytes::new());
    while let Some(at) = cursor {
        let Dump { part, next } = Dump::of(bucket.run(&Dump::job(&at))).unwrap();
        writer.add(&part).unwrap();
        cursor = next;
        meanwhile(bucket);
    }
    let mut file = Vec::new();
    let mut promised = 0;
    let out = &mut file;
    let written = writer.finish(|bytes| {
        promised = bytes;
        out
    });
    written.unwrap();
    assert_eq!(file.len() as u64, promised);
    file
}

fn refusal(file: &[u8]) -> String {
    Reader::open(Cursor::new(file))
        .err()
        .expect("it is refused")
        .to_string()
}

#[test]
fn a_snapshot_has_the_keys_of_one_revision_and_their_leases() {
    let mut bucket = InMemory::default();
    bucket.0.page_records_max = 700;
    bucket.fill("k", 3_000, &"v".repeat(300));
    bucket.put("k00007", &"v".repeat(100_000));
    bucket.delete_prefix("k001").unwrap();
    let mut leases = Vec::from_iter((0..1_500).map(|_| (grant(&mut bucket, 60), 60)));
    let id = leases[0].0;
    attach(&mut bucket, "k02999", id).unwrap();
    let then = bucket.range(&prefix("k")).unwrap();
    let file = snapshot(&mut bucket, |bucket| {
        bucket.put("k02998", "later");
        drop(bucket.ask::<HeaderResponse>(Method::LeaseRevoke, &LeaseId { id }));
    });

    assert!(is_start(&file));
    let mut reader = Reader::open(Cursor::new(file)).unwrap();
    let mut kvs = Vec::from_iter(std::iter::from_fn(|| reader.next_key().unwrap()));
    kvs.sort_by(|a, b| a.key.cmp(&b.key));
    assert!(kvs == then.kvs);
    assert_eq!(reader.revision, then.header.unwrap().revision + 1);
    leases[0].1 = 2;
    assert_eq!(reader.leases, leases.into_iter().collect());
}

#[test]
fn a_file_that_is_changed_or_cut_short_is_refused() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 500, "v");
    let mut file = snapshot(&mut bucket, |_| {});
    for length in [file.len() - 1, file.len() - 4_096, file.len() - 4_096 - 32, 100] {
        assert!(refusal(&file[..length]).contains("cut short"), "{length}");
    }
    file[20_000] ^= 1;
    assert!(refusal(&file).contains("checksum"));
    assert!(refusal(&[b'x'; 9_000]).contains("no snapshot"));
}

/// A restore with `--bump-revision` leaves an empty entry in the history, which was taken for a key.
#[test]
fn the_entry_that_bumps_the_revision_is_no_key() {
    let key = KeyValue {
        key: "k".into(),
        mod_revision: 2,
        ..KeyValue::default()
    };
    let mut writer = Writer::new(Cursor::new(Vec::new()));
    let part = LoadRequest {
        revision: 1_000_000,
        kvs: vec![KeyValue::default(), key.clone()],
        ..LoadRequest::default()
    };
    writer.add(&part).unwrap();
    let mut file = Vec::new();
    let out = &mut file;
    writer.finish(|_| out).unwrap();
    let mut reader = Reader::open(Cursor::new(file)).unwrap();
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| reader.next_key().unwrap())), [key]);
}
