//! Transactions: one revision, all or nothing, and their bounds.

use prost::Message;
use torc_etcd::client::Call;
use torc_etcd::limits::{TXN_DEPTH_MAX, TXN_OPERATIONS_MAX};
use torc_etcd::protocol::messages::kv::{
    Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, TxnResponse, compare_target,
};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, InMemory, Result};
use torc_txn::CallId;

use crate::bucket::{Requests, bytes, prefix, putting, shown};

fn put(request: PutRequest) -> RequestOp {
    RequestOp {
        request_put: Some(request.into()),
        ..RequestOp::default()
    }
}

fn delete(key: &str, end: &str) -> RequestOp {
    let request = DeleteRangeRequest {
        key: bytes(key),
        range_end: bytes(end),
        prev_kv: false,
    };
    RequestOp {
        request_delete_range: Some(request.into()),
        ..RequestOp::default()
    }
}

fn nested(txn: TxnRequest) -> RequestOp {
    RequestOp {
        request_txn: Some(txn.into()),
        ..RequestOp::default()
    }
}

fn doing(success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest {
        success,
        ..TxnRequest::default()
    }
}

fn run(bucket: &mut InMemory, txn: &TxnRequest) -> Result<TxnResponse> {
    bucket.ask(Method::Txn, txn)
}

#[test]
fn reads_see_the_writes_before_them_and_nested_comparisons_do_not() {
    let mut bucket = InMemory::default();
    let is_absent = Compare {
        target: compare_target::VERSION,
        key: bytes("ka"),
        ..Compare::default()
    };
    let inner = TxnRequest {
        compare: vec![is_absent],
        success: vec![put(putting("kb", "absent"))],
        failure: vec![put(putting("kb", "there"))],
    };
    let read = RequestOp {
        request_range: Some(prefix("k").into()),
        ..RequestOp::default()
    };
    let response = run(&mut bucket, &doing(vec![put(putting("ka", "1")), nested(inner), read])).unwrap();
    let range = response.responses[2].response_range.as_ref().unwrap();
    assert_eq!(shown(range), "ka=1 kb=absent");
    assert!(range.kvs.iter().all(|kv| kv.mod_revision == 2));
    assert_eq!(response.header.unwrap().revision, 2);
}

#[test]
fn a_txn_that_fails_late_has_written_nothing() {
    let mut bucket = InMemory::default();
    let txn = doing(vec![put(putting("ka", "1")), put(putting("kb", &"x".repeat(2 << 20)))]);
    assert_eq!(run(&mut bucket, &txn), Err(Error::TOO_LARGE));
    assert_eq!((bucket.at("k", 0).unwrap(), bucket.put("kc", "1")), (String::new(), 2));
}

#[test]
fn a_txn_that_is_sent_again_to_a_new_leader_runs_once() {
    let mut bucket = InMemory::default();
    let request = doing(vec![put(putting("k", "1"))]).encode_to_vec().into();
    let job = Call::of(Method::Txn, &request).unwrap().job;
    let call = CallId {
        caller: 7,
        lane: 0,
        number: 1,
    };
    let first = bucket.0.submit(call, &job).ending;
    bucket.0.change_leader();
    assert_eq!(bucket.0.submit(call, &job).ending, first);
    assert_eq!(bucket.summary().unwrap().revision, 2);
}

#[test]
fn a_key_may_not_be_put_twice_or_put_and_deleted() {
    let mut bucket = InMemory::default();
    let putting_k = || put(putting("k", "1"));
    for operations in [
        vec![putting_k(), putting_k()],
        vec![putting_k(), delete("a", "z")],
        vec![delete("k", ""), nested(doing(vec![putting_k()]))],
    ] {
        assert_eq!(run(&mut bucket, &doing(operations)), Err(Error::DUPLICATE_KEY));
    }
}

/// etcd's check misses this case, so programs may rely on it.
#[test]
fn a_key_changes_twice_in_one_revision_after_a_deletion_without_an_end() {
    let mut bucket = InMemory::default();
    bucket.put("k", "old");
    run(&mut bucket, &doing(vec![delete("\0", "\0"), put(putting("k", "new"))])).unwrap();
    let last = bucket.put("k", "newer");
    assert_eq!(
        [2, 3].map(|revision| bucket.at("k", revision).unwrap()),
        ["k=old", "k=new"]
    );
    bucket.compact(last).unwrap();
    bucket.pass(6_000);
    assert_eq!(bucket.at("k", 0).unwrap(), "k=newer");
}

#[test]
fn the_size_and_the_depth_of_a_txn_are_bounded_before_it_is_decoded() {
    let mut bucket = InMemory::default();
    let puts = |count| Vec::from_iter((0..count).map(|number| put(putting(&format!("k{number}"), ""))));
    assert!(run(&mut bucket, &doing(puts(TXN_OPERATIONS_MAX))).is_ok());
    let too_many = doing(vec![nested(doing(puts(TXN_OPERATIONS_MAX)))]);
    assert_eq!(run(&mut bucket, &too_many), Err(Error::TOO_MANY_OPERATIONS));
    let deep = |depth| (0..depth).fold(doing(puts(1)), |inner, _| doing(vec![nested(inner)]));
    assert!(run(&mut bucket, &deep(TXN_DEPTH_MAX)).is_ok());
    let error = run(&mut bucket, &deep(TXN_DEPTH_MAX + 1)).unwrap_err();
    assert_eq!(error.message, "transactions may be nested 32 deep");
}

#[test]
fn a_full_disk_refuses_puts_and_takes_deletions() {
    let mut bucket = InMemory::default();
    bucket.put("k", "1");
    bucket.0.context.is_full = true;
    assert_eq!(
        run(&mut bucket, &doing(vec![put(putting("k", "2"))])),
        Err(Error::NO_SPACE)
    );
    assert_eq!(bucket.delete_prefix("k").unwrap().deleted, 1);
    assert_eq!(bucket.compact(3), Ok(()));
}
