//! The finding about machines.

use torc_frontends::findings::table;

use super::{come, restart_with, small};
use crate::harness::Cluster;

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn replicas_on_one_machine_are_found_until_a_node_names_another() {
    let mut cluster = Cluster::start(&small(3));
    restart_with(&mut cluster[2], &[("machine", "\"n2\"")]);
    let seen = come(&cluster[0], &[&table::REPLICAS_SHARE_MACHINE]);
    assert!(seen.cause(0).ends_with("share a machine: n2"), "{}", seen.cause(0));
    restart_with(&mut cluster[2], &[("machine", "\"other\"")]);
    seen.go(&cluster[0]);
}
