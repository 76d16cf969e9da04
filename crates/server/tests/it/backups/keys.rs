//! Single keys come back into their live bucket.

use super::*;
use crate::harness::Resp;

/// Runs commands that `; ` separates, and joins their replies likewise.
fn ask(redis: &mut Resp, lines: &str) -> String {
    let reply = |line| match redis.call(line) {
        Reply::Error(error) => panic!("{line:.50}: {error}"),
        reply => reply.text(),
    };
    Vec::from_iter(lines.split("; ").map(reply)).join("; ")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn chosen_keys_come_back_and_replace_only_when_asked() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    cluster.make_bucket("plain", r#"{"conflict":"lww","ttl":3600}"#);
    cluster.make_bucket("merging", r#"{"conflict":"merge"}"#);
    let buckets = ["strong", "plain", "merging"];
    // More than a page of an available bucket; in a consistent one, more than a piece.
    let fields = String::from_iter((0..450).map(|number| format!(" f{number} {}", "x".repeat(3_000))));
    for bucket in buckets {
        let mut redis = cluster[0].resp_in(bucket);
        ask(&mut redis, &format!("HSET a:hash{fields}; EXPIRE a:hash 9000"));
        ask(
            &mut redis,
            "SET a:gone old EX 9000; SET a:changed old; PERSIST a:changed; SET b old",
        );
    }
    ask(&mut cluster[0].resp_in("merging"), "INCRBY a:count 7; SADD a:set x");
    back_up(&cluster);

    for bucket in buckets {
        let mut redis = cluster[0].resp_in(bucket);
        let restore = |flags: &str| format!("restore latest --bucket {bucket} --yes {flags}");
        ask(
            &mut redis,
            "DEL a:gone b; SET a:changed new; SET a:later new; HSET a:hash later 1",
        );
        assert_eq!(run(&cluster, &restore("--key a:gone"))["restored"], 1);
        assert!(matches!(redis.call("TTL a:gone"), Reply::Integer(8_000..=9_001)));
        let told = refused(&cluster, &restore("--key a:changed --key a:later"));
        assert_has(&told, "\"a:changed\" exists");
        assert_has(&told, "\"a:later\" is not in the backup");
        let state = "MGET a:gone a:changed a:later b; HLEN a:hash";
        assert_eq!(ask(&mut redis, state), "old new new nil; 451");
        if bucket == "merging" {
            ask(&mut redis, "INCR a:count; SADD a:set y");
        }
        run(&cluster, &restore("--prefix a: --replace"));
        assert_eq!(ask(&mut redis, state), "old old new nil; 450");
        assert_eq!(redis.call("TTL a:changed"), Reply::Integer(-1));
        assert!(matches!(redis.call("TTL a:hash"), Reply::Integer(8_000..=9_001)));
    }
    let mut merging = cluster[0].resp_in("merging");
    assert_eq!(ask(&mut merging, "INCR a:count; SMEMBERS a:set"), "8; x");
    let told = refused(&cluster, "restore latest --bucket plain --prefix c --yes");
    assert_has(&told, "no key with that prefix");
    assert!(!cluster[0].get("/v1/buckets").text().contains("restoring"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn siblings_and_sort_keys_come_back_over_their_tombstones() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let put = |path: &str, value: &[u8]| {
        let path = format!("/v1/kv/default/{path}");
        (cluster[0].ask("PUT", &path, &[("content-type", "text/csv")], value)).expect(204);
    };
    put("cart", b"tea");
    put("cart", b"rye");
    put("cart?sort=note", b"old");
    back_up(&cluster);
    done(&torc(&cluster, "delete default cart"));
    put("cart?sort=later", b"new");
    let told = run(&cluster, "restore latest --bucket default --key cart --yes");
    assert_eq!(told, json!({"restored": 1, "kept": 1}));
    let listed = cluster[0].json("/v1/kv/default?key=cart");
    let items = listed["items"].as_array().expect("a list");
    let sizes = items.iter().map(|item| item["siblings"].as_array().map(Vec::len));
    assert_eq!(Vec::from_iter(sizes), [Some(2), Some(1), Some(1)], "{listed}");
    assert_eq!(items[0]["siblings"][1]["content_type"], "text/csv");
}

/// `--all --until` set available buckets back to the backup, which lost their writes from before the moment.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_restore_until_a_moment_takes_single_keys_and_spares_available_buckets() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    cluster.make_bucket("carts", r#"{"conflict":"lww"}"#);
    let mut carts = cluster[0].resp_in("carts");
    let mut strong = cluster[0].resp_in("strong");
    ask(&mut carts, "SET ana saved");
    ask(&mut strong, "MSET price saved stock saved");
    back_up(&cluster);
    ask(&mut carts, "SET ana before");
    ask(&mut strong, "MSET price before stock before");
    let moment = moment();
    ask(&mut strong, "MSET price after stock after");
    let restore = |flags: &str| format!("restore latest {flags} --until {moment} --replace --yes");
    run(&cluster, &restore("--bucket strong --key price"));
    assert_eq!(ask(&mut strong, "MGET price stock"), "before after");
    let told = run(&cluster, &restore("--all"));
    assert_has(&told["notes"].to_string(), "'carts' is available");
    assert_eq!(ask(&mut cluster[0].resp_in("carts"), "GET ana"), "before");
    assert_eq!(ask(&mut cluster[0].resp_in("strong"), "GET stock"), "before");
}
