//! Lines of memcached's protocols at the leader: none panics, and an answer is whole lines or an error.
#![no_main]

use libfuzzer_sys::fuzz_target;
use torc_redis::memcached::Answer;
use torc_redis::{Memory, Reply};

fuzz_target!(|data: &[u8]| {
    let mut memory = Memory::new(None);
    for line in data.split(|byte| *byte == b'\n').take(32) {
        let reply = memory.run(&[b"TORC.MCWRITE", line, b"18446744073709551615"]);
        match Answer::read(&reply) {
            Some((bytes, _)) => assert!(bytes.is_empty() || bytes.ends_with(b"\r\n")),
            None => assert!(matches!(reply, Reply::Error(_))),
        }
    }
});
