//! The sixteen Redis databases.

use std::time::Duration;

use crate::harness::{Cluster, Reply, Settings, done, err, eventually, torc};

fn buckets(cluster: &Cluster) -> Vec<String> {
    let listed = cluster[0].json("/v1/buckets");
    let listed = listed["buckets"].as_array().expect("a list").iter();
    listed
        .map(|bucket| bucket["name"].as_str().expect("a name").to_owned())
        .collect()
}

#[test]
fn a_cluster_that_is_founded_for_redis_has_sixteen_separate_consistent_databases() {
    let mut cluster = Cluster::start(&Settings {
        top: "redis = \"consistent\"",
        ..Settings::default()
    });
    assert_eq!(cluster[0].resp().call("CONFIG GET databases").text(), "databases 16");
    assert!(!cluster[1].database(9).call("INFO").text().contains("keys="));
    assert_eq!(buckets(&cluster), ["default", "redis", "strong"]);
    for number in 0..16_u8 {
        let mut client = cluster[usize::from(number) % 3].database(number);
        assert_eq!(
            client.call(&format!("INCRBY n {number}")),
            Reply::Integer(number.into())
        );
    }
    let large = vec![b'x'; 8 << 20];
    for number in [0, 1, 15] {
        let pushed = cluster[2].database(number).try_call(&[b"LPUSH", b"jobs", &large]);
        assert_eq!(pushed.expect("a reply"), Reply::Integer(1));
    }
    assert_eq!(cluster[0].database(1).call("FLUSHDB"), Reply::ok());

    cluster.kill_all();
    cluster.start_all();
    assert_eq!(buckets(&cluster).len(), 17);
    for number in 0..16 {
        let expected = if number == 1 { "nil".into() } else { number.to_string() };
        eventually("the database has its own key", Duration::from_secs(30), || {
            cluster[1].database(number).call("GET n").text() == expected
        });
    }
    assert!(cluster[0].database(15).call("LPOP jobs") == Reply::Bulk(large));
}

#[test]
fn by_default_database_0_is_available_and_a_shared_bucket_is_warned_of() {
    let cluster = Cluster::of_three();
    let refused = cluster[0].resp().call("INCR n").text();
    assert!(
        refused.starts_with("WRONGMODE") && refused.contains("--redis consistent"),
        "{refused}"
    );
    assert_eq!(cluster[0].database(2).call("SET k two"), Reply::ok());
    eventually("HTTP finds it too", Duration::from_secs(20), || {
        cluster[1].get("/v1/kv/db.2/k").text() == "two"
    });
    assert_eq!(cluster[2].get("/v1/kv/db.3/k").status, 404);
    assert_eq!(cluster[2].ask("PUT", "/v1/kv/db.4/k", &[], b"four").status / 100, 2);
    assert_eq!(cluster[0].database(4).call("GET k"), Reply::bulk("four"));

    let file = cluster.dir.path().join("four.jsonl");
    std::fs::write(&file, done(&torc(&cluster, &["export", "db.4"]))).expect("a file");
    done(&torc(&cluster, &["import", "db.5", &file.to_string_lossy()]));
    assert_eq!(cluster[0].database(5).call("GET k"), Reply::bulk("four"));

    assert!(err(&torc(&cluster, &["bucket", "drop", "db.9", "--yes"])).contains("never used"));
    done(&torc(&cluster, &["bucket", "drop", "db.5", "--yes"]));
    assert!(cluster[0].database(5).call("FLUSHDB").text().starts_with("NOBUCKET"));

    let shared = torc(&cluster, &["cluster", "set-database", "0", "strong"]);
    assert!(
        shared.status.success() && err(&shared).contains("FLUSHDB"),
        "{}",
        err(&shared)
    );
    done(&torc(&cluster, &["bucket", "create", "app", "--mode", "consistent"]));
    assert_eq!(err(&torc(&cluster, &["cluster", "set-database", "0", "app"])), "");
}
