//! A data directory knows its node and its cluster: no configuration makes it part of another one.

use std::process::{Command, Output, Stdio};
use std::sync::{Arc, mpsc};

use torc_core::base::id::{CLUSTER_GROUP, Token};
use torc_core::model::storage::{LogChange, StoreHealth, StoreOp, StoreReply};
use torc_store::{Completions, Opened, Store, StoreOptions};

use crate::harness::{Cluster, Node, Reply, Settings, TORC, err};

/// Runs the node until it ends by itself; CI's time limit for the test ends it if it does not.
fn refusal(node: &Node) -> Output {
    let mut process = Command::new(TORC)
        .args(["serve", "--exit-with-parent", "--config"])
        .arg(&node.config)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("torc starts");
    // Held open: otherwise the node would stop because its parent seems gone.
    let stdin = process.stdin.take();
    let output = process.wait_with_output().expect("a child of ours");
    drop(stdin);
    output
}

/// `torc serve --check` of the same configuration.
fn check(node: &Node) -> Output {
    let mut command = Command::new(TORC);
    command.args(["serve", "--check", "--config"]).arg(&node.config);
    command.output().expect("torc starts")
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_directory_that_knows_its_cluster_ignores_what_is_configured_for_founding_and_joining() {
    let mut cluster = Cluster::of_one();
    cluster[0].ask("PUT", "/v1/kv/default/k", &[], b"kept").expect(204);
    cluster.stop_all();
    let valid = std::fs::read_to_string(&cluster[0].config).expect("its configuration");

    // This node does not run: one that answered for another cluster would stop the first.
    let other = Cluster::configure(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let text = format!("partitions = 512\nstorage = \"memory\"\nrack = \"b\"\n{valid}");
    std::fs::write(&cluster[0].config, text).expect("a configuration");
    cluster[0].start_with(&["--join", &other[0].peer_address()]);
    cluster.await_ready();
    assert_eq!(cluster[0].json("/v1/cluster")["partitions"], 256);
    crate::harness::eventually("the log has its warning", std::time::Duration::from_secs(20), || {
        cluster[0].log().contains("`dc` and `rack` are ignored")
    });
    assert_eq!(cluster[0].get("/v1/kv/default/k").expect(200).text(), "kept");
    assert_eq!(check(&cluster[0]).status.code(), Some(0), "a node may run on it");
}

#[test]
fn a_directory_in_use_and_a_directory_of_another_node_are_refused() {
    let mut cluster = Cluster::of_one();
    let valid = std::fs::read_to_string(&cluster[0].config).expect("its configuration");
    // The same directory under other ports, while the first node runs.
    let port = |base: u16| format!("base_port = {base}\n");
    let base = cluster[0].base_port;
    let moved = valid.replace(&port(base), &port(base + 50));
    std::fs::write(&cluster[0].config, moved).expect("a configuration");
    let refused = refusal(&cluster[0]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{told}");
    assert!(told.contains("in use"), "{told}");
    cluster[0]
        .ask("PUT", "/v1/kv/default/k", &[], b"undisturbed")
        .expect(204);

    cluster.stop_all();
    std::fs::write(&cluster[0].config, valid.replace("name = \"n1\"", "name = \"n9\"")).expect("a configuration");
    let refused = refusal(&cluster[0]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{told}");
    assert!(told.contains("n1") && told.contains("n9"), "{told}");
}

#[test]
#[ignore = "needs Linux: cargo xtask ci tests"]
fn a_directory_that_cannot_be_made_is_named() {
    let mut cluster = Cluster::of_one();
    cluster.stop_all();
    let valid = std::fs::read_to_string(&cluster[0].config).expect("its configuration");
    let elsewhere = valid.replace(&*cluster[0].dir.to_string_lossy(), "/proc/foo");
    std::fs::write(&cluster[0].config, elsewhere).expect("a configuration");
    let refused = refusal(&cluster[0]);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(err(&refused).contains("/proc/foo"), "{refused:?}");
}

struct Replies(mpsc::Sender<StoreReply>);

impl Completions for Replies {
    fn stored(&self, batch: &mut Vec<(Token, StoreReply)>) {
        batch.drain(..).for_each(|(_, reply)| drop(self.0.send(reply)));
    }

    fn health(&self, _: StoreHealth) {}
}

/// Flips a bit of the version in the head of the log of `strong`. All checksums are right afterwards.
fn flip_version(node: &Node) {
    let options = StoreOptions {
        dir: node.dir.clone(),
        cluster: "torc".into(),
        node: node.name.clone(),
        ..StoreOptions::default()
    };
    let (sender, replies) = mpsc::channel();
    let Opened { mut store, boot } = Store::open(options, Arc::new(Replies(sender))).expect("the node is down");
    let log = boot.logs.iter().find(|log| log.group != CLUSTER_GROUP).expect("a log");
    let mut head = log.head.to_vec();
    head[0] ^= 0x40;
    let change = LogChange {
        group: log.group,
        head: head.into(),
        start: log.start,
        after: log.start + log.entries.len() as u64,
        ..LogChange::default()
    };
    let reply = store.submit(Token(1), StoreOp::ChangeLog(Box::new(change)));
    assert_eq!(reply.or_else(|| replies.recv().ok()), Some(StoreReply::Done));
}

/// A head that could not be read was taken for the mark of a copy that is given up. The node deleted the bucket's
/// records without a word. After a change of release all nodes would have done so.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_log_of_a_consistent_bucket_that_cannot_be_read_is_refused_and_kept() {
    let mut cluster = Cluster::of(3, "partitions = 8");
    let call = |node: &Node, line| {
        let mut client = node.resp();
        client.call("SELECT 1");
        client.call(line)
    };
    assert_eq!(call(&cluster[0], "SET k kept"), Reply::ok());
    cluster.stop_all();
    for node in &mut cluster.nodes {
        flip_version(node);
        node.start();
        assert_eq!(node.await_end().code(), Some(1));
        let told = node.log();
        assert!(told.contains("can't read the log of a consistent bucket"), "{told}");
        flip_version(node);
    }
    cluster.start_all();
    assert_eq!(call(&cluster[0], "GET k"), Reply::bulk("kept"));

    cluster[1].stop();
    flip_version(&cluster[1]);
    cluster[1].start_with(&["--rebuild"]);
    cluster[1].await_ready();
    assert!(cluster[1].log().contains("the data are set aside"));
}
