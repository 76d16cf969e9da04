//! Findings about backups, and the schedule.

use std::process::Command;

use serde_json::json;
use torc_frontends::findings::table;

use super::{WAIT, aging, come, come_while, small};
use crate::harness::{Cluster, Node, TOKEN, TORC, done, err, eventually, torc};

fn await_backup(node: &Node) {
    eventually("a backup is made", WAIT, || {
        node.json("/v1/backup")["last_good"].is_string()
    });
}

/// Only the leader of the cluster group began a backup, and a node that has joined often has no `[backup]`.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_schedule_goes_on_while_a_node_without_it_leads() {
    let mut cluster = Cluster::start(&small(1));
    let target = cluster.dir.path().join("backups");
    std::fs::create_dir(&target).expect("made");
    let second = cluster.add();
    second.set("backup.to", &format!("{target:?}"));
    second.set("backup.every_hours", "1");
    second.start();
    await_backup(&cluster[0]);
    assert_eq!(cluster[0].json("/v1/cluster")["leader"], "n1");
}

/// The schedule stopped with one line in the log.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_key_that_cannot_be_read_and_backups_that_are_overdue_have_failed_or_are_gone_are_found() {
    let mut cluster = Cluster::configure(&small(1));
    let [target, key, away] = ["backups", "key", "away"].map(|name| cluster.dir.path().join(name));
    std::fs::create_dir(&target).expect("made");
    cluster[0].set("backup.to", &format!("{target:?}"));
    cluster[0].set("backup.key_file", &format!("{key:?}"));
    cluster[0].set("backup.every_hours", "6");
    let check = Command::new(TORC)
        .args(["serve", "--check", "--config"])
        .arg(&cluster[0].config)
        .output();
    let check = check.expect("torc starts");
    assert!(
        check.status.success() && err(&check).contains("`backup.key_file`"),
        "{check:?}"
    );
    cluster.start_all();
    let node = &cluster[0];
    let seen = come(node, &[&table::BACKUP_UNUSABLE, &table::BACKUP_OVERDUE]);
    assert!(seen.cause(0).contains("`backup.key_file`"), "{}", seen.cause(0));
    let told = err(&torc(&cluster, &["backup", "status"]));
    assert!(
        told.contains("CRITICAL backup_overdue") && told.contains("`backup.key_file`"),
        "{told}"
    );
    done(&torc(&cluster, &["backup", "key", key.to_str().expect("text")]));
    await_backup(node);
    seen.go(node);

    let overdue = come_while(node, &[&table::BACKUP_OVERDUE], aging(node, json!({})));
    node.faults("{}");
    overdue.go(node);

    std::fs::rename(&target, &away).expect("renamed");
    assert!(!torc(&cluster, &["backup", "now"]).status.success());
    let failed = come(node, &[&table::BACKUP_FAILED]);
    std::fs::rename(&away, &target).expect("renamed");
    done(&torc(&cluster, &["backup", "now"]));
    failed.go(node);

    // So an unmounted mount point looks.
    std::fs::rename(&target, &away).expect("renamed");
    std::fs::create_dir(&target).expect("made");
    let missing = come(node, &[&table::BACKUP_LOST]);
    done(&torc(&cluster, &["backup", "now"]));
    missing.go(node);
}

/// The status went on naming a last good backup.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_backup_whose_key_is_replaced_or_whose_restore_meets_damage_is_found_lost() {
    let mut cluster = Cluster::configure(&small(1));
    let target = cluster.dir.path().join("backups");
    std::fs::create_dir(&target).expect("made");
    cluster[0].set("backup.to", &format!("{target:?}"));
    cluster[0].give_file("backup.key_file", TOKEN);
    cluster.start_all();
    let node = &cluster[0];
    done(&torc(&cluster, &["put", "default", "k", "v"]));
    done(&torc(&cluster, &["backup", "now"]));
    node.give_file("backup.key_file", &TOKEN.replace('1', "7"));
    let undecryptable = come(node, &[&table::BACKUP_LOST]);
    assert!(
        undecryptable.cause(0).contains("another key"),
        "{}",
        undecryptable.cause(0)
    );
    done(&torc(&cluster, &["backup", "now"]));
    undecryptable.go(node);

    done(
        &Command::new("find")
            .arg(&target)
            .args(["-name", "*.data", "-delete"])
            .output()
            .expect("find starts"),
    );
    assert!(
        !torc(&cluster, &["restore", "latest", "--all", "--replace", "--yes"])
            .status
            .success()
    );
    let damaged = come(node, &[&table::BACKUP_LOST]);
    done(&torc(&cluster, &["backup", "now"]));
    damaged.go(node);
}
