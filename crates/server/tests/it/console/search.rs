//! Finding keys by a pattern, at the HTTP port and with `torc list`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::small;
use crate::harness::{Cluster, done, err, torc};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_search_reads_bounded_pages_and_finds_each_match_once_in_every_kind_of_bucket() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    done(&torc(
        &cluster,
        &["bucket", "create", "split", "--mode", "consistent", "--groups", "2"],
    ));
    let wanted = BTreeSet::from_iter((0..10).map(|at| format!("user:7{at}")));
    for bucket in ["redis", "strong", "split"] {
        let sets = Value::from_iter((0..300).map(|at| json!(["SET", format!("user:{at}"), "v"])));
        let body = json!({ "commands": sets }).to_string();
        (node.ask("POST", &format!("/v1/redis/{bucket}"), &[], body.as_bytes())).expect(200);

        let mut start = Some(String::new());
        let mut found = 0;
        let mut examined = 0;
        let mut shares = Vec::new();
        while let Some(cursor) = start {
            let page = node.json(&format!("/v1/keys/{bucket}?match=user%3A7%3F&limit=50&start={cursor}"));
            let read = page["examined"].as_u64().expect("a count");
            assert!(read <= 50, "{page}");
            examined += read;
            found += page["items"].as_array().expect("items").len();
            shares.extend(page["share_done"].as_f64());
            start = page["next"].as_str().map(String::from);
        }
        assert_eq!((found, examined), (10, 300), "{bucket}");
        if bucket == "redis" {
            assert!(
                shares.is_sorted() && shares[0] < 0.5 && shares.last() == Some(&1.0),
                "{shares:?}"
            );
        }

        let list = |flags: &[&str]| {
            done(&torc(
                &cluster,
                &[&["list", bucket, "--match", "user:7[0-9]"], flags].concat(),
            ))
        };
        assert_eq!(BTreeSet::from_iter(list(&[]).lines().map(String::from)), wanted);
        // The cursor after three matches leads to exactly the other seven.
        let first: Value = serde_json::from_str(&list(&["--limit", "3", "--json"])).expect("JSON");
        assert_eq!(first["items"].as_array().map(Vec::len), Some(3));
        let rest = list(&["--start", first["next"].as_str().expect("a cursor")]);
        assert_eq!(rest.lines().count(), 7, "{bucket}");
    }
    let refusal = err(&torc(&cluster, &["list", "redis", "key", "--match", "*"]));
    assert!(refusal.contains("cannot be used with"), "{refusal}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_pattern_that_takes_too_long_is_refused() {
    let cluster = Cluster::start(&small(1));
    for at in 0..10 {
        let path = format!("/v1/kv/strong/{}{at}", "a".repeat(2_000));
        cluster[0].ask("PUT", &path, &[], b"v").expect(204);
    }
    let target = format!("/v1/keys/strong?match=*{}b*", "a".repeat(1_000));
    assert!(cluster[0].get(&target).expect(400).text().contains("simpler 'match'"));
}
