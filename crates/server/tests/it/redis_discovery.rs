//! How Redis clients find another node: Sentinel, Cluster, and the health check of a load balancer.

use std::time::Duration;

use rustix::process::Signal;

use crate::harness::{Cluster, Node, Reply, Settings, eventually};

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
fn sentinel_and_cluster_name_the_leader_and_then_its_successor() {
    let mut cluster = Cluster::start(&Settings {
        top: "redis_cluster = true",
        ..Settings::default()
    });
    assert_eq!(cluster[0].database(1).call("INCR n"), Reply::Integer(1));
    let first = primary_of(&cluster, &[0, 1, 2]);
    let others = [(first + 1) % 3, (first + 2) % 3];
    let spaced = |node: &Node| node.resp_address().replace(':', " ");
    let (lost, mut client) = (spaced(&cluster[first]), cluster[others[0]].resp());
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
fn a_node_without_a_majority_fails_its_health_check_and_answers_before_clients_give_up() {
    let cluster = Cluster::start(&Settings {
        top: "client_advertise = \"redis.example.com:6376\"",
        ..Settings::default()
    });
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
