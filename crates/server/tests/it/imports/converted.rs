//! Imports of the exports of `lww` and merging buckets into consistent ones.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::Value;

use crate::harness::{Cluster, Reply, Resp, Settings, done, err, eventually, torc, torc_with};

/// In the year 2100, in milliseconds.
const LATE_MS: u64 = 4_102_444_800_000;

fn one_node() -> Settings<'static> {
    Settings {
        nodes: 1,
        ..Settings::default()
    }
}

fn run(redis: &mut Resp, lines: &[&str]) {
    for line in lines {
        let reply = redis.call(line);
        assert!(!matches!(reply, Reply::Error(_)), "{line:.50}: {reply:?}");
    }
}

fn import(cluster: &Cluster, words: &[&str], export: &str) -> Output {
    torc_with(cluster, 0, &[&["import"], words].concat(), export.as_bytes())
}

/// Each key's type, expiry and sorted content, as a Redis client reads them.
fn contents(cluster: &Cluster, bucket: &str) -> BTreeMap<Vec<u8>, (String, Reply, Vec<String>)> {
    let mut redis = cluster[0].resp_in(bucket);
    let Reply::Array(keys) = redis.call("KEYS *") else {
        panic!("KEYS gives a list")
    };
    let mut all = BTreeMap::new();
    for key in keys {
        let Reply::Bulk(key) = key else {
            panic!("{key:?} is no key")
        };
        let mut ask = |command: &str| redis.try_call(&[command.as_bytes(), &key]).expect("a reply");
        let kind = ask("TYPE").text();
        let (reply, width) = match &*kind {
            "hash" => (ask("HGETALL"), 2),
            "set" => (ask("SMEMBERS"), 1),
            _ => (Reply::Array(vec![ask("GET")]), 1),
        };
        let Reply::Array(elements) = reply else {
            panic!("{reply:?} is no list")
        };
        let mut elements = Vec::from_iter(elements.chunks(width).map(|element| format!("{element:?}")));
        elements.sort();
        let expiry = ask("PEXPIRETIME");
        all.insert(key, (kind, expiry, elements));
    }
    all
}

#[track_caller]
fn assert_same(found: &BTreeMap<Vec<u8>, (String, Reply, Vec<String>)>, cluster: &Cluster, bucket: &str) {
    let expected = contents(cluster, bucket);
    assert_eq!(Vec::from_iter(found.keys()), Vec::from_iter(expected.keys()));
    for (key, content) in found {
        let told = format!("{content:?}");
        assert!(*content == expected[key], "{}: {told:.300}", key.escape_ascii());
    }
}

/// Fills a bucket with strings and hashes.
fn fill(cluster: &Cluster, bucket: &str) {
    let mut redis = cluster[0].resp_in(bucket);
    let late = |key: &str| format!("PEXPIREAT {key} {LATE_MS}");
    run(
        &mut redis,
        &["HSET flushed old 1", &late("flushed"), "FLUSHDB", "HSET flushed new 1"],
    );
    run(&mut redis, &["SET plain text", "SET timed text", &late("timed")]);
    run(
        &mut redis,
        &[
            "HSET hash a 1 b 2 c 3",
            "HDEL hash b",
            "HSET timed-hash a 1",
            &late("timed-hash"),
        ],
    );
    run(
        &mut redis,
        &[
            "HSET timed-hash b 2",
            "HSET reborn a 1",
            &late("reborn"),
            "DEL reborn",
            "HSET reborn b 2",
        ],
    );
    run(
        &mut redis,
        &[
            "HSET kept a 1",
            &late("kept"),
            "PERSIST kept",
            "HSET replaced a 1",
            "SET replaced text",
        ],
    );
    for hundred in 0..11 {
        let fields = Vec::from_iter((0..100).map(|at| format!("f{hundred}.{at} v{at}")));
        run(&mut redis, &[&format!("HSET large {}", fields.join(" "))]);
    }
    run(&mut redis, &[&late("large")]);
    let typed = [("content-type", "image/png")];
    let put = cluster[0].ask("PUT", &format!("/v1/kv/{bucket}/%FF%00"), &typed, b"\x89PNG\0");
    put.expect(204);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn consistent_buckets_take_every_type_with_its_expiry() {
    let cluster = Cluster::start(&Settings {
        buckets: &[
            ("votes", r#"{"conflict":"merge"}"#),
            ("whole", r#"{"mode":"consistent"}"#),
        ],
        ..one_node()
    });
    cluster.split_strong(2);
    fill(&cluster, "redis");
    fill(&cluster, "votes");
    let mut votes = cluster[0].resp_in("votes");
    let late = |key: &str| format!("PEXPIREAT {key} {LATE_MS}");
    run(
        &mut votes,
        &[
            "SET count 40",
            "INCRBY count 2",
            "INCR timed-count",
            &late("timed-count"),
        ],
    );
    run(
        &mut votes,
        &[
            "HSET tally yes 5",
            "HINCRBY tally yes 2",
            "HINCRBY tally no -1",
            &late("tally"),
        ],
    );
    run(
        &mut votes,
        &[
            "SADD set a b c",
            "SREM set b",
            "SADD timed-set a",
            &late("timed-set"),
            "SADD timed-set b",
        ],
    );

    for (source, keys) in [("redis", 10), ("votes", 15)] {
        let export = done(&torc(&cluster, &["export", source]));
        for target in ["whole", "strong"] {
            let mut redis = cluster[0].resp_in(target);
            redis.insist(&[b"FLUSHDB"]);
            let told: Value =
                serde_json::from_str(&done(&import(&cluster, &[target, "--json"], &export))).expect("JSON");
            assert_eq!(told["records"], keys, "a key of several pieces counts once");
            let found = contents(&cluster, target);
            assert_eq!(found.len(), keys);
            assert_same(&found, &cluster, source);
            let picture = cluster[0].get(&format!("/v1/kv/{target}/%FF%00")).expect(200);
            assert_eq!(picture.header("content-type"), Some("image/png"));
            assert_eq!(redis.call("HTTL timed-hash FIELDS 2 a b").text(), "-1 -1");

            run(&mut redis, &["SET plain newer", "HDEL large f0.0"]);
            let again: Value =
                serde_json::from_str(&done(&import(&cluster, &[target, "--json"], &export))).expect("JSON");
            assert_eq!(again["records"], 0, "{again}");
            assert_eq!(redis.call("GET plain"), Reply::bulk("newer"));
            assert_eq!(redis.call("HLEN large"), Reply::Integer(1_099));
        }
    }
    assert_eq!(cluster[0].resp_in("strong").call("INCR count"), Reply::Integer(43));

    // An export writes its pages in any order, so a key's head may follow its fields.
    let export = done(&torc(&cluster, &["export", "redis"]));
    let reversed = Vec::from_iter(export.lines().rev()).join("\n");
    cluster[0].resp_in("whole").insist(&[b"FLUSHDB"]);
    done(&import(&cluster, &["whole", "--partial"], &reversed));
    assert_same(&contents(&cluster, "whole"), &cluster, "redis");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn what_has_expired_since_the_export_is_not_imported() {
    let cluster = Cluster::start(&Settings {
        buckets: &[("votes", r#"{"conflict":"merge"}"#)],
        ..one_node()
    });
    cluster[0].resp_in("strong").insist(&[b"FLUSHDB"]);
    let mut votes = cluster[0].resp_in("votes");
    let mut redis = cluster[0].resp_in("redis");
    run(&mut votes, &["INCR count", "SADD set a", "HINCRBY tally a 1"]);
    run(&mut redis, &["SET text a", "HSET hash a 1", "HSET mixed stays 1"]);
    run(&mut votes, &["EXPIRE count 5", "EXPIRE set 5", "EXPIRE tally 5"]);
    run(&mut redis, &["EXPIRE text 5", "EXPIRE hash 5"]);
    for key in ["mixed", "only"] {
        let field = format!("/v1/kv/redis/{key}?sort=%01goes&ttl=5");
        cluster[0].ask("PUT", &field, &[], b"1").expect(204);
    }
    let exports = ["votes", "redis"].map(|bucket| done(&torc(&cluster, &["export", bucket])));
    assert!(exports[0].contains("count") && exports[1].contains("text"));
    eventually("the last field has expired", Duration::from_secs(20), || {
        redis.call("EXISTS only") == Reply::Integer(0)
    });
    for export in exports {
        done(&import(&cluster, &["strong"], &export));
    }
    let found = contents(&cluster, "strong");
    assert_eq!(found.len(), 1);
    assert_same(&found, &cluster, "redis");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn sort_keys_and_siblings_are_refused_before_anything_is_imported() {
    let cluster = Cluster::start(&one_node());
    for path in ["redis/plain", "redis/mail?sort=monday", "default/list"] {
        cluster[0].ask("PUT", &format!("/v1/kv/{path}"), &[], b"v").expect(204);
    }
    let file = cluster.dir.path().join("export.jsonl");
    let file = file.to_str().expect("UTF-8");
    for (bucket, why) in [("default", "of a siblings bucket"), ("redis", "has a sort key")] {
        done(&torc(&cluster, &["export", bucket, "-o", file]));
        let told = err(&torc(&cluster, &["import", "strong", file]));
        assert!(told.contains("nothing was imported") && told.contains(why), "{told}");
    }
    let partial = torc(&cluster, &["import", "strong", file, "--partial"]);
    done(&partial);
    assert!(err(&partial).contains("sort key are left out: 1"), "{partial:?}");
    assert_eq!(cluster[0].resp_in("strong").call("KEYS *").text(), "plain");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_export_of_an_earlier_default_cluster_imports_into_a_new_one() {
    for release in ["0.2.0", "0.4.0"] {
        let new = Cluster::with_default_databases(&one_node());
        let alike = Cluster::start(&one_node());
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../releases/{release}/cluster.tar.gz"));
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(archive).arg("export").current_dir(new.dir.path());
        done(&tar.output().expect("tar is installed"));
        let export = new.dir.path().join("export");
        for cluster in [&new, &alike] {
            done(&torc(cluster, &["import", "--all", export.to_str().expect("UTF-8")]));
        }
        assert_eq!(new[0].json("/v1/buckets/redis")["mode"], "consistent");
        assert_eq!(new[0].resp().call("HLEN table:large-hash"), Reply::Integer(600));
        assert_same(&contents(&new, "redis"), &alike, "redis");
    }
}
