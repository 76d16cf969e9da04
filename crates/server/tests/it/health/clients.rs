//! Findings about a node's clients and their ports.

use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;
use torc_frontends::findings::table;

use super::{WAIT, aging, come, come_while, restart_with, small};
use crate::harness::{Cluster, Ending, Settings, eventually};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_overloaded_node_is_found_slow_with_clients_that_wait_and_are_shed() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    let is_over = AtomicBool::new(false);
    let faults = json!({ "fsync": "slow", "fsync_ms": 200, "running_max": 1 });
    let seen = std::thread::scope(|scope| {
        let _ending = Ending(&is_over);
        for client in 0..12 {
            let mut http = node.http();
            let is_over = &is_over;
            scope.spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    drop(http.send("PUT", &format!("/v1/kv/default/{client}"), &[], b"v"));
                    std::thread::sleep(std::time::Duration::from_millis(10));
                }
            });
        }
        come_while(
            node,
            &[&table::CLIENTS_WAIT, &table::LOAD_SHED, &table::REQUESTS_SLOW],
            aging(node, faults),
        )
    });
    seen.go(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn connections_above_the_limit_are_found() {
    let cluster = Cluster::start(&Settings {
        tables: "[limits]\nconnections_max = 8",
        ..small(1)
    });
    let node = &cluster[0];
    let mut http = cluster[0].http();
    http.send("GET", "/healthz", &[], b"").expect("an answer");
    let held = Vec::from_iter((0..12).map(|_| TcpStream::connect(node.resp_address())));
    let mut metric = |name| http.send("GET", "/metrics", &[], b"").expect("an answer").metric(name);
    eventually("some are refused", WAIT, || {
        metric("torc_client_connections_refused_total") > 0.0
    });
    drop(held);
    eventually("they are closed", WAIT, || metric("torc_client_connections") == 1.0);
    come(node, &[&table::CONNECTIONS_REFUSED]).go_in_time(node);
}

/// Only the log told of it, once.
#[test]
fn a_protocol_that_is_turned_on_and_not_served_is_found() {
    let mut cluster = Cluster::configure(&small(1));
    let taken = TcpListener::bind(cluster[0].dynamodb_address()).expect("a free port");
    cluster.start_all();
    let closed = come(&cluster[0], &[&table::PORT_CLOSED]);
    assert!(
        closed.cause(0).starts_with("DynamoDB is not served"),
        "{}",
        closed.cause(0)
    );
    drop(taken);
    restart_with(&mut cluster[0], &[]);
    closed.go(&cluster[0]);

    restart_with(&mut cluster[0], &[("memcached.bucket", "\"cache\"")]);
    let closed = come(&cluster[0], &[&table::PORT_CLOSED]);
    cluster.make_bucket("cache", r#"{"mode":"consistent"}"#);
    closed.go(&cluster[0]);
}
