//! Deletes and expiries on one side of a cut, and writes on the other that they have not seen.

use std::time::Duration;

use super::data::{say, using};
use crate::harness::{Cluster, Node, Reply, Settings, eventually};

const WAIT: Duration = Duration::from_secs(60);

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_delete_or_an_expiry_takes_only_what_it_has_seen() {
    let cluster = Cluster::start(&Settings {
        nodes: 2,
        top: "partitions = 4",
        buckets: &[("votes", r#"{"conflict":"merge","n":2,"r":1,"w":1}"#)],
        ..Settings::default()
    });
    let mut both = using(&cluster[0], "votes");
    say(&mut both, "TORC.QUORUM all all; INCR quota; HSET cart old 1");
    cluster[0].faults(r#"{"cut":["n2"]}"#);
    let [mut one, mut other] = [0, 1].map(|at| using(&cluster[at], "votes"));
    eventually("each node gives the other up", WAIT, || {
        let is_alone = |node: &Node| node.members("liveness").iter().any(|liveness| liveness != "alive");
        cluster.nodes.iter().all(is_alone)
    });

    say(&mut one, "DEL quota cart; HSET login code 1234; PEXPIRE login 1");
    say(&mut one, "HSET session user ana; EXPIRE session 3600");
    eventually("the code expires", WAIT, || say(&mut one, "EXISTS login") == "0");
    say(&mut other, "INCRBY quota 1000; HSET cart new 1");
    say(&mut other, "HINCRBY login tries 1; HSET session seen 1");

    cluster[0].faults("{}");
    eventually("the nodes meet again", WAIT, || both.call("GET absent") == Reply::Nil);
    let merged = say(&mut both, "GET quota; HGETALL cart; HGETALL login; HGETALL session");
    assert_eq!(merged, "1000; new 1; tries 1; seen 1 user ana");
    assert!(matches!(both.call("TTL session"), Reply::Integer(3_000..=3_600)));
}
