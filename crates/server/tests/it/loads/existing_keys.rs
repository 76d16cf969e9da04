//! Loads from Redis into a target that has keys, as after a rehearsal.

use std::process::Output;

use super::load;
use super::tunnels::node_with;
use crate::harness::{Cluster, Reply, Resp, done, err};

/// An RDB file with these strings in database 1.
fn snapshot(pairs: &[(&str, &str)]) -> Vec<u8> {
    let text = |text: &str| [&[text.len() as u8], text.as_bytes()].concat();
    let entry = |(key, value): &(&str, &str)| [vec![0], text(key), text(value)].concat();
    sealed(&pairs.iter().flat_map(entry).collect::<Vec<_>>())
}

fn sealed(entries: &[u8]) -> Vec<u8> {
    [b"REDIS0012\xfe\x01", entries, b"\xff\0\0\0\0\0\0\0\0"].concat()
}

fn load_file(cluster: &Cluster, content: &[u8], flags: &str) -> Output {
    let path = cluster.dir.path().join("dump.rdb");
    std::fs::write(&path, content).expect("a file");
    load(cluster, format!("{} {flags}", path.display()).trim_end(), "")
}

#[track_caller]
fn assert_refused(output: &Output, cause: &str) {
    let told = err(output);
    assert_eq!(output.status.code(), Some(1), "{told}");
    for part in ["nothing was loaded", cause, "--replace", "--merge"] {
        assert!(told.contains(part), "{told}");
    }
}

/// All strings, as `key=value` in order.
fn strings(redis: &mut Resp) -> String {
    let keys = redis.call("KEYS *").text();
    let pair = |key| format!("{key}={}", redis.call(&format!("GET {key}")).text());
    let mut pairs = Vec::from_iter(keys.split_whitespace().map(pair));
    pairs.sort();
    pairs.join(" ")
}

/// A second load kept the old balance and the revoked session, and exited with 0.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_second_load_fails_unless_the_target_would_equal_the_source() {
    let cluster = Cluster::of_one();
    let mut redis = cluster[0].database(1);
    let monday = snapshot(&[("balance", "100"), ("revoked", "1"), ("same", "1")]);
    let friday = snapshot(&[("balance", "5"), ("new", "1"), ("same", "1")]);
    done(&load_file(&cluster, &snapshot(&[("same", "1")]), ""));
    assert!(done(&load_file(&cluster, &monday, "")).starts_with("keys loaded: 2\n"));
    for flags in ["", "--check"] {
        assert_refused(&load_file(&cluster, &friday, flags), "2 in database 1");
    }
    done(&load_file(&cluster, &friday, "--replace --check"));
    assert_eq!(strings(&mut redis), "balance=100 revoked=1 same=1");
    done(&load_file(&cluster, &friday, "--merge"));
    assert_eq!(strings(&mut redis), "balance=100 new=1 revoked=1 same=1");
    done(&load_file(&cluster, &friday, "--replace"));
    assert_eq!(strings(&mut redis), "balance=5 new=1 same=1");

    assert_eq!(redis.call("EXPIRE same 1000"), Reply::Integer(1));
    assert_refused(&load_file(&cluster, &friday, ""), "1 in database 1, such as \"same\"");
    assert_eq!(redis.call("PERSIST same"), Reply::Integer(1));

    // The source may have emptied a whole database, or that is another application's.
    let mut other = cluster[0].database(3);
    other.insist(&[b"SET", b"session", b"1"]);
    for flags in ["", "--replace"] {
        assert_refused(&load_file(&cluster, &friday, flags), "database 3 has keys");
    }
    done(&load_file(&cluster, &friday, "--database 1 --replace"));
    assert_eq!(strings(&mut other), "session=1");
    // An empty file may be that of an empty shard.
    assert_refused(
        &load_file(&cluster, &sealed(b""), "--database 1 --replace"),
        "another shard's",
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_load_resumes_over_keys_of_every_type_and_sees_each_change() {
    let cluster = Cluster::of_one();
    let mut redis = cluster[0].database(1);
    let many = String::from_iter((0..2_500).map(|number| format!(" {number}")));
    let lines = [
        format!("RPUSH list{many}"),
        format!("SADD set{many}"),
        format!("ZADD scores{many}"),
        format!("HSET hash{many}"),
        "HEXPIRE hash 1000 FIELDS 1 0".into(),
        "XADD stream 1-1 a b".into(),
        "XGROUP CREATE stream group 0".into(),
        "XREADGROUP GROUP group reader STREAMS stream >".into(),
    ];
    for line in lines {
        assert!(!matches!(redis.call(&line), Reply::Error(_)), "{line:.50}");
    }
    let mut entries = Vec::new();
    for key in ["list", "set", "scores", "hash", "stream"] {
        let Reply::Bulk(dump) = redis.call(&format!("DUMP {key}")) else {
            panic!("{key} has a dump")
        };
        // A dump is a type, a value, and ten bytes of version and checksum.
        entries.extend(
            [
                &dump[..1],
                &[key.len() as u8],
                key.as_bytes(),
                &dump[1..dump.len() - 10],
            ]
            .concat(),
        );
    }
    let file = sealed(&entries);
    for change in [
        "LMOVE list list LEFT RIGHT",
        "SREM set 7",
        "ZINCRBY scores 0.5 1",
        "HEXPIRE hash 2000 FIELDS 1 0",
        "XACK stream group 1-1",
    ] {
        done(&load_file(&cluster, &file, "--replace"));
        assert!(done(&load_file(&cluster, &file, "")).starts_with("keys loaded: 0\n"));
        redis.call(change);
        let key = change.split(' ').nth(1).expect("a key");
        assert_refused(
            &load_file(&cluster, &file, ""),
            &format!("1 in database 1, such as \"{key}\""),
        );
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_shard_is_compared_and_replaced_only_within_its_slots() {
    // The slots of a and d are 15495 and 11298, and those of b and c are 3300 and 7365.
    let nodes = "one OWN@1 myself,master - 0 0 1 connected 0-8191\ntwo [::1]:1@1 master - 0 0 2 connected 8192-16383\n";
    let cluster = Cluster::of_one();
    let mut redis = cluster[0].database(1);
    let from = |pairs: &[(&str, &str)], flags: &str| {
        let url = node_with(nodes, snapshot(pairs));
        load(&cluster, format!("--from {url} --one-shard {flags}").trim_end(), "")
    };
    redis.insist(&[b"MSET", b"a", b"1", b"d", b"1"]);
    done(&from(&[("b", "1")], ""));
    done(&from(&[("b", "1"), ("c", "1")], ""));
    for flags in ["", "--check"] {
        assert_refused(&from(&[("b", "1")], flags), "1 in database 1, such as \"c\"");
    }
    assert_refused(&from(&[("b", "1"), ("c", "1")], "--follow"), "has keys already");
    assert_eq!(strings(&mut redis), "a=1 b=1 c=1 d=1");
    done(&from(&[("c", "2")], "--replace"));
    assert_eq!(strings(&mut redis), "a=1 c=2 d=1");

    // A shard's file names the slots that have keys, and the node's nodes.conf also the empty ones.
    let file = sealed(b"\xf4\x4c\xe4\x01\x00\x00\x01b\x013");
    done(&load_file(&cluster, &file, ""));
    for flags in ["", "--replace"] {
        assert_refused(&load_file(&cluster, &file, flags), "nodes.conf");
    }
    let nodes = nodes.replace("OWN", "[::1]:2") + "vars currentEpoch 2 lastVoteEpoch 0\n";
    std::fs::write(cluster.dir.path().join("nodes.conf"), nodes).expect("a file");
    assert_refused(&load_file(&cluster, &file, ""), "1 in database 1, such as \"c\"");
    done(&load_file(&cluster, &file, "--replace"));
    assert_eq!(strings(&mut redis), "a=1 b=3 d=1");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_library_that_has_changed_fails_the_load_unless_it_is_replaced() {
    let cluster = Cluster::of_one();
    let file = |answer: u8| {
        let text = format!("#!lua name=a\nredis.register_function('f',function() return {answer} end)");
        sealed(&[&[0xf5, 0x40, text.len() as u8], text.as_bytes()].concat())
    };
    let answer = || cluster[0].database(1).call("FCALL f 0");
    for _ in 0..2 {
        done(&load_file(&cluster, &file(1), "--database 1"));
    }
    for flags in ["--database 1", "--database 1 --check"] {
        assert_refused(&load_file(&cluster, &file(2), flags), "name=a");
    }
    done(&load_file(&cluster, &file(2), "--database 1 --merge"));
    assert_eq!(answer(), Reply::Integer(1));
    done(&load_file(&cluster, &file(2), "--database 1 --replace"));
    assert_eq!(answer(), Reply::Integer(2));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_append_only_file_needs_an_empty_target_or_replaces_it() {
    let cluster = Cluster::of_one();
    let mut redis = cluster[0].database(1);
    let path = cluster.dir.path().join("appendonly.aof");
    std::fs::write(
        &path,
        "*2\r\n$6\r\nSELECT\r\n$1\r\n1\r\n*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n",
    )
    .expect("a file");
    redis.insist(&[b"MSET", b"n", b"7", b"stale", b"1"]);
    for flags in ["--check", "--merge"] {
        assert_refused(
            &load(&cluster, &format!("{} {flags}", path.display()), ""),
            "has keys already",
        );
    }
    done(&load(&cluster, &format!("{} --replace", path.display()), ""));
    assert_eq!(strings(&mut redis), "n=1");

    std::fs::write(cluster.dir.path().join("nodes.conf"), "").expect("a file");
    let of_a_shard = load(&cluster, &format!("{} --replace", path.display()), "");
    assert_refused(&of_a_shard, "another shard's");
}
