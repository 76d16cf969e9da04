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
#[ignore = "needs the processors to itself: cargo xtask ci large-commands"]
fn a_new_cluster_has_sixteen_separate_consistent_databases() {
    let mut cluster = Cluster::with_default_databases(&Settings::default());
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
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn an_available_database_0_refuses_counters_and_a_shared_bucket_is_warned_of() {
    let cluster = Cluster::of_three();
    let refused = cluster[0].resp().call("INCR n").text();
    assert!(
        refused.starts_with("WRONGMODE") && refused.contains("send SELECT 1"),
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

fn flushing_all(nodes: u16) -> Cluster {
    Cluster::of(nodes, "partitions = 16\nredis_flushall = \"all\"")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn flushall_empties_every_database_if_the_operator_says_so_and_never_answers_ok_for_less() {
    let mut cluster = flushing_all(3);
    cluster.split_strong(2);
    for from in [0, 1] {
        for number in [0, 1, 9] {
            cluster[0].database(number).insist(&[b"MSET", b"a", b"1", b"b", b"2"]);
        }
        // The first founds a dozen groups, which a busy machine may not do in time. Its reply then says to send it
        // again.
        eventually("FLUSHALL is done", Duration::from_secs(60), || {
            let reply = cluster[2].database(from).call("FLUSHALL ASYNC");
            let is_done = reply == Reply::ok();
            assert!(is_done || reply.text().starts_with("UNKNOWN FLUSHALL"), "{reply:?}");
            is_done
        });
        for number in [0, 1, 9] {
            assert_eq!(cluster[1].database(number).call("EXISTS a b"), Reply::Integer(0));
        }
    }

    (1..3).for_each(|at| cluster[at].kill());
    let mut client = cluster[0].resp();
    client.call("TORC.QUORUM 1 1");
    let told = client.call("FLUSHALL").text();
    assert!(
        told.starts_with("UNKNOWN FLUSHALL has emptied 1 of 16 buckets") && told.contains("'strong'"),
        "{told}"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn flushall_of_all_databases_is_refused_whole_where_it_cannot_be_done_whole() {
    let cluster = flushing_all(1);
    let mut clients = [0, 1].map(|number| cluster[0].database(number));
    for client in &mut clients {
        client.insist(&[b"SET", b"k", b"kept"]);
        assert_eq!(client.call("FLUSHALL NOW").text(), "ERR syntax error");
        client.call("MULTI");
        assert!(client.call("FLUSHALL").text().contains("use FLUSHDB"));
        assert!(client.call("EXEC").text().starts_with("EXECABORT"));
    }
    assert!(
        clients[1]
            .call("EVAL redis.call('flushall') 0")
            .text()
            .contains("call FLUSHDB")
    );
    assert!(
        clients[1]
            .call("CONFIG SET redis_flushall bucket")
            .text()
            .starts_with("ERR")
    );
    let mut with_siblings = cluster[0].resp();
    with_siblings.call("TORC.USE default");
    assert!(with_siblings.call("FLUSHALL").text().starts_with("WRONGMODE"));
    assert_eq!(
        clients.each_mut().map(|client| client.call("GET k").text()),
        ["kept"; 2]
    );

    cluster.make_bucket("other", r#"{"mode": "consistent"}"#);
    let mut other = cluster[0].resp();
    other.call("TORC.USE other");
    other.insist(&[b"SET", b"k", b"kept"]);
    assert_eq!(clients[0].call("FLUSHALL"), Reply::ok());
    assert_eq!(clients.each_mut().map(|client| client.call("GET k").text()), ["nil"; 2]);
    assert_eq!(other.call("GET k").text(), "kept", "it is no database");
    assert_eq!(other.call("FLUSHALL"), Reply::ok());
    assert_eq!(other.call("GET k").text(), "nil");
    assert_eq!(
        buckets(&cluster).len(),
        4,
        "a node that is alone creates no bucket to empty it"
    );
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn by_default_flushall_neither_leaves_nor_destroys_the_keys_of_other_databases() {
    let cluster = Cluster::of(3, "redis = \"consistent\"");
    let mut own = cluster[0].database(0);
    let script = "EVAL return(redis.call('flushall')) 0";
    own.insist(&[b"SET", b"k", b"own"]);
    assert_eq!(own.call(script), Reply::ok(), "no other database was ever used");
    own.insist(&[b"SET", b"k", b"own"]);

    let mut other = cluster[0].database(9);
    other.insist(&[b"SET", b"k", b"other"]);
    assert!(own.call("FLUSHALL").text().contains("database 9 has keys"));
    assert!(own.call(script).text().contains("call FLUSHDB"));
    assert_eq!([own.call("GET k").text(), other.call("GET k").text()], ["own", "other"]);

    other.call("PEXPIRE k 1");
    eventually("the other key has expired", Duration::from_secs(10), || {
        own.call("FLUSHALL") == Reply::ok()
    });
    assert_eq!(own.call("GET k"), Reply::Nil);
    assert_eq!(buckets(&cluster).len(), 4, "no unused database was created");
}
