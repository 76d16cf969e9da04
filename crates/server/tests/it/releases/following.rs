//! A node's directory of 0.6.0 with a converted bucket, the two sides of a switch, and a read-only bucket.

use super::fixtures::{pack, unpack_into};
use super::merging::one_node;
use crate::harness::{Reply, run};

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn switched_converted_and_closed_buckets_open_as_they_were() {
    let mut cluster = one_node();
    unpack_into(cluster.dir.path(), "0.6.0", "following", &["n1"]);
    cluster.start_all();
    let refusal = |bucket, line| format!("{:?}", cluster[0].resp_in(bucket).call(line));
    cluster[0].resp_in("moved").insist(&[b"SET", b"new", b"1"]);
    assert!(refusal("strong", "GET key").contains("retired"));
    assert!(refusal("closed", "SET key 2").contains("read-only"));
    assert_eq!(cluster[0].resp_in("converted").call("INCR key"), Reply::Integer(2));
    assert!(run(&cluster, "export converted.retired").contains("key"));
    // Only the two follow records prove that the retired bucket may be replaced.
    run(&cluster, "bucket switch strong --from torc:///moved --yes");
    assert_eq!(cluster[0].resp_in("strong").call("DBSIZE"), Reply::Integer(2));
}

#[test]
#[ignore = "no test: writes the fixture of following"]
fn store_following() {
    let mut cluster = one_node();
    cluster.start_all();
    run(&cluster, "bucket create converted --conflict lww");
    run(&cluster, "bucket create closed --mode consistent");
    for bucket in ["strong", "converted", "closed"] {
        cluster[0].resp_in(bucket).insist(&[b"SET", b"key", b"1"]);
    }
    run(&cluster, "bucket convert converted --mode consistent --yes");
    run(&cluster, "bucket set closed --read-only yes");
    run(&cluster, "bucket switch moved --from torc:///strong --yes");
    cluster.stop_all();
    pack(cluster.dir.path(), env!("CARGO_PKG_VERSION"), "following", &["n1"]);
}
