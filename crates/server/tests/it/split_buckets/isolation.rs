//! What clients do routinely needs neither all groups nor locks on all slots.

use torc_txn::slots::slot_of;

use super::*;
use crate::harness::{Node, command};

const GET: &str = "return(redis.call('GET',KEYS[1]))";

/// Repeats a command that may run twice, while it times out or finds no majority.
#[track_caller]
fn served(redis: &mut Resp, words: &[&str]) -> String {
    let words = Vec::from_iter(words.iter().map(|word| word.as_bytes()));
    let mut text = String::new();
    eventually("it is served", SOON, || {
        text = redis.try_call(&words).expect("a reply").text();
        !["UNKNOWN", "NOREPLICAS"].iter().any(|word| text.starts_with(word))
    });
    text
}

/// A key for each of eight equal groups, which is also its value.
fn write_keys(redis: &mut Resp) -> Vec<String> {
    let key_in = |group| {
        (0..)
            .map(|number| format!("k{number}"))
            .find(|key| slot_of(key.as_bytes()) / 2_048 == group)
    };
    let keys = Vec::from_iter((0..8).filter_map(key_in));
    (keys.iter()).for_each(|key| drop(served(redis, &["SET", key, key])));
    keys
}

/// Eight groups without further replicas. Answers the node of the first, and which groups are not there.
fn start_unreplicated() -> (Cluster, usize, Vec<usize>) {
    let cluster = start(3, 1, "");
    cluster[0].ask("DELETE", "/v1/buckets/strong", &[], b"");
    run(&cluster, "bucket create strong --mode consistent --groups 8 --n 1");
    cluster.await_groups(|count| count == 8);
    run(&cluster, "cluster wait --timeout 60");
    let groups = cluster[0].groups();
    let first = (cluster.nodes.iter()).position(|node| groups[0]["voters"][0] == node.name);
    let others = Vec::from_iter((0..8).filter(|group| groups[*group]["voters"] != groups[0]["voters"]));
    assert!(others.len() >= 2, "{groups:?}");
    (cluster, first.expect("it has a voter"), others)
}

fn transactions(node: &Node) -> f64 {
    node.get("/metrics").metric("torc_raft_transactions_total")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn new_scripts_work_while_the_first_group_is_down_and_it_gets_them_later() {
    let (mut cluster, first, others) = start_unreplicated();
    let mut redis = cluster[(first + 1) % 3].database(1);
    let keys = write_keys(&mut redis);
    let library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)";
    assert_eq!(served(&mut redis, &["FUNCTION", "LOAD", "REPLACE", library]), "lib");
    cluster[first].kill();

    let evaluated = format!("{GET};");
    let key = &keys[others[0]];
    assert_eq!(&served(&mut redis, &["EVAL", &evaluated, "1", key]), key);
    let sha_of_text = "return(redis.sha1hex(ARGV[1]))";
    let shas = [
        served(&mut redis, &["EVAL", sha_of_text, "0", &evaluated]),
        served(&mut redis, &["SCRIPT", "LOAD", GET]),
    ];
    let run_in = |redis: &mut Resp, groups: &[usize]| {
        for (sha, key) in shas
            .iter()
            .flat_map(|sha| groups.iter().map(|group| (sha.clone(), &keys[*group])))
        {
            assert_eq!(&served(redis, &["EVALSHA", &sha, "1", key]), key);
        }
    };
    run_in(&mut redis, &others);
    assert!(served(&mut redis, &["EVALSHA", &"0".repeat(40), "1", key]).starts_with("NOSCRIPT"));
    assert_eq!(served(&mut redis, &["FUNCTION", "LOAD", "REPLACE", library]), "lib");
    assert!(served(&mut redis, &["FUNCTION", "LOAD", library]).contains("already exists"));
    assert_eq!(served(&mut redis, &["FCALL", "f", "1", key]), "7");

    // A flush needs every group. By the time that it fails, the copies for the dead ones have been given up too.
    assert!(matches!(redis.call("SCRIPT FLUSH"), Reply::Error(_)));
    cluster[first].start();
    run_in(&mut redis, &Vec::from_iter(0..8));
    assert_eq!(served(&mut redis, &["SCRIPT", "FLUSH"]), "OK");
    for key in &keys {
        assert!(served(&mut redis, &["EVALSHA", &shas[0], "1", key]).starts_with("NOSCRIPT"));
    }
    assert_eq!(served(&mut redis, &["SCRIPT", "EXISTS", &shas[0], &shas[1]]), "0 0");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn info_scan_and_tracking_do_without_a_group_that_is_down() {
    let (mut cluster, first, others) = start_unreplicated();
    let mut redis = cluster[(first + 1) % 3].database(1);
    let keys = write_keys(&mut redis);
    let mut listener = cluster[(first + 1) % 3].resp();
    let id = listener.call("CLIENT ID").text();
    listener.call("SUBSCRIBE __redis__:invalidate");
    assert_eq!(redis.call(&format!("CLIENT TRACKING ON REDIRECT {id}")), Reply::ok());
    let await_cached = |redis: &mut Resp, groups: &[usize]| {
        eventually("these keys stay cached, and no others", SOON, || {
            (groups.iter()).for_each(|group| drop(redis.call(&format!("GET {}", keys[*group]))));
            let line = format!("tracking_total_keys:{}\r", groups.len());
            redis.call("INFO stats").text().contains(&line)
        });
    };
    await_cached(&mut redis, &Vec::from_iter(0..8));
    cluster[first].kill();
    await_cached(&mut redis, &others);

    // Each group has one key, so the estimate is exact.
    eventually("a plain INFO gets the counts before it gives up", SOON, || {
        redis.call("INFO").text().contains("db1:keys=8,")
    });
    let info = served(&mut redis, &["INFO", "keyspace"]);
    assert!(info.contains("db1:keys=8,"), "{info}");

    let cursor_of = |group: usize| ((group as u64) << 37) % (1 << 40);
    let dead = (others[0]..8).find(|group| !others.contains(group)).unwrap_or(8);
    let expected = format!("{} {}", cursor_of(dead), keys[others[0]..dead].join(" "));
    eventually("a page ends at the next dead group", SOON, || {
        redis.call(&format!("SCAN {} COUNT 100", cursor_of(others[0]))).text() == expected
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_flush_in_a_transaction_spares_only_the_scripts_after_it() {
    let cluster = start(1, 8, "");
    let mut redis = cluster[0].database(1);
    let keys = write_keys(&mut redis);
    let texts = ["return(1)", "return(2)", "return(3)"];
    let shas = texts.map(|text| served(&mut redis, &["EVAL", "return(redis.sha1hex(ARGV[1]))", "0", text]));
    served(&mut redis, &["SCRIPT", "LOAD", texts[0]]);
    let exists = format!("SCRIPT EXISTS {}", shas.join(" "));
    eventually("the transaction commits", SOON, || {
        for line in [
            "MULTI",
            "SCRIPT LOAD return(2)",
            "SCRIPT FLUSH",
            "SCRIPT LOAD return(3)",
            &exists,
        ] {
            redis.call(line);
        }
        redis.call("EXEC").text().ends_with("0 0 1")
    });
    for key in &keys {
        let replies = shas
            .each_ref()
            .map(|sha| served(&mut redis, &["EVALSHA", sha, "1", key]));
        assert_eq!(replies.map(|reply| reply[..1].to_owned()), ["N", "N", "3"]);
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_export_and_a_repeated_load_run_within_single_groups() {
    let cluster = start(1, 8, "");
    let mut redis = cluster[0].database(1);
    let keys = write_keys(&mut redis);
    let library = "#!lua name=lib\nredis.register_function('f', function() return 7 end)";
    let load = |redis: &mut Resp| {
        served(redis, &["FUNCTION", "LOAD", "REPLACE", library]);
        served(redis, &["SCRIPT", "LOAD", GET]);
    };
    load(&mut redis);
    let before = transactions(&cluster[0]);
    load(&mut redis);
    let file = cluster.dir.path().join("export");
    std::fs::write(&file, run(&cluster, "export strong")).expect("written");
    assert_eq!(transactions(&cluster[0]), before);
    served(&mut redis, &["FLUSHDB"]);
    run(&cluster, &format!("import strong {}", file.display()));
    (keys.iter()).for_each(|key| assert_eq!(&served(&mut redis, &["GET", key]), key));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_count_after_a_write_in_one_pipeline_logs_nothing_in_other_groups() {
    let cluster = start(1, 2, "");
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    let entries = || (node.get("/metrics")).metric(r#"torc_raft_committed_index{bucket="strong",first_slot="8192"}"#);
    let pipeline = [command(&[b"SET", b"b", b"1"]), command(&[b"DBSIZE"])].concat();
    // The log also gets entries as time passes, so a slow round proves nothing.
    eventually("a round logs fewer entries than it has counts", SOON, || {
        let before = entries();
        for _ in 0..20 {
            redis.send_raw(&pipeline).expect("sent");
            (0..2).for_each(|_| drop(redis.reply().expect("a reply")));
        }
        entries() - before < 20.0
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn keys_and_randomkey_show_no_expired_key() {
    let cluster = start(1, 8, "");
    let mut redis = cluster[0].database(1);
    served(&mut redis, &["SET", "stays", "1"]);
    for _ in 0..5 {
        for line in ["KEYS *", "RANDOMKEY"] {
            (0..8).for_each(|key| drop(served(&mut redis, &["SET", &format!("k{key}"), "1", "PX", "1"])));
            std::thread::sleep(Duration::from_millis(20));
            assert_eq!(served(&mut redis, &Vec::from_iter(line.split(' '))), "stays");
        }
    }
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn scripts_need_no_transaction_in_a_bucket_of_one_group() {
    let cluster = start(1, 1, "");
    let mut redis = cluster[0].database(1);
    served(&mut redis, &["SET", "a", "1"]);
    let before = transactions(&cluster[0]);
    assert_eq!(served(&mut redis, &["EVAL", "return(2)", "1", "a"]), "2");
    let sha = served(&mut redis, &["SCRIPT", "LOAD", GET]);
    assert!(served(&mut redis, &["EVALSHA", &"0".repeat(40), "1", "a"]).starts_with("NOSCRIPT"));
    assert_eq!(transactions(&cluster[0]), before);
    run(&cluster, "bucket set strong --groups 2");
    cluster.await_groups(|count| count == 2);
    assert_eq!(served(&mut redis, &["EVALSHA", &sha, "1", "a"]), "1");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn new_texts_of_eval_log_nothing_in_other_groups() {
    let cluster = start(1, 2, "");
    let node = &cluster[0];
    let mut redis = cluster[0].database(1);
    let entries = || (node.get("/metrics")).metric(r#"torc_raft_committed_index{bucket="strong",first_slot="8192"}"#);
    let mut texts = (0..).map(|number| format!("return({number})"));
    // The log also gets entries as time passes, so a slow round proves nothing.
    eventually("a round logs far fewer entries than it has texts", SOON, || {
        let before = entries();
        for text in texts.by_ref().take(20) {
            served(&mut redis, &["EVAL", &text, "1", "b"]);
        }
        entries() - before < 10.0
    });
}
