//! How Redis clients find another node: Sentinel, Cluster, and the health check of a load balancer.

use std::time::Duration;

use rustix::process::Signal;

use crate::harness::{Cluster, Node, Reply, Resp, Settings, done, eventually, torc};

const TIMEOUT: Duration = Duration::from_secs(30);

fn named_by(node: &Node) -> String {
    let reply = node.resp().call("SENTINEL get-master-addr-by-name mymaster");
    reply.text().replace(' ', ":")
}

/// The one of these nodes that all of them name, once it leads `strong`.
fn primary_of(cluster: &Cluster, nodes: &[usize]) -> usize {
    let mut primary = None;
    eventually("all name the leader", TIMEOUT, || {
        let leader = cluster[nodes[0]].json("/v1/cluster")["groups"][0]["leader"].clone();
        primary = nodes.iter().copied().find(|&at| leader == cluster[at].name);
        primary.is_some_and(|at| {
            nodes
                .iter()
                .all(|&node| named_by(&cluster[node]) == cluster[at].resp_address())
        })
    });
    primary.expect("there is one")
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn sentinel_and_cluster_name_the_leader_and_then_its_successor() {
    let mut cluster = Cluster::of(3, "redis_cluster = true");
    assert_eq!(cluster[0].database(1).call("INCR n"), Reply::Integer(1));
    let first = primary_of(&cluster, &[0, 1, 2]);
    let others = [(first + 1) % 3, (first + 2) % 3];
    let spaced = |node: &Node| node.resp_address().replace(':', " ");
    let lost = spaced(&cluster[first]);
    let mut client = cluster[others[0]].resp();
    let slots = client.call("CLUSTER SLOTS").text();
    assert!(slots.starts_with(&format!("0 16383 {lost} ")), "{slots}");
    assert!(
        others.iter().all(|&at| slots.contains(&spaced(&cluster[at]))),
        "{slots}"
    );
    let sentinels = client.call("SENTINEL sentinels torc").text();
    assert_eq!(sentinels.matches("flags sentinel").count(), 2, "{sentinels}");

    let mut listener = cluster[others[0]].resp();
    listener.call("SUBSCRIBE +switch-master");
    cluster[first].kill();
    let switch = listener.reply().expect("a message").text();
    let expected = others.map(|at| format!("message +switch-master mymaster {lost} {}", spaced(&cluster[at])));
    assert!(expected.contains(&switch), "{switch}");
    let second = primary_of(&cluster, &others);
    let slots = client.call("CLUSTER SLOTS").text();
    assert!(slots.starts_with(&format!("0 16383 {} ", spaced(&cluster[second]))) && !slots.contains(&lost));
    assert_eq!(cluster[second].database(1).call("INCR n"), Reply::Integer(2));
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_without_a_majority_fails_its_health_check_and_answers_before_clients_give_up() {
    let cluster = Cluster::of(3, "client_advertise = \"redis.example.com:6376\"");
    let mut client = cluster[0].database(1);
    assert_eq!(client.call("INCR n"), Reply::Integer(1));
    assert_eq!(client.call("TORC.READY"), Reply::ok());
    assert_eq!(named_by(&cluster[0]), "redis.example.com:6379");
    assert!(
        client
            .call("CLUSTER SLOTS")
            .text()
            .starts_with("ERR CLUSTER is not supported")
    );

    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    let doubt = client.call("INCR n").text();
    assert!(
        doubt.starts_with("UNKNOWN") || doubt.starts_with("NOREPLICAS"),
        "{doubt}"
    );
    eventually("it is not ready, and names no node", TIMEOUT, || {
        client.call("TORC.READY").text().starts_with("NOTREADY ") && named_by(&cluster[0]) == "nil"
    });
    assert!(client.call("INFO").text().contains("# Keyspace"));
    assert!(matches!(client.call("INFO keyspace"), Reply::Error(_)));
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::CONT));
    eventually("it is ready again", TIMEOUT, || {
        client.call("TORC.READY") == Reply::ok()
    });
}

/// HTTP keeps such a node in service, for the sake of available buckets.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_data_centre_that_is_cut_off_sends_the_clients_of_consistent_databases_away() {
    let mut cluster = Cluster::configure(&Settings {
        top: "redis = \"consistent\"",
        ..Settings::default()
    });
    for node in &cluster.nodes {
        let text = std::fs::read_to_string(&node.config).expect("it was written");
        std::fs::write(&node.config, format!("dc = \"{}\"\n{text}", node.name)).expect("it can be written");
    }
    cluster.start_all();
    assert_eq!(cluster[0].resp().call("INCR n"), Reply::Integer(1));
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    eventually("it names no node", TIMEOUT, || named_by(&cluster[0]) == "nil");
    assert!(cluster[0].resp().call("TORC.READY").text().contains("no majority"));
    assert_eq!(cluster[0].get("/readyz").status, 200);
}

fn client_of(node: &Node, library: &str) -> Resp {
    let mut client = node.resp();
    assert_eq!(client.call(&format!("CLIENT SETINFO lib-name {library}")), Reply::ok());
    client
}

/// Sets a key to one number after another. Returns the last that was acknowledged, and the reply that ended it, if the
/// connection was not simply closed.
fn write_until_refused(mut client: Resp, key: &str) -> (u64, Option<String>) {
    let mut written = 0_u64;
    loop {
        match client.try_call(&[b"SET", key.as_bytes(), (written + 1).to_string().as_bytes()]) {
            Ok(reply) if reply == Reply::ok() => written += 1,
            ended => return (written, ended.ok().map(|reply| reply.text())),
        }
    }
}

/// The primary `goes` while go-redis, which has asked another node for the topology, and redis-py write to it. Returns
/// the node that has gone.
fn only_go_redis_is_redirected_when(cluster: &mut Cluster, goes: impl FnOnce(&mut Cluster, usize)) -> usize {
    let named = named_by(&cluster[0]);
    let primary = cluster.nodes.iter().position(|node| node.resp_address() == named);
    let primary = primary.expect("a node is named");
    let other = (primary + 1) % cluster.nodes.len();
    let [go_redis, redis_py] = ["go-redis(,go1.26)", "redis-py"].map(|library| {
        client_of(&cluster[other], library).call("CLUSTER SHARDS");
        let mut client = client_of(&cluster[primary], library);
        assert_eq!(client.call(&format!("SET {library} 0")), Reply::ok());
        std::thread::spawn(move || write_until_refused(client, library))
    });
    goes(cluster, primary);
    assert_eq!(redis_py.join().expect("no panic").1, None);
    let (written, moved) = go_redis.join().expect("no panic");
    let moved = moved.expect("go-redis is answered before its connection is closed");
    let slot = cluster[other].resp().call("CLUSTER KEYSLOT go-redis(,go1.26)").text();
    let target = moved.strip_prefix(&format!("MOVED {slot} ")).expect(&moved);
    assert_ne!(target, named);
    let mut redirected = Resp::connect(target).expect("that node serves");
    assert_eq!(redirected.call("GET go-redis(,go1.26)").text(), written.to_string());
    primary
}

/// A plain go-redis client looks like a cluster client at the same address, and would fail on MOVED.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn by_default_no_client_is_redirected() {
    let mut cluster = Cluster::of(3, "redis_cluster = true");
    let named = named_by(&cluster[0]);
    let primary = cluster.nodes.iter().position(|node| node.resp_address() == named);
    let primary = primary.expect("a node is named");
    let mut client = client_of(&cluster[primary], "go-redis(,go1.26)");
    client.call("CLUSTER SHARDS");
    let writer = std::thread::spawn(move || write_until_refused(client, "key"));
    cluster[primary].stop();
    assert_eq!(writer.join().expect("no panic").1, None);
}

/// Without a redirection, go-redis reads the topology again only when it has used up its attempts at the closed port.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_redirects_go_redis_before_it_stops_or_leaves() {
    let mut cluster = Cluster::of(
        4,
        "redis_cluster = true\nredis_cluster_redirects = true\npartitions = 8",
    );
    let stopped = only_go_redis_is_redirected_when(&mut cluster, |cluster, primary| cluster[primary].stop());
    cluster[stopped].start();
    cluster.await_ready();
    only_go_redis_is_redirected_when(&mut cluster, |cluster, primary| {
        let name = cluster[primary].name.clone();
        let address = cluster[primary].resp_address();
        done(&torc(cluster, &["cluster", "leave", &name, "--yes", "--no-wait"]));
        eventually("it closes its ports", TIMEOUT, || Resp::connect(&address).is_err());
        for node in cluster.nodes.iter().filter(|node| node.name != name) {
            assert_ne!(named_by(node), address);
        }
    });
}
