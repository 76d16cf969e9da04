//! Redis's collections as a person meets them: in `torc get`, and in errors about their sizes.

use serde_json::{Value, json};

use crate::harness::{Cluster, Reply, Resp, done, err, torc};

/// One more than a page has.
const ITEMS: usize = 1_001;

#[track_caller]
fn write(client: &mut Resp, line: &str) {
    let reply = client.call(line);
    assert!(!matches!(reply, Reply::Error(_)), "{line:.40}: {reply:?}");
}

fn get_json(cluster: &Cluster, bucket: &str, key: &str) -> Value {
    serde_json::from_str(&done(&torc(cluster, &["get", bucket, key, "--json"]))).expect("JSON")
}

/// Repeats a pattern for each item, with the item's number in place of `#`.
fn numbered(pattern: &str) -> String {
    String::from_iter((1_000..1_000 + ITEMS).map(|number| pattern.replace('#', &number.to_string())))
}

fn sorted(text: &str) -> String {
    let mut lines = Vec::from_iter(text.split_inclusive('\n'));
    lines.sort_unstable();
    lines.concat()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn get_prints_hashes_and_sets_of_every_kind_of_bucket() {
    let cluster = Cluster::of_one();
    cluster.make_bucket("latest", r#"{"conflict":"lww"}"#);
    cluster.make_bucket("votes", r#"{"conflict":"merge"}"#);
    cluster.split_strong(2);
    for bucket in ["latest", "votes", "strong"] {
        let mut client = cluster[0].resp_in(bucket);
        client
            .try_call(&[b"HSET", b"odd", b"a\tb", b"\xff\n"])
            .expect("a reply");
        for flag in ["--stale", "--strict", "--r=all", "--consistency=eventual"] {
            assert_eq!(
                done(&torc(&cluster, &["get", bucket, "odd", flag])),
                "a\\tb\t\\xff\\n\n"
            );
        }
        let odd = get_json(&cluster, bucket, "odd");
        assert_eq!(odd["type"], "hash");
        assert_eq!(odd["revision"].is_string(), bucket == "strong");
        assert_eq!(odd["items"], json!([{"field": "a\tb", "value": {"base64": "/wo="}}]));
        client.try_call(&[b"HDEL", b"odd", b"a\tb"]).expect("a reply");
        let emptied = torc(&cluster, &["get", bucket, "odd", "--json"]);
        assert_eq!(emptied.status.code(), Some(1));
        assert!(
            emptied.stdout.is_empty() && err(&emptied).contains("not_found"),
            "{emptied:?}"
        );

        write(&mut client, &format!("HSET hash{}", numbered(" f:# v#")));
        assert_eq!(
            sorted(&done(&torc(&cluster, &["get", bucket, "hash"]))),
            numbered("f:#\tv#\n")
        );
        assert_eq!(
            get_json(&cluster, bucket, "hash")["items"].as_array().map(Vec::len),
            Some(ITEMS)
        );
        if bucket != "latest" {
            write(&mut client, &format!("SADD set{}", numbered(" m#")));
            assert_eq!(
                sorted(&done(&torc(&cluster, &["get", bucket, "set"]))),
                numbered("m#\n")
            );
            write(&mut client, "HINCRBY counts cats 3");
            assert_eq!(done(&torc(&cluster, &["get", bucket, "counts"])), "cats\t3\n");
        }
    }
    // The cursor of a listing is percent-encoded already. Encoded again, it would skip the last field.
    assert_eq!(
        done(&torc(&cluster, &["list", "latest", "hash"])),
        numbered("\u{1}f:#\n")
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn get_prints_lists_sorted_sets_and_streams_in_order() {
    let cluster = Cluster::of_one();
    let mut client = cluster[0].resp_in("strong");
    write(&mut client, &format!("RPUSH list{}", numbered(" e#")));
    write(&mut client, &format!("ZADD zset{}", numbered(" #.5 m#")));
    write(&mut client, "MULTI");
    for line in numbered("XADD stream #-0 f v#\n").lines() {
        write(&mut client, line);
    }
    write(&mut client, "EXEC");
    for (key, line, first) in [
        ("list", "e#\n", json!("e1000")),
        ("zset", "m#\t#.5\n", json!({"member": "m1000", "score": "1000.5"})),
        (
            "stream",
            "#-0\tf\tv#\n",
            json!({"id": "1000-0", "fields": ["f", "v1000"]}),
        ),
    ] {
        assert_eq!(done(&torc(&cluster, &["get", "strong", key])), numbered(line));
        let printed = get_json(&cluster, "strong", key);
        assert_eq!(printed["type"], key);
        assert_eq!(printed["items"][0], first);
        assert!(printed["changed"].is_null());
    }
    write(&mut client, "XTRIM stream MAXLEN 0");
    assert_eq!(get_json(&cluster, "strong", "stream")["items"], json!([]));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn get_prints_a_list_that_is_longer_than_a_reply_may_be() {
    let cluster = Cluster::of_one();
    let mut client = cluster[0].resp_in("strong");
    let element = "e".repeat(1_000_000);
    for _ in 0..17 {
        write(&mut client, &format!("RPUSH list {element}"));
    }
    assert_eq!(
        done(&torc(&cluster, &["get", "strong", "list"])).len(),
        17 * (element.len() + 1)
    );
}

#[test]
fn get_gives_strings_and_collections_the_same_json_fields() {
    let cluster = Cluster::of_one();
    for bucket in ["redis", "strong"] {
        let mut client = cluster[0].resp_in(bucket);
        write(&mut client, "SET string v");
        write(&mut client, "HSET hash f v");
        let [string, hash] = ["string", "hash"].map(|key| get_json(&cluster, bucket, key));
        for field in ["type", "revision", "items", "context", "siblings", "tombstones"] {
            assert!(string.get(field).is_some() && hash.get(field).is_some(), "{field}");
        }
        assert_eq!(string["type"], "string");
        assert_eq!(string["items"], json!(["v"]));
        assert_eq!(string["siblings"][0]["value"], "dg==");
        assert_eq!(string["revision"].is_string(), bucket == "strong");
    }
}

/// A key that only lacked the sort key was called "never written".
#[test]
fn get_tells_a_missing_sort_key_from_a_missing_key() {
    let cluster = Cluster::of_one();
    let mut client = cluster[0].resp_in("redis");
    write(&mut client, "SET string v");
    write(&mut client, "HSET hash f v");
    let get = |key: &str, sort: &str| torc(&cluster, &["get", "redis", key, "--sort-key", sort]);
    assert!(err(&get("string", "f")).contains("not_found: this sort key was never written"));
    assert!(err(&get("hash", "f")).contains("not_found: the key is a Redis hash"));
    assert_eq!(done(&get("hash", "\u{1}f")), "v");
}

#[test]
fn a_consistent_bucket_names_the_part_that_is_too_long() {
    let cluster = Cluster::of_one();
    cluster.make_bucket("small", r#"{"mode":"consistent","value_bytes_max":1024}"#);
    let mut client = cluster[0].resp_in("small");
    for (line, what) in [
        ("HSET k # v", "field"),
        ("HINCRBY k # 1", "field"),
        ("HSET k f #", "value"),
        ("SADD k #", "member"),
        ("ZADD k 1 #", "member"),
        ("RPUSH k #", "element"),
        ("XADD k * f #", "entry"),
    ] {
        let reply = client.call(&line.replace('#', &"x".repeat(1_025)));
        let cause = format!("the {what} has ");
        assert!(
            matches!(&reply, Reply::Error(text) if text.contains(&cause)),
            "{line}: {reply:?}"
        );
    }
}

#[test]
fn http_tells_a_long_sort_key_from_a_long_key() {
    let cluster = Cluster::of_one();
    let long = "x".repeat(2_049);
    assert!(err(&torc(&cluster, &["get", "default", &long])).contains("the key has 2049"));
    assert!(err(&torc(&cluster, &["get", "default", "k", "--sort-key", &long])).contains("the sort key has 2049"));
}
