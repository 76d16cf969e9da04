//! The sweep on damaged records: it goes on with what it can, tells the operator, and catches up after a repair.

use torc_etcd::protocol::messages::lease::{LeaseGrantRequest, LeaseResponse};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{InMemory, Summary};

use crate::bucket::{Damage, Requests};
use crate::leases::attach;

/// The keys `k7` and `k8`, each with a lease of three seconds.
fn with_two_leases() -> InMemory {
    let mut bucket = InMemory::default();
    for id in [7, 8] {
        (bucket.ask::<LeaseResponse>(Method::LeaseGrant, &LeaseGrantRequest { ttl: 3, id })).unwrap();
        attach(&mut bucket, &format!("k{id}"), id).unwrap();
    }
    bucket
}

/// The records of the sweep's backlog, and its lag in whole minutes.
fn backlog(bucket: &InMemory) -> (u64, u64) {
    let backlog = bucket.0.database().sweep_backlog();
    (backlog.records, backlog.lag_ms / 60_000)
}

/// The names of the sweep's tasks that fail.
fn failing(bucket: &InMemory) -> Vec<&'static str> {
    let failures = bucket.0.database().sweep_failures();
    failures.iter().map(|failure| failure.task).collect()
}

#[test]
fn a_lease_that_cannot_be_revoked_holds_up_no_other_and_ends_after_a_repair() {
    let damages = |space| [(space, Damage::Undecodable), (space, Damage::Unreadable)];
    for (space, damage) in b"LK".map(damages).concat() {
        let mut bucket = with_two_leases();
        let record = bucket.damage_first_in(space, damage);
        bucket.pass(5_000);
        assert_eq!(bucket.at("k8", 0).unwrap(), "", "{damage:?}");
        bucket.pass(145_000);
        assert_eq!(failing(&bucket), ["expiry of leases"]);
        assert_eq!(backlog(&bucket), (1, 2), "{damage:?}");
        bucket.repair(record);
        bucket.pass(25_000);
        assert_eq!(bucket.at("k", 0).unwrap(), "");
        assert_eq!(b"LDA".map(|space| bucket.records_in(space)), [0, 0, 0]);
        assert_eq!(backlog(&bucket), (0, 0));
        assert!(failing(&bucket).is_empty());
    }
}

#[test]
fn the_keys_of_a_lease_whose_record_is_lost_end_with_it() {
    let mut bucket = with_two_leases();
    bucket.damage_first_in(b'L', Damage::Lost);
    bucket.pass(2_000);
    assert_eq!(bucket.at("k", 0).unwrap(), "k7=v k8=v");
    bucket.pass(2_000);
    assert_eq!(bucket.at("k", 0).unwrap(), "");
    assert_eq!(b"LDA".map(|space| bucket.records_in(space)), [0, 0, 0]);
}

#[test]
fn without_its_state_a_bucket_reports_damage_and_writes_nothing() {
    let mut bucket = with_two_leases();
    bucket.damage_first_in(b'S', Damage::Lost);
    // The tasks back off for up to eight seconds.
    for _ in 0..19 {
        bucket.0.pass(8_000);
        let done = bucket.0.sweep_once();
        assert_eq!((done.writes.len(), done.deleted.malformed), (0, 1));
    }
    assert_eq!(failing(&bucket), ["compaction of the history", "expiry of leases"]);
    assert_eq!(backlog(&bucket), (1, 2));
    assert_eq!(bucket.0.call(&Summary::job()).deleted.malformed, 1);
}

#[test]
fn a_compaction_that_fails_is_a_backlog_and_goes_on_after_a_repair() {
    for damage in [Damage::Undecodable, Damage::Unreadable] {
        let mut bucket = InMemory::default();
        bucket.put("a", "v");
        bucket.delete_prefix("a").unwrap();
        let floor = bucket.put("last", "v");
        bucket.compact(floor).unwrap();
        let record = bucket.damage_first_in(b'K', damage);
        bucket.pass(150_000);
        assert_eq!(failing(&bucket), ["compaction of the history"]);
        assert_eq!(backlog(&bucket), (1, 2), "{damage:?}");
        bucket.repair(record);
        bucket.pass(25_000);
        assert_eq!(b"KVW".map(|space| bucket.records_in(space)), [1, 1, 1]);
        assert_eq!(backlog(&bucket), (0, 0));
        assert!(failing(&bucket).is_empty());
    }
}
