//! From an unsecured cluster to a secured one, and the same for a node that is alone.

use std::os::unix::net::UnixDatagram;
use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{WAIT, await_log, small};
use crate::harness::{Cluster, Load, Node, Reply, TOKEN, done, eventually, torc, wire};

/// The identifier of elliptic-curve keys in DER, 1.2.840.10045.2.1.
const EC_KEY: &[u8] = b"\x06\x07\x2a\x86\x48\xce\x3d\x02\x01";

fn restart(node: &mut Node, allow: &[&str]) {
    node.stop();
    node.give_token(TOKEN);
    node.set("allow", &format!("{allow:?}"));
    node.start();
    node.await_ready();
}

fn refuses_to_start(node: &mut Node, words: &str) {
    node.start();
    assert!(!node.await_end().success());
    assert!(
        node.log().lines().last().is_some_and(|line| line.contains(words)),
        "{}",
        node.log()
    );
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_running_cluster_is_secured_in_five_steps_and_not_too_early() {
    let mut cluster = Cluster::start(&small(3));
    cluster[0].ask("PUT", "/v1/kv/strong/k", &[], b"before").expect(204);
    let mut written = Vec::new();
    // Each node is restarted while clients write at the other two.
    let mut round = |cluster: &mut Cluster, nodes: &[usize], allow: &[&str]| {
        for &node in nodes {
            let bucket = format!("b{}", written.len());
            cluster.make_bucket(&bucket, "{}");
            let load = Load::start(&bucket, [&cluster[(node + 1) % 3], &cluster[(node + 2) % 3]]);
            restart(&mut cluster[node], allow);
            load.await_writes(30);
            written.push(load.finish());
        }
    };
    let secure = |cluster: &Cluster| cluster[0].at_socket("POST", "/v1/cluster/secure", &Value::Null);
    round(&mut cluster, &[0, 1], &["plain_peers", "plain_clients", "anonymous"]);
    let plan = cluster[0].at_socket("GET", "/v1/cluster/secure", &Value::Null).json();
    assert!(
        plan["members"][2]["obstacle"]
            .as_str()
            .is_some_and(|why| why.contains("not encrypted")),
        "{plan}"
    );
    round(&mut cluster, &[2], &["plain_peers", "plain_clients", "anonymous"]);
    round(&mut cluster, &[0, 1], &["plain_clients", "anonymous"]);
    assert!(
        secure(&cluster)
            .expect(409)
            .text()
            .contains("'n3' is not ready to be secured: it still takes plain")
    );
    cluster[0]
        .at_socket("POST", "/v1/users", &json!({ "name": "early" }))
        .expect(409);
    round(&mut cluster, &[2], &["plain_clients", "anonymous"]);
    cluster[0].ask("POST", "/v1/cluster/secure", &[], b"").expect(401);
    eventually("the cluster is secured", WAIT, || secure(&cluster).status == 200);
    secure(&cluster).expect(409);

    let mut anonymous = cluster[1].unauthenticated();
    assert_eq!(anonymous.call("SET k v"), Reply::ok());
    cluster.create_root();
    let lacking = cluster[1].json("/v1/security")["lacking"].clone();
    assert_eq!(
        lacking,
        json!([{ "host": "127.0.0.1", "tls": false, "connections": 1, "idle_seconds": 0 }])
    );
    round(&mut cluster, &[0, 1, 2], &[]);
    cluster[0].ask_as("", "GET", "/v1/kv/strong/k", b"").expect(401);
    assert_eq!(cluster[1].get("/v1/kv/strong/k").expect(200).text(), "before");
    written
        .iter()
        .for_each(|written| written.check(&cluster[2], "strict=true"));

    cluster[2].stop();
    cluster[2].set("allow", "[\"plain_peers\"]");
    refuses_to_start(&mut cluster[2], "without `plain_peers`");
    std::fs::remove_dir_all(&cluster[2].dir).expect("wiped");
    refuses_to_start(&mut cluster[2], "still takes plain links");
}

/// True if a file in this directory has the entry or the state with the CA for clients.
fn has_authority(path: &Path) -> bool {
    let Ok(entries) = std::fs::read_dir(path) else {
        let bytes = std::fs::read(path).unwrap_or_default();
        return bytes.windows(EC_KEY.len()).any(|window| window == EC_KEY);
    };
    entries.flatten().any(|entry| has_authority(&entry.path()))
}

/// The entry with the CA's key is sent before any node has applied it, and so went over any link.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_goes_back_to_plain_links_while_the_cluster_is_secured_gets_no_secret() {
    let mut cluster = Cluster::start(&small(3));
    cluster.stop_all();
    for node in &cluster.nodes {
        node.give_token(TOKEN);
        node.set("allow", r#"["anonymous"]"#);
    }
    cluster.start_all();
    let mut leader = None;
    eventually("the cluster group has a leader", WAIT, || {
        let name = cluster[0].json("/v1/cluster")["leader"].take();
        leader = cluster.nodes.iter().position(|node| name == node.name);
        leader.is_some()
    });
    let [leader, back, other] = [0, 1, 2].map(|at| (leader.expect("it was waited for") + at) % 3);
    // Their links look healthy, and they never read the entry.
    [back, other]
        .iter()
        .for_each(|node| cluster[*node].signal(Signal::STOP));
    cluster[leader]
        .at_socket("POST", "/v1/cluster/secure", &Value::Null)
        .expect(503);
    assert!(has_authority(&cluster[leader].dir));
    [back, other].iter().for_each(|node| cluster[*node].kill());

    cluster[back].set("allow", r#"["anonymous", "plain_peers"]"#);
    cluster[back].start();
    await_log(
        &cluster[leader],
        "secrets are withheld from a peer that takes plain links",
    );
    assert!(!has_authority(&cluster[back].dir));

    restart(&mut cluster[back], &["anonymous"]);
    eventually("the cluster is secured", WAIT, || {
        cluster[back].json("/v1/security")["cluster_secured"] == true
    });
    assert!(has_authority(&cluster[back].dir));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_is_alone_needs_one_restart_with_a_password_and_a_token_to_grow() {
    let password = "a long enough password";
    let mut cluster = Cluster::start(&small(1));
    let node = &mut cluster[0];
    assert_eq!(node.resp().call("SET k v"), Reply::ok());
    node.stop();
    node.give_file("password_file", password);
    refuses_to_start(node, "give all nodes the same `token_file`");
    node.set("join", "");
    node.start();
    node.await_ready();
    assert!(wire::tcp(&node.peer_address()).is_err(), "no peer port");
    let ca = cluster.ca();
    assert_eq!(cluster[0].tls_resp_as(&ca, password).call("GET k"), Reply::bulk("v"));
    let key = cluster.create_user("shop", &["read:redis"]);
    cluster[0].kill();
    cluster[0].set("password_file", "");
    refuses_to_start(&mut cluster[0], "this node's cluster is secured");
    cluster.add();
    cluster.nodes.iter().for_each(|node| node.give_token(TOKEN));
    cluster.start_all();
    assert_eq!(cluster[1].tls_resp_as(&ca, &key).call("GET k"), Reply::bulk("v"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_node_that_waits_to_join_tells_systemd_and_its_socket_for_whom_and_unauthenticated_clients_nothing() {
    let mut cluster = Cluster::configure(&small(2));
    cluster.nodes.iter().for_each(|node| node.give_token(TOKEN));
    let path = cluster.dir.path().join("notify");
    let manager = UnixDatagram::bind(&path).expect("bound");
    manager.set_read_timeout(Some(WAIT)).expect("set");
    let next = || {
        let mut buffer = [0; 4_096];
        let count = manager.recv(&mut buffer).expect("a notification");
        String::from_utf8_lossy(&buffer[..count]).into_owned()
    };
    cluster[0].variables = vec![("NOTIFY_SOCKET", path.into())];
    cluster[0].start();
    let other = cluster[1].peer_address();
    assert!(next().starts_with("READY=1\n"));
    assert!(next().contains(&other));
    assert!(
        cluster[0]
            .at_socket("GET", "/readyz", &Value::Null)
            .expect(503)
            .text()
            .contains(&other)
    );
    assert!(!cluster[0].get("/readyz").expect(503).text().contains(&other));
    cluster[1].start();
    while next() != "STATUS=ready" {}
    cluster[0].stop();
    while !next().starts_with("STOPPING=1") {}
    assert!(!cluster[0].admin_socket().exists());
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_node_that_is_left_alone_half_way_secures_itself() {
    let mut cluster = Cluster::start(&small(2));
    for allow in [&["plain_peers", "anonymous"][..], &["anonymous"]] {
        cluster.nodes.iter_mut().for_each(|node| restart(node, allow));
    }
    assert_eq!(cluster[0].json("/v1/security")["cluster_secured"], false);
    for bucket in ["default", "redis", "strong"] {
        cluster[0]
            .ask("PUT", &format!("/v1/buckets/{bucket}"), &[], br#"{"n":1}"#)
            .expect(200);
        done(&torc(&cluster, &["cluster", "wait"]));
    }
    done(&torc(&cluster, &["cluster", "leave", "n2", "--yes"]));
    eventually("it is secured", WAIT, || {
        cluster[0].json("/v1/security")["cluster_secured"] == true
    });
    cluster[0].await_ready();
}
