//! The backlog of the expiry sweep.

use serde_json::Value;
use torc_frontends::findings::table;

use super::{WAIT, come, small};
use crate::harness::{Cluster, Node, eventually};

fn backlog_in(status: &Value, work: &str) -> Value {
    let mut all = status["background"].as_array().expect("a list").iter();
    all.find(|view| view["work"] == work).expect("it is listed").clone()
}

/// Long names and slow syncs let the sweep delete a few hundred keys a second.
fn fall_behind(node: &Node) {
    let mut client = node.database(1);
    let padding = "k".repeat(2_000);
    let script = b"for key = 1, 100 do redis.call('SET', ARGV[1] .. key, 'v', 'PX', 1) end";
    for batch in 0..40 {
        client.insist(&[b"TORC.HOLDEXPIRY", b"60000"]);
        client.insist(&[b"EVAL", script, b"0", format!("{{a}}{batch}{padding}").as_bytes()]);
    }
    node.faults(r#"{"fsync":"slow","fsync_ms":1200,"age_seconds":3600}"#);
    client.insist(&[b"TORC.HOLDEXPIRY", b"0"]);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_sweep_that_falls_behind_is_in_the_status_the_metrics_and_the_findings() {
    let cluster = Cluster::start(&small(1));
    let node = &cluster[0];
    let sweep = || backlog_in(&node.json("/v1/status"), "sweep");
    assert_eq!(sweep()["backlog"], 0);
    fall_behind(node);
    let behind = come(node, &[&table::BACKLOG_GROWS]);
    let seen = sweep();
    let metrics = node.get("/metrics");
    node.faults(r#"{"age_seconds":3600}"#);
    assert_eq!(behind.findings[0]["subject"]["work"], "sweep");
    assert!(seen["lag_seconds"].as_u64() >= Some(1), "{seen}");
    assert!(
        (100..=4_000).contains(&seen["backlog"].as_u64().expect("a number")),
        "{seen}"
    );
    assert!(metrics.metric("torc_sweep_lag_seconds") >= 1.0);
    assert!(metrics.metric(r#"torc_background_backlog_records{work="sweep"}"#) >= 100.0);
    behind.go(node);
    eventually("nothing is left", WAIT, || sweep()["backlog"] == 0);
}
