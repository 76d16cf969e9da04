//! When the port is open, and how the rest of a node treats tables.

use std::net::{TcpListener, TcpStream};

use rustix::process::Signal;
use serde_json::json;

use super::{WAIT, call, increment, new_table, of_item, small, target, verdict, with_orders};
use crate::harness::{Cluster, Dev, Http, Node, PortBlock, Reply, done, eventually, torc, usual_disk};

fn is_open(node: &Node) -> bool {
    TcpStream::connect(node.dynamodb_address()).is_ok()
}

fn await_warning(node: &Node, words: &str) {
    eventually("the warning is logged", WAIT, || {
        (node.log().lines()).any(|line| line.contains("DynamoDB is not served") && line.contains(words))
    });
}

#[test]
fn an_insecure_node_opens_the_port_only_if_a_setting_says_so() {
    let mut cluster = Cluster::configure(&small(1, ""));
    cluster[0].set("insecure", "true");
    cluster.start_all();
    assert!(!is_open(&cluster[0]));
    cluster[0]
        .ask("POST", "/v1/dynamodb/ListTables", &[], b"{}")
        .expect(200);
    cluster[0].stop();
    cluster[0].set("dynamodb.enabled", "true");
    cluster.start_all();
    call(&cluster[0], "ListTables", &json!({})).expect(200);
    eventually("the address is logged", WAIT, || {
        cluster[0].log().contains(&cluster[0].dynamodb_address())
    });
}

#[test]
fn a_node_whose_port_is_taken_warns_and_serves_the_rest() {
    let mut cluster = Cluster::configure(&small(1, ""));
    let _taken = TcpListener::bind(cluster[0].dynamodb_address()).expect("a free port");
    cluster.start_all();
    await_warning(&cluster[0], "cannot listen");
    assert_eq!(cluster[0].resp().call("SET k v"), Reply::ok());
}

#[test]
fn a_node_leaves_the_port_to_a_member_that_starts_later() {
    let mut cluster = Cluster::configure(&small(1, "[dynamodb]\nenabled = false"));
    let base_port = cluster[0].base_port + 3;
    let neighbour = cluster.add();
    neighbour.base_port = base_port;
    neighbour.set("base_port", &base_port.to_string());
    cluster.start_all();
    cluster.stop_all();
    cluster[0].variables = vec![("TORC_DYNAMODB_ENABLED", "true".into())];
    cluster[0].start();
    await_warning(&cluster[0], "belongs to the node n2");
    cluster[1].start();
    cluster.await_ready();
}

#[test]
fn the_other_ports_refuse_the_tables_bucket_and_what_walks_all_buckets_passes_it() {
    let cluster = with_orders(1, "");
    let node = &cluster[0];
    call(node, "UpdateItem", &increment()).expect(200);
    for (method, path) in [
        ("GET", "/v1/kv/ddb./k"),
        ("PUT", "/v1/kv/ddb./k"),
        ("GET", "/v1/keys/ddb."),
        ("GET", "/v1/records/ddb."),
        ("GET", "/v1/records/ddb./k"),
        ("GET", "/v1/inspect/ddb./k"),
        ("POST", "/v1/locks/ddb./k?owner=a&ttl_ms=1000"),
    ] {
        assert_eq!(node.ask(method, path, &[], b"").json()["error"], "wrong_mode", "{path}");
    }
    let dropped = node.ask("DELETE", "/v1/buckets/ddb.", &[], b"");
    assert!(dropped.text().contains("holds all of DynamoDB's tables"), "{dropped:?}");
    let mut redis = node.resp();
    assert!(format!("{:?}", redis.call("TORC.USE ddb.")).contains("WRONGMODE"));
    assert!(format!("{:?}", redis.call("INFO")).contains("Bulk"));
    assert_eq!(redis.call("SET k v"), Reply::ok());
    let backup = cluster.dir.path().join("backup").display().to_string();
    for words in [
        &["cluster", "wait"][..],
        &["cluster", "status"],
        &["status"],
        &["bucket", "list"],
        &["export", "--all", &backup],
    ] {
        done(&torc(&cluster, words));
    }
    let item = call(node, "GetItem", &of_item(json!({}))).json();
    assert_eq!(item["Item"]["n"]["N"], "1");
}

#[test]
fn metrics_count_operations_errors_and_the_tables_that_exist() {
    let cluster = with_orders(1, "");
    let node = &cluster[0];
    call(node, "UpdateItem", &increment()).expect(200);
    let mut elsewhere = increment();
    elsewhere["TableName"] = "Missing".into();
    assert_eq!(
        verdict(&call(node, "UpdateItem", &elsewhere)),
        "400 ResourceNotFoundException"
    );
    call(node, "Nonsense", &json!({})).expect(400);
    let metrics = node.get("/metrics").text();
    for line in [
        r#"torc_dynamodb_requests_total{operation="UpdateItem"} 2"#,
        r#"torc_dynamodb_requests_total{operation="unknown"} 1"#,
        r#"torc_dynamodb_errors_total{operation="UpdateItem",error="ResourceNotFoundException"} 1"#,
        r#"torc_dynamodb_request_duration_seconds_count{operation="UpdateItem"} 2"#,
        r#"torc_dynamodb_table_requests_total{bucket="ddb.Orders"} 2"#,
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line}");
    }
    assert!(!metrics.contains("Missing") && !metrics.contains("Nonsense"));
    call(node, "DeleteTable", &json!({ "TableName": "Orders" })).expect(200);
    assert!(!node.get("/metrics").text().contains(r#"_total{bucket="ddb.Orders"}"#));
    eventually("its size is gone too", WAIT, || {
        !node.get("/metrics").text().contains("ddb.Orders")
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn only_a_development_cluster_takes_options_that_have_no_effect() {
    let mut encrypted = new_table("Secrets");
    encrypted["SSESpecification"] = json!({ "Enabled": true });
    let strict = verdict(&call(&with_orders(1, "")[0], "CreateTable", &encrypted));
    assert_eq!(strict, "400 ValidationException");
    let port_block = PortBlock::take();
    let parent = tempfile::tempdir_in(usual_disk()).expect("a directory");
    let dev = Dev::start(
        &parent.path().join("cluster"),
        port_block.base_port(),
        &["--nodes", "1"],
    );
    assert!(dev.lines[1].contains(dev.text(0, "dynamodb")), "{:?}", dev.lines);
    let mut http = Http::connect(dev.text(0, "dynamodb")).expect("it listens");
    let target = target("CreateTable");
    let body = encrypted.to_string();
    let created = http.send("POST", "/", &[("x-amz-target", &target)], body.as_bytes());
    created.expect("an answer").expect(200);
    assert_eq!(dev.end(Signal::INT), Some(0));
}
