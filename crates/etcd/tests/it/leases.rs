//! Leases: when they end, and which keys go with them.

use torc_etcd::protocol::messages::kv::{HeaderResponse, PutRequest, PutResponse};
use torc_etcd::protocol::messages::lease::{
    LeaseGrantRequest, LeaseId, LeaseResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, InMemory, Result};

use crate::bucket::{Requests, putting};

pub fn grant(bucket: &mut InMemory, ttl: i64) -> i64 {
    let response: LeaseResponse = bucket
        .ask(Method::LeaseGrant, &LeaseGrantRequest { ttl, id: 0 })
        .unwrap();
    response.id
}

pub fn attach(bucket: &mut InMemory, key: &str, lease: i64) -> Result<PutResponse> {
    bucket.ask(
        Method::Put,
        &PutRequest {
            lease,
            ..putting(key, "v")
        },
    )
}

fn renew(bucket: &mut InMemory, id: i64) -> i64 {
    (bucket
        .ask::<LeaseResponse>(Method::LeaseKeepAlive, &LeaseId { id })
        .unwrap())
    .ttl
}

#[test]
fn a_read_only_bucket_keeps_its_leases_alive() {
    let mut bucket = InMemory::default();
    let lease = grant(&mut bucket, 3);
    bucket.0.context.fence = torc_txn::WriteFence(1);
    assert_eq!(renew(&mut bucket, lease), 3);
    assert_eq!(
        attach(&mut bucket, "k", lease).err(),
        Some(torc_txn::Error::ReadOnly.into())
    );
}

#[test]
fn a_lease_takes_its_keys_in_one_revision_and_leaves_those_that_were_put_again() {
    let mut bucket = InMemory::default();
    let lease = grant(&mut bucket, 3);
    for key in ["ka", "kb", "kc"] {
        attach(&mut bucket, key, lease).unwrap();
    }
    let last = bucket.put("kb", "mine");
    bucket.pass(3_000);
    assert_eq!(bucket.at("k", 0).unwrap(), "ka=v kb=mine kc=v");
    bucket.pass(500);
    assert_eq!(bucket.at("k", 0).unwrap(), "kb=mine");
    assert_eq!(bucket.summary().unwrap().revision, last + 1);
    assert_eq!(b"LDA".map(|space| bucket.records_in(space)), [0; 3]);
    assert_eq!(attach(&mut bucket, "kd", lease), Err(Error::LEASE_NOT_FOUND));
    assert_eq!(renew(&mut bucket, lease), 0);
}

#[test]
fn a_renewal_keeps_a_lease_and_takes_no_revision() {
    let mut bucket = InMemory::default();
    let lease = grant(&mut bucket, 3);
    attach(&mut bucket, "k", lease).unwrap();
    for _ in 0..5 {
        bucket.pass(2_000);
        assert_eq!(renew(&mut bucket, lease), 3);
    }
    bucket.pass(1_000);
    let request = LeaseTimeToLiveRequest { id: lease, keys: true };
    let left: LeaseTimeToLiveResponse = bucket.ask(Method::LeaseTimeToLive, &request).unwrap();
    assert_eq!((left.ttl, left.granted_ttl, left.keys), (2, 3, vec!["k".into()]));
    assert_eq!(left.header.unwrap().revision, 2);
    bucket.pass(2_500);
    assert_eq!(bucket.at("k", 0).unwrap(), "");
}

#[test]
fn a_new_leader_lets_a_whole_ttl_pass() {
    let mut bucket = InMemory::default();
    let lease = grant(&mut bucket, 10);
    attach(&mut bucket, "k", lease).unwrap();
    bucket.0.pass(60_000);
    bucket.0.change_leader();
    bucket.pass(9_500);
    assert_eq!(bucket.at("k", 0).unwrap(), "k=v");
    bucket.pass(500);
    assert_eq!(bucket.at("k", 0).unwrap(), "");
}

#[test]
fn a_short_lease_ends_in_time_after_the_sweep_has_seen_a_long_one() {
    let mut bucket = InMemory::default();
    grant(&mut bucket, 3_600);
    bucket.pass(1_000);
    let short = grant(&mut bucket, 2);
    attach(&mut bucket, "k", short).unwrap();
    bucket.pass(2_500);
    assert_eq!(
        (bucket.at("k", 0).unwrap(), bucket.records_in(b'L')),
        (String::new(), 1)
    );
}

#[test]
fn a_lease_takes_only_the_keys_that_one_job_can_delete_while_the_feed_is_on() {
    let mut bucket = InMemory::default();
    bucket.0.call(&torc_txn::feed::Call::Mark { kept_ms: 3_600_000 }.job());
    let lease = grant(&mut bucket, 60);
    let name = "k".repeat(1_000);
    let mut refusals = (0..).map(|number| attach(&mut bucket, &format!("{name}{number:04}"), lease).err());
    let error = refusals.find_map(|refusal| refusal).unwrap();
    assert_eq!(
        error.message,
        "a lease takes 1934 keys of this length; grant another one"
    );
    assert_eq!(bucket.count(), 1_934);
    (bucket.ask::<HeaderResponse>(Method::LeaseRevoke, &LeaseId { id: lease })).unwrap();
    assert_eq!(bucket.count(), 0);
}

#[test]
fn a_renewal_that_has_waited_out_a_stall_of_the_leader_comes_in_time() {
    let mut bucket = InMemory::default();
    for id in [7, 8] {
        (bucket.ask::<LeaseResponse>(Method::LeaseGrant, &LeaseGrantRequest { ttl: 3, id })).unwrap();
        attach(&mut bucket, &format!("k{id}"), id).unwrap();
    }
    bucket.pass(500);
    bucket.0.pass(4_000);
    bucket.0.sweep();
    (bucket.ask::<LeaseResponse>(Method::LeaseKeepAlive, &LeaseId { id: 7 })).unwrap();
    bucket.pass(1_000);
    assert_eq!(bucket.at("k", 0).unwrap(), "k7=v");
}
