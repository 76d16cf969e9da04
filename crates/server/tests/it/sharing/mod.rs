//! Buckets and tables that share a cluster: their accounts and their quotas.

#[cfg(target_os = "linux")]
mod neighbours;

use std::time::Duration;

use serde_json::{Value, json};
use torc_frontends::findings::table;

use crate::backups::{Target, back_up};
use crate::dynamodb::{call, new_table, of_item};
use crate::etcd::{self, Gateway, all_at, putting};
use crate::harness::{Cluster, Node, Reply, done, err, eventually, on_a_terminal, torc};
use crate::health::come;

const WAIT: Duration = Duration::from_secs(40);
const VALUE_BYTES: usize = 10_000;

#[track_caller]
fn run(cluster: &Cluster, line: &str) -> String {
    done(&torc(cluster, &Vec::from_iter(line.split(' '))))
}

fn value() -> String {
    "x".repeat(VALUE_BYTES)
}

fn item(table: &str, id: usize) -> Value {
    json!({"TableName": table, "Item": {"id": {"S": id.to_string()}, "text": {"S": value()}}})
}

fn create_table(node: &Node, name: &str) {
    eventually("the table is created", WAIT, || {
        call(node, "CreateTable", &new_table(name)).status == 200
    });
}

fn row<'a>(rows: &'a Value, field: &str, name: &str) -> &'a Value {
    let mut rows = rows.as_array().expect("a list").iter();
    rows.find(|row| row[field] == name).unwrap_or(&Value::Null)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn top_shows_every_kind_of_bucket_and_who_asks_for_which_key_at_other_nodes() {
    let cluster = etcd::of_nodes(3);
    create_table(&cluster[1], "Orders");
    let mut gateway = Gateway::at(&cluster[1], "k8s");
    let mut clients = [0, 1].map(|database| cluster[2].database(database));
    for key in 0..20 {
        clients
            .iter_mut()
            .for_each(|client| client.insist(&[b"SET", key.to_string().as_bytes(), value().as_bytes()]));
        gateway.put(&key.to_string(), &value());
        call(&cluster[1], "PutItem", &item("Orders", key)).expect(200);
    }
    assert_eq!(clients[1].call("CLIENT SETNAME worker"), Reply::ok());
    let mut top = Value::Null;
    eventually("all are counted", WAIT, || {
        for _ in 0..50 {
            clients[1].call("EVAL return(redis.call('GET','unnamed')) 0");
            call(&cluster[1], "GetItem", &of_item(json!({})));
        }
        top = cluster[0].json("/v1/top");
        let is_counted = |name| {
            let account = row(&top["buckets"], "name", name);
            account["keys"] == 20 && (200_000..202_000).contains(&account["bytes"].as_u64().unwrap_or(0))
        };
        let is_hot = |key, bucket| row(&top["keys"], "key", key)["bucket"] == bucket;
        ["redis", "strong", "k8s", "ddb.Orders"].into_iter().all(is_counted)
            && is_hot("unnamed", "strong")
            && is_hot("a", "ddb.Orders")
            && row(&top["clients"], "client", "127.0.0.1 worker")["requests_per_second"].as_f64() > Some(1.0)
    });
    assert!(row(&top["buckets"], "name", "ddb.Orders")["requests_per_second"].as_f64() > Some(1.0));
    assert!(
        cluster[2]
            .get("/metrics")
            .metric(r#"torc_bucket_requests_total{bucket="strong"}"#)
            >= 70.0
    );
    assert!(run(&cluster, "top").contains("127.0.0.1 worker"));
    // A new leader has to count its bucket first.
    eventually("the list has all sizes", WAIT, || {
        let listed = on_a_terminal(&["--addr", &cluster[0].http_address(), "bucket", "list"]);
        listed.matches(" KiB").count() == 4
    });
}

#[test]
fn client_list_tells_what_each_client_has_sent_and_when() {
    let cluster = Cluster::of_one();
    let mut busy = cluster[0].resp();
    let mut operator = cluster[0].resp();
    for _ in 0..7 {
        busy.call("HGETALL h");
    }
    eventually("it has been idle", WAIT, || {
        let list = operator.call("CLIENT LIST").text();
        let line = list.lines().find(|line| line.ends_with("cmd=hgetall tot-cmds=7"));
        !line.unwrap_or_else(|| panic!("{list}")).contains("=0 cmd")
    });
    // `torc top` takes differences of this count, so it must never fall.
    busy.call("RESET");
    let list = operator.call("CLIENT LIST").text();
    assert!(list.contains("cmd=reset tot-cmds=8"), "{list}");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_full_available_bucket_refuses_at_every_node_until_it_is_emptied() {
    let cluster = Cluster::of_three();
    run(&cluster, "bucket set redis --bytes-max 200KB");
    let mut client = cluster[0].resp();
    (0..17).for_each(|field| drop(client.call(&format!("HSET h {field} {}", value()))));
    let near = come(&cluster[1], &[&table::QUOTA_NEAR]);
    assert_eq!(
        client.call(&format!("HSET h a {0} b {0} c {0} d {0}", value())),
        Reply::Integer(4)
    );
    for node in &cluster.nodes {
        eventually("it is full", WAIT, || {
            node.resp().call("SET k v").text().starts_with("OOM")
        });
    }
    let refused = cluster[1].ask("PUT", "/v1/kv/redis/k", &[], b"v").expect(507);
    assert!(refused.text().contains("bytes_max of 200000"), "{}", refused.text());
    let batch = br#"{"operations":[{"op":"put","bucket":"redis","key":"k","value":"dg=="}]}"#;
    cluster[1]
        .ask("POST", "/v1/batch", &[("Priority", "u=7")], batch)
        .expect(507);
    assert_eq!(cluster[1].database(1).call("SET k v"), Reply::ok());
    assert_eq!(client.call("DEL h"), Reply::Integer(1));
    near.go(&cluster[1]);
    assert_eq!(cluster[1].resp().call("SET k v"), Reply::ok());
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_full_table_and_a_full_etcd_bucket_refuse_alone_and_can_be_emptied() {
    let cluster = etcd::of_nodes(3);
    ["Orders", "Others"]
        .into_iter()
        .for_each(|name| create_table(&cluster[0], name));
    assert!(err(&torc(&cluster, &["bucket", "set", "ddb.Typo", "--bytes-max", "1MB"])).contains("no table"));
    run(&cluster, "bucket set ddb.Orders --bytes-max 45KB");
    assert_eq!(cluster[0].json("/v1/buckets/ddb.Orders")["bytes_max"], 45_000);
    let put = |table, id| call(&cluster[1], "PutItem", &item(table, id));
    (0..5).for_each(|id| drop(put("Orders", id).expect(200)));
    eventually("the table is full", WAIT, || {
        put("Orders", 0).text().contains("bytes_max of 45000")
    });
    put("Others", 0).expect(200);
    call(
        &cluster[1],
        "DeleteItem",
        &json!({"TableName": "Orders", "Key": {"id": {"S": "1"}}}),
    )
    .expect(200);
    eventually("the table has room", WAIT, || put("Orders", 0).status == 200);

    run(&cluster, "bucket set k8s --bytes-max 45KB");
    let mut gateway = Gateway::at(&cluster[2], "k8s");
    (0..5).for_each(|key| _ = gateway.put(&key.to_string(), &value()));
    assert!(
        gateway
            .refusal("kv/put", &putting("k", "v"))
            .contains("database space exceeded")
    );
    gateway.ask("kv/deleterange", &all_at(0));
    eventually("the bucket has room", WAIT, || {
        gateway.post("kv/put", &putting("k", "v")).0 == 200
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn too_many_requests_get_the_error_on_which_each_protocol_backs_off() {
    let cluster = etcd::of_nodes(1);
    let node = &cluster[0];
    ["Orders", "Others"]
        .into_iter()
        .for_each(|name| create_table(node, name));
    for bucket in ["redis", "strong", "k8s", "ddb.Orders"] {
        run(&cluster, &format!("bucket set {bucket} --requests-max 2"));
    }
    let mut gateway = Gateway::at(node, "k8s");
    let refused = |words: &str, ask: &mut dyn FnMut() -> String| {
        eventually(words, WAIT, || (0..5).any(|_| ask().contains(words)));
    };
    refused("BUSY the bucket or table gets more", &mut || {
        format!("{:?}", node.resp().call("GET k"))
    });
    refused("requests_max of 2", &mut || node.get("/v1/kv/strong/k").text());
    refused("429", &mut || node.get("/v1/kv/redis/k").status.to_string());
    refused("too many requests", &mut || {
        gateway.post("kv/range", &all_at(0)).1.to_string()
    });
    refused("ThrottlingException", &mut || {
        call(node, "GetItem", &of_item(json!({}))).text()
    });
    (0..20).for_each(|id| drop(call(node, "PutItem", &item("Others", id)).expect(200)));

    assert_eq!(
        node.get("/metrics")
            .metric(r#"torc_requests_total{operation="get",outcome="failed"}"#),
        0.0
    );

    let pairs = String::from_iter((0..3_000).map(|key| format!(" {key} v")));
    eventually("a long command begins", WAIT, || {
        let reply = node.resp().call(&format!("MSET{pairs}"));
        assert!(reply == Reply::ok() || reply.text().starts_with("BUSY"), "{reply:?}");
        reply == Reply::ok()
    });

    let mut client = node.database(1);
    let applied = (0..20)
        .filter(|_round| matches!(client.call("INCR n"), Reply::Integer(_)))
        .count();
    run(&cluster, "bucket set strong --requests-max 0");
    assert_eq!(
        client.call("INCR n"),
        Reply::Integer(applied as i64 + 1),
        "a refusal is not applied"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_request_that_the_node_runs_in_several_jobs_counts_once() {
    let cluster = etcd::of_nodes(1);
    let node = &cluster[0];
    let long = "x".repeat(1_000_000);
    let mut gateway = Gateway::at(node, "k8s");
    (0..24).for_each(|key| _ = gateway.put(&key.to_string(), &long));
    node.database(1).insist(&[b"SET", b"k", long.as_bytes()]);
    for bucket in ["strong", "k8s"] {
        run(&cluster, &format!("bucket set {bucket} --requests-max 1"));
    }
    std::thread::sleep(Duration::from_millis(1_500));
    // A filtered range is answered in one piece.
    let mut filtered = all_at(0);
    filtered["min_mod_revision"] = 1.into();
    assert_eq!(gateway.post("kv/range", &filtered).1["count"], "24");
    let mut client = node.database(1);
    ["MULTI", "GET k", "GET k", "GET k"]
        .iter()
        .for_each(|command| drop(client.call(command)));
    assert!(matches!(client.call("EXEC"), Reply::Array(values) if values.len() == 3));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_full_bucket_runs_a_script_to_its_end_once_it_has_written() {
    let cluster = Cluster::of_one();
    let mut client = cluster[0].database(1);
    (0..20).for_each(|_| client.insist(&[b"RPUSH", b"jobs", value().as_bytes()]));
    run(&cluster, "bucket set strong --bytes-max 50KB");
    let near = come(&cluster[0], &[&table::QUOTA_NEAR]);
    let mut eval = |script: &str| client.try_call(&[b"EVAL", script.as_bytes(), b"0"]).expect("a reply");
    let count = "return redis.call('INCR', 'done')";
    assert_eq!(eval(&format!("redis.call('LPOP', 'jobs') {count}")), Reply::Integer(1));
    assert_eq!(eval(&format!("#!lua flags=allow-oom\n{count}")), Reply::Integer(2));
    assert!(eval(count).text().contains("OOM"));
    assert!(
        eval(&format!("redis.call('DEL', 'absent') {count}"))
            .text()
            .contains("OOM")
    );
    client.call("DEL jobs");
    near.go(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_restore_brings_back_the_quotas_of_tables() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    create_table(&cluster[0], "Orders");
    run(&cluster, "bucket set ddb.Orders --requests-max 70");
    back_up(&cluster);
    run(&cluster, "bucket set ddb.Orders --requests-max 0");
    run(&cluster, "restore latest --all --replace --yes");
    assert_eq!(cluster[0].json("/v1/buckets/ddb.Orders")["requests_max"], 70);
}
