//! The tree nodes of collections, in both stored forms: whatever bytes they have, no command panics.
#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use torc_redis::{Job, Memory, RedisJob};
use torc_txn::codec::Reader;

/// Stands for the leader's limit on a job's time.
const STEPS_MAX: usize = 50;
/// So many elements need a root above several leaves.
const ELEMENTS: usize = 150;
/// The names and records of a sorted set `k`, whose nodes have the old form.
const OLD_NODES: Bytes = Bytes::from_static(include_bytes!("../../crates/redis/tests/it/trimmed.bin"));

/// For each type, the command that adds two words, and commands that search, walk, edit and cut its trees.
const TYPES: [(&str, &str); 4] = [
    (
        "hset k",
        "hget k 7;hgetall k;hset k 7 x 999 y;hdel k 0 8 149;hscan k 0;del k",
    ),
    (
        "sadd k",
        "sismember k 7;smembers k;sadd k 999;srem k 0 8 149;spop k 90;del k",
    ),
    (
        "rpush k",
        "lindex k 77;lrange k 0 -1;linsert k before 70 x;lset k 9 y;lpop k 70;ltrim k 20 -90;del k",
    ),
    (
        "zadd k",
        "zrank k 77;zrange k 0 -1;zadd k 5 99 70 x;zrangebylex k [3 +;zpopmin k 40;zremrangebyscore k 60 140;del k",
    ),
];

fuzz_target!(|data: &[u8]| {
    let Some((&choice, damages)) = data.split_first() else {
        return;
    };
    let mut memory = Memory::new(None);
    let commands = if let Some((add, commands)) = TYPES.get(usize::from(choice) % (TYPES.len() + 1)) {
        let numbers = String::from_iter((0..ELEMENTS).map(|number| format!(" {number} {number}")));
        memory.run(&Vec::from_iter(format!("{add}{numbers}").split(' ')));
        commands
    } else {
        let fixture = OLD_NODES;
        let mut reader = Reader::new(&fixture);
        memory.records = std::iter::from_fn(|| reader.bytes().zip(reader.bytes())).collect();
        TYPES[3].1
    };
    // Four bytes choose a record, a place in it, and its new byte.
    for &[which, low, high, byte] in damages.as_chunks().0 {
        let which = usize::from(which) % memory.records.len();
        let record = memory.records.values_mut().nth(which).expect("there are so many");
        let mut bytes = record.to_vec();
        if let Some(old) = bytes.get_mut(usize::from(u16::from_le_bytes([low, high])) % (record.len() + 1)) {
            *old = byte;
        }
        *record = bytes.into();
    }
    memory.change_leader();
    for command in commands.split(';') {
        memory.abort_after = Some(STEPS_MAX);
        memory.call(&Job::of(&Vec::from_iter(command.split(' ').map(str::as_bytes))));
        memory.sweep_once();
    }
});
