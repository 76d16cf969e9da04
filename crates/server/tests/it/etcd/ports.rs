//! When an etcd port is open, and what its clients see of faults.

use std::net::TcpStream;
use std::time::Duration;

use serde_json::json;

use super::{ETCD, Gateway, address, all_at, encoded, number, of_nodes, putting};
use crate::backups::{assert_has, refused, run};
use crate::harness::{Cluster, Http, Settings, eventually};

#[test]
fn no_port_opens_unless_it_is_asked_for() {
    let cluster = Cluster::start(&Settings {
        nodes: 1,
        buckets: &[("k8s", ETCD)],
        ..Settings::default()
    });
    assert!(TcpStream::connect(address(&cluster[0], "k8s")).is_err());
}

#[test]
fn a_port_without_its_bucket_says_so_and_serves_once_that_is_there() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut copy = Gateway::at(&cluster[0], "copy");
    assert_has(
        &copy.refusal("kv/range", &all_at(0)),
        "torc bucket create copy --api etcd",
    );
    let is_found = || node.get("/v1/status").text().contains("there is no etcd bucket 'copy'");
    eventually("a finding names the port", Duration::from_secs(20), is_found);
    cluster.make_bucket("copy", ETCD);
    assert_eq!(copy.put("a", "1"), 2);
    assert_eq!(Gateway::at(node, "k8s").pairs(0), "");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_watch_and_a_lease_outlast_the_leader() {
    let mut cluster = of_nodes(3);
    Gateway::at(&cluster[0], "k8s").pairs(0);
    let [leader, first, second] = cluster.roles("k8s");
    let mut client = Gateway::at(&cluster[first], "k8s");
    let before = client.put("a", "1");
    let mut watcher = Gateway::at(&cluster[second], "k8s").watch(before);
    client.ask("lease/grant", &json!({"ID": 7, "TTL": 5}));
    client.ask(
        "kv/put",
        &json!({"key": encoded("leased"), "value": encoded("x"), "lease": 7}),
    );
    cluster[leader].kill();
    // A write that is repeated after a timeout could happen twice, so a read waits for the election.
    assert_eq!(client.pairs(before), "a=1");
    client.put("a", "2");
    assert_eq!(watcher.events(4), "a=1 leased=x a=2 leased=");
    assert_eq!(client.pairs(0), "a=2");
    assert_eq!(client.ask("lease/timetolive", &json!({"ID": 7}))["TTL"], "-1");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_members_are_listed_with_their_ports_and_a_status_names_the_leader_while_a_node_is_down() {
    let mut cluster = of_nodes(3);
    Gateway::at(&cluster[0], "k8s").pairs(0);
    let [leader, first, second] = cluster.roles("k8s");
    cluster[second].kill();
    let mut client = Gateway::at(&cluster[first], "k8s");
    let members = client.ask("cluster/member/list", &json!({}))["members"].take();
    let member = |at: usize| {
        let mut all = members.as_array().expect("a list").iter();
        all.find(|member| member["name"] == format!("n{}", at + 1))
            .expect("it is listed")
    };
    for at in 0..3 {
        let url = format!("http://{}", address(&cluster[at], "k8s"));
        assert_eq!(member(at)["clientURLs"], json!([url]));
        let peers = format!("torc://127.0.0.1:{}", cluster[at].base_port + 1);
        assert_eq!(member(at)["peerURLs"], json!([peers]));
    }
    assert_eq!(
        client.ask("maintenance/status", &json!({}))["leader"],
        member(leader)["ID"]
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_last_node_answers_serializable_reads_and_refuses_those_that_require_a_leader() {
    let mut cluster = of_nodes(3);
    let mut client = Gateway::at(&cluster[0], "k8s");
    let keys = ["a", "b", "c", "d"];
    let revision = keys.map(|key| client.put(key, &"x".repeat(600_000)))[3];
    let [leader, first, second] = cluster.roles("k8s");
    let mut client = Gateway::at(&cluster[first], "k8s");
    let mut request = all_at(0);
    request["serializable"] = true.into();
    let mut has_all = || client.ask("kv/range", &request)["count"] == "4";
    eventually("the node has all keys", Duration::from_secs(20), &mut has_all);
    cluster[leader].kill();
    cluster[second].kill();
    // The node's records get older than other stale reads may be.
    for _ in 0..3 {
        assert_has(&client.refusal("kv/range", &all_at(0)), "no leader");
    }
    let mut marked = Http::connect(&address(&cluster[first], "k8s")).expect("open");
    let headers = [("grpc-metadata-hasleader", "true")];
    let answer = marked.send("POST", "/v3/watch", &headers, b"{}").expect("an answer");
    assert_has(&answer.expect(503).text(), "no leader");
    for (revision, limit) in [(0, 0), (revision, 4)] {
        request["revision"] = revision.into();
        request["limit"] = limit.into();
        assert_eq!(client.post("kv/range", &request).1["kvs"][3]["key"], encoded("d"));
    }
    assert_has(
        &client.ask("maintenance/status", &json!({}))["errors"].to_string(),
        "no leader",
    );
}

/// The Python client `etcd3gw` parses each chunk alone, and its watch ends without an error if that fails.
#[test]
fn each_response_of_a_watch_at_the_gateway_is_one_chunk() {
    let cluster = of_nodes(1);
    let mut client = Gateway::at(&cluster[0], "k8s");
    let long = "x".repeat(200_000);
    let mut watcher = Gateway::at(&cluster[0], "k8s").watch(client.put("a", &long));
    assert!(watcher.events(1) == format!("a={long}"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn keys_history_and_the_floor_survive_a_crash_of_all_nodes() {
    let mut cluster = of_nodes(3);
    let mut client = Gateway::at(&cluster[0], "k8s");
    let [first, second, _] = ["1", "2", "3"].map(|value| client.put("a", value));
    client.ask("kv/compaction", &json!({ "revision": second }));
    cluster.kill_all();
    cluster.start_all();
    let mut client = Gateway::at(&cluster[2], "k8s");
    assert_eq!([client.pairs(0), client.pairs(second)], ["a=3", "a=2"]);
    assert_has(&client.refusal("kv/range", &all_at(first)), "has been compacted");
    assert_eq!(client.put("b", "1"), second + 2);
}

#[test]
fn the_other_ports_show_keys_and_change_none() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut client = Gateway::at(&cluster[0], "k8s");
    let [_, revision, _] = ["/c", "/a", "/b"].map(|key| client.put(key, "1"));
    let value = node.get("/v1/kv/k8s/%2Fa").expect(200);
    assert_eq!(
        (value.text(), value.header("etag")),
        ("1".into(), Some(&*format!("\"{revision}\"")))
    );
    node.get("/v1/kv/k8s/missing").expect(404);
    let first = node.json("/v1/keys/k8s?limit=2");
    let next = first["next"].as_str().expect("a cursor");
    let second = node.json(&format!("/v1/keys/k8s?limit=2&start={next}"));
    let keys = [&first, &second].map(|page| page["items"].as_array().expect("items").len());
    assert_eq!((keys, second["next"].is_null()), ([2, 1], true));

    for method in ["PUT", "DELETE"] {
        assert_has(
            &node.ask(method, "/v1/kv/k8s/%2Fa", &[], b"").expect(409).text(),
            "etcd's API",
        );
    }
    assert_has(&format!("{:?}", node.resp().call("TORC.USE k8s")), "etcd");
    assert_has(&refused(&cluster, "bucket set k8s --ttl 60"), "leave 'ttl' out");
    assert_eq!(client.pairs(0), "/a=1 /b=1 /c=1");
}

#[test]
fn no_redis_database_gets_an_etcd_bucket() {
    let cluster = of_nodes(1);
    let refusal = "the name of a Redis database's bucket";
    assert_has(&refused(&cluster, "cluster set-database 5 k8s"), refusal);
    for line in [
        "bucket create app",
        "cluster set-database 5 app",
        "bucket drop app --yes",
    ] {
        run(&cluster, line);
    }
    assert_has(&refused(&cluster, "bucket create app --api etcd"), refusal);
}

#[test]
fn requests_are_counted_and_a_web_page_is_refused() {
    let cluster = of_nodes(1);
    let node = &cluster[0];
    let mut client = Gateway::at(&cluster[0], "k8s");
    client.pairs(0);
    client.put("a", "1");
    client.refusal("kv/put", &putting("", "1"));
    let _watcher = Gateway::at(node, "k8s").watch(0);
    let metrics = node.get("/metrics");
    assert_eq!(
        metrics.metric(r#"torc_etcd_requests_total{bucket="k8s",method="Put"}"#),
        2.0
    );
    assert_eq!(
        metrics.metric(r#"torc_etcd_errors_total{bucket="k8s",method="Put",code="InvalidArgument"}"#),
        1.0
    );
    assert_eq!(metrics.metric("torc_etcd_watch_streams"), 1.0);

    let mut page = Http::connect(&address(node, "k8s")).expect("open");
    let body = putting("a", "2").to_string();
    let answer = page.send(
        "POST",
        "/v3/kv/put",
        &[("origin", "http://example.org")],
        body.as_bytes(),
    );
    answer.expect("an answer").expect(403);
    assert_eq!(number(&client.kvs(0)[0]["version"]), 1);
}
