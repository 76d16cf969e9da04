//! What is promised with a node down or cut off: clear refusals, and no write lost.

use crate::harness::{Cluster, Reply, Settings, eventually, torc_with};
use std::time::Duration;

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn with_a_node_down_a_strict_write_to_all_is_refused_and_one_answers() {
    let mut cluster = Cluster::of_three();
    cluster[0].ask("PUT", "/v1/kv/default/k?w=3", &[], b"v").expect(204);
    cluster[2].kill();

    // Before the others have noticed, the write was sent and may appear; from then on nothing is even sent.
    let refused = |outcome: &str| {
        let answer = cluster[0].ask("PUT", "/v1/kv/default/maybe?w=3&strict=true", &[], b"never");
        let error = answer.json();
        answer.status == 503
            && error["error"] == "not_enough_replicas"
            && error["needed"] == 3
            && error["answered"].as_u64().is_some_and(|answered| answered < 3)
            && error["outcome"] == outcome
    };
    eventually("a write refused with nothing sent", Duration::from_secs(10), || {
        refused("not_applied")
    });
    let answer = cluster[0]
        .ask("PUT", "/v1/kv/default/fresh?w=3&strict=true", &[], b"never")
        .expect(503);
    let answered = answer.header("torc-answered").expect("Torc-Answered");
    assert!(answered.ends_with("/3"), "{answered}");
    cluster[0].get("/v1/kv/default/fresh?r=2").expect(404);

    let written = cluster[0].ask("PUT", "/v1/kv/default/one?w=1", &[], b"1").expect(204);
    assert!(written.header("torc-answered").is_some());
    assert_eq!(cluster[1].get("/v1/kv/default/k?r=1").expect(200).text(), "v");
    // The replica that answers first need not be the one that has acknowledged.
    eventually("one answer shows the write", Duration::from_secs(10), || {
        let answer = cluster[0].get("/v1/kv/default/one?r=1");
        answer.status != 404 && answer.expect(200).text() == "1"
    });
    let all = cluster[0].get("/v1/kv/default/k?r=3&strict=true").expect(503).json();
    assert_eq!(all["error"], "not_enough_replicas", "{all}");
    assert_eq!(all["outcome"], "not_applied", "a read changes nothing: {all}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_write_to_a_cut_off_node_becomes_a_sibling_after_healing() {
    let cluster = Cluster::with_quick_syncs();
    let first = cluster[0]
        .ask("PUT", "/v1/kv/default/cart?w=3", &[], b"empty")
        .expect(204);
    let seen = [("torc-context", first.context())];
    cluster[2].faults(r#"{"cut":["n1","n2"]}"#);

    cluster[2]
        .ask("PUT", "/v1/kv/default/cart?w=1", &seen, b"book")
        .expect(204);
    cluster[0]
        .ask("PUT", "/v1/kv/default/cart?w=2", &seen, b"shoes")
        .expect(204);
    assert_eq!(cluster[0].get("/v1/kv/default/cart?r=2").expect(200).text(), "shoes");
    assert_eq!(cluster[2].get("/v1/kv/default/cart?r=1").expect(200).text(), "book");

    cluster[2].faults("{}");
    eventually("both siblings after healing", Duration::from_secs(15), || {
        let answer = cluster[0].get("/v1/kv/default/cart?r=3");
        answer.status == 300 && answer.json()["siblings"].as_array().map(Vec::len) == Some(2)
    });
    let both = cluster[1].get("/v1/kv/default/cart?r=3").expect(300);
    let context = both.json()["context"].as_str().expect("a context").to_owned();
    assert_eq!(both.header("torc-context"), Some(context.as_str()));
    let merged = cluster[1].ask(
        "PUT",
        "/v1/kv/default/cart?w=3",
        &[("torc-context", &context)],
        b"book, shoes",
    );
    merged.expect(204);
    for node in &cluster.nodes {
        assert_eq!(node.get("/v1/kv/default/cart?r=2").expect(200).text(), "book, shoes");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_cut_off_node_answers_in_time_and_says_that_the_outcome_is_unknown() {
    let cluster = Cluster::with_quick_syncs();
    cluster[0].faults(r#"{"cut":["n2","n3"]}"#);
    let started = std::time::Instant::now();
    let answer = cluster[0].ask("PUT", "/v1/kv/default/k?w=2&timeout_ms=2000", &[], b"v");
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());
    assert!(
        matches!(answer.status, 503 | 504),
        "{}: {}",
        answer.status,
        answer.text()
    );
    let error = answer.json();
    // This node is a replica and has stamped: nobody can promise that the write never appears.
    assert_eq!(error["outcome"], "unknown", "{error}");
    assert_eq!(
        (&error["needed"], &error["answered"]),
        (&2.into(), &1.into()),
        "{error}"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_fallback_counts_for_the_redis_clients_of_a_strict_bucket() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 4,
        tables: "[[buckets]]\nname = \"listed\"\nconflict = \"lww\"\nstrict = true\n",
        ..Settings::default()
    });
    assert_eq!(cluster[0].json("/v1/buckets/listed")["strict"], true);
    let create = ["bucket", "create", "--strict", "b", "--conflict", "lww", "--w", "all"];
    assert!(torc_with(&cluster, 0, &create, b"").status.success());
    let ring = cluster[0].json("/v1/ring?key=k&bucket=b");
    let is_replica = |at: &usize| (ring["homes"].as_array().expect("homes").iter()).any(|it| *it == cluster[*at].name);
    let (replicas, others): (Vec<_>, Vec<_>) = (0..4).partition(is_replica);
    let asked = others[0];
    let mut client = cluster[asked].database(0);
    eventually("the node has the bucket", Duration::from_secs(20), || {
        !matches!(client.call("TORC.USE b"), Reply::Error(_))
    });
    assert_eq!(client.call("HSET h f v"), Reply::Integer(1));
    for line in ["HLEN h", "EXISTS h", "DBSIZE"] {
        assert_eq!(client.call(line), Reply::Integer(1), "{line}");
    }

    cluster[replicas[2]].kill();
    let mut is_refused = |line: &str| matches!(client.call(line), Reply::Error(why) if why.starts_with("NOREPLICAS"));
    eventually("the replica is known to be away", Duration::from_secs(60), || {
        is_refused("SET k v")
    });
    eventually("a request that asks for it is sloppy", Duration::from_secs(60), || {
        cluster[asked].ask("PUT", "/v1/kv/b/k?strict=false", &[], b"v").status == 204
    });
    for line in ["SET k v", "MSET k v k w", "APPEND k v", "DEL k"] {
        assert!(is_refused(line), "{line}");
    }
    let set = ["bucket", "set", "b", "--strict=false"];
    assert!(torc_with(&cluster, asked, &set, b"").status.success());
    assert_eq!(client.call("SET k v").text(), "OK");
}
