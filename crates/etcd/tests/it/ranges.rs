//! Ranges: the past, pages and their counts, orders, and ranges that take several jobs.

use prost::Message;
use torc_etcd::client::{Ranging, RangingStep};
use torc_etcd::protocol::keys::successor;
use torc_etcd::protocol::messages::kv::{PutResponse, RangeRequest, sort_order, sort_target};
use torc_etcd::protocol::methods::Method;
use torc_etcd::{Error, InMemory};

use crate::bucket::{Requests, bytes, prefix, putting, shown};

fn filled(keys: usize, value: &str) -> InMemory {
    let mut bucket = InMemory::default();
    (0..keys).for_each(|number| _ = bucket.put(&format!("k{number:05}"), value));
    bucket
}

#[test]
fn every_revision_shows_the_keys_as_they_were() {
    let mut bucket = InMemory::default();
    assert_eq!(bucket.put("k", "1"), 2);
    // The names of this key's versions lie among those of `k`.
    bucket.put("k\0\0", "other");
    bucket.put("k", "2");
    bucket.delete_prefix("k").unwrap();
    bucket.put("k", "3");
    let states = [1, 2, 3, 4, 5, 6].map(|revision| bucket.at("k", revision).unwrap());
    assert_eq!(states, ["", "k=1", "k=1 k\0\0=other", "k=2 k\0\0=other", "", "k=3"]);
    let again = &bucket.range(&prefix("k")).unwrap().kvs[0];
    assert_eq!((again.create_revision, again.version), (6, 1));
    assert_eq!(bucket.at("k", 7), Err(Error::FUTURE_REVISION));
}

#[test]
fn the_pages_of_a_list_have_exact_counts_and_only_the_first_reads_all_keys() {
    let mut bucket = filled(5_000, "v");
    let mut request = RangeRequest {
        limit: 500,
        ..prefix("k")
    };
    let mut reads = Vec::new();
    for page in 0..10 {
        let reads_before = bucket.0.reads;
        let response = bucket.range(&request).unwrap();
        reads.push(bucket.0.reads - reads_before);
        assert_eq!((response.kvs.len(), response.count), (500, 5_000 - 500 * page));
        assert_eq!(response.more, page < 9);
        request.key = successor(&response.kvs[499].key);
        request.revision = 5_001;
        // Writes between the pages change no count.
        bucket.put(&format!("k9{page}"), "new");
    }
    // A page reads the state, its keys and their values.
    assert_eq!(reads[1..], [3; 9]);
    assert!(reads[0] >= 7, "{reads:?}");
}

#[test]
fn the_count_of_all_keys_takes_no_scan() {
    let mut bucket = filled(5_000, "v");
    bucket.delete_prefix("k001").unwrap();
    let reads_before = bucket.0.reads;
    assert_eq!((bucket.count(), bucket.0.reads - reads_before), (4_900, 1));
}

/// Only the leader remembers what the page before has left, so any other replica would count it again for each page.
#[test]
fn the_later_pages_of_a_serializable_list_go_to_the_leader() {
    let is_stale = |revision| {
        let request = RangeRequest {
            serializable: true,
            limit: 500,
            revision,
            ..prefix("k")
        };
        Ranging::new(&request.encode_to_vec().into())
            .unwrap()
            .call()
            .is_serializable
    };
    assert_eq!([0, 7].map(is_stale), [true, false]);
}

#[test]
fn a_long_range_takes_several_jobs_at_one_revision() {
    let mut bucket = filled(40, &"x".repeat(100_000));
    let mut ranging = Ranging::new(&prefix("k").encode_to_vec().into()).unwrap();
    let mut jobs = 0;
    let (revision, response) = loop {
        let reply = bucket.run(&ranging.call().job);
        assert!(reply.as_ref().unwrap().body.len() < 2 << 20);
        jobs += 1;
        bucket.put("k00039", "changed");
        bucket.delete_prefix("k00038").unwrap();
        if let RangingStep::Done { revision, response } = ranging.on_reply(reply).unwrap() {
            break (revision, response);
        }
    };
    assert_eq!((jobs, revision, response.count), (4, 41, 40));
    assert!(response.kvs.iter().all(|kv| kv.value.len() == 100_000));
}

#[test]
fn a_range_that_compaction_overtakes_starts_again_unless_it_names_its_revision() {
    for (revision, expected) in [(0, Ok(22)), (21, Err(Error::COMPACTED))] {
        let mut bucket = filled(20, &"x".repeat(100_000));
        let request = RangeRequest {
            revision,
            ..prefix("k")
        };
        let mut ranging = Ranging::new(&request.encode_to_vec().into()).unwrap();
        assert_eq!(
            ranging.on_reply(bucket.run(&ranging.call().job)),
            Ok(RangingStep::Continue)
        );
        let last = bucket.put("k00019", "changed");
        bucket.compact(last).unwrap();
        bucket.pass(6_000);
        let ended = loop {
            match ranging.on_reply(bucket.run(&ranging.call().job)) {
                Ok(RangingStep::Continue) => {}
                Ok(RangingStep::Done { revision, response }) => {
                    assert_eq!(response.kvs.len(), 20);
                    break Ok(revision);
                }
                Err(error) => break Err(error),
            }
        };
        assert_eq!(ended, expected);
    }
}

#[test]
fn a_key_with_a_long_history_is_skipped_and_not_read_through() {
    let mut bucket = filled(3, "v");
    (0..5_000).for_each(|_| _ = bucket.put("k00001", "hot"));
    let reads_before = bucket.0.reads;
    assert_eq!(bucket.at("k", 0).unwrap(), "k00000=v k00001=hot k00002=v");
    assert_eq!(bucket.0.reads - reads_before, 4);
}

#[test]
fn sorting_and_filters_come_before_the_limit_and_leave_the_count() {
    let mut bucket = InMemory::default();
    for (key, value) in [("kb", "3"), ("kc", "1"), ("ka", "2")] {
        bucket.put(key, value);
    }
    // Each page of the store takes a job.
    bucket.0.page_records_max = 1;
    for (sort_target, sort_order, max_create_revision, keys) in [
        (sort_target::KEY, sort_order::DESCEND, 0, "kc=1"),
        (sort_target::VALUE, sort_order::DESCEND, 0, "kb=3"),
        (sort_target::CREATE, sort_order::ASCEND, 0, "kb=3"),
        (sort_target::CREATE, sort_order::DESCEND, 3, "kc=1"),
        (sort_target::KEY, sort_order::NONE, 3, "kb=3"),
    ] {
        let request = RangeRequest {
            limit: 1,
            sort_target,
            sort_order,
            max_create_revision,
            ..prefix("k")
        };
        let response = bucket.range(&request).unwrap();
        assert_eq!((&*shown(&response), response.more, response.count), (keys, true, 3));
    }
}

#[test]
fn the_longest_key_is_stored_and_longer_bounds_are_read() {
    let mut bucket = InMemory::default();
    let longest = "k".repeat(2_048);
    bucket.put(&longest, "v");
    let too_long = bucket.ask::<PutResponse>(Method::Put, &putting(&format!("{longest}k"), "v"));
    assert_eq!(
        too_long.unwrap_err().message,
        "the key has 2049 bytes, and may have 2048"
    );
    for (key, end, count) in [("k", "k".repeat(9_000), 1), (&"k".repeat(9_000), "l".into(), 0)] {
        let request = RangeRequest {
            key: bytes(key),
            range_end: bytes(&end),
            ..RangeRequest::default()
        };
        assert_eq!(bucket.range(&request).unwrap().count, count);
    }
}

#[test]
fn the_last_keys_of_a_streamed_page_come_with_its_count() {
    let mut bucket = InMemory::default();
    for number in 0..100 {
        bucket.put(&format!("k{number:03}"), "1");
    }
    let revision = bucket.summary().unwrap().revision;
    // Keys that were deleted and put again take several jobs to count at the old revision.
    bucket.delete_prefix("k").unwrap();
    for number in 0..100 {
        bucket.put(&format!("k{number:03}"), "2");
    }
    let request = RangeRequest {
        limit: 5,
        revision,
        ..prefix("k")
    };
    let mut ranging = Ranging::streamed(&request.encode_to_vec().into()).unwrap();
    let mut jobs = 1;
    let last = loop {
        match ranging.on_reply(bucket.run(&ranging.call().job)).unwrap() {
            RangingStep::Done { response, .. } => break response,
            RangingStep::Continue => assert_eq!(ranging.take_part(), None),
        }
        jobs += 1;
    };
    assert_eq!((jobs, last.kvs.len(), last.count, last.more), (2, 5, 100, true));
}
