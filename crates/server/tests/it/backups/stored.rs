//! A backup that each release has written still restores. See `releases/README.md`.

use super::*;
use crate::harness::write_secret;
use crate::releases::fixtures::{pack, unpack_into};

const RELEASES: [&str; 2] = ["0.3.0", "0.4.0"];
const BUCKETS: [&str; 4] = ["default", "redis", "strong", "ddb.Orders"];

fn cluster_with_key(target: &Target) -> Cluster {
    let key = target.0.path().join("key");
    write_secret(&key, "the key of the stored backups");
    target.cluster(1, &format!("backup.key_file = {key:?}"))
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_backup_of_each_release_restores() {
    for release in RELEASES {
        let target = Target::new();
        unpack_into(target.0.path(), release, "backup", &[]);
        let expected = std::fs::read(target.0.path().join("expected.json")).expect("a file");
        let expected: [BTreeSet<String>; 4] = serde_json::from_slice(&expected).expect("records");
        let cluster = cluster_with_key(&target);
        let id = listed(&cluster)[0]["id"].take();
        run(
            &cluster,
            &format!("restore {} --all --replace --yes", id.as_str().expect("an ID")),
        );
        BUCKETS
            .iter()
            .zip(&expected)
            .for_each(|(bucket, expected)| assert_same(&exported(&cluster, bucket), expected));
        assert_eq!(orders(&cluster[0], "Orders"), ["a", "b"]);
    }
}

#[test]
#[ignore = "no test: writes the fixture of this release"]
fn store_a_backup() {
    let target = Target::new();
    let release = env!("CARGO_PKG_VERSION");
    let cluster = cluster_with_key(&target);
    create_orders(&cluster[0]);
    for (round, name) in [(0, "a"), (1, "b")] {
        fill(&cluster[0], 10 * round..20, round);
        put_order(&cluster[0], name);
        cluster[0]
            .ask("PUT", "/v1/kv/default/siblings", &[], name.as_bytes())
            .expect(204);
        for line in [
            format!("HSET h {name} 1"),
            format!("DEL k{round}"),
            "SET lasting 1 EX 300000000".into(),
        ] {
            [0, 1]
                .iter()
                .for_each(|database| drop(cluster[0].database(*database).call(&line)));
        }
        cluster[0].database(1).call(&format!("ZADD z 1 {name}"));
        back_up(&cluster);
    }
    let expected = json!(BUCKETS.map(|bucket| exported(&cluster, bucket)));
    std::fs::write(target.0.path().join("expected.json"), expected.to_string()).expect("written");
    pack(target.0.path(), release, "backup", &["--exclude=key", "."]);
}
