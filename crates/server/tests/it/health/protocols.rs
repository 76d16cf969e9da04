//! Each protocol's own health calls agree with the findings.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use torc_frontends::findings::table;

use super::{WAIT, come, come_while, restart_with, small};
use crate::etcd::{self, ETCD, Gateway};
use crate::harness::{Cluster, Http, Node, Settings, done, eventually, torc};

const SERVING: u8 = 1;
const NOT_SERVING: u8 = 2;
const SERVICE_UNKNOWN: u8 = 3;

/// A call of gRPC's health service.
struct GrpcProbe {
    response: http::Response<Incoming>,
    runtime: Runtime,
}

impl GrpcProbe {
    fn open(node: &Node, method: &str, message: &[u8]) -> Self {
        let address = etcd::address(node, "k8s");
        let frame = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
        let request = http::Request::post(format!("http://{address}/grpc.health.v1.Health/{method}"))
            .header("content-type", "application/grpc")
            .body(Full::new(Bytes::from(frame)));
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .expect("a runtime");
        let response = runtime.block_on(async {
            let stream = tokio::net::TcpStream::connect(address).await.expect("the port is open");
            let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
            let (mut sender, connection) = handshake.await.expect("HTTP/2");
            tokio::spawn(connection);
            sender
                .send_request(request.expect("a request"))
                .await
                .expect("a response")
        });
        Self { response, runtime }
    }

    fn next_status(&mut self) -> u8 {
        let next = async { tokio::time::timeout(WAIT, self.response.body_mut().frame()).await };
        let frame = self.runtime.block_on(next).expect("in time").expect("a response");
        let bytes = frame.expect("a frame").into_data().expect("a message");
        assert_eq!(bytes[..6], [0, 0, 0, 0, 2, 8]);
        bytes[6]
    }
}

fn with_all_ports(nodes: u16) -> Cluster {
    let top = "partitions = 8\nredis_cluster = true\nmemcached.bucket = \"strong\"";
    let mut cluster = Cluster::configure(&Settings { top, ..small(nodes) });
    etcd::give_ports(&cluster);
    cluster.start_all();
    cluster.await_voters();
    cluster.make_bucket("k8s", ETCD);
    cluster.make_bucket("copy", ETCD);
    Gateway::at(&cluster[0], "k8s").put("k", "v");
    // Until the next report, the findings may say that the new group has no leader.
    cluster.await_settled();
    cluster
}

fn get(address: &str, target: &str) -> (u16, String) {
    let answer = Http::connect(address).and_then(|mut http| http.send("GET", target, &[], b""));
    let answer = answer.expect("an answer");
    (answer.status, answer.text())
}

fn etcd_probe(node: &Node, target: &str) -> u16 {
    get(&etcd::address(node, "k8s"), target).0
}

fn alarms(node: &Node) -> Value {
    Gateway::at(node, "k8s").ask("maintenance/alarm", &json!({"action": "GET"}))["alarms"].take()
}

/// Waits without asking for the status, which would publish the findings.
fn await_reply(node: &Node, command: &str, line: &str) {
    eventually(line, WAIT, || node.resp().call(command).text().contains(line));
}

fn memcached_stats(node: &Node) -> Vec<String> {
    let mut stream = TcpStream::connect(node.memcached_address()).expect("the port is open");
    stream.write_all(b"stats\r\n").expect("sent");
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.take_while(|line| line.starts_with("STAT")).collect()
}

/// All of them said that the node was well while it refused every write.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_full_disk_raises_every_alarm_and_fails_no_probe_of_readiness_or_liveness() {
    let cluster = with_all_ports(1);
    let node = &cluster[0];
    let mut gateway = Gateway::at(node, "k8s");
    node.database(1).insist(&[b"SET", b"k", b"v"]);
    node.faults(r#"{"free_bytes":1000000}"#);
    await_reply(node, "INFO persistence", "aof_last_write_status:err");
    await_reply(node, "INFO server", "torc_health:critical");
    assert!(memcached_stats(node).contains(&"STAT torc_health critical".into()));
    assert_eq!(get(&node.dynamodb_address(), "/"), (200, "degraded: test".into()));
    let status = gateway.ask("maintenance/status", &json!({}));
    let member = status["header"]["member_id"].as_str().expect("an id");
    assert_eq!(status["errors"], json!([format!("memberID:{member} alarm:NOSPACE")]));
    for request in [
        json!({"action": "DEACTIVATE", "alarm": "NOSPACE"}),
        json!({"alarm": "CORRUPT"}),
    ] {
        assert_eq!(gateway.ask("maintenance/alarm", &request)["alarms"], Value::Null);
    }
    assert_eq!(alarms(node), json!([{"memberID": member, "alarm": "NOSPACE"}]));
    let unhealthy = json!({"health": "false", "reason": "ALARM NOSPACE"}).to_string();
    assert_eq!(get(&etcd::address(node, "k8s"), "/health"), (503, unhealthy));
    for target in [
        "/health?exclude=NOSPACE",
        "/health?serializable=true",
        "/readyz",
        "/livez",
    ] {
        assert_eq!(etcd_probe(node, target), 200, "{target}");
    }
    node.get("/readyz").expect(200);

    node.faults("{}");
    await_reply(node, "INFO server", "torc_health:healthy");
    await_reply(node, "INFO persistence", "aof_last_write_status:ok");
    assert_eq!((alarms(node), etcd_probe(node, "/health")), (Value::Null, 200));
    eventually("no slow sync is a finding", WAIT, || {
        get(&node.dynamodb_address(), "/") == (200, "healthy: test".into())
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_failed_store_fails_every_probe_but_those_of_liveness() {
    let mut cluster = with_all_ports(1);
    let node = &mut cluster[0];
    let mut watch = GrpcProbe::open(node, "Watch", b"");
    assert_eq!(watch.next_status(), SERVING);
    node.faults(r#"{"fsync":"fail"}"#);
    let failed = come_while(node, &[&table::STORE_OUT_OF_SERVICE], || {
        drop(node.resp().call("SET k v"))
    });
    await_reply(node, "CLUSTER INFO", "cluster_state:fail");
    assert_eq!(watch.next_status(), NOT_SERVING);
    assert_eq!(GrpcProbe::open(node, "Check", b"").next_status(), NOT_SERVING);
    assert_eq!(alarms(node)[0]["alarm"], "CORRUPT");
    assert_eq!(get(&node.dynamodb_address(), "/").0, 503);
    let probes = ["/health", "/readyz", "/health?serializable=true", "/livez"];
    assert_eq!(probes.map(|target| etcd_probe(node, target)), [503, 503, 200, 200]);
    node.get("/healthz").expect(200);
    node.kill();
    node.start();
    node.await_ready();
    failed.go(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn grpcs_health_service_refuses_unknown_services_and_bad_requests() {
    let cluster = with_all_ports(1);
    let code =
        |message: &[u8]| GrpcProbe::open(&cluster[0], "Check", message).response.headers()["grpc-status"].clone();
    let of_service_x = b"\x0a\x01x";
    assert_eq!(code(of_service_x), "5");
    assert_eq!(
        GrpcProbe::open(&cluster[0], "Watch", of_service_x).next_status(),
        SERVICE_UNKNOWN
    );
    assert_eq!(code(b"\xff"), "3");
    // The message is valid, but for its length.
    assert_eq!(code(&b"\x0a\x00".repeat(20_000)), "3");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_full_disks_of_other_replicas_are_alarms_and_unhealthy_once_they_are_most() {
    let cluster = with_all_ports(3);
    for (count, expected) in [(1, 200), (2, 503), (3, 503)] {
        cluster[3 - count].faults(r#"{"free_bytes":1000000}"#);
        eventually("the alarms are listed", WAIT, || {
            alarms(&cluster[0]).as_array().map(Vec::len) == Some(count)
                && etcd_probe(&cluster[0], "/health") == expected
        });
    }
}

/// A node that was ready said `cluster_state:ok`, whatever had become of database 0.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn cluster_info_counts_the_slots_of_stopped_groups_at_a_node_that_is_ready() {
    let mut cluster = with_all_ports(3);
    cluster.make_bucket("jobs", r#"{"mode":"consistent","n":1,"groups":8}"#);
    done(&torc(&cluster, &["cluster", "set-database", "0", "jobs"]));
    let mut redis = cluster[0].resp();
    for key in 0..64 {
        redis.insist(&[b"SET", format!("key{key}").as_bytes(), b"v"]);
    }
    let groups_of_jobs = || {
        let mut groups = cluster[0].json("/v1/cluster")["groups"]
            .as_array()
            .expect("a list")
            .clone();
        groups.retain(|group| group["bucket"] == "jobs");
        groups
    };
    // A group is listed before it has taken over its slots.
    eventually("the splits are over", WAIT, || {
        groups_of_jobs()
            .iter()
            .filter(|group| group["state"] == "serving")
            .count()
            == 8
    });
    cluster.await_settled();
    await_reply(&cluster[0], "CLUSTER INFO", "cluster_state:ok");
    let mut groups = groups_of_jobs();
    groups.retain(|group| group["homes"] == json!(["n3"]));
    assert!((1..8).contains(&groups.len()), "{groups:?}");
    cluster[2].kill();
    let failed = format!("cluster_slots_fail:{}\r", 2_048 * groups.len());
    await_reply(&cluster[0], "CLUSTER INFO", &failed);
    await_reply(&cluster[0], "CLUSTER INFO", "cluster_state:fail");
    cluster[2].start();
    await_reply(&cluster[0], "CLUSTER INFO", "cluster_state:ok");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn info_tells_of_backups_that_fail() {
    let mut cluster = Cluster::start(&small(1));
    let absent = format!("{:?}", cluster.dir.path().join("absent"));
    let node = &mut cluster[0];
    restart_with(node, &[("backup.to", &absent)]);
    let unusable = come(node, &[&table::BACKUP_UNUSABLE]);
    await_reply(node, "INFO persistence", "rdb_last_bgsave_status:err");
    restart_with(node, &[("backup.to", "")]);
    unusable.go(node);
    await_reply(node, "INFO persistence", "rdb_last_bgsave_status:ok");
}
