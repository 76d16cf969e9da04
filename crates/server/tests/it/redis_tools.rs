//! What libraries and tools ask of Redis beyond data, across the nodes of a cluster.

use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, eventually};

const TIMEOUT: Duration = Duration::from_secs(20);

fn heard(client: &mut Resp) -> String {
    client.reply().expect("a message").text()
}

#[test]
fn a_cached_key_is_invalidated_by_a_write_at_any_node_and_by_the_loss_of_the_majority() {
    let mut cluster = Cluster::of_three();
    let (mut listener, mut reader) = (cluster[0].resp(), cluster[0].database(1));
    let id = listener.call("CLIENT ID").text();
    listener.call("SUBSCRIBE __redis__:invalidate");
    reader.insist(&[b"DBSIZE"]);
    assert_eq!(reader.call(&format!("CLIENT TRACKING ON REDIRECT {id}")), Reply::ok());
    for at in 1..3 {
        reader.call(&format!("GET k{at}"));
        assert_eq!(
            cluster[at].database(1).call(&format!("MSET other 1 k{at} 1")),
            Reply::ok()
        );
        assert_eq!(heard(&mut listener), format!("message __redis__:invalidate k{at}"));
    }
    assert!(reader.call("INFO clients").text().contains("blocked_clients:0"));
    (1..3).for_each(|at| cluster[at].kill());
    assert!(matches!(listener.reply(), Ok(Reply::Array(words)) if words[2] == Reply::Nil));
}

#[test]
fn keyspace_notifications_reach_every_node_and_outlast_a_restart() {
    let mut cluster = Cluster::of_three();
    assert!(
        cluster[0]
            .resp()
            .call("CONFIG SET notify-keyspace-events Ex")
            .text()
            .starts_with("WRONGMODE")
    );
    assert_eq!(
        cluster[0].database(1).call("CONFIG SET notify-keyspace-events Ex"),
        Reply::ok()
    );
    cluster.kill_all();
    cluster.start_all();
    cluster.await_ready();
    assert_eq!(
        cluster[2].resp().call("CONFIG GET notify-*").text(),
        "notify-keyspace-events xE"
    );
    let mut listeners = [0, 1, 2].map(|at| cluster[at].resp());
    listeners
        .iter_mut()
        .for_each(|listener| drop(listener.call("SUBSCRIBE __keyevent@5__:expired")));
    cluster[1].database(5).insist(&[b"SET", b"session", b"1", b"PX", b"50"]);
    assert_eq!(
        listeners.each_mut().map(heard),
        ["message __keyevent@5__:expired session"; 3]
    );
}

#[test]
fn a_client_of_any_node_is_unblocked_and_killed() {
    let cluster = Cluster::of_three();
    let mut operator = cluster[0].database(1);
    operator.insist(&[b"DBSIZE"]);
    for at in 0..2 {
        let mut worker = cluster[at].database(1);
        let id = worker.call("CLIENT ID").text();
        eventually("it is listed", TIMEOUT, || {
            !operator.call(&format!("CLIENT LIST ID {id}")).text().is_empty()
        });
        for (how, reply) in [
            ("TIMEOUT", Reply::Nil),
            (
                "ERROR",
                Reply::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK".into()),
            ),
        ] {
            worker.send_raw(b"BLPOP jobs 0\r\n").expect("it is sent");
            eventually("it blocks", TIMEOUT, || {
                cluster[at]
                    .resp()
                    .call("INFO clients")
                    .text()
                    .contains("blocked_clients:1")
            });
            assert_eq!(operator.call(&format!("CLIENT UNBLOCK {id} {how}")), Reply::Integer(1));
            assert_eq!(worker.reply().expect("a reply"), reply);
        }
        assert_eq!(
            operator.call("RPUSH jobs 1"),
            Reply::Integer(1),
            "nobody waits any more"
        );
        assert_eq!(worker.call("RENAME jobs done"), Reply::ok());
        worker.call("SUBSCRIBE news");
        eventually("it is killed", TIMEOUT, || {
            operator.call("CLIENT KILL TYPE pubsub") == Reply::Integer(1)
        });
        assert!(worker.reply().is_err());
        eventually("it is gone", TIMEOUT, || {
            operator.call("CLIENT LIST TYPE pubsub").text().is_empty()
        });
    }
}

#[test]
fn keys_move_between_databases_and_servers_and_databases_swap() {
    let cluster = Cluster::of_three();
    let (mut client, other) = (cluster[0].database(1), cluster[1].resp_address().replace(':', " "));
    client.insist(&[b"RPUSH", b"k", b"a", b"b"]);
    for (command, reply) in [
        ("MOVE k 2", "1"),
        ("SWAPDB 2 1", "OK"),
        ("LRANGE k 0 -1", "a b"),
        (&format!("MIGRATE {other} k 3 5000 COPY"), "OK"),
        (
            &format!("MIGRATE {other} k 3 5000"),
            "ERR Target instance replied with error: BUSYKEY Target key name already exists.",
        ),
        (&format!("MIGRATE {other} k 3 5000 REPLACE"), "OK"),
        ("DBSIZE", "0"),
    ] {
        assert_eq!(client.call(command).text(), reply, "{command}");
    }
    assert_eq!(cluster[2].database(3).call("LRANGE k 0 -1").text(), "a b");
    let no_redis = cluster[1].http_address().replace(':', " ");
    assert!(
        cluster[2]
            .database(3)
            .call(&format!("MIGRATE {no_redis} k 0 500"))
            .text()
            .starts_with("IOERR")
    );
    assert_eq!(client.call("SWAPDB 0 3"), Reply::ok());
    assert_eq!(cluster[2].resp().call("LLEN k"), Reply::Integer(2));
}

#[test]
fn a_cache_keeps_to_its_size_while_each_node_dies() {
    let mut cluster = Cluster::of_three();
    let refused = cluster[0].ask("PUT", "/v1/buckets/redis", &[], br#"{"bytes_max":100000}"#);
    assert_eq!(refused.status, 400);
    let set = cluster[0].ask(
        "PUT",
        "/v1/buckets/strong",
        &[],
        br#"{"bytes_max":100000,"eviction":"allkeys-lru"}"#,
    );
    assert_eq!(
        (set.status, &cluster[1].json("/v1/buckets/strong")["eviction"]),
        (200, &"allkeys-lru".into())
    );
    cluster[0].database(1).insist(&[b"DEL", b"none"]);
    for dead in 0..3 {
        // The bucket's group needs its three voters too.
        cluster.roles("strong");
        cluster[dead].kill();
        let mut client = cluster[(dead + 1) % 3].database(1);
        (0..300).for_each(|number| client.insist(&[b"SET", format!("{dead}:{number}").as_bytes(), &[b'v'; 1_000]]));
        let keys: u64 = client.call("DBSIZE").text().parse().expect("a count");
        assert!((90..=100).contains(&keys), "{keys}");
        assert_eq!(client.call(&format!("EXISTS {dead}:299 {dead}:298")), Reply::Integer(2));
        cluster[dead].start();
        cluster[dead].await_ready();
    }
}
