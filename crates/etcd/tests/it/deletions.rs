//! Deletions that take several jobs.

use prost::Message;
use torc_etcd::client::Deleting;
use torc_etcd::protocol::messages::kv::{DeleteRangeRequest, DeleteRangeResponse, PutResponse};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, InMemory, Reply};

use crate::bucket::{Requests, prefix, putting};
use crate::leases::{attach, grant};

/// Takes the first step of the deletion of all keys under `k`.
pub fn begin(bucket: &mut InMemory, step_keys: u32) -> Deleting {
    let request = DeleteRangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        prev_kv: false,
    };
    let mut deleting = Deleting::new(&request.encode_to_vec().into()).unwrap().unwrap();
    deleting.set_step_keys(step_keys);
    assert_eq!(step(bucket, &mut deleting), None);
    deleting
}

fn step(bucket: &mut InMemory, deleting: &mut Deleting) -> Option<(i64, i64)> {
    let reply: Reply = deleting.on_reply(bucket.run(&deleting.call().job)).unwrap()?;
    Some((reply.revision, reply.decode::<DeleteRangeResponse>().unwrap().deleted))
}

#[test]
fn more_keys_than_a_job_may_write_go_in_one_revision() {
    let mut bucket = InMemory::default();
    bucket.0.context.limits.writes_bytes = 5 << 20;
    bucket.fill(&"k".repeat(1_000), 3_000, "");
    let before = bucket.put("other", "1");
    let response = bucket.delete_prefix("k").unwrap();
    assert_eq!(
        (response.deleted, response.header.unwrap().revision),
        (3_000, before + 1)
    );
    assert_eq!((bucket.count(), bucket.put("other", "2")), (1, before + 2));
}

#[test]
fn a_full_disk_begins_no_deletion_of_several_steps() {
    let mut bucket = InMemory::default();
    bucket.fill(&"k".repeat(1_000), 3_000, "");
    bucket.put("other", "1");
    bucket.0.context.is_full = true;
    let refused = bucket.delete_prefix("k").unwrap_err();
    assert!(refused.to_string().contains("too full"), "{refused}");
    assert_eq!(bucket.delete_prefix("other").unwrap().deleted, 1);
    assert_eq!(bucket.count(), 3_000);
}

#[test]
fn until_the_last_step_reads_see_all_keys_and_writes_wait() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 4, "v");
    let lease = grant(&mut bucket, 2);
    let before = attach(&mut bucket, "k9", lease).unwrap().header.unwrap().revision;
    let all = bucket.at("k", 0).unwrap();
    let mut deleting = begin(&mut bucket, 2);
    for end in [None, Some((before + 1, 5))] {
        bucket.0.change_leader();
        assert_eq!((bucket.at("k", 0).unwrap(), bucket.count()), (all.clone(), 5));
        assert_eq!(
            bucket.ask::<PutResponse>(Method::Put, &putting("k", "")),
            Err(Error::DELETING)
        );
        assert_eq!(bucket.delete_prefix("other"), Err(Error::DELETING));
        assert_eq!(step(&mut bucket, &mut deleting), end);
    }
    assert_eq!((bucket.at("k", before).unwrap(), bucket.count()), (all, 0));
    bucket.put("after", "");
    bucket.compact(before + 2).unwrap();
    bucket.pass(7_000);
    assert_eq!(b"AKVX".map(|space| bucket.records_in(space)), [0, 1, 1, 0]);
    assert_eq!(bucket.summary().unwrap().bytes, "after".len() as u64);
}

#[test]
fn the_sweep_ends_a_deletion_and_its_client_still_learns_the_count() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 2_500, "");
    let before = bucket.summary().unwrap().revision;
    let mut deleting = begin(&mut bucket, 10);
    bucket.pass(2_000);
    assert_eq!(bucket.put("k", "new"), before + 2);
    assert_eq!(step(&mut bucket, &mut deleting), Some((before + 1, 2_500)));
    assert_eq!(bucket.at("k", 0).unwrap(), "k=new");
}

#[test]
fn a_bucket_that_is_restored_within_a_deletion_shows_no_part_of_it() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 5, "");
    bucket.put("other", "");
    begin(&mut bucket, 2);
    bucket.0.context.revision_min = 1_000;
    bucket.0.change_leader();
    assert_eq!(bucket.range(&prefix("k")), Err(Error::DELETING));
    bucket.pass(1_000);
    assert_eq!((bucket.at("k", 0).unwrap(), bucket.count()), (String::new(), 1));
    assert!(bucket.put("k", "") > 1_000);
}

#[test]
fn a_read_only_bucket_finishes_the_deletion_that_has_begun() {
    let mut bucket = InMemory::default();
    bucket.fill("k", 5, "");
    let mut deleting = begin(&mut bucket, 3);
    bucket.0.context.fence = torc_txn::WriteFence(1);
    let probe = |bucket: &mut InMemory| bucket.run(&torc_etcd::deletion_probe()).err();
    assert_eq!(probe(&mut bucket), Some(Error::DELETING));
    assert_eq!(step(&mut bucket, &mut deleting).map(|(_, keys)| keys), Some(5));
    assert_eq!(probe(&mut bucket), None);
    assert_eq!(bucket.delete_prefix("k").err(), Some(torc_txn::Error::ReadOnly.into()));
}
