//! Jobs go on when nodes die or join, and fail clearly when they can't.

use super::*;
use crate::harness::SmallDisk;

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_backup_and_a_restore_outlast_their_workers_the_leader_and_a_join() {
    let target = Target::new();
    let mut cluster = target.cluster(3, "");
    fill(&cluster[0], 0..6_000, 0);
    let before = ["redis", "strong"].map(|bucket| (bucket, exported(&cluster, bucket)));
    let named = |cluster: &Cluster, name: &Value| {
        cluster
            .nodes
            .iter()
            .position(|node| *name == node.name)
            .expect("a node")
    };

    run(&cluster, "backup now --rate 200KiB --no-wait");
    assert_has(&refused(&cluster, "backup now"), "torc backup cancel");
    await_copying(&cluster[0]);
    let leader = named(&cluster, &cluster[0].json("/v1/cluster")["leader"]);
    cluster[leader].kill();
    let id = id_of(&run(&cluster, "backup status --wait"));
    cluster[leader].start();
    cluster.await_ready();

    run(
        &cluster,
        &format!("restore {id} --all --replace --rate 200KiB --no-wait --yes"),
    );
    fill(&cluster[0], [1], 1);
    let worker = named(&cluster, &await_copying(&cluster[0])["nodes"][0]);
    cluster[worker].kill();
    cluster[worker].start();
    cluster.add().start();
    cluster.await_ready();
    run(&cluster, "cluster apply --yes");
    assert_eq!(run(&cluster, "backup status --wait")["kind"], "restore");
    before
        .iter()
        .for_each(|(bucket, before)| assert_same(&exported(&cluster, bucket), before));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_cancelled_restore_leaves_nothing_and_a_bucket_without_a_quorum_is_named() {
    let target = Target::new();
    let mut cluster = target.cluster(3, "backup.patience_seconds = 2");
    cluster.make_bucket("single", r#"{"n":1}"#);
    fill(&cluster[0], 0..3_000, 0);
    let good = back_up(&cluster);
    let buckets = cluster[0].json("/v1/buckets");
    run(
        &cluster,
        "restore latest --bucket strong --as other --rate 100KiB --no-wait --yes",
    );
    let job = await_copying(&cluster[0]);
    assert!(
        job["share_done"].as_f64() > Some(0.0) && job["seconds_left"].is_u64(),
        "{job}"
    );
    assert_eq!(cluster[0].json("/v1/buckets"), buckets);
    assert_eq!(run(&cluster, "backup cancel")["error"], "it was cancelled");
    assert!(!cluster[0].json("/v1/cluster").to_string().contains("other"));
    assert_has(&refused(&cluster, "backup cancel"), "no job runs");

    cluster[2].kill();
    assert_has(
        &refused(&cluster, "backup now"),
        "partial: it restores all but bucket 'single'",
    );
    assert_eq!(run(&cluster, "backup status")["last_good"], good);
    assert_has(
        &cluster[0].json("/v1/status")["warnings"].to_string(),
        "the last backup has failed",
    );
    let partial = listed(&cluster).remove(0);
    assert!(
        partial["verified"] == false && partial["content"]["missing"]["single"].is_string(),
        "{partial}"
    );
    run(
        &cluster,
        &format!(
            "restore {} --bucket strong --as other --yes",
            partial["id"].as_str().expect("an ID")
        ),
    );
    assert_eq!(exported(&cluster, "other").len(), 3_000);
}

#[test]
#[ignore = "needs root, and an optimised build: cargo xtask ci optimised-tests"]
fn a_folder_that_is_gone_or_full_costs_no_earlier_backup() {
    let Some(disk) = SmallDisk::mount(16) else { return };
    let folder = disk.path.join("backups");
    let cluster = Cluster::of(1, &format!("partitions = 16\nbackup.to = {folder:?}"));
    fill(&cluster[0], 0..5_000, 0);
    assert_has(&refused(&cluster, "backup now"), "create or mount it at every node");
    std::fs::create_dir(&folder).expect("a folder");
    let good = back_up(&cluster);
    let filler = disk.fill_but(100_000);
    assert_has(&refused(&cluster, "backup now --full"), "No space left on device");
    assert_eq!(
        id_of(&run(&cluster, "restore latest --bucket strong --as other --yes")),
        good
    );
    assert_eq!(exported(&cluster, "other").len(), 5_000);
    std::fs::remove_file(filler).expect("our file");
    back_up(&cluster);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_scheduled_backup_begins_by_itself_and_shows_in_the_metrics() {
    let target = Target::new();
    let mut cluster = target.cluster(1, "backup.every_hours = 6");
    let last = |node: &Node| {
        node.get("/metrics")
            .metric("torc_backup_last_success_timestamp_seconds")
    };
    eventually("the first one is made", SOON, || last(&cluster[0]) > 0.0);
    let first = last(&cluster[0]);
    cluster[0].stop();
    cluster[0].set("clock.offset_ms", &(7 * 3_600_000).to_string());
    cluster.start_all();
    eventually("the next one is made", SOON, || {
        last(&cluster[0]) > first + 6.0 * 3_600.0
    });
    assert_eq!(listed(&cluster).len(), 2);
}
