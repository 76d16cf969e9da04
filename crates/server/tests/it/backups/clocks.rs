//! No wrong clock keeps a backup from restoring, or moves the moment of `--until`.

use super::moments::moment;
use super::*;
use crate::harness::Http;

const DAY_MS: i64 = 86_400_000;

/// Restarts the first node with a clock that is off by so much.
fn set_clock(cluster: &mut Cluster, offset_ms: i64) {
    cluster[0].stop();
    cluster[0].set("clock.offset_ms", &offset_ms.to_string());
    cluster[0].start();
    cluster[0].await_ready();
}

fn replies(node: &Node, bucket: &str, lines: &[&str]) -> Vec<String> {
    let mut redis = node.resp();
    redis.call(&format!("TORC.USE {bucket}"));
    lines.iter().map(|line| redis.call(line).text()).collect()
}

/// Strings and hashes, with a flush before them and an expiry.
fn write_records(node: &Node, bucket: &str) {
    let lines = [
        "FLUSHDB",
        "SET s old",
        "SET h string",
        "DEL h",
        "HSET h f 1 g 2",
        "EXPIRE h 900000",
    ];
    assert_eq!(replies(node, bucket, &lines), ["OK", "OK", "OK", "1", "2", "1"]);
}

#[track_caller]
fn assert_records_yield_to_later_writes(node: &Node, bucket: &str) {
    let read = replies(node, bucket, &["GET s", "HGET h f", "HLEN h", "TTL h"]);
    assert_eq!(read[..3], ["old", "1", "2"], "{bucket}");
    assert!(read[3].len() >= 6, "{read:?}");
    let lines = [
        "SET s new",
        "GET s",
        "DEL h",
        "HLEN h",
        "HSET h f 3",
        "HGETALL h",
        "TTL h",
    ];
    assert_eq!(replies(node, bucket, &lines), ["OK", "new", "1", "0", "1", "f 3", "-1"]);
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn records_from_the_future_are_restored_and_imported_and_later_writes_win() {
    let target = Target::new();
    let mut cluster = target.cluster(1, "");
    cluster.make_bucket("cache", r#"{"conflict":"lww","storage":"memory"}"#);
    cluster.make_bucket("imported", r#"{"conflict":"lww"}"#);
    set_clock(&mut cluster, DAY_MS);
    write_records(&cluster[0], "redis");
    write_records(&cluster[0], "cache");
    let request = [("torc-request-id", "once")];
    cluster[0].ask("PUT", "/v1/kv/default/k", &request, b"old").expect(204);
    let id = back_up(&cluster);
    set_clock(&mut cluster, 0);

    let export = done(&torc(&cluster, "export redis"));
    let import = || done(&torc_with(&cluster, 0, &["import", "imported"], export.as_bytes()));
    import();
    assert_records_yield_to_later_writes(&cluster[0], "imported");
    import();
    assert_eq!(replies(&cluster[0], "imported", &["GET s", "HGET h f"]), ["new", "3"]);

    run(&cluster, &format!("restore {id} --all --replace --yes"));
    assert_records_yield_to_later_writes(&cluster[0], "redis");
    assert_records_yield_to_later_writes(&cluster[0], "cache");
    assert_eq!(cluster[0].get("/v1/kv/default/k").expect(200).text(), "old");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_whose_clock_is_off_its_peers_does_its_share_of_a_restore() {
    let target = Target::new();
    let mut cluster = target.cluster(3, "backup.patience_seconds = 20");
    fill(&cluster[0], 0..300, 0);
    let id = back_up(&cluster);
    let before = exported(&cluster, "redis");
    cluster[2].stop();
    cluster[2].set("clock.offset_ms", &(-DAY_MS).to_string());
    cluster[2].start();
    eventually("it knows that its clock is off", SOON, || {
        let status =
            Http::connect(&cluster[2].http_address()).and_then(|mut it| it.send("GET", "/v1/status", &[], b""));
        status.is_ok_and(|status| status.status == 200 && status.json()["clock"]["sound"] == false)
    });
    run(&cluster, &format!("restore {id} --bucket redis --as copy --yes"));
    assert_same(&exported(&cluster, "copy"), &before);
}

/// One node with a whole bucket, a split one and a table.
fn consistent(target: &Target) -> Cluster {
    let cluster = target.cluster(1, "");
    run(&cluster, "bucket create wide --mode consistent --groups 4");
    run(&cluster, "cluster wait --timeout 60");
    create_orders(&cluster[0]);
    cluster
}

/// Adds a name to each of them: in one slot, and in several at once.
fn write(node: &Node, name: &str) {
    for bucket in ["strong", "wide"] {
        let lines = [format!("APPEND log {name}"), format!("MSET a {name} b {name} c {name}")];
        assert_eq!(replies(node, bucket, &lines.each_ref().map(String::as_str))[1], "OK");
    }
    put_order(node, name);
}

/// Restores them under new names, which end in `names`: the letters that were written up to the moment.
#[track_caller]
fn assert_restores(cluster: &Cluster, backup: &str, until: &str, names: &str) {
    for bucket in ["strong", "wide", "ddb.Orders"] {
        let flags = format!("--bucket {bucket} --as {bucket}-{names} --until {until}");
        run(cluster, &format!("restore {backup} {flags} --replace --yes"));
    }
    let last = &names[names.len() - 1..];
    for bucket in ["strong", "wide"] {
        let found = replies(&cluster[0], &format!("{bucket}-{names}"), &["MGET log a b c"]);
        assert_eq!(found, [format!("{names} {last} {last} {last}")], "{bucket}");
    }
    assert_eq!(orders(&cluster[0], &format!("Orders-{names}")).concat(), names);
}

/// A moment with a margin, since a date that is worked out is less exact than one that was read.
fn wide_moment() -> String {
    std::thread::sleep(Duration::from_millis(1_200));
    let moment = moment();
    std::thread::sleep(Duration::from_millis(1_200));
    moment
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_moment_after_a_write_under_a_fast_clock_is_found_in_the_feed_and_in_a_later_backup() {
    let target = Target::new();
    let mut cluster = consistent(&target);
    back_up(&cluster);
    set_clock(&mut cluster, DAY_MS);
    write(&cluster[0], "a");
    set_clock(&mut cluster, 0);
    write(&cluster[0], "b");
    let until = wide_moment();
    write(&cluster[0], "c");
    assert_restores(&cluster, "latest", &until, "ab");
    let id = back_up(&cluster);
    drop(cluster);
    assert_restores(&target.cluster(1, ""), &id, &until, "ab");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_moment_after_a_backup_under_a_fast_clock_is_found() {
    let target = Target::new();
    let mut cluster = consistent(&target);
    set_clock(&mut cluster, DAY_MS);
    let too_early = "2001-01-01T00:00:00Z";
    write(&cluster[0], "a");
    back_up(&cluster);
    set_clock(&mut cluster, 0);
    write(&cluster[0], "b");
    let until = wide_moment();
    write(&cluster[0], "c");
    assert_restores(&cluster, "latest", &until, "ab");
    for bucket in ["strong", "wide", "ddb."] {
        let line = format!("restore latest --bucket {bucket} --replace --until {too_early} --yes");
        assert_has(&refused(&cluster, &line), "lies before this backup");
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_clock_that_is_behind_now_changes_no_earlier_moment() {
    let target = Target::new();
    let mut cluster = consistent(&target);
    write(&cluster[0], "a");
    back_up(&cluster);
    write(&cluster[0], "b");
    let until = wide_moment();
    write(&cluster[0], "c");
    set_clock(&mut cluster, -DAY_MS);
    write(&cluster[0], "d");
    assert_restores(&cluster, "latest", &until, "ab");
    // By its date, this one is older than the moment.
    run(&cluster, "backup now --full");
    assert_restores(&cluster, "latest", &until, "ab");
}
