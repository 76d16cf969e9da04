//! Full disks still take deletes and repairs.

use torc_core::model::command::{Options, PutContext};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::model::quorum::QuorumSize;
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Input;

use crate::basics::values;
use crate::cluster::{Cluster, DEFAULT, delete, get, put};

fn fill(cluster: &mut Cluster) {
    for node in cluster.names.clone() {
        let full = StoreHealth {
            space: DiskSpace::Scarce,
            ..StoreHealth::default()
        };
        cluster.step(node, Input::StoreHealth(full));
    }
}

/// The other replicas must judge by what was asked for, not by the resulting record. Otherwise a tombstone beside a
/// value would be refused, and exist only at the replica that stamped it.
#[test]
fn a_delete_that_leaves_a_value_passes_on_full_disks() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    let first = cluster.put(a, DEFAULT, "k", "first", None);
    cluster.put(b, DEFAULT, "k", "second", None);
    fill(&mut cluster);
    for context in [PutContext::Blind, PutContext::Seen(first)] {
        let outcome = cluster.ask(c, delete(DEFAULT, "k", context));
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    }
    assert_eq!(values(&cluster.get(a, DEFAULT, "k")), ["second"]);
    assert_eq!(cluster.disks[&a].records, cluster.disks[&b].records);
    assert_eq!(cluster.disks[&a].records, cluster.disks[&c].records);
    let outcome = cluster.ask(c, put(DEFAULT, "k", "third", None, Options::default()));
    assert!(matches!(outcome, Outcome::Failed(failure) if failure.cause == Cause::DiskFull));
}

/// A strict read that finds that replicas differ repairs them before it answers, which must not be refused.
#[test]
fn a_strict_read_writes_back_on_full_disks() {
    let mut cluster = Cluster::new(3);
    let [a, b, c] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.cut(c);
    cluster.put(a, DEFAULT, "k", "v", None);
    fill(&mut cluster);
    cluster.repair();
    let strict = Options {
        read: Some(QuorumSize::One),
        strict: true,
        ..Options::default()
    };
    let Outcome::Found(found) = cluster.ask(b, get(DEFAULT, "k", strict)) else {
        panic!("what differs is written back")
    };
    assert_eq!(values(&found), ["v"]);
    assert_eq!(cluster.disks[&a].records, cluster.disks[&c].records);
}
