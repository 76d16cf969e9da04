//! The hold on an upgrade, on real processes. A cluster that is founded with `upgrade_hold` has the previous release's
//! features. `cargo xtask ci upgrade` runs that release's own program.

use std::time::Duration;

use serde_json::json;
use torc_core::cluster::UPGRADE_MARKER;
use torc_frontends::findings::table;

use crate::backups::{Target, assert_has, back_up, refused, run};
use crate::harness::{Cluster, Node, Settings, done, eventually, torc};
use crate::health::come;

const SOON: Duration = Duration::from_secs(60);
const HELD: &str = "partitions = 16\nupgrade_hold = true";
const RESERVED: &str = "is reserved for the hold";

fn held(nodes: u16) -> Settings<'static> {
    Settings {
        nodes,
        top: HELD,
        ..Settings::default()
    }
}

fn await_recorded_hold(node: &Node) {
    eventually("the hold is recorded", SOON, || {
        node.json("/v1/cluster")["upgrade"]["held_since"].is_string()
    });
}

fn restart_with_hold(node: &mut Node, value: &str) {
    node.stop();
    node.set("upgrade_hold", value);
    node.start();
    node.await_ready();
}

#[test]
fn only_finalize_ends_the_hold_of_the_setting_and_then_no_hold_is_taken() {
    let mut cluster = Cluster::start(&held(1));
    await_recorded_hold(&cluster[0]);
    restart_with_hold(&mut cluster[0], "");
    let status = done(&torc(&cluster, &["cluster", "status"]));
    assert!(
        status.contains("Release 0.5.0 is in force. The upgrade is held since"),
        "{status}"
    );
    assert!(!status.contains(UPGRADE_MARKER), "{status}");
    for line in [
        format!("bucket drop {UPGRADE_MARKER} --yes"),
        format!("bucket set {UPGRADE_MARKER} --value-bytes-max 2"),
    ] {
        assert_has(&refused(&cluster, &line), "records the hold");
    }
    assert_eq!(run(&cluster, "cluster upgrade hold")["state"], "held");

    restart_with_hold(&mut cluster[0], "true");
    for _ in 0..2 {
        assert_eq!(run(&cluster, "cluster upgrade finalize")["release_in_force"], "0.6.0");
    }
    restart_with_hold(&mut cluster[0], "true");
    assert_eq!(run(&cluster, "cluster status")["upgrade"]["state"], "final");
    assert!(refused(&cluster, "cluster upgrade hold").contains("the upgrade to 0.6.0 is final"));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_hold_outlasts_a_wiped_disk_and_a_join_and_its_end_waits_for_a_node_that_is_down() {
    let mut cluster = Cluster::start(&held(3));
    cluster.nodes.iter().for_each(await_recorded_hold);
    cluster.await_voters();
    for node in &mut cluster.nodes {
        restart_with_hold(node, "");
    }
    cluster[0].stop();
    std::fs::remove_dir_all(&cluster[0].dir).expect("it has a directory");
    cluster[0].start();
    cluster.add().set("upgrade_hold", "");
    cluster[3].start();
    cluster.await_ready();
    run(&cluster, "cluster wait --timeout 90");
    cluster.nodes.iter().for_each(await_recorded_hold);

    cluster[3].kill();
    assert_eq!(run(&cluster, "cluster upgrade finalize")["state"], "pending");
    eventually("only n4 is awaited", SOON, || {
        cluster[0].json("/v1/cluster")["upgrade"]["waits_for"] == json!(["n4"])
    });
    assert_eq!(run(&cluster, "cluster upgrade hold")["state"], "held");
    cluster[3].start();
    cluster.await_ready();
    cluster.nodes.iter().for_each(await_recorded_hold);
    run(&cluster, "cluster upgrade finalize");
    eventually("the upgrade is final", SOON, || {
        cluster[3].json("/v1/cluster")["upgrade"]["state"] == "final"
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_backup_carries_no_hold_and_a_restore_ends_none() {
    let target = Target::new();
    let cluster = target.cluster(1, HELD);
    await_recorded_hold(&cluster[0]);
    cluster[0].ask("PUT", "/v1/kv/strong/k", &[], b"v").expect(204);
    run(&cluster, "backup now");
    let listed = run(&cluster, "backup list").to_string();
    assert!(
        listed.contains("strong") && !listed.contains(UPGRADE_MARKER),
        "{listed}"
    );
    run(&cluster, "restore latest --all --replace --yes");
    await_recorded_hold(&cluster[0]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_marker_in_an_old_backup_or_export_is_left_out() {
    let target = Target::new();
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let export = folder.path().to_str().expect("UTF-8");
    // Once its upgrade is final, a cluster saves a marker like any bucket, as the previous release does.
    let source = target.cluster(1, "");
    let marker = format!("/v1/buckets/{UPGRADE_MARKER}");
    let settings = br#"{"mode":"consistent","value_bytes_max":1,"ttl":60}"#;
    source[0].ask("PUT", &marker, &[], settings).expect(201);
    source[0].ask("PUT", "/v1/kv/strong/k", &[], b"v").expect(204);
    done(&torc(&source, &["export", "--all", export]));
    let backup = back_up(&source);

    let cluster = target.cluster(1, HELD);
    await_recorded_hold(&cluster[0]);
    let hold = cluster[0].json("/v1/cluster")["upgrade"].take();
    done(&torc(&cluster, &["import", "--all", export]));
    cluster[0].get("/v1/kv/strong/k").expect(200);
    let restore = format!("restore {backup} --all --replace --yes");
    assert_has(&refused(&cluster, &restore), "finalize the upgrade");
    target.date_back();
    run(&cluster, &restore);
    assert_eq!(cluster[0].json("/v1/cluster")["upgrade"], hold);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn no_restore_replaces_the_marker() {
    let target = Target::new();
    let source = target.cluster(1, "");
    let cluster = target.cluster(1, HELD);
    await_recorded_hold(&cluster[0]);
    let hold = cluster[0].json("/v1/cluster")["upgrade"].take();
    run(&source, &format!("bucket create {UPGRADE_MARKER} --mode consistent"));
    // The first backup has a marker, and the second an ordinary bucket of that name.
    for limit in [1, 100] {
        run(
            &source,
            &format!("bucket set {UPGRADE_MARKER} --value-bytes-max {limit}"),
        );
        let restore = format!("restore {} --replace --yes", back_up(&source));
        target.date_back();
        for names in [UPGRADE_MARKER.to_owned(), format!("strong --as {UPGRADE_MARKER}")] {
            assert_has(&refused(&cluster, &format!("{restore} --bucket {names}")), RESERVED);
        }
        run(&cluster, &format!("{restore} --bucket {UPGRADE_MARKER} --as other"));
        run(&cluster, &format!("{restore} --all"));
        assert_eq!(cluster[0].json("/v1/cluster")["upgrade"], hold);
    }
    // Once the upgrade is final, the name is free.
    run(
        &source,
        &format!("restore latest --bucket {UPGRADE_MARKER} --replace --yes"),
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn no_import_or_load_fills_the_marker() {
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let dir = folder.path().to_str().expect("UTF-8");
    let source = Cluster::start(&Settings { top: "", ..held(1) });
    run(&source, &format!("bucket create {UPGRADE_MARKER} --mode consistent"));
    let key = format!("/v1/kv/{UPGRADE_MARKER}/k");
    source[0].ask("PUT", &key, &[], b"v").expect(204);
    done(&torc(&source, &["export", "--all", dir]));
    let rows = format!("{dir}/rows.csv");
    std::fs::write(&rows, "key,value\nk,v\n").expect("a file");

    let cluster = Cluster::start(&held(1));
    await_recorded_hold(&cluster[0]);
    let file = format!("{dir}/{UPGRADE_MARKER}.jsonl");
    let load = ["load", UPGRADE_MARKER, &rows, "--key", "key", "--value", "value"];
    for (words, code) in [
        (&load[..], 1),
        (&["import", UPGRADE_MARKER, &file], 1),
        (&["import", "--all", dir], 0),
    ] {
        let output = torc(&cluster, words);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert_has(&String::from_utf8_lossy(&output.stderr), RESERVED);
    }
    let answer = cluster[0].ask("PUT", &format!("/v1/records/{UPGRADE_MARKER}/k"), &[], b"");
    assert_has(&answer.text(), RESERVED);
    let mapping = format!("cluster set-database 3 {UPGRADE_MARKER}");
    assert_has(&refused(&cluster, &mapping), "records the hold");
    cluster[0].get(&key).expect(404);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn only_an_admin_ends_a_hold_and_an_old_hold_is_a_finding() {
    let cluster = Cluster::secured(&held(1));
    let node = &cluster[0];
    await_recorded_hold(node);
    let key = cluster.create_user("app", &["admin:*"]);
    let marker = format!("/v1/buckets/{UPGRADE_MARKER}");
    let finalize = "/v1/cluster/upgrade/finalize";
    node.ask_as(&key, "DELETE", &marker, b"").expect(403);
    node.ask_as(&key, "PUT", &marker, br#"{"value_bytes_max":2}"#)
        .expect(403);
    node.ask_as(&key, "POST", finalize, b"").expect(403);

    let age_days = |days: u32| node.faults(&json!({"age_seconds": days * 86_400}).to_string());
    age_days(6);
    assert!(!node.get("/v1/status").text().contains("upgrade_held"));
    age_days(7);
    let seen = come(node, &[&table::UPGRADE_HELD]);
    node.ask("POST", finalize, &[], b"").expect(200);
    seen.go(node);
}
