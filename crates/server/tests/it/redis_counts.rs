//! Clients take the cluster for one Redis, and act on what it counts.

use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, eventually};

#[track_caller]
fn await_answer(client: &mut Resp, command: &str, expected: &str) {
    eventually(command, Duration::from_secs(20), || {
        client.call(command).text() == expected
    });
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn subscribers_and_connections_of_all_nodes_are_counted_while_they_are_there() {
    let mut cluster = Cluster::of_three();
    let subscribe = |at: usize, command: &str| {
        let mut client = cluster[at].resp();
        assert_eq!(client.call(&format!("CLIENT SETNAME worker{at}")), Reply::ok());
        client.call(command);
        client
    };
    let mut clients = Vec::from([0, 1, 2, 2].map(|at| subscribe(at, "SUBSCRIBE news")));
    clients.push(subscribe(1, "PSUBSCRIBE n*"));
    let mut asker = cluster[0].resp();
    await_answer(&mut asker, "PUBSUB NUMSUB news", "news 4");
    await_answer(&mut asker, "PUBLISH news x", "5");
    assert_eq!(asker.call("PUBSUB NUMPAT"), Reply::Integer(1));
    assert_eq!(asker.call("CLIENT LIST").text().matches("name=worker").count(), 5);

    drop(clients.remove(1));
    await_answer(&mut asker, "PUBSUB NUMSUB news", "news 3");
    cluster[2].kill();
    await_answer(&mut asker, "PUBSUB NUMSUB news", "news 1");
    assert!(!asker.call("CLIENT LIST").text().contains("name=worker2"));
    cluster[2].start();
    cluster[2].await_ready();
    // The crash may have cost messages, so the other nodes close their subscribers.
    await_answer(&mut asker, "PUBLISH news x", "0");
    let _clients = ["SUBSCRIBE news", "PSUBSCRIBE n*"].map(|command| {
        let mut client = cluster[1].resp();
        client.call(command);
        client
    });
    await_answer(&mut cluster[2].resp(), "PUBLISH news x", "2");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn info_shows_the_keys_of_every_database() {
    let cluster = Cluster::of_three();
    for number in [0, 1, 7] {
        let mut client = cluster[1].database(number);
        for command in ["MSET a 1 b 2", "SET c 3 EX 1000"] {
            assert_eq!(client.call(command), Reply::ok());
        }
    }
    eventually("all are shown", Duration::from_secs(20), || {
        let info = cluster[0].resp().call("INFO").text();
        let lines = info.lines().filter_map(|line| line.split_once(",avg_ttl=9"));
        lines
            .map(|(counts, _)| counts)
            .eq([0, 1, 7].map(|number| format!("db{number}:keys=3,expires=1")))
    });
}
