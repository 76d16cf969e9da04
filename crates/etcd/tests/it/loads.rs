//! Copies of another store, and the pages that Torc's own tools read.

use serde_json::{Value, json};
use torc_etcd::client::{Call, Page};
use torc_etcd::protocol::messages::kv::{KeyValue, PutResponse};
use torc_etcd::protocol::messages::lease::LeaseGrantRequest;
use torc_etcd::protocol::messages::load::LoadRequest;
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Code, Error, InMemory, Result};
use torc_txn::Ending;

use crate::bucket::{Requests, bytes, prefix, putting};

fn kv(key: &str, lease: i64) -> KeyValue {
    KeyValue {
        key: bytes(key),
        create_revision: 5,
        mod_revision: 40,
        version: 3,
        value: bytes("old"),
        lease,
    }
}

fn part(kvs: &[KeyValue], is_last: bool) -> Value {
    let request = LoadRequest {
        revision: 50,
        leases: vec![LeaseGrantRequest { ttl: 10, id: 7 }],
        kvs: kvs.to_vec(),
        is_last,
    };
    request.as_json()
}

fn load(bucket: &mut InMemory, part: &Value) -> Result<i64> {
    Ok(bucket.run(&Call::of_load(part.to_string().as_bytes())?.job)?.revision)
}

#[test]
fn a_copy_serves_only_once_it_is_whole_and_its_leases_wait_for_that() {
    let mut bucket = InMemory::default();
    let kvs = [kv("a", 0), kv("b", 7)];
    for _ in 0..2 {
        assert_eq!(load(&mut bucket, &part(&kvs, false)), Ok(51));
    }
    bucket.pass(60_000);
    assert_eq!(bucket.at("a", 0), Err(Error::LOADING));
    assert_eq!(
        bucket.ask::<PutResponse>(Method::Put, &putting("c", "1")),
        Err(Error::LOADING)
    );
    for _ in 0..2 {
        assert_eq!(load(&mut bucket, &part(&[], true)), Ok(51));
    }
    bucket.pass(9_000);
    assert_eq!(bucket.range(&prefix("a")).unwrap().kvs, kvs[..1]);
    assert_eq!(bucket.range(&prefix("b")).unwrap().kvs, kvs[1..]);
    assert_eq!((bucket.count(), bucket.at("a", 50)), (2, Err(Error::COMPACTED)));
    bucket.pass(2_000);
    assert_eq!(bucket.at("b", 0).unwrap(), "");
}

#[test]
fn the_history_of_a_copied_key_goes_on_and_is_compacted() {
    let mut bucket = InMemory::default();
    load(&mut bucket, &part(&[kv("a", 0)], true)).unwrap();
    assert_eq!(bucket.put("a", "new"), 52);
    assert_eq!(
        [51, 52].map(|revision| bucket.at("a", revision).unwrap()),
        ["a=old", "a=new"]
    );
    assert_eq!(bucket.range(&prefix("a")).unwrap().kvs[0].version, 4);
    let last = bucket.put("b", "1");
    bucket.compact(last).unwrap();
    bucket.pass(10_000);
    assert_eq!((bucket.records_in(b'V'), bucket.summary().unwrap().bytes), (2, 6));
}

#[test]
fn a_part_that_is_refused_leaves_nothing() {
    let mut bucket = InMemory::default();
    let from_the_future = KeyValue {
        mod_revision: 51,
        ..kv("b", 0)
    };
    for (bad, code) in [
        (part(&[kv("a", 0), from_the_future], true), Code::InvalidArgument),
        (part(&[kv("a", 0), kv("b", 8)], true), Code::NotFound),
        (json!({"revision": 1_u64 << 38, "is_last": true}), Code::InvalidArgument),
    ] {
        assert_eq!(load(&mut bucket, &bad).map_err(|error| error.code), Err(code));
    }
    assert_eq!((bucket.records_in(b'K'), bucket.put("k", "1")), (0, 2));
    let refused = load(&mut bucket, &part(&[kv("a", 0)], true));
    assert_eq!(refused.map_err(|error| error.code), Err(Code::FailedPrecondition));
}

#[test]
fn pages_of_keys_follow_one_another() {
    let mut bucket = InMemory::default();
    for key in ["e", "a", "c", "b", "d"] {
        bucket.put(key, "1");
    }
    bucket.delete_prefix("b").unwrap();
    let mut next = Some(bytes(""));
    let mut pages = Vec::new();
    while let Some(start) = next {
        let Ending::Answered(replies) = bucket.0.call(&Page::job_for_keys(&start, 3)).ending else {
            panic!("a read is answered");
        };
        let page = Page::of(&replies, 3).unwrap();
        pages.push(Vec::from_iter(page.kvs.iter().flat_map(|kv| kv.key.to_vec())));
        next = page.next;
    }
    assert_eq!(pages, [&b"acd"[..], b"e"]);
}

/// A bucket that was ahead of the source took the parts of any revision as one copy.
#[test]
fn a_bucket_that_is_ahead_of_the_source_stays_ahead_and_mixes_no_two_copies() {
    let mut bucket = InMemory::default();
    bucket.0.context.revision_min = 1_000;
    let first = load(&mut bucket, &part(&[kv("a", 0)], false)).unwrap();
    assert!(first > 1_000);
    let of_later_source = load(&mut bucket, &json!({"revision": 60, "is_last": true}));
    assert_eq!(
        of_later_source.map_err(|error| error.code),
        Err(Code::FailedPrecondition)
    );
    assert_eq!(load(&mut bucket, &part(&[], true)), Ok(first));
}

#[test]
fn a_source_with_high_revisions_loads_into_a_bucket_that_is_ahead_of_it() {
    let mut bucket = InMemory::default();
    bucket.0.context.revision_min = 1 << 46;
    let at = |revision: u64| json!({"revision": revision, "is_last": true});
    let ahead = load(&mut bucket, &at((1 << 46) + 1));
    assert_eq!(ahead.map_err(|error| error.code), Err(Code::InvalidArgument));
    assert!(load(&mut bucket, &at(1 << 46)).unwrap() > 1 << 46);
}

/// The rescue may have lost parts that were acknowledged.
#[test]
fn a_load_does_not_continue_after_a_rescue() {
    let mut bucket = InMemory::default();
    load(&mut bucket, &part(&[kv("a", 0)], false)).unwrap();
    bucket.0.context.revision_min = 1_000;
    let refused = load(&mut bucket, &part(&[], true));
    assert_eq!(refused.map_err(|error| error.code), Err(Code::FailedPrecondition));
}
