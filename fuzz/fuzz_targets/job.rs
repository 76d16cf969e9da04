//! Jobs and replies of consistent buckets: no bytes and no commands panic, and no record outlasts its key.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use torc_redis::operations::{result, result_at_revision};
use torc_redis::{Job, Memory, Redis, RedisJob, RedisReplies, Replies, Reply, commands};
use torc_txn::kv::{Found, Listing, Written};
use torc_txn::{Language, Languages};

/// Stands for the leader's limit on a job's time.
const STEPS_MAX: usize = 50;

fuzz_target!(|data: &[u8]| {
    torc_txn::groups::take_untrusted(data);
    let bytes = Bytes::copy_from_slice(data);
    let replies = Replies(bytes.clone());
    replies.decode();
    result::<Option<Found>>(&replies);
    result_at_revision::<Option<Found>>(&replies);
    result::<Written>(&replies);
    result::<Listing<(Bytes, Bytes)>>(&replies);
    let sent = Job::from_bytes(bytes).and_then(|job| Languages::from(Redis::default()).check(job));
    let mut memory = Memory::new(None);
    memory.context.value_bytes_max = 1 << 14;
    // The same bytes are also read as lines, whose first byte chooses a command.
    let lines = data.split(|&byte| byte == b'\n').take(64).filter_map(|line| {
        let (&choice, rest) = line.split_first()?;
        let mut words = vec![commands().nth(choice.into())?.name.as_bytes()];
        words.extend(rest.split(|&byte| byte == b' ').skip(1));
        Some(Job::of(&words))
    });
    for job in sent.into_iter().chain(lines) {
        job.first_key();
        Redis::default().later_keys(&job);
        let mut operations = 0..2;
        Redis::default().declare(&job, &mut |_| operations.next().is_some());
        memory.abort_after = Some(STEPS_MAX);
        memory.replies(&job);
        memory.pass(1);
    }
    // The same bytes in the stored result of a request, behind its fingerprint.
    let request = ["torc.kvdel", "k", "", "", "id"];
    memory.run(&request);
    for (name, record) in &mut memory.records {
        if name.starts_with(b"\0\0A") && name.ends_with(b"requestk") {
            *record = [&record[..record.len().min(12)], data].concat().into();
        }
    }
    memory.run(&request);
    let Reply::Array(keys) = memory.run(&["keys", "*"]) else {
        panic!("the keys can be listed");
    };
    for key in keys {
        if let Reply::Bulk(key) = key {
            memory.run(&[&b"del"[..], &key]);
        }
    }
    memory.sweep();
    assert!(memory.records.keys().all(|name| name.starts_with(&[0, 0])));
});
