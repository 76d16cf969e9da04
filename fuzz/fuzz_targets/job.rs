//! Jobs and replies of consistent buckets: no bytes and no commands panic, and no record outlasts its key.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use torc_redis::{Job, Memory, Replies, Reply, commands};

/// Stands for the leader's limit on a job's time.
const STEPS_MAX: usize = 50;

fuzz_target!(|data: &[u8]| {
    let bytes = Bytes::copy_from_slice(data);
    Replies(bytes.clone()).decode();
    let mut memory = Memory::new(None);
    memory.moment.value_bytes_max = 1 << 14;
    // The same bytes are also read as lines, whose first byte chooses a command.
    let lines = data.split(|&byte| byte == b'\n').take(64).filter_map(|line| {
        let (&choice, rest) = line.split_first()?;
        let mut words = vec![commands().nth(choice.into())?.name.as_bytes()];
        words.extend(rest.split(|&byte| byte == b' ').skip(1));
        Some(Job::of(&words))
    });
    for job in Job::from_bytes(bytes).into_iter().chain(lines) {
        job.first_key();
        memory.abort_after = Some(STEPS_MAX);
        memory.replies(&job);
        memory.pass(1);
    }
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
