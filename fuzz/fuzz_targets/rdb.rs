//! What comes from a Redis: RDB files, the payloads of RESTORE, and replies. No bytes panic, and what is restored can
//! be dumped and restored again.
#![no_main]

use crc_fast::CrcAlgorithm::Crc64Redis;
use libfuzzer_sys::fuzz_target;
use torc_redis::rdb::{self, Damage, Found};
use torc_redis::{Memory, Reply, wire};

fuzz_target!(|data: &[u8]| {
    drop(wire::read_reply(&mut &data[..]));
    let mut memory = Memory::new(None);
    let magic: &[u8] = if data.len().is_multiple_of(2) {
        b"REDIS0017"
    } else {
        b"VALKEY081"
    };
    drop(rdb::read_file(&[magic, data].concat()[..], 0, &mut |found| {
        if let Found::Key { key, piece, .. } = found {
            memory.run(&[&b"TORC.IMPORT"[..], &key, &piece.encode()]);
        }
        Ok::<_, Damage>(())
    }));
    let payload = [data, &crc_fast::checksum(Crc64Redis, data).to_le_bytes()].concat();
    memory.run(&[&b"FUNCTION"[..], b"RESTORE", &payload]);
    if memory.run(&[&b"RESTORE"[..], b"k", b"0", &payload, b"REPLACE"]) == Reply::OK
        && let Reply::Bulk(dump) = memory.run(&["DUMP", "k"])
    {
        assert_eq!(memory.run(&[&b"RESTORE"[..], b"k", b"0", &dump, b"REPLACE"]), Reply::OK);
        memory.run(&["XINFO", "STREAM", "k", "FULL"]);
    }
});
