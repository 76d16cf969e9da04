//! A split bucket that each release has stored and backed up still opens. See `releases/README.md`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::*;

const RELEASES: [&str; 2] = ["0.3.0", "0.4.0"];
const WRITES: [&str; 8] = [
    "MSET a 1 b 2 c 3 d 4",
    "SET lease 5 EX 300000000",
    "HSET hash field 6",
    "HEXPIRE hash 300000000 FIELDS 1 field",
    "SCRIPT FLUSH",
    "SCRIPT LOAD return(7)",
    "EVAL return(8) 1 b",
    "DEL d",
];

fn archive_of(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../releases/{release}/split.tar.gz"))
}

fn tar(verb: &str, release: &str, cluster: &Cluster, names: &[&str]) {
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", verb]).arg(archive_of(release));
    done(
        &tar.args(names)
            .current_dir(&cluster.dir)
            .output()
            .expect("tar is installed"),
    );
}

fn one_node() -> Cluster {
    let cluster = Cluster::configure(&Settings {
        nodes: 1,
        top: "partitions = 4",
        ..Settings::default()
    });
    let target = cluster.dir.path().join("backups");
    std::fs::create_dir(&target).expect("a folder");
    cluster[0].set("backup.to", &format!("{target:?}"));
    cluster
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_split_bucket_of_each_release_opens_and_so_does_its_backup() {
    for release in RELEASES {
        let mut cluster = one_node();
        tar("-xzf", release, &cluster, &[]);
        cluster.start_all();
        run(&cluster, "restore latest --bucket strong --as restored --yes");
        for bucket in ["strong", "restored"] {
            let mut redis = cluster[0].resp();
            redis.call(&format!("TORC.USE {bucket}"));
            let sha = "bc70ae583496ef68242126e5f723b4224435af02";
            let lines = [
                "DBSIZE",
                "MGET a b c d lease",
                "HGET hash field",
                &format!("EVALSHA {sha} 1 a"),
                "LLEN list",
            ];
            let replies = lines.map(|line| redis.call(line).text());
            assert_eq!(replies, ["6", "1 2 3 nil 5", "6", "7", "1"], "{bucket}");
            assert_eq!(redis.call("LINDEX list 0").text(), "x".repeat(5_000));
            for line in ["TTL lease", "HTTL hash FIELDS 1 field"] {
                let seconds: i64 = redis.call(line).text().parse().expect("a number");
                assert!(
                    (1_000_000..=300_000_000).contains(&seconds),
                    "{bucket}: {line}: {seconds}"
                );
            }
            if release != "0.3.0" {
                let evaluated = "ac755094c6f49e2db217979cda1c2f2456002853";
                assert_eq!(redis.call(&format!("EVALSHA {evaluated} 1 a")).text(), "8", "{bucket}");
                assert!(run(&cluster, &format!("bucket show {bucket}")).contains("pipeline_order   key"));
            }
        }
        run(&cluster, "restore latest --bucket ddb.Orders --as ddb.Restored --yes");
        for (table, index) in ["Orders", "Restored"]
            .into_iter()
            .flat_map(|it| [(it, None), (it, Some("by-shop"))])
        {
            eventually("it has all items", SOON, || {
                tables::count(&cluster[0], table, index) == 50
            });
        }
        // The shard with the first 25 items was closed by the split, and is listed only for a day by the calendar.
        let shards = tables::streamed(&cluster[0]);
        let (closed, open) = shards.split_last_chunk::<2>().expect("each group has a shard");
        assert_eq!((closed.concat().len(), open.concat().len()), (25 * closed.len(), 25));
    }
}

#[test]
#[ignore = "no test: writes the fixture of this release"]
fn store_a_split_bucket() {
    let mut cluster = one_node();
    let release = env!("CARGO_PKG_VERSION");
    assert!(!archive_of(release).exists(), "a fixture is never changed");
    cluster.start_all();
    cluster.split_strong(2);
    let mut redis = cluster[0].database(1);
    WRITES
        .iter()
        .for_each(|line| assert!(!matches!(redis.call(line), Reply::Error(_)), "{line}"));
    run(&cluster, "bucket set strong --groups 4 --pipeline-order key");
    cluster.await_groups(|count| count == 4);
    tables::create(&cluster[0]);
    tables::put(&cluster[0], 0, 1);
    run(&cluster, "bucket set ddb. --groups 2");
    run(&cluster, "cluster wait --timeout 60");
    run(&cluster, "backup now");
    tables::put(&cluster[0], 1, 1);
    redis.insist(&[b"RPUSH", b"list", &[b'x'; 5_000]]);
    run(&cluster, "backup now");
    cluster.stop_all();
    tar("-czf", release, &cluster, &["n1", "backups"]);
}
