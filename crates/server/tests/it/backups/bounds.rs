//! Backups and restores beyond the reach of the feed, the room on the disks, and the records that can be read or sent.

use torc_core::base::limits::VALUE_BYTES_MAX_MAX;

use super::*;

/// The files below a folder whose paths contain `part`.
fn files_with(folder: &Path, part: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(files_with(&path, part));
        } else if path.to_string_lossy().contains(part) {
            found.push(path);
        }
    }
    found
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_feed_that_has_lapsed_costs_no_write_and_no_restore_skips_its_gap() {
    let target = Target::new();
    let cluster = target.cluster(1, "feed_seconds = 2");
    let back_up = || {
        eventually("a backup outruns the feed", SOON, || {
            torc(&cluster, "backup now").status.success()
        })
    };
    fill(&cluster[0], 0..10, 0);
    back_up();
    fill(&cluster[0], 10..20, 0);
    let into_gap = format!(
        "restore latest --bucket strong --as then --replace --until {} --yes",
        moment()
    );
    eventually("the feed lapses", SOON, || {
        let restore = torc(&cluster, &into_gap);
        if restore.status.success() {
            assert_eq!(exported(&cluster, "then").len(), 20);
        }
        err(&restore).contains("no longer reaches back")
    });
    fill(&cluster[0], 20..30, 0);
    back_up();
    run(&cluster, "restore latest --bucket strong --as now --yes");
    assert_same(&exported(&cluster, "now"), &exported(&cluster, "strong"));
    assert_has(&refused(&cluster, &into_gap), "no longer reaches back");
}

/// The restore took full replicas for missing ones, and kept the disks full for as long as it waited for them.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn when_all_disks_fill_up_a_restore_replaces_nothing_and_a_backup_still_saves_all() {
    let target = Target::new();
    let cluster = target.cluster(3, "backup.patience_seconds = 30");
    fill(&cluster[0], 0..1_000, 0);
    back_up(&cluster);
    fill(&cluster[0], [1], 1);
    let now = ["redis", "strong"].map(|bucket| (bucket, exported(&cluster, bucket)));
    let check = || {
        now.iter()
            .for_each(|(bucket, now)| assert_same(&exported(&cluster, bucket), now))
    };
    run(
        &cluster,
        "restore latest --bucket redis --replace --rate 5KiB --no-wait --yes",
    );
    await_copying(&cluster[0]);
    cluster.nodes.iter().for_each(|node| node.faults(r#"{"free_bytes":1}"#));
    assert_has(&refused(&cluster, "backup status --wait"), "disk is full");
    check();
    let restore = "restore latest --all --replace --yes";
    eventually("the plan is refused", SOON, || {
        refused(&cluster, restore).contains("the copies take")
    });

    back_up(&cluster);
    cluster.nodes.iter().for_each(|node| node.faults("{}"));
    eventually("there is room again", SOON, || torc(&cluster, restore).status.success());
    check();
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_record_that_no_replica_can_read_makes_the_backup_partial() {
    for bucket in ["redis", "strong"] {
        let target = Target::new();
        let mut cluster = target.cluster(1, "");
        let mut random = torc_core::base::random::Random::new(1);
        for number in 0..50 {
            let value = Vec::from_iter((0..250).flat_map(|_| random.next_u64().to_le_bytes()));
            cluster[0]
                .ask("PUT", &format!("/v1/kv/{bucket}/k{number}"), &[], &value)
                .expect(204);
        }
        let good = back_up(&cluster);
        cluster.stop_all();
        cluster.start_all();
        eventually("the log is in tables", SOON, || {
            // An idle store keeps its segments.
            cluster[0].ask("PUT", "/v1/kv/redis/busy", &[], b"v").expect(204);
            files_with(&cluster[0].dir, ".log").len() == 1
        });
        cluster.stop_all();
        let tables = files_with(&cluster[0].dir, "/records/tables/");
        let largest = tables
            .iter()
            .max_by_key(|table| table.metadata().expect("a file").len());
        let largest = largest.expect("a table");
        let mut bytes = std::fs::read(largest).expect("a file");
        bytes[50_000] ^= 4;
        std::fs::write(largest, bytes).expect("our file");
        // Only the damaged record may use up this patience, and no election.
        cluster[0].set("backup.patience_seconds", "2");
        cluster.start_all();
        eventually("the groups have leaders", SOON, || {
            cluster[0].groups().iter().all(|group| group["state"] != "stopped")
        });
        let refusal = refused(&cluster, "backup now --full");
        assert_has(&refusal, "partial");
        assert_has(&refusal, &format!("bucket '{bucket}'"));
        assert_eq!(run(&cluster, "backup status")["last_good"], good);
    }
}

/// Flips a bit in each copy of `value` in the value files of a stopped node.
fn damage(node: &Node, value: &[u8]) {
    let part = &value[1_000..1_032];
    let mut copies = 0;
    for file in files_with(&node.dir, "/records/long-values/") {
        let mut bytes = std::fs::read(&file).expect("a file");
        while let Some(at) = bytes.windows(part.len()).position(|window| window == part) {
            bytes[at] ^= 4;
            copies += 1;
        }
        std::fs::write(file, bytes).expect("our file");
    }
    assert!(copies > 0, "the value files of {} lack the value", node.name);
}

/// The values are long, so the damage is that of one record.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_record_that_none_of_three_replicas_can_read_makes_the_backup_partial() {
    let value_of = |number: u64| {
        let mut random = torc_core::base::random::Random::new(number);
        Vec::from_iter((0..600).flat_map(|_| random.next_u64().to_le_bytes()))
    };
    for (bucket, other, query) in [("redis", "strong", "?w=all"), ("strong", "redis", "")] {
        let target = Target::new();
        let mut cluster = target.cluster(3, "");
        for number in 0..50 {
            let path = format!("/v1/kv/{bucket}/k{number}{query}");
            cluster[0].ask("PUT", &path, &[], &value_of(number)).expect(204);
        }
        let good = back_up(&cluster);
        cluster.stop_all();
        cluster.start_all();
        eventually("the logs are in tables", SOON, || {
            // An idle store keeps its segments.
            cluster[0].ask("PUT", "/v1/kv/redis/busy", &[], b"v");
            cluster
                .nodes
                .iter()
                .all(|node| files_with(&node.dir, ".log").len() == 1)
        });
        cluster.stop_all();
        for node in &mut cluster.nodes {
            damage(node, &value_of(25));
            node.set("backup.patience_seconds", "5");
        }
        cluster.start_all();
        eventually("the consistent bucket answers", SOON, || {
            cluster[0].get("/v1/kv/strong/absent").status == 404
        });

        let refusal = refused(&cluster, "backup now --full");
        let part = if bucket == "redis" { "the lost keys of " } else { "" };
        assert_has(&refusal, &format!("all but {part}bucket '{bucket}'"));
        assert!(!refusal.contains(&format!("bucket '{other}'")), "{refusal}");
        assert_eq!(run(&cluster, "backup status")["last_good"], good);
        run(&cluster, &format!("restore {good} --bucket {bucket} --as saved --yes"));
        assert_eq!(cluster[0].get("/v1/kv/saved/k25").body, value_of(25));
    }
}

/// Lets each of three nodes take two of the largest values for `large/key` while it is cut off, so that the siblings
/// of any two exceed a frame.
fn write_siblings_apart(cluster: &Cluster) {
    let value = vec![7; VALUE_BYTES_MAX_MAX as usize];
    cluster.make_bucket("large", &json!({ "value_bytes_max": value.len() }).to_string());
    for node in &cluster.nodes {
        // Repairs would only keep the nodes busy with records that they can't send.
        node.admin("hints", r#"{"paused":true}"#);
        node.admin("anti_entropy", r#"{"paused":true}"#);
        let others = cluster.nodes.iter().filter(|other| other.name != node.name);
        let names = Vec::from_iter(others.map(|other| &other.name));
        node.faults(&json!({ "cut": names }).to_string());
    }
    for node in &cluster.nodes {
        for _ in 0..2 {
            node.ask("PUT", "/v1/kv/large/key?w=1", &[], &value).expect(204);
        }
    }
    cluster.nodes.iter().for_each(|node| node.faults("{}"));
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn siblings_that_exceed_a_frame_make_the_backup_partial_and_spare_the_other_buckets() {
    let target = Target::new();
    let cluster = target.cluster(3, "backup.patience_seconds = 5");
    fill(&cluster[0], 0..10, 0);
    write_siblings_apart(&cluster);
    assert_has(&refused(&cluster, "backup now"), "all but bucket 'large'");
    let partial = listed(&cluster).remove(0);
    assert_eq!(partial["verified"], false);
    let id = partial["id"].as_str().expect("an ID");
    run(&cluster, &format!("restore {id} --bucket redis --as saved --yes"));
    assert_eq!(exported(&cluster, "saved").len(), 10);
}

/// A backup turned the feed on, and whoever could read the bucket later got its deleted values from there.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_watch_gets_no_change_that_only_a_backup_has_kept() {
    let target = Target::new();
    let cluster = target.cluster(1, "");
    let node = &cluster[0];
    let listed = || {
        node.json("/v1/keys/strong")["revision"]
            .as_str()
            .expect("a revision")
            .to_owned()
    };
    let watch_status = |revision: &str| {
        let answer = node
            .http()
            .send("GET", &format!("/v1/watch/strong?from={revision}"), &[], b"");
        answer.expect("an answer").status
    };
    for groups in [None, Some(2)] {
        groups.into_iter().for_each(|groups| cluster.split_strong(groups));
        node.ask("PUT", "/v1/kv/strong/first", &[], b"1").expect(204);
        back_up(&cluster);
        let before = listed();
        node.ask("PUT", "/v1/kv/strong/card", &[], b"4111").expect(204);
        node.ask("DELETE", "/v1/kv/strong/card", &[], b"").expect(204);
        assert_eq!(watch_status(&before), 410, "{groups:?}");
        let watched = listed();
        node.ask("PUT", "/v1/kv/strong/last", &[], b"2").expect(204);
        back_up(&cluster);
        assert_eq!(
            [watch_status(&before), watch_status(&watched)],
            [410, 200],
            "{groups:?}"
        );
    }
}
