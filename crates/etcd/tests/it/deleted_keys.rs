//! Ranges over keys that are deleted, and not yet compacted.

use std::collections::BTreeSet;

use torc_etcd::InMemory;
use torc_etcd::protocol::messages::kv::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use torc_etcd::protocol::methods::Method;

use crate::bucket::{Requests, prefix, putting};

#[test]
fn a_lock_costs_the_same_after_thousands_of_others() {
    let mut bucket = InMemory::default();
    bucket.0.page_records_max = 100;
    bucket.fill("lock/", 5_000, "");
    bucket.delete_prefix("lock/").unwrap();
    bucket.at("lock/", 0).unwrap();
    for number in (0..5_000).step_by(100) {
        let key = format!("lock/{number:05}+");
        bucket.put(&key, "");
        let reads = bucket.0.reads;
        assert_eq!(bucket.at("lock/", 0).unwrap(), format!("{key}="));
        assert!(bucket.0.reads - reads < 10, "{} reads", bucket.0.reads - reads);
        bucket.delete_prefix(&key).unwrap();
    }
}

#[test]
fn no_key_is_skipped_at_any_revision() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 1_000, "");
    let mut keys = BTreeSet::from_iter((0..1_000).map(|number| format!("k{number:05}")));
    let mut past = vec![(2, keys.clone())];
    let mut seed = 1_u64;
    let mut draw = |below: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % below
    };
    for _ in 0..300 {
        let key = format!("k{:05}", draw(1_000));
        let start = &key[..[3, 4, 4, 4, 5, 6][draw(6)]];
        let revision = if draw(3) == 0 {
            keys.retain(|key| !key.starts_with(start));
            bucket.delete_prefix(start).unwrap().header.unwrap().revision
        } else {
            keys.insert(key.clone());
            bucket.put(&key, "")
        };
        past.push((revision, keys.clone()));
        for (revision, keys) in [&past[past.len() - 1], &past[draw(past.len())]] {
            let start = &key[..draw(5) + 1];
            let pairs = keys
                .iter()
                .filter(|key| key.starts_with(start))
                .map(|key| format!("{key}="));
            assert_eq!(bucket.at(start, *revision).unwrap(), Vec::from_iter(pairs).join(" "));
        }
    }
}

#[test]
fn keys_whose_deletion_is_rolled_back_are_found_again() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 500, "");
    let RangeRequest { key, range_end, .. } = prefix("k");
    let delete = DeleteRangeRequest {
        key,
        range_end,
        prev_kv: false,
    };
    let too_long = PutRequest {
        value: vec![0; 2 << 20].into(),
        ..putting("other", "")
    };
    let mut success = vec![RequestOp::default(); 3];
    success[0].request_delete_range = Some(delete.into());
    success[1].request_range = Some(prefix("k").into());
    success[2].request_put = Some(too_long.into());
    let txn = TxnRequest {
        success,
        ..TxnRequest::default()
    };
    bucket.ask::<TxnResponse>(Method::Txn, &txn).unwrap_err();
    assert_eq!(bucket.range(&prefix("k")).unwrap().count, 500);
}
