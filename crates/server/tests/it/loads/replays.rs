//! Redis's writes give the source's result, or the load says which key they don't. `--check` says the same.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use serde_json::Value;
use torc_redis::wire;

use super::log;
use crate::harness::{Cluster, Reply, TORC, done, err, torc};

const SNAPSHOT: &[u8] = b"REDIS0010\xff\0\0\0\0\0\0\0\0";
const TIES: &str = "RPUSH ids 7 3 9; MSET w7 b w3 b w9 a; GEOADD places 1 1 a 1 1 b 1.1 1 c; ZADD names 1 z 2 a 3 m";

/// Empties the bucket `strong`, checks a file, and loads it. Both must say the same. Returns that, if they fail.
#[track_caller]
fn check_and_load(cluster: &Cluster, name: &str, content: &[u8]) -> Result<(), String> {
    let path = cluster.dir.path().join(name);
    std::fs::write(&path, content).expect("written");
    let words = ["load", "strong", path.to_str().expect("text"), "--json", "--check"];
    let mut redis = cluster[0].database(1);
    assert_eq!(redis.call("FLUSHDB"), Reply::ok());
    let checked = torc(cluster, &words);
    assert_eq!(redis.call("DBSIZE"), Reply::Integer(0));
    let loaded = torc(cluster, &words[..4]);
    let said = format!("{}{}", String::from_utf8_lossy(&loaded.stdout), err(&loaded));
    assert_eq!(checked.status.code(), loaded.status.code(), "{said} {}", err(&checked));
    let summary = |output: &[u8]| {
        let first = serde_json::Deserializer::from_slice(output).into_iter::<Value>().next();
        first
            .and_then(Result::ok)
            .filter(|first| first.get("records").is_some())
    };
    assert_eq!(summary(&checked.stdout), summary(&loaded.stdout));
    if loaded.status.success() { Ok(()) } else { Err(said) }
}

#[track_caller]
fn replay(cluster: &Cluster, lines: &str) -> Result<(), String> {
    let lines = Vec::from_iter(["SELECT 0"].into_iter().chain(lines.split("; ")));
    check_and_load(cluster, "appendonly.aof", &log(&lines))
}

/// Each line is `read -> reply`.
#[track_caller]
fn holds(cluster: &Cluster, story: &str) {
    let mut redis = cluster[0].database(1);
    for line in story.lines() {
        let (read, expected) = line.trim().split_once(" -> ").expect("an arrow");
        assert_eq!(redis.call(read).text(), expected, "{read}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_write_whose_result_is_open_leaves_its_key_out_unless_a_later_one_replaces_it() {
    let cluster = Cluster::of_one();
    for write in [
        "SORT ids BY w* ALPHA LIMIT 0 2 STORE page",
        "GEOSEARCHSTORE page places FROMLONLAT 1 1 BYRADIUS 50 km COUNT 1",
        "GEORADIUS places 1 1 50 km COUNT 2 ANY STORE page",
        "GEOSEARCHSTORE page places BYPOLYGON 3 0 0 3 0 0 3",
        "ZRANGESTORE page names [b + BYLEX",
    ] {
        let said = replay(&cluster, &format!("{TIES}; {write}; RENAME page copy")).expect_err(write);
        let name = write.split(' ').next().expect("a word");
        assert!(
            said.contains(name) && said.contains(r#"["copy"]"#) && said.contains("BGREWRITEAOF"),
            "{said}"
        );
        holds(&cluster, "EXISTS ids copy -> 1");
        for later in ["DEL page", "SORT ids STORE page", "PEXPIREAT page 1"] {
            assert_eq!(replay(&cluster, &format!("{TIES}; {write}; {later}")), Ok(()));
        }
    }
    let certain = "SORT ids BY w* ALPHA LIMIT 0 1 STORE first; SORT ids BY w* ALPHA GET w* STORE weights; \
                   SORT ids BY none* STORE numbers; GEORADIUSBYMEMBER places a 50 km COUNT 2 STORE near; \
                   ZADD flat 0 a 0 b; ZREMRANGEBYLEX flat - (b";
    assert_eq!(replay(&cluster, &format!("{TIES}; {certain}")), Ok(()));
    holds(
        &cluster,
        "LRANGE first 0 -1 -> 9
         LRANGE weights 0 -1 -> a b b
         LRANGE numbers 0 -1 -> 3 7 9
         ZRANGE near 0 -1 -> a b
         ZRANGE flat 0 -1 -> b",
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn writes_that_torc_lacks_are_applied_by_their_effects() {
    let cluster = Cluster::of_one();
    let lines = "RPUSH l 1 2 3 4 5 6 7 8; LMOVEM l m LEFT LEFT COUNT 2 OBO; LMOVEM l m LEFT LEFT EXACTLY 2 BULK; \
        LMOVEM l m RIGHT RIGHT COUNT 2 BULK; LMOVEM l m RIGHT RIGHT; PEXPIREAT m 9000000000000; \
        LMOVEM m m RIGHT RIGHT COUNT 99 OBO; \
        ZADD z 1 a 2 b 3 c 4 d 5.5 e 6 f; ZADD y 9 d; ZMOVE z y MAX COUNT 2; ZMOVE z y BYSCORE (1 9 COUNT 1; \
        ZMOVEMEMBER z y NX MEMBERS 3 a d none; \
        XADD s 1 f v; XGROUP CREATE s g 0; XCLAIM s g ann 0 1 FORCE RETRYCOUNT 3; XNACK s g SILENT IDS 1 1-0; \
        HSET h a 1 b 2; HPEXPIREAT h 9000000000000 FIELDS 1 a; HPEXPIREAT h 8000000000000 XX LT FIELDS 2 a b; \
        BITCONVERT bits; SETBIT bits 1 1; BITROAROP OR both bits none; BLESS SET both NO-EVICT";
    assert_eq!(replay(&cluster, lines), Ok(()));
    holds(
        &cluster,
        "LRANGE l 0 -1 -> 5
         LRANGE m 0 -1 -> 6 8 7 1 2 4 3
         PEXPIRETIME m -> 9000000000000
         ZRANGE z 0 -1 -> c d
         ZRANGE y 0 -1 WITHSCORES -> a 1 b 2 e 5.5 f 6 d 9
         HPEXPIRETIME h FIELDS 2 a b -> 8000000000000 -1
         GET both -> @",
    );
    let pending = cluster[0].database(1).call("XPENDING s g - + 1").text();
    assert!(pending.starts_with("1-0  ") && pending.ends_with(" 2"), "{pending}");
}

/// The keys `a`, `b` and `c` have the slots 15495, 3300 and 7365.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_log_of_a_shard_loads_after_a_migration_but_not_during_one() {
    let cluster = Cluster::of_one();
    let begun = "MSET a 1 b 2 c 3; TRIMSLOTS RANGES 2 0 9 3000 4000; CLUSTER FLUSHSLOT 7365 SYNC; \
                 CLUSTER SYNCSLOTS ESTABLISH SOURCE id NAME job SLOTSRANGE 0 4000; SET {b}new 4";
    assert!(
        replay(&cluster, begun)
            .expect_err("it is refused")
            .contains("while slots migrate")
    );
    let ended = format!("{begun}; CLUSTER SYNCSLOTS FINISH STATE SUCCESS NAME job");
    assert_eq!(replay(&cluster, &ended), Ok(()));
    holds(&cluster, "EXISTS a {b}new -> 2\nDBSIZE -> 2");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_check_refuses_what_the_node_would() {
    let cluster = Cluster::of_one();
    done(&torc(
        &cluster,
        &["bucket", "set", "strong", "--value-bytes-max", "1024"],
    ));
    let half = "x".repeat(600);
    for (lines, cause) in [
        (format!("SET {} v", "k".repeat(3_000)), "2048"),
        (format!("SET k {half}; APPEND k {half}"), "APPEND k"),
        ("RESTORE k 0 nonsense".into(), "RESTORE k"),
        ("FUNCTION LOAD nonsense".into(), "FUNCTION LOAD"),
    ] {
        assert!(replay(&cluster, &lines).expect_err(cause).contains(cause), "{cause}");
    }
    for (keys, cause) in [
        (
            [&b"\0\x01k\x44\xb0"[..], half.as_bytes(), half.as_bytes()].concat(),
            "1024",
        ),
        (b"\x07\x03doc\x01\0".to_vec(), "module"),
        (b"\x40\x01k".to_vec(), "unsupported"),
    ] {
        let file = [&SNAPSHOT[..9], &keys, &SNAPSHOT[9..]].concat();
        let said = check_and_load(&cluster, "dump.rdb", &file).expect_err(cause);
        assert!(said.contains(cause) && !said.contains("damaged"), "{said}");
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_snapshot_of_valkey_may_be_compressed_and_have_writes_between_its_keys() {
    let cluster = Cluster::of_one();
    let write = |line: &str| [&b"\xf2"[..], &log(&[line])].concat();
    let plain = [
        &b"VALKEY081\0\x01a\x011"[..],
        &write("INCR a"),
        b"\0\x01b\x015",
        &write("INCR b"),
        &SNAPSHOT[9..],
    ];
    let plain = plain.concat();
    let zstd = [
        &b"VCS\x01\x02\0\x01"[..],
        &zstd::encode_all(&plain[..], 1).expect("packed"),
    ]
    .concat();
    // A frame of LZ4 with one block that is not compressed.
    let block = [plain.len() as u8, 0, 0, 0x80];
    let lz4 = [
        &b"VCS\x01\x01\0\x01\x04\x22\x4d\x18\x60\x40\x82"[..],
        &block,
        &plain,
        &[0; 4],
    ]
    .concat();
    for file in [&plain, &zstd, &lz4] {
        assert_eq!(check_and_load(&cluster, "dump.rdb", file), Ok(()));
        holds(&cluster, "MGET a b -> 2 6\nDBSIZE -> 2");
        let path = cluster.dir.path().join("dump.rdb");
        cluster[0].database(1).call("SET own 1");
        done(&torc(
            &cluster,
            &["load", "strong", path.to_str().expect("text"), "--replace", "--check"],
        ));
        holds(&cluster, "DBSIZE -> 3");
        assert!(
            check_and_load(&cluster, "dump.rdb", &file[..file.len() - 9]).is_err_and(|said| said.contains("damaged"))
        );
    }
    let said = check_and_load(&cluster, "dump.rdb", b"VCS\x01\x09\0\x01").expect_err("it is refused");
    assert!(said.contains("unsupported"), "{said}");
}

/// A mock of a server that has stored the page `9 7`, and then pushed `before` to it.
fn serve(mut stream: &TcpStream) -> std::io::Result<()> {
    let sort = "SORT ids BY w* ALPHA LIMIT 0 2 STORE page; RPUSH page before";
    let before = log(&Vec::from_iter(TIES.split("; ").chain(sort.split("; "))));
    let bulk = |text: &[u8]| [format!("${}\r\n", text.len()).as_bytes(), text, b"\r\n"].concat();
    let info = bulk(format!("master_repl_offset:{}", before.len()).as_bytes());
    let dump = bulk(b"\x01\x03\x019\x017\x06before\x09\0\0\0\0\0\0\0\0\0");
    let mut is_queuing = false;
    let mut reader = BufReader::new(stream);
    while let torc_redis::Reply::Array(words) = wire::read_reply_within(&mut reader, 1 << 10)? {
        let torc_redis::Reply::Bulk(name) = &words[0] else {
            break;
        };
        is_queuing = name == "MULTI" || (is_queuing && name != "EXEC");
        stream.write_all(&match &name[..] {
            b"INFO" if !is_queuing => info.clone(),
            b"EXEC" => [&b"*3\r\n"[..], &info, &dump, b":-1\r\n"].concat(),
            b"PSYNC" => [&b"+FULLRESYNC id 0\r\n$18\r\n"[..], SNAPSHOT, &before].concat(),
            b"REPLCONF" if words[1] == torc_redis::Reply::Bulk("ACK".into()) => Vec::new(),
            _ => b"+OK\r\n".to_vec(),
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_followed_server_is_asked_for_a_key_whose_value_is_open() {
    let cluster = Cluster::of_one();
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("redis://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            std::thread::spawn(move || serve(&stream));
        }
    });
    let mut loader = Command::new(TORC);
    loader.args([
        "--addr",
        &cluster[0].http_address(),
        "load",
        "strong",
        "--follow",
        "--from",
        &url,
    ]);
    let mut loader = loader.stderr(Stdio::piped()).spawn().expect("torc starts");
    let mut said = BufReader::new(loader.stderr.take().expect("it is piped")).lines();
    let verdict = said.find_map(|line| line.ok().filter(|line| line.contains("nobody writes")));
    loader.kill().and_then(|()| loader.wait()).expect("a child of ours");
    assert!(verdict.is_some_and(|line| line.starts_with("safe to switch")));
    holds(&cluster, "LRANGE page 0 -1 -> 9 7 before");
}
