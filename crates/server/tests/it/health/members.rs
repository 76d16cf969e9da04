//! Findings about members, groups and changes.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use torc_frontends::findings::table;

use super::{WAIT, aging, come, come_while, finding_of, restart_with, small};
use crate::harness::{Cluster, Http, Settings, done, err, eventually, on_a_terminal, torc};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_has_stopped_cleanly_is_down_and_not_slow() {
    let mut cluster = Cluster::start(&small(3));
    cluster[2].stop();
    eventually("it is down", WAIT, || {
        finding_of(&cluster[0], &table::MEMBER_DOWN).is_some()
    });
    assert_eq!(finding_of(&cluster[0], &table::PEER_AVOIDED), None);
}

/// `cluster status` headed such a cluster "settled".
#[test]
#[ignore = "needs Python, and an optimised build: cargo xtask ci optimised-tests"]
fn a_dead_node_heads_the_status_of_the_cluster_and_a_second_one_stops_it() {
    let mut cluster = Cluster::start(&small(3));
    cluster[0].ask("PUT", "/v1/kv/strong/k", &[], b"v").expect(204);
    cluster.roles("strong");
    let status = |cluster: &Cluster| on_a_terminal(&["cluster", "status", "--addr", &cluster[0].http_address()]);
    assert!(
        status(&cluster).starts_with("Cluster torc is healthy.\n"),
        "{}",
        status(&cluster)
    );

    cluster[2].kill();
    let one = come(
        &cluster[0],
        &[&table::MEMBER_DOWN, &table::PEER_UNREACHABLE, &table::BUCKET_DEGRADED],
    );
    assert_eq!(one.findings[0]["subject"]["peer"], "n3");
    let told = status(&cluster);
    assert!(
        told.starts_with("Cluster torc needs attention:\nCRITICAL member_down\n  - node 'n3' is "),
        "{told}"
    );
    assert!(
        told.contains("`torc cluster remove n3`") && !told.contains("peer_unreachable"),
        "{told}"
    );
    let output = torc(&cluster, &["cluster", "status"]);
    let piped = done(&output);
    let first = piped.lines().next().unwrap_or_default();
    assert!(
        first.starts_with("cluster torc, ring epoch") && first.ends_with("16 partitions: settled"),
        "{piped}"
    );
    assert!(
        !piped.contains("member_down") && err(&output).starts_with("CRITICAL member_down\n"),
        "{output:?}"
    );
    let json: Value = serde_json::from_str(&done(&torc(&cluster, &["cluster", "status", "--json"]))).expect("JSON");
    let told = [&json["state"], &json["health"], &json["findings"][0]["name"]];
    assert_eq!(told, ["settled", "critical", "member_down"]);

    cluster[1].kill();
    let two = come(
        &cluster[0],
        &[&table::NOT_READY, &table::NO_MAJORITY, &table::BUCKET_STOPPED],
    );
    cluster.nodes[1..].iter_mut().for_each(|node| node.start());
    [one, two].into_iter().for_each(|seen| seen.go(&cluster[0]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_is_frozen_again_and_again_is_found_to_pause() {
    let cluster = Cluster::start(&small(3));
    let node = &cluster[0];
    let mut age = aging(node, json!({}));
    let pauses = come_while(node, &[&table::NODE_PAUSES], || {
        for (signal, seconds) in [(Signal::STOP, 3), (Signal::CONT, 2)] {
            node.signal(signal);
            std::thread::sleep(Duration::from_secs(seconds));
        }
        age();
    });
    pauses.go(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_replica_that_is_away_for_a_day_is_found_to_block_tombstone_gc() {
    let mut cluster = Cluster::start(&small(3));
    cluster[2].kill();
    let mut client = cluster[0].resp();
    for key in 0..40 {
        client.insist(&[b"SET", key.to_string().as_bytes(), b"v", b"PX", b"1"]);
    }
    let blocked = come_while(&cluster[0], &[&table::GC_BLOCKED], || {
        cluster[0].faults(r#"{"reap_age_ms":100,"age_seconds":90000}"#);
        cluster[0].admin("reaping", r#"{"run_now":true}"#);
    });
    assert!(
        blocked.cause(0).starts_with("node 'n3' has blocked"),
        "{}",
        blocked.cause(0)
    );
    cluster[0].faults("{}");
    blocked.go(&cluster[0]);
}

#[test]
#[ignore = "needs Python: cargo xtask ci tests"]
fn a_cluster_is_found_too_small_and_its_growth_blocked_and_aborted() {
    let mut cluster = Cluster::start(&small(1));
    let single = come(&cluster[0], &[&table::SINGLE_NODE]);
    let told = on_a_terminal(&["status", "--addr", &cluster[0].http_address()]);
    assert!(told.starts_with("n1 is healthy.\nNOTICE single_node\n"), "{told}");
    cluster.add().start();
    single.go(&cluster[0]);
    let too_few = come(&cluster[0], &[&table::TOO_FEW_NODES]);
    cluster.add().start();
    too_few.go(&cluster[0]);
    done(&torc(&cluster, &["cluster", "wait"]));

    cluster
        .nodes
        .iter()
        .for_each(|node| node.admin("transfers", r#"{"paused":true}"#));
    let paused = come(&cluster[0], &[&table::WORK_PAUSED]);
    assert_eq!(
        paused.findings[0]["remedy"],
        "Resume it at that node: `torc admin transfers --resume`."
    );
    cluster.add().start();
    eventually("n4 takes partitions", WAIT, || {
        cluster[0].json("/v1/cluster")["state"] == "moving"
    });
    cluster[3].kill();
    let blocked = come(&cluster[0], &[&table::CHANGE_BLOCKED]);
    assert!(blocked.cause(0).contains("n4"), "{}", blocked.cause(0));
    done(&torc(&cluster, &["cluster", "abort", "--yes"]));
    let aborted = come(&cluster[0], &[&table::CHANGE_ABORTED]);
    cluster[3].start();
    cluster.nodes[..3]
        .iter()
        .for_each(|node| node.admin("transfers", r#"{"paused":false}"#));
    done(&torc(&cluster, &["cluster", "wait"]));
    done(&torc(&cluster, &["cluster", "apply", "--yes"]));
    [paused, blocked, aborted]
        .into_iter()
        .for_each(|seen| seen.go(&cluster[0]));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_clock_that_is_off_is_found_before_it_stops_the_node() {
    let mut cluster = Cluster::start(&small(3));
    restart_with(&mut cluster[1], &[("clock.offset_ms", "-5500")]);
    let off = come(&cluster[1], &[&table::CLOCK_OFF]);
    assert!(off.cause(0).ends_with(" s behind the other nodes'"), "{}", off.cause(0));
    restart_with(&mut cluster[1], &[("clock.offset_ms", "")]);
    off.go(&cluster[1]);
}

/// The node with the earlier clock refused these writes, and found only that a member is down.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_refuses_request_ids_is_found() {
    let mut cluster = Cluster::start(&small(3));
    cluster[1].stop();
    cluster[1].set("clock.offset_ms", "600000");
    cluster[1].start();
    eventually("n2 listens", WAIT, || Http::connect(&cluster[1].http_address()).is_ok());
    let off = come(&cluster[1], &[&table::CLOCK_OFF]);
    cluster[2].stop();
    let refusing = come(&cluster[0], &[&table::REQUEST_IDS_REFUSED]);
    let put = |cluster: &Cluster| cluster[0].ask("PUT", "/v1/kv/default/k", &[("torc-request-id", "once")], b"v");
    put(&cluster).expect(503);
    restart_with(&mut cluster[1], &[("clock.offset_ms", "")]);
    off.go(&cluster[1]);
    refusing.go(&cluster[0]);
    eventually("the id is taken", WAIT, || put(&cluster).status == 204);
}

/// Its supervisor brought it back before any alert fired, and it was called healthy.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_keeps_crashing_is_found_and_clean_stops_are_no_crashes() {
    let mut cluster = Cluster::start(&small(1));
    let node = &mut cluster[0];
    for _ in 0..3 {
        restart_with(node, &[]);
        assert_eq!(finding_of(node, &table::CRASH_LOOP), None);
        node.kill();
        node.start();
        node.await_ready();
    }
    let crashing = come(node, &[&table::CRASH_LOOP]);
    assert!(crashing.cause(0).contains(" 3 times "), "{}", crashing.cause(0));
    crashing.go_in_time(node);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_ignores_its_join_list_and_an_executor_that_fails_are_found() {
    let mut cluster = Cluster::start(&Settings {
        top: "partitions = 16\nscaling.rest_seconds = 1\nscaling.grow_after_seconds = 1",
        ..small(1)
    });
    let works = cluster.dir.path().join("works");
    let nobody = cluster.spare_ports() + 1;
    let join = format!("[\"127.0.0.1:{nobody}\"]");
    let command = format!("\"test -e {}\"", works.display());
    let node = &mut cluster[0];
    restart_with(
        node,
        &[
            ("join", &join),
            ("scaling.mode", "\"apply\""),
            ("scaling.command", &command),
        ],
    );
    let ignored = come(node, &[&table::JOIN_IGNORED]);
    let failing = come(node, &[&table::SCALING_FAILS]);
    std::fs::write(works, "").expect("written");
    failing.go(node);
    restart_with(node, &[("join", "")]);
    ignored.go(node);
}
