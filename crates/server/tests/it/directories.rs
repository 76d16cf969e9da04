//! A data directory knows its node and its cluster: no configuration makes it part of another one.

use std::process::{Command, Output, Stdio};

use crate::harness::{Cluster, Node, Settings, TORC, err};

/// Runs the node until it ends by itself; the turn's time limit ends it if it does not.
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
fn a_directory_that_knows_its_cluster_ignores_what_is_configured_for_founding_and_joining() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    cluster[0].ask("PUT", "/v1/kv/default/k", &[], b"kept").expect(204);
    cluster.stop_all();
    let sound = std::fs::read_to_string(&cluster[0].config).expect("its configuration");

    let other = Cluster::start(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let text = format!("partitions = 512\nstorage = \"memory\"\nrack = \"b\"\n{sound}");
    std::fs::write(&cluster[0].config, text).expect("a configuration");
    cluster[0].start_with(&["--join", &other[0].peer_address()]);
    cluster.await_ready();
    assert_eq!(cluster[0].json("/v1/cluster")["partitions"], 256);
    assert!(cluster[0].log().contains("`dc` and `rack` are ignored"));
    assert_eq!(cluster[0].get("/v1/kv/default/k").expect(200).text(), "kept");
    assert_eq!(check(&cluster[0]).status.code(), Some(0), "a node may run on it");
}

#[test]
fn a_directory_in_use_and_a_directory_of_another_node_are_refused() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    let sound = std::fs::read_to_string(&cluster[0].config).expect("its configuration");
    // The same directory under other ports, while the first node runs.
    let port = |base: u16| format!("base_port = {base}\n");
    let base = cluster[0].base_port;
    let moved = sound.replace(&port(base), &port(base + 50));
    std::fs::write(&cluster[0].config, moved).expect("a configuration");
    let refused = refusal(&cluster[0]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{told}");
    assert!(told.contains("in use"), "{told}");
    cluster[0]
        .ask("PUT", "/v1/kv/default/k", &[], b"undisturbed")
        .expect(204);

    cluster.stop_all();
    std::fs::write(&cluster[0].config, sound.replace("name = \"n1\"", "name = \"n9\"")).expect("a configuration");
    let refused = refusal(&cluster[0]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1), "{told}");
    assert!(told.contains("n1") && told.contains("n9"), "{told}");
}

#[test]
fn a_directory_that_cannot_be_made_is_named() {
    let mut cluster = Cluster::start(&Settings {
        nodes: 1,
        ..Settings::default()
    });
    cluster.stop_all();
    let sound = std::fs::read_to_string(&cluster[0].config).expect("its configuration");
    let elsewhere = sound.replace(&*cluster[0].dir.to_string_lossy(), "/proc/foo");
    std::fs::write(&cluster[0].config, elsewhere).expect("a configuration");
    let refused = refusal(&cluster[0]);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(err(&refused).contains("/proc/foo"), "{refused:?}");
}
