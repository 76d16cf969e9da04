//! Counters and sets outside Redis's commands: over HTTP, and in exports and backups.

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use torc_core::base::id::NodeId;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{LwwRecord, Record, Share, Shares, Timestamp, codec};
use torc_frontends::findings::table;

use crate::backups::{Target, assert_has, back_up, listed, refused, run};
use crate::harness::{Cluster, Node, Reply, Resp, Settings, done, err, eventually, torc, torc_with};
use crate::health::come_while;

/// Every replica has each write before it is acknowledged, so an inspection shows the same at all.
const MERGE: &str = r#"{"conflict":"merge","w":"all"}"#;

fn with_votes(nodes: u16) -> Cluster {
    Cluster::start(&Settings {
        nodes,
        top: "partitions = 8",
        buckets: &[("votes", MERGE)],
        ..Settings::default()
    })
}

pub fn using(node: &Node, bucket: &str) -> Resp {
    let mut redis = node.resp();
    assert_eq!(redis.call(&format!("TORC.USE {bucket}")), Reply::ok());
    redis
}

/// Runs commands, which `; ` separates, and joins their replies likewise.
#[track_caller]
pub fn say(redis: &mut Resp, lines: &str) -> String {
    let mut replies = Vec::new();
    for line in lines.split("; ") {
        let reply = redis.call(line);
        assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
        replies.push(reply.text());
    }
    replies.join("; ")
}

fn fill(redis: &mut Resp) {
    say(
        redis,
        "INCRBY new 7; DECR new; SET old 40; INCRBY old 2; EXPIRE old 86400; SET text tea",
    );
    say(
        redis,
        "HSET hash name ana; HINCRBY hash likes 3; SADD set a b c; SREM set b",
    );
}

const READ: &str = "GET new; GET old; GET text; HGETALL hash; TYPE set; SMEMBERS set; DBSIZE";
const FILLED: &str = "6; 42; tea; likes 3 name ana; set; a c; 5";

#[track_caller]
fn assert_filled(redis: &mut Resp) {
    assert_eq!(say(redis, READ), FILLED);
    assert!(matches!(redis.call("TTL old"), Reply::Integer(86_000..=86_400)));
}

/// Merges shares of 10 into a counter of `votes`, as if a node that is gone had begun them at these times.
fn merge_shares(node: &Node, path: &str, times: impl IntoIterator<Item = Wall>) {
    let share = |time| {
        let mut began = Timestamp::end_of(Hlc::at(time));
        began.dot.actor.node = NodeId(9);
        Share {
            began,
            steps: 1,
            sum: 10,
        }
    };
    let record = Record::Lww(LwwRecord {
        shares: Shares::from_sorted(times.into_iter().map(share).collect()).expect("sorted"),
        ..LwwRecord::default()
    });
    node.ask(
        "PUT",
        &format!("/v1/records/votes/{path}"),
        &[],
        &codec::encode(&record),
    )
    .expect(204);
}

/// Exports a bucket into a file, and returns its path.
fn export(cluster: &Cluster, bucket: &str) -> String {
    let path = format!("{}/{bucket}.jsonl", cluster.dir.path().display());
    done(&torc(cluster, &["export", bucket, "-o", &path]));
    path
}

#[test]
fn a_merging_bucket_is_created_by_the_command_and_by_the_configuration() {
    let cluster = Cluster::of(1, r#"buckets = [{ name = "redis", conflict = "merge" }]"#);
    assert_eq!(
        run(&cluster, "bucket create votes --conflict merge")["conflict"],
        "merge"
    );
    let table = done(&torc(&cluster, &["bucket", "list"]));
    assert_eq!(
        table.lines().filter(|line| line.contains("merge")).count(),
        2,
        "{table}"
    );
    assert_eq!(say(&mut cluster[0].resp(), "INCR n"), "1");
    assert_has(&refused(&cluster, "bucket set votes --conflict lww"), "conflict");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn over_http_a_counter_is_a_string_and_a_set_is_listed_like_a_hash() {
    let cluster = with_votes(3);
    let node = &cluster[1];
    let mut redis = using(&cluster[0], "votes");
    fill(&mut redis);
    for (path, value) in [
        ("new", "6"),
        ("old", "42"),
        ("hash?sort=%01likes", "3"),
        ("set?sort=%01a", ""),
    ] {
        assert_eq!(node.get(&format!("/v1/kv/votes/{path}")).expect(200).text(), value);
    }
    assert_eq!(done(&torc(&cluster, &["get", "votes", "new"])), "6");
    assert_has(&node.get("/v1/kv/votes/set").expect(404).text(), "hash or set");
    let members = node.json("/v1/kv/votes?key=set")["items"].take();
    let members = members.as_array().expect("items").iter().map(|item| &item["sort"]);
    assert_eq!(Vec::from_iter(members), ["%01a", "%01c"]);
    assert_eq!(node.json("/v1/keys/votes")["items"].as_array().map(Vec::len), Some(7));

    let old = run(&cluster, "inspect votes old")["merged"].take();
    assert_eq!(
        [&old["holds"], &old["counter"]["start"], &old["counter"]["total"]],
        ["counter", "40", "42"]
    );
    assert_eq!(old["counter"]["shares"][0]["sum"], "2");
    assert_eq!(run(&cluster, "inspect votes set")["merged"]["holds"], "set");
    assert_eq!(
        node.json("/v1/inspect/votes/set?sort=%01a")["merged"]["holds"],
        "member"
    );

    node.ask("PUT", "/v1/kv/votes/new", &[], b"100").expect(204);
    node.ask("DELETE", "/v1/kv/votes/old", &[], b"").expect(204);
    node.ask("DELETE", "/v1/kv/votes/set", &[], b"").expect(204);
    assert_eq!(say(&mut redis, "INCR new; INCR old; SCARD set"), "101; 1; 0");
}

#[test]
fn the_fold_of_old_shares_is_counted_and_shown() {
    let cluster = with_votes(1);
    let node = &cluster[0];
    merge_shares(node, "n", (1..=20).map(|second| Wall(1_000 * second)));
    assert_eq!(say(&mut using(node, "votes"), "INCR n"), "201");
    let counter = || node.json("/v1/inspect/votes/n")["merged"]["counter"].take();
    eventually("the shares are folded", Duration::from_secs(30), || {
        counter()["shares"][0]["fold"] == true
    });
    assert_eq!(counter()["total"], "201");
    assert_eq!(node.get("/metrics").metric("torc_folded_counters_total"), 1.0);
}

/// Nothing told of such a counter until it refused increments. There are more of them than a node remembers, and
/// some are folded in the end by the node that was away.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn counters_that_cannot_be_folded_are_found() {
    let mut cluster = with_votes(3);
    let keys = Vec::from_iter((0..70).map(|number| format!("n{number}")));
    for key in &keys {
        merge_shares(&cluster[0], key, (1..=20).map(|second| Wall(1_000 * second)));
    }
    run(&cluster, "bucket set votes --w quorum");
    cluster[2].stop();
    cluster[0].faults(r#"{"age_seconds":60}"#);
    let mut redis = using(&cluster[0], "votes");
    let mut count = || keys.iter().for_each(|key| drop(redis.call(&format!("INCR {key}"))));
    let failing = come_while(&cluster[0], &[&table::FOLD_FAILS], &mut count);
    assert_eq!(failing.findings[0]["subject"]["bucket"], "votes");
    let cause = failing.findings[0]["cause"].to_string();
    assert!(cause.contains("At the last try, a replica"), "{cause}");
    cluster[2].start();
    failing.go_while(&cluster[0], count);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_import_counts_once_and_brings_whole_totals_back() {
    let cluster = with_votes(3);
    let mut redis = using(&cluster[0], "votes");
    fill(&mut redis);
    let file = export(&cluster, "votes");
    let lines = std::fs::read_to_string(&file).expect("an export");
    let mut lines = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    let old = lines.find(|line| line["key"] == "old").expect("its line");
    assert_eq!(old["values"], json!([STANDARD.encode("42")]));

    let mut import = |before: &str| {
        say(&mut redis, before);
        for _ in 0..2 {
            run(&cluster, &format!("import votes {file}"));
            assert_filled(&mut redis);
        }
    };
    import("PING");
    import("INCR new; HINCRBY hash likes 1; DEL new old hash set");
    import("FLUSHDB");
    import("HDEL hash likes; SREM set a");
    let later = "INCR new; INCR old; HINCRBY hash likes 1; SADD set d";
    assert_eq!(say(&mut redis, later), "7; 43; 4; 1");
    run(&cluster, &format!("import votes {file}"));
    assert_eq!(say(&mut redis, READ), "7; 43; tea; likes 4 name ana; set; a c d; 5");
}

/// The same node coordinates both keys. If it extended the imported share, each import would replace its increments.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_counter_and_its_imported_copy_count_on_and_add_up() {
    let cluster = with_votes(1);
    cluster.make_bucket("copy", MERGE);
    let [mut votes, mut copy] = ["votes", "copy"].map(|bucket| using(&cluster[0], bucket));
    say(&mut copy, "INCR other");
    say(&mut votes, "INCR n");
    run(&cluster, &format!("import copy {}", export(&cluster, "votes")));
    assert_eq!(say(&mut votes, "INCRBY n 10; INCRBY n 10"), "11; 21");
    assert_eq!(say(&mut copy, "INCRBY n 100"), "101");
    for (from, to) in [("votes", "copy"), ("copy", "votes")] {
        run(&cluster, &format!("import {to} {}", export(&cluster, from)));
    }
    assert_eq!([say(&mut votes, "INCR n"), say(&mut copy, "GET n")], ["122", "121"]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_lww_export_goes_into_a_merging_bucket_but_counters_and_sets_not_the_other_way() {
    let cluster = with_votes(1);
    let mut lww = cluster[0].resp();
    let mut votes = using(&cluster[0], "votes");
    say(&mut lww, "SET n 41; HSET hash likes 2");
    run(&cluster, &format!("import votes {}", export(&cluster, "redis")));
    say(&mut lww, "FLUSHDB");
    run(&cluster, &format!("import redis {}", export(&cluster, "votes")));
    assert_eq!(say(&mut lww, "GET n; FLUSHDB"), "41; OK");
    assert_eq!(say(&mut votes, "INCR n; HINCRBY hash likes 1"), "42; 3");

    for (change, key) in [("SET text tea", "n"), ("DEL n hash; SADD set a", "set")] {
        say(&mut votes, change);
        let file = export(&cluster, "votes");
        for bucket in ["redis", "default"] {
            assert_has(
                &refused(&cluster, &format!("import {bucket} {file}")),
                "nothing was imported",
            );
        }
        assert_has(&refused(&cluster, &format!("import redis {file}")), "--conflict merge");
        let piped = torc_with(
            &cluster,
            0,
            &["import", "redis"],
            &std::fs::read(&file).expect("an export"),
        );
        assert_has(&err(&piped), "--conflict merge");
        let record = cluster[0].get(&format!("/v1/records/votes/{key}")).expect(200).body;
        let answer = cluster[0].ask("PUT", &format!("/v1/records/redis/{key}"), &[], &record);
        assert_has(&answer.expect(400).text(), "has no counters or sets");
        assert_eq!(say(&mut lww, "DBSIZE"), "0");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn an_import_of_all_creates_a_merging_bucket_or_converts_one() {
    let old = with_votes(1);
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path().display();
    fill(&mut using(&old[0], "votes"));
    say(&mut old[0].resp(), "SET n 41");
    run(&old, &format!("export --all {dir}"));
    drop(old);

    let new = Cluster::of(
        3,
        r#"buckets = [{ name = "redis", conflict = "merge" }, { name = "votes", conflict = "lww" }]"#,
    );
    let told = refused(&new, &format!("import --all {dir}"));
    assert!(
        told.contains("nothing was imported") && told.contains("--conflict merge"),
        "{told}"
    );
    assert_eq!(say(&mut new[0].resp(), "DBSIZE"), "0");
    run(&new, "bucket drop votes --yes");
    run(&new, &format!("import --all {dir}"));
    assert_eq!(say(&mut new[1].resp(), "INCR n"), "42");
    let mut votes = using(&new[1], "votes");
    assert_filled(&mut votes);
    assert_eq!(say(&mut votes, "INCR new"), "7");
}

/// A node that has not heard of a clear adds its share beside the hidden ones. The clear itself is in no export and no
/// backup.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn shares_that_a_flush_or_a_deletion_has_hidden_stay_gone() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    cluster.make_bucket("votes", MERGE);
    cluster.make_bucket("imported", MERGE);
    let node = &cluster[0];
    // A `DEL` reads only the first fields.
    let others = String::from_iter((0..20).map(|field| format!(" {field} v")));
    let lines = format!("INCRBY n 100; FLUSHDB; HSET h{others}; HINCRBY h f 100; DEL h");
    say(&mut using(node, "votes"), &lines);
    let cleared_by = UNIX_EPOCH.elapsed().expect("a clock").as_millis() as u64 + 1;
    for path in ["n", "h?sort=%01f"] {
        merge_shares(node, path, [Wall(cleared_by)]);
        let stored = node.json(&format!("/v1/inspect/votes/{path}"))["merged"]["counter"].take();
        assert_eq!(stored["total"], "110", "the record has the hidden share still");
    }
    run(&cluster, &format!("import imported {}", export(&cluster, "votes")));
    run(
        &cluster,
        &format!("restore {} --bucket votes --as restored --yes", back_up(&cluster)),
    );
    for bucket in ["votes", "imported", "restored"] {
        assert_eq!(say(&mut using(node, bucket), "GET n; HGET h f"), "10; 10", "{bucket}");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn full_and_incremental_backups_are_restored_and_count_on() {
    let target = Target::new();
    let old = target.cluster(3, "");
    old.make_bucket("votes", MERGE);
    let mut votes = using(&old[0], "votes");
    fill(&mut votes);
    let full = back_up(&old);
    let change = "INCR new; DEL old; HINCRBY hash likes 1; SADD set d; SREM set a";
    say(&mut votes, change);
    let later = back_up(&old);
    let changed = "7; nil; tea; likes 4 name ana; set; c d; 4";
    assert_eq!(listed(&old)[0]["content"]["base"], full);
    run(&old, &format!("backup verify {later}"));
    say(&mut votes, "INCRBY new 1000");

    run(&old, &format!("restore {full} --bucket votes --as beside --yes"));
    let mut beside = using(&old[1], "beside");
    assert_filled(&mut beside);
    say(&mut beside, change);
    assert_eq!(say(&mut beside, READ), changed);
    assert_eq!(say(&mut votes, "GET new"), "1007");

    let assert_restores = |cluster: &Cluster| {
        run(cluster, &format!("restore {later} --bucket votes --replace --yes"));
        let mut votes = using(&cluster[0], "votes");
        assert_eq!(say(&mut votes, READ), changed);
        assert_eq!(say(&mut votes, "INCR new; HINCRBY hash likes 1; SADD set a"), "8; 5; 1");
    };
    assert_restores(&old);
    drop(old);
    assert_restores(&target.cluster(1, "partitions = 8"));
}

/// Their sort keys have one byte more.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_longest_field_and_member_are_imported_and_restored() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    cluster.make_bucket("votes", MERGE);
    let mut votes = using(&cluster[0], "votes");
    let name = "x".repeat(1_024);
    say(&mut votes, &format!("HSET hash {name} v; SADD set {name}"));
    let file = export(&cluster, "votes");
    let backup = back_up(&cluster);
    say(&mut votes, "FLUSHDB");
    done(&torc(&cluster, &["import", "votes", &file]));
    run(&cluster, &format!("restore {backup} --bucket votes --as beside --yes"));
    let read = format!("HGET hash {name}; SISMEMBER set {name}");
    for bucket in ["votes", "beside"] {
        assert_eq!(say(&mut using(&cluster[0], bucket), &read), "v; 1");
    }
}
