//! What a new user reads in the logs of a cluster to which nothing has happened.

use crate::harness::{Cluster, Settings, done, torc};

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn a_new_cluster_logs_nothing_alarming() {
    for nodes in [1, 3] {
        let cluster = Cluster::start(&Settings {
            nodes,
            ..Settings::default()
        });
        done(&torc(&cluster, &["put", "strong", "k", "v"]));
        for node in &cluster.nodes {
            let log = node.log();
            assert!(log.contains("the node serves"), "{log}");
            for words in [
                "rebuil",
                "complete again",
                "first time",
                "rescue",
                "fewer nodes",
                "ERROR",
            ] {
                assert!(!log.contains(words), "{words}:\n{log}");
            }
        }
    }
}
