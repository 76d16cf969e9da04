//! Rate limits on background work hold for as long as they are set, and no longer.

use torc_core::base::id::NodeId;
use torc_core::model::command::PutContext;
use torc_core::protocol::work::{PaceChange, Work};

use crate::asked_runs::{ALL, keys_alike};
use crate::cluster::{Cluster, DEFAULT, PAUSE, delete, put};

fn at(bytes_per_second: u64) -> PaceChange {
    PaceChange {
        bytes_per_second: Some(bytes_per_second),
        ..PaceChange::default()
    }
}

/// The work is slowed down to nothing until it has done a little, and then let go.
fn assert_goes_on(cluster: &mut Cluster, node: NodeId, work: Work, is_done: impl Fn(&Cluster) -> bool) {
    cluster.run_for_ms(20_000);
    assert!(!is_done(cluster), "{work:?} goes at a byte a second");
    cluster.control(node, work, at(8 << 20));
    cluster.run_for_ms(60_000);
    assert!(is_done(cluster), "{work:?} still goes at a byte a second");
}

const KEYS: usize = 1_000;

fn with_keys(nodes: usize) -> Cluster {
    let mut cluster = Cluster::new(nodes);
    let node = cluster.names[0];
    for number in 0..KEYS {
        cluster.put(node, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster
}

/// The pause after the last part must not stay computed at the old rate, which makes it hours or weeks.
#[test]
fn a_scrub_that_was_slowed_down_goes_on_at_the_new_rate() {
    let mut cluster = with_keys(1);
    let node = cluster.names[0];
    let slowly = PaceChange { run_now: true, ..at(1) };
    cluster.control(node, Work::Scrub, slowly);
    assert_goes_on(&mut cluster, node, Work::Scrub, |cluster| {
        cluster.nodes[&node].stats().scrubs > 0
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_comparison_that_was_slowed_down_goes_on_at_the_new_rate() {
    let mut cluster = Cluster::new(3);
    let [first, _, behind] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    for node in cluster.names.clone() {
        cluster.control(node, Work::AntiEntropy, PAUSE);
    }
    cluster.cut(behind);
    for number in 0..KEYS {
        cluster.put(first, DEFAULT, &format!("k{number}"), "v", None);
    }
    cluster.repair();
    let slowly = PaceChange { run_now: true, ..at(1) };
    cluster.control(behind, Work::AntiEntropy, slowly);
    assert_goes_on(&mut cluster, behind, Work::AntiEntropy, |cluster| {
        cluster.disks[&behind].records.len() == KEYS
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_walk_that_was_slowed_down_goes_on_at_the_new_rate() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    for number in 0..KEYS {
        let key = format!("k{number}");
        let seen = cluster.put(node, DEFAULT, &key, "v", None);
        cluster.ask(node, delete(DEFAULT, &key, PutContext::Seen(seen)));
    }
    cluster.nodes.get_mut(&node).expect("one").set_gc_grace_ms(1_000);
    let slowly = PaceChange { run_now: true, ..at(1) };
    cluster.control(node, Work::TombstoneGc, slowly);
    assert_goes_on(&mut cluster, node, Work::TombstoneGc, |cluster| {
        cluster.disks[&node].records.is_empty()
    });
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn hints_that_were_slowed_down_go_on_at_the_new_rate() {
    let mut cluster = Cluster::new(5);
    let (replicas, others) = cluster.preference_list(DEFAULT, "k0");
    for node in cluster.names.clone() {
        cluster.control(node, Work::AntiEntropy, PAUSE);
        cluster.control(node, Work::Hints, at(1));
    }
    let keys = keys_alike(&cluster, 200);
    cluster.cut(replicas[2]);
    for key in &keys {
        cluster.ask(replicas[0], put(DEFAULT, key, "v", None, ALL));
    }
    cluster.repair();
    let pending = |cluster: &Cluster| cluster.nodes[&others[0]].hints().pending();
    assert!(pending(&cluster) > 100, "the first ones have gone");
    assert_goes_on(&mut cluster, others[0], Work::Hints, |cluster| pending(cluster) == 0);
}
