//! Commands over several groups answer as those of a whole bucket do.

use torc_core::base::random::Random;

use super::*;
use crate::harness::command;

/// A letter stands for any key of its type, `#` for a number, and `V` for a value that needs a record of its own.
const LINES: &[&str] = &[
    "SET S #",
    "SET S # EX 5000",
    "MSET S # S # S #",
    "MSETNX S # S #",
    "MSETEX 2 S # S # XX",
    "MGET S S S L",
    "DEL S L H",
    "EXISTS S L E Z H",
    "INCR S",
    "PERSIST S",
    "RENAME S S",
    "RENAME L L",
    "RENAMENX H H",
    "COPY Z Z REPLACE",
    "COPY L L",
    "RPUSH L # V #",
    "LMOVE L L LEFT RIGHT",
    "LMPOP 2 L L LEFT",
    "LRANGE L 0 -1",
    "SADD E # #",
    "SMOVE E E #",
    "SUNIONSTORE E E E",
    "SINTERCARD 2 E E",
    "SORT E BY s* GET s* GET # STORE L",
    "ZADD Z # #",
    "ZUNIONSTORE Z 2 Z Z",
    "ZRANGE Z 0 -1 WITHSCORES",
    "HSET H # V",
    "HMGET H # # #",
    "HEXPIRE H 5000 FIELDS 1 #",
    "HPERSIST H FIELDS 1 #",
    "EVAL return(redis.call('incrby',KEYS[1],redis.call('llen',KEYS[2]))) 2 S L",
    "EVAL for(i)=0,ARGV[1]do(redis.call('incr','s'..i))end 0 #",
    "DBSIZE",
];

fn draw(random: &mut Random) -> String {
    let line = LINES[random.below(LINES.len() as u64) as usize];
    let word = |word: &str| match word {
        "#" => random.below(8).to_string(),
        "V" => random.below(8).to_string().repeat(3_000),
        "S" | "L" | "E" | "Z" | "H" => format!("{}{}", word.to_lowercase(), random.below(8)),
        script if script.starts_with("for") => "for\ti=0,ARGV[1]do\tredis.call('incr','s'..i)end".into(),
        other => other.into(),
    };
    Vec::from_iter(line.split(' ').map(word)).join(" ")
}

fn pipeline(redis: &mut Resp, lines: &[String]) -> Vec<Reply> {
    let encoded = |line: &String| command(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
    redis
        .send_raw(&Vec::from_iter(lines.iter().flat_map(encoded)))
        .expect("sent");
    lines.iter().map(|_| redis.reply().expect("a reply")).collect()
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn random_pipelines_and_transactions_answer_as_in_a_whole_bucket_while_groups_split() {
    let cluster = start(3, 2, "");
    cluster.make_bucket("whole", r#"{"mode":"consistent"}"#);
    let mut split = cluster[1].database(1);
    let mut whole = cluster[2].resp();
    let mut random = Random::new(1);
    whole.call("TORC.USE whole");
    for round in 0..240 {
        let mut lines = Vec::from_iter((0..6).map(|_| draw(&mut random)));
        match round {
            60 => drop(run(&cluster, "bucket set strong --groups 8")),
            100 | 201 => lines.insert(3, "FLUSHDB".into()),
            _ => {}
        }
        if round % 3 == 0 {
            lines = [vec!["MULTI".into()], lines, vec!["EXEC".into()]].concat();
        }
        let found = pipeline(&mut split, &lines);
        let expected = pipeline(&mut whole, &lines);
        assert!(found == expected, "{round}: {lines:?}\n{found:?}\n{expected:?}");
    }
    cluster.await_groups(|count| count == 8);
    let keys = scanned(&mut whole, || {});
    assert!(keys.len() > 20, "{keys:?}");
    assert_eq!(scanned(&mut split, || {}), keys);
    assert_eq!(split.call("KEYS *").text().split(' ').count(), keys.len());
    for key in keys {
        let [found, expected] = [&mut split, &mut whole].map(|redis| redis.call(&format!("TTL {key}")).text());
        assert_eq!(found.len(), expected.len(), "{key}: {found} for {expected}");
    }
    assert!(cluster[1].get("/metrics").metric("torc_raft_transactions_total") > 100.0);
}

/// Of two groups, `b` is in the first and `a` in the second.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn watch_blocking_pops_and_expiry_work_across_groups() {
    let cluster = start(3, 2, "");
    let [mut first, mut second] = [0, 1].map(|at| cluster[at].database(1));
    (0..50).for_each(|_| drop(first.call("INCR b")));
    for (change, expected) in [("GET a", "OK"), ("SET a 1", "nil"), ("DEL a", "nil"), ("SET c 1", "OK")] {
        first.call("WATCH a b");
        second.call(change);
        let replies = pipeline(&mut first, &["MULTI", "MSET b 1 d 1", "EXEC"].map(str::to_owned));
        assert_eq!(replies[2].text(), expected, "{change}");
    }

    first.call("DEL a b c d");
    first.send_raw(&command(&[b"BLPOP", b"b", b"a", b"0"])).expect("sent");
    let waiters = |node: &crate::harness::Node| node.groups().iter().filter(|group| group["waiters"] == 1).count();
    eventually("it waits in both", SOON, || {
        cluster.nodes.iter().map(waiters).sum::<usize>() == 2
    });
    assert_eq!(second.call("RPUSH a job"), Reply::Integer(1));
    assert_eq!(first.reply().expect("a reply").text(), "a job");
    assert_eq!(first.call("BLPOP b a 0.05"), Reply::Nil);

    first.call("HSET a field 1 other 2");
    first.call("HPEXPIRE a 1000 FIELDS 2 field other");
    assert_eq!(first.call("RENAME a b"), Reply::ok());
    first.call("SET c lease PX 1000");
    assert_eq!(first.call("RENAME c d"), Reply::ok());
    eventually("the sweep deletes both", SOON, || {
        second.call("DBSIZE") == Reply::Integer(0)
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_script_is_known_in_every_group_also_in_later_ones() {
    let cluster = start(1, 2, "");
    let mut redis = cluster[0].database(1);
    let sha = redis.call("SCRIPT LOAD return(redis.call('incr',KEYS[1]))").text();
    run(&cluster, "bucket set strong --groups 8");
    cluster.await_groups(|count| count == 8);
    for key in 0..40 {
        assert_eq!(redis.call(&format!("EVALSHA {sha} 1 {key}")), Reply::Integer(1));
    }
    redis.call("SCRIPT FLUSH");
    assert!(redis.call(&format!("EVALSHA {sha} 1 a")).text().starts_with("NOSCRIPT"));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn http_lists_exports_and_imports_all_groups() {
    let cluster = start(1, 4, "");
    let mut redis = cluster[0].database(1);
    (0..300).for_each(|key| drop(redis.call(&format!("SET k{key} {key}"))));
    (0..30).for_each(|_| drop(redis.call(&format!("RPUSH long {}", "x".repeat(100_000)))));
    let mut keys = 0;
    let mut query = String::new();
    loop {
        let page = cluster[0].json(&format!("/v1/keys/strong?limit=70{query}"));
        keys += page["items"].as_array().expect("keys").len();
        let Some(cursor) = page["next"].as_str() else { break };
        query = format!("&start={cursor}");
    }
    assert_eq!(keys, 301);
    let file = cluster.dir.path().join("export");
    std::fs::write(&file, run(&cluster, "export strong")).expect("written");
    redis.call("FLUSHDB");
    run(&cluster, &format!("import strong {}", file.display()));
    let replies = ["DBSIZE", "LLEN long", "GET k7"].map(|line| redis.call(line).text());
    assert_eq!(replies, ["301", "30", "7"]);
    assert_eq!(redis.call("LINDEX long 29").text().len(), 100_000);
}

#[test]
fn cached_keys_are_invalidated_by_writes_in_any_group_also_after_a_split() {
    let cluster = start(1, 2, "");
    let mut listener = cluster[0].resp();
    let mut reader = cluster[0].database(1);
    let mut writer = cluster[0].database(1);
    let id = listener.call("CLIENT ID").text();
    listener.call("SUBSCRIBE __redis__:invalidate");
    assert_eq!(reader.call(&format!("CLIENT TRACKING ON REDIRECT {id}")), Reply::ok());
    // Each is in another quarter of the slots.
    let keys = ["b", "c", "d", "a"];
    let cache_all = |reader: &mut Resp| {
        eventually("all keys stay cached", SOON, || {
            keys.iter().for_each(|key| drop(reader.call(&format!("GET {key}"))));
            reader.call("INFO stats").text().contains("tracking_total_keys:4")
        });
    };
    let mut hear_only = |reader: &mut Resp, writes: &[&str], expected: &[&str]| {
        cache_all(reader);
        // Reads before that were invalidated at once.
        listener.send_raw(b"PING\r\n").expect("it is connected");
        while !listener.reply().expect("a reply").text().starts_with("pong") {}
        writes.iter().for_each(|line| drop(writer.call(line)));
        let mut heard = Vec::from_iter(expected.iter().map(|_| listener.reply().expect("a message").text()));
        heard.sort();
        let expected = expected.iter().map(|key| format!("message __redis__:invalidate {key}"));
        assert_eq!(heard, Vec::from_iter(expected));
    };
    hear_only(&mut reader, &["SET other 1", "SET a 1", "SET b 1"], &["a", "b"]);
    hear_only(&mut reader, &["MSET c 2 d 2"], &["c", "d"]);
    run(&cluster, "bucket set strong --groups 3");
    eventually("a split invalidates the key that has moved", SOON, || {
        !reader.call("INFO stats").text().contains("tracking_total_keys:4")
    });
    hear_only(&mut reader, &["MSET a 3 b 3 c 3 d 3"], &["a", "b", "c", "d"]);
    hear_only(&mut reader, &["PEXPIRE c 1"], &["c"]);
}
