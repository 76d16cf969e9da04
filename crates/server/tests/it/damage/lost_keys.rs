//! A block of a table, or a value, is corrupt at all replicas: its keys give errors, and a backup is partial.

use std::collections::BTreeSet;

use torc_frontends::findings::table;

use super::{REPAIR_TIME_MAX, files_with, flip, value};
use crate::harness::{Cluster, Settings, done, err, eventually, torc, torc_with};
use crate::health::come;

const KEYS: usize = 60;
const LOST: usize = 7;

/// What all replicas of the bucket `users` lose.
struct Loss {
    settings: &'static str,
    /// The number of the key whose value is hit.
    key: usize,
    logged: &'static str,
    /// A backup that needs the lost records. An incremental one of a consistent bucket has them from its base.
    backup: &'static [&'static str],
}

const OF_A_BLOCK: Loss = Loss {
    settings: r#"{"conflict": "lww", "w": "all"}"#,
    key: LOST,
    logged: "unknown keys are lost",
    backup: &["backup", "now"],
};

const OF_A_CONSISTENT_BLOCK: Loss = Loss {
    settings: r#"{"mode": "consistent"}"#,
    backup: &["backup", "now", "--full"],
    ..OF_A_BLOCK
};

/// Every tenth value is long enough for a value file, in which it has a checksum of its own.
const OF_A_CONSISTENT_VALUE: Loss = Loss {
    settings: r#"{"mode": "consistent"}"#,
    key: 10,
    logged: "what it held is lost",
    backup: &["backup", "now", "--full"],
};

/// The keys that a bucket does not give with their values. Each must be answered with this status.
fn unread(cluster: &Cluster, bucket: &str, status: u16) -> BTreeSet<usize> {
    let is_unread = |at: &usize| {
        let answer = cluster[0].get(&format!("/v1/kv/{bucket}/k{at}"));
        assert!(
            answer.body == value(*at) || answer.status == status,
            "k{at}: {}",
            answer.status
        );
        answer.status != 200
    };
    (0..KEYS).filter(is_unread).collect()
}

fn restart(cluster: &mut Cluster, meanwhile: impl FnOnce(&Cluster)) {
    cluster.stop_all();
    meanwhile(cluster);
    cluster.start_all();
    cluster.await_ready();
}

fn corrupt(cluster: &Cluster, key: usize) {
    for node in &cluster.nodes {
        let found = files_with(&node.dir, "/tables/records/").into_iter().find_map(|file| {
            let bytes = std::fs::read(&file).expect("readable");
            Some((file, memchr::memmem::find(&bytes, &value(key)[100..132])?))
        });
        let (file, at) = found.expect("the value is in a table");
        flip(&file, at);
    }
}

/// A cluster that has made a whole backup, and has then had this loss. It need not be ready.
fn after_a_loss(nodes: u16, target: &tempfile::TempDir, loss: &Loss) -> Cluster {
    let mut cluster = Cluster::start(&Settings {
        nodes,
        top: "partitions = 16",
        tables: &format!("[backup]\nto = {:?}\nevery_hours = 0", target.path()),
        buckets: &[("users", loss.settings)],
        ..Settings::default()
    });
    for at in 0..KEYS {
        eventually("the key is written", REPAIR_TIME_MAX, || {
            cluster[0]
                .ask("PUT", &format!("/v1/kv/users/k{at}"), &[], &value(at))
                .status
                == 204
        });
    }
    done(&torc(&cluster, &["backup", "now"]));
    restart(&mut cluster, |_| {});
    eventually("the start has moved the log into tables", REPAIR_TIME_MAX, || {
        cluster[0].ask("PUT", "/v1/kv/redis/busy", &[], b"v");
        (cluster.nodes.iter()).all(|node| files_with(&node.dir.join("store"), ".log").len() == 1)
    });
    cluster.stop_all();
    corrupt(&cluster, loss.key);
    cluster.start_all();
    for node in 0..cluster.nodes.len() {
        eventually("the scrub begins", REPAIR_TIME_MAX, || {
            let words = ["admin", "scrub", "--run", "--rate", "1GiB"];
            torc_with(&cluster, node, &words, b"").status.success()
        });
    }
    for node in &cluster.nodes {
        eventually("the loss is found", REPAIR_TIME_MAX, || {
            node.log().contains(loss.logged)
        });
    }
    cluster
}

/// The backup lacks exactly the keys that give errors, says so, and is not what `latest` restores.
fn assert_backup_is_partial(cluster: &Cluster, loss: &Loss) {
    let lost = unread(cluster, "users", 503);
    assert!((1..10).contains(&lost.len()), "{lost:?}");
    let backup = torc(cluster, loss.backup);
    assert_eq!(backup.status.code(), Some(1), "{backup:?}");
    assert!(err(&backup).contains("partial"), "{backup:?}");
    assert!(done(&torc(cluster, &["backup", "list"])).contains("partial: lacks lost keys of users"));
    let restore = |id: &str, name: &str| {
        let output = torc(cluster, &["restore", id, "--bucket", "users", "--as", name, "--yes"]);
        done(&output) + &err(&output)
    };
    let list = cluster[0].json("/v1/backup/list");
    let newest = list["backups"][0]["id"].as_str().expect("an ID");
    assert!(err(&torc(cluster, &["backup", "verify", newest])).contains("is partial"));
    assert!(restore(newest, "partial-users").contains("is partial"));
    assert_eq!(unread(cluster, "partial-users", 404), lost);
    assert!(!restore("latest", "whole-users").contains("is partial"));
    assert_eq!(unread(cluster, "whole-users", 200), BTreeSet::new());
}

/// The lost keys read as absent once the replicas had pooled their records, and later backups counted as good.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn lost_keys_give_errors_and_make_backups_partial_until_the_loss_is_accepted() {
    let target = tempfile::tempdir().expect("a folder");
    let mut cluster = after_a_loss(3, &target, &OF_A_BLOCK);
    restart(&mut cluster, |_| {});
    assert_backup_is_partial(&cluster, &OF_A_BLOCK);
    let mut redis = cluster[1].resp();
    redis.insist(&[b"TORC.USE", b"users"]);
    for line in [
        "GET k7",
        "EXISTS k7",
        "APPEND k7 x",
        "HSET k7 f v",
        "HLEN k7",
        "DBSIZE",
        "KEYS *",
    ] {
        let reply = redis.call(line);
        assert!(format!("{reply:?}").contains("may be lost"), "{line}: {reply:?}");
    }
    let before = unread(&cluster, "users", 503);
    redis.insist(&[b"SET", b"k7", &value(LOST)]);
    let mut lost = unread(&cluster, "users", 503);
    assert!(lost.insert(LOST) && lost == before, "{lost:?}");
    for node in 0..3 {
        let finding = come(&cluster[node], &[&table::RECORDS_LOST]);
        done(&torc_with(&cluster, node, &["admin", "scrub", "--drop-lost"], b""));
        finding.go(&cluster[node]);
    }
    assert_eq!(unread(&cluster, "users", 404).len(), before.len() - 1);
    done(&torc(&cluster, &["backup", "now"]));
}

/// The only replica keeps the corrupt block, through which no ordinary scan gets. The backup lacked the keys that were
/// written in its range since, and all of a consistent bucket.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_backup_of_a_single_node_has_every_key_that_a_corrupt_block_has_spared() {
    for loss in [OF_A_BLOCK, OF_A_CONSISTENT_BLOCK] {
        let target = tempfile::tempdir().expect("a folder");
        let mut cluster = after_a_loss(1, &target, &loss);
        cluster.await_ready();
        // So many keys that some lie in the block's range.
        let newer = Vec::from_iter((0..500).map(|at| format!("/v1/kv/users/new{at}")));
        let is_written = |target: &&String| cluster[0].ask("PUT", target, &[], b"v").status == 204;
        let written = Vec::from_iter(newer.iter().filter(is_written));
        assert!(written.len() > 400, "{}", written.len());
        assert_backup_is_partial(&cluster, &loss);
        for target in written {
            cluster[0].get(&target.replace("users", "partial-users")).expect(200);
        }
    }
}

/// The keys of the block read as absent after the rescue, and the next backup counted as whole.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_rescue_leaves_the_keys_of_a_lost_block_lost_until_that_is_accepted() {
    let target = tempfile::tempdir().expect("a folder");
    let mut cluster = after_a_loss(3, &target, &OF_A_CONSISTENT_BLOCK);
    done(&torc(&cluster, &["cluster", "rescue", "--yes"]));
    cluster.await_settled();
    cluster.await_ready();
    assert_backup_is_partial(&cluster, &OF_A_CONSISTENT_BLOCK);
    let lost = unread(&cluster, "users", 503);
    restart(&mut cluster, |_| {});
    for away in 0..3 {
        cluster[away].stop();
        let node = &cluster[(away + 1) % 3];
        let kept = (0..KEYS).find(|at| !lost.contains(at)).expect("most keys are kept");
        eventually("the others serve", REPAIR_TIME_MAX, || {
            node.get(&format!("/v1/kv/users/k{kept}")).status == 200
        });
        for target in ["/v1/kv/users/k7", "/v1/kv/users/k7?stale=true", "/v1/keys/users"] {
            node.get(target).expect(503);
        }
        cluster[away].start();
        cluster.await_ready();
    }
    for node in 0..3 {
        let finding = come(&cluster[node], &[&table::RECORDS_LOST]);
        done(&torc_with(&cluster, node, &["admin", "scrub", "--drop-lost"], b""));
        finding.go(&cluster[node]);
    }
    assert_eq!(unread(&cluster, "users", 404), lost);
    done(&torc(&cluster, &["backup", "now"]));
}

/// The backup left the whole bucket out, and the key read as absent at a member that had got all records anew.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_lost_key_of_a_consistent_bucket_stays_lost_at_a_wiped_member_and_a_backup_has_the_others() {
    let target = tempfile::tempdir().expect("a folder");
    let mut cluster = after_a_loss(3, &target, &OF_A_CONSISTENT_VALUE);
    cluster.await_ready();
    assert_backup_is_partial(&cluster, &OF_A_CONSISTENT_VALUE);
    cluster[1].kill();
    std::fs::remove_dir_all(&cluster[1].dir).expect("removed");
    cluster[1].start();
    cluster.await_ready();
    let read = |cluster: &Cluster, key: &str| cluster[1].get(&format!("/v1/kv/users/{key}?stale=true")).status;
    let finding = come(&cluster[1], &[&table::RECORDS_LOST]);
    cluster.await_settled();
    assert_eq!((read(&cluster, "k10"), read(&cluster, "k11")), (503, 200));
    for node in 0..3 {
        done(&torc_with(&cluster, node, &["admin", "scrub", "--drop-lost"], b""));
    }
    finding.go(&cluster[1]);
    eventually("the key is absent", REPAIR_TIME_MAX, || read(&cluster, "k10") == 404);
}
