//! DUMP, RESTORE and RDB files, and exports of what only newer releases store.

use bytes::Bytes;
use crc_fast::CrcAlgorithm::Crc64Redis;
use proptest::prelude::{any, proptest};
use torc_redis::rdb::{self, Damage, Found};
use torc_redis::{Memory, Reply};

use crate::lines::{ask, shown, tell};

const KEYS: [&str; 6] = ["string", "list", "set", "zset", "hash", "stream"];
const READS: &str = "GET string; LRANGE list 0 -1; SORT set ALPHA; ZRANGE zset 0 -1 WITHSCORES; HLEN hash; \
                     HPEXPIRETIME hash FIELDS 2 1 2; XINFO STREAM stream FULL COUNT 0";

fn filled(count: u64) -> Memory {
    let mut memory = Memory::new(None);
    for n in 1..=count {
        let text = format!("{n}{}", "x".repeat(n as usize % 3 * 100));
        let adds = format!(
            "SET string {text}; RPUSH list {text}; SADD set {text}; ZADD zset {n}.5 {text}; HSET hash {n} {text}"
        );
        ask(
            &mut memory,
            &format!("{adds}; XADD stream {n}-{} f{} {text}", n % 7, n % 2),
        );
    }
    ask(
        &mut memory,
        "HPEXPIRE hash 5000 FIELDS 1 1; XGROUP CREATE stream b 0; XGROUP CREATE stream a 1-1",
    );
    ask(
        &mut memory,
        "XREADGROUP GROUP a ann STREAMS stream >; XREADGROUP GROUP b bob COUNT 2 STREAMS stream >; XDEL stream 2-2",
    );
    memory
}

fn dump(memory: &mut Memory, key: &str) -> Bytes {
    let Reply::Bulk(payload) = memory.run(&["DUMP", key]) else {
        panic!("no dump of {key}")
    };
    payload
}

fn restore(memory: &mut Memory, key: &str, payload: &[u8]) -> String {
    shown(&[memory.run(&[b"RESTORE", key.as_bytes(), b"0", payload])])
}

fn sealed(bytes: &[u8]) -> Vec<u8> {
    [bytes, &crc_fast::checksum(Crc64Redis, bytes).to_le_bytes()].concat()
}

/// All keys in database 3, and then a key of a module.
fn file(memory: &mut Memory) -> Vec<u8> {
    let mut file = b"REDIS0012\xfe\x03".to_vec();
    for key in KEYS {
        let payload = dump(memory, key);
        file.extend(
            [payload[0], key.len() as u8]
                .iter()
                .chain(key.as_bytes())
                .chain(&payload[1..payload.len() - 10]),
        );
    }
    file.extend(b"\x07\x03doc\x81\x45\xe2\x52\x38\xdf\x91\x2c\x03\x05\x02{}\x00\xff");
    sealed(&file)
}

fn import(memory: &mut Memory, file: &[u8]) -> Result<Vec<String>, Damage> {
    let mut foreign = Vec::new();
    rdb::read_file(file, 1, &mut |found| {
        match found {
            Found::Key { key, piece, .. } => drop(memory.run(&[&b"TORC.IMPORT"[..], &key, &piece.encode()])),
            Found::Foreign {
                database,
                key,
                type_name,
            } => foreign.push(format!("{database} {key:?} {type_name}")),
            Found::Skipped { key, why, .. } => foreign.push(format!("{key:?} {why}")),
            _ => {}
        }
        Ok::<_, Damage>(())
    })?;
    Ok(foreign)
}

pub fn export_into(source: &mut Memory, target: &mut Memory) {
    let mut words = vec![Bytes::from("TORC.EXPORT"), "9".into()];
    while let Reply::Array(page) = source.run(&words)
        && let [next, Reply::Array(items)] = &page[..]
    {
        for item in items {
            let Reply::Array(pair) = item else { panic!("no pair") };
            let [Reply::Bulk(key), Reply::Bulk(piece)] = &pair[..] else {
                panic!("no piece")
            };
            assert_eq!(target.run(&[&b"TORC.IMPORT"[..], key, piece]), Reply::Integer(1));
        }
        let Reply::Bulk(next) = next else { break };
        words.splice(2.., [next.clone()]);
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn every_type_comes_back_from_a_dump_from_a_file_and_from_an_export() {
    for count in [3, 2_500] {
        let mut old = filled(count);
        let [mut restored, mut loaded, mut imported] = [(); 3].map(|()| Memory::new(None));
        for key in KEYS {
            assert_eq!(restore(&mut restored, key, &dump(&mut old, key)), "OK");
        }
        assert_eq!(import(&mut loaded, &file(&mut old)).unwrap(), [r#"3 b"doc" ReJSON-RL"#]);
        export_into(&mut old, &mut imported);
        let all = |memory: &mut Memory| Vec::from_iter(READS.split("; ").map(|read| ask(memory, read)));
        for mut new in [restored, loaded, imported] {
            assert!(all(&mut new) == all(&mut old), "{count} elements");
            new.pass(5_001);
            new.sweep();
            assert!(!new.records.keys().any(|name| name[2] == b'L'), "the field has expired");
            tell(&mut new, &format!("HLEN hash -> {}", count - 1));
        }
    }
}

#[test]
fn restore_takes_the_payloads_of_redis() {
    let mut memory = Memory::new(None);
    for line in include_str!("payloads.txt").lines() {
        let (hex, story) = line.split_once(' ').unwrap();
        let bytes = Vec::from_iter(
            (0..hex.len())
                .step_by(2)
                .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()),
        );
        assert_eq!(restore(&mut memory, "k", &bytes), "OK", "{story}");
        tell(&mut memory, story);
        assert_eq!(
            restore(&mut memory, "k", &bytes),
            "BUSYKEY Target key name already exists."
        );
        tell(&mut memory, "DEL k -> 1");
    }
}

/// A listpack of short texts, as a string of RDB.
fn listpack(items: &[&str]) -> Vec<u8> {
    let item = |text: &&str| [&[0x80 | text.len() as u8], text.as_bytes(), &[text.len() as u8 + 1]].concat();
    let body = Vec::from_iter(items.iter().flat_map(item));
    let bytes = body.len() as u8 + 7;
    [&[bytes, bytes, 0, 0, 0, items.len() as u8, 0], &body[..], b"\xff"].concat()
}

/// Redis writes no checksum into the payloads of its log.
#[test]
fn restore_takes_the_encodings_of_redis_8_12() {
    let hash = "HMGET k a bb -> [1 2]";
    let set = "SORT k ALPHA -> [a b]";
    let bitmap = b"\x21\x02\x1e\x01\0\0\0\0\0\0\0\0\0\0\0\x3a\x30\0\0\x01\0\0\0\0\0\0\0\x10\0\0\0\x01\0";
    for (body, story) in [
        (
            [&b"\x1d\0"[..], &listpack(&["a", "bb"]), &listpack(&["7", "1", "2"])].concat(),
            hash,
        ),
        (b"\x1f\x01\x02\x01a\x02bb\x011\xc0\x02".to_vec(), hash),
        (bitmap.to_vec(), r"GET k -> @\x00"),
        ([&b"\x22"[..], &[0; 8], &listpack(&["a", "0", "b", "0"])].concat(), set),
        ([&b"\x23"[..], &[0; 8], b"\x02\0\x01a\0\x01b"].concat(), set),
        (b"\xf1\xf3\x01name\x02\x05\0\0\x01v".to_vec(), "GET k -> v"),
    ] {
        let mut memory = Memory::new(None);
        assert_eq!(
            restore(&mut memory, "k", &[&body[..], b"\x11\0", &[0; 8]].concat()),
            "OK",
            "{story}"
        );
        tell(&mut memory, story);
    }
}

#[test]
fn a_file_gives_its_compact_hashes_and_names_the_keys_that_torc_has_no_type_for() {
    let file = [
        &b"REDIS0017\xf2\x05\x02\x01a\x02bb\xf1\x1e\x01p"[..],
        &listpack(&["5", "1", "2"]),
        b"\x1c\x05array\x02\x01\x09\x00\x00\x01x\x04\x01",
        &[0; 8],
        b"\x23\x03set",
        &[0; 8],
        b"\x02\0\x01a\x01\x01b\x20\x01s\x05\x013\x014\xff",
    ];
    let mut memory = Memory::new(None);
    let skipped = import(&mut memory, &sealed(&file.concat())).unwrap();
    assert!(matches!(&skipped[..], [array, set] if array.contains("type array") && set.contains("SPERSIST")));
    tell(&mut memory, "HMGET p a bb; HMGET s a bb; DBSIZE -> [1 2] [3 4] 2");
    let file = sealed(b"VALKEY081\x17\x01p\x01\x01/\x01\x01f\x01v\x00\x01k\x01v\xff");
    assert!(import(&mut memory, &file).unwrap()[0].contains("path hash"));
    tell(&mut memory, "GET k -> v");
}

#[test]
fn what_a_later_release_may_have_added_is_not_called_damaged() {
    let read = |file: &[u8]| import(&mut Memory::new(None), &sealed(file));
    for file in [
        &b"REDIS0017\x40\x01k\xff"[..],
        b"REDIS0017\xf0\xf0\xff",
        b"VALKEY082\x18\x01k\xff",
        b"REDIS0018\x10\x01k\x01x\xff",
    ] {
        let damage = read(file).unwrap_err();
        assert!(damage.is_too_new && !damage.what.contains("damage"), "{damage}");
    }
    assert!(!read(b"REDIS0017\x10\x01k\x01x\xff").unwrap_err().is_too_new);
    assert_eq!(read(b"REDIS0018\x00\x01k\x01v\xff"), Ok(Vec::new()));
}

#[test]
fn damage_is_refused_with_its_place() {
    let mut memory = Memory::new(None);
    assert_eq!(
        restore(&mut memory, "k", b"\x00\x01a\x09\x00checksum"),
        "ERR DUMP payload version or checksum are wrong"
    );
    assert_eq!(
        restore(&mut memory, "k", &sealed(b"\x01\x02\x01a\x09\x00")),
        "ERR Bad data format at byte 4: it ends too early"
    );
    tell(&mut memory, "EXISTS k -> 0");
    let whole = file(&mut filled(3));
    for length in 0..whole.len() {
        assert!(import(&mut memory, &whole[..length]).is_err_and(|damage| damage.offset <= length as u64));
    }
    let cut = import(&mut memory, &whole[..20]).unwrap_err();
    assert_eq!(cut.to_string(), "at byte 20, in the key \"string\": it ends too early");
}

#[test]
fn the_start_of_an_append_only_file_is_refused_since_its_data_is_old() {
    let file = |aux: &[u8]| sealed(&[b"REDIS0011\xfa", aux, b"\x00\x01k\x01v\xff"].concat());
    for aux in [&b"\x08aof-base\xc0\x01"[..], b"\x0caof-preamble\xc0\x01"] {
        let damage = import(&mut Memory::new(None), &file(aux)).unwrap_err();
        assert!(damage.what.contains("append-only file"), "{damage}");
    }
    assert_eq!(
        import(&mut Memory::new(None), &file(b"\x08aof-base\xc0\x00")),
        Ok(Vec::new())
    );
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn a_payload_unpacks_to_a_bounded_size_also_where_nothing_of_it_is_kept() {
    let copies = 40_000_u32;
    let length = |bytes: u32| [&[0x80][..], &bytes.to_be_bytes()].concat();
    let packed = [&b"\x00a"[..], &b"\xe0\xff\x00".repeat(copies as usize)].concat();
    let string = [
        &b"\x05\xc3"[..],
        &length(packed.len() as u32),
        &length(1 + 264 * copies),
        &packed,
    ]
    .concat();
    let payload = sealed(&[&b"\x07\x01"[..], &string.repeat(10), b"\x00\x09\x00"].concat());
    let reply = restore(&mut Memory::new(None), "k", &payload);
    assert!(reply.contains("it unpacks to more than the limit"), "{reply}");
}

#[test]
fn a_stream_is_not_dumped_in_a_form_that_some_releases_of_redis_misread() {
    let mut memory = Memory::new(None);
    for (length, is_dumped) in [(16_377, true), (16_378, false), (16_379, true)] {
        ask(&mut memory, &format!("DEL s; XADD s 1-1 f {}", "x".repeat(length)));
        assert_eq!(matches!(memory.run(&["DUMP", "s"]), Reply::Bulk(_)), is_dumped);
    }
}

proptest! {
    #[test]
    fn a_forged_payload_is_refused_or_makes_a_key_that_can_be_dumped(
        key in 0..6_usize,
        at in any::<usize>(),
        byte in any::<u8>(),
    ) {
        let payload = dump(&mut filled(4), KEYS[key]);
        let mut memory = Memory::new(None);
        let mut forged = payload[..payload.len() - 8].to_vec();
        forged[at % (payload.len() - 8)] = byte;
        if restore(&mut memory, "k", &sealed(&forged)) == "OK" {
            let again = dump(&mut memory, "k");
            assert_eq!(restore(&mut memory, "again", &again), "OK");
        }
    }
}
