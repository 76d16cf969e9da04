//! A repair that may undo a record's last acknowledged write says so, with the record's key.

use std::collections::BTreeSet;

use torc_core::base::id::NodeId;
use torc_core::model::key::RecordKey;
use torc_core::model::storage::{BootState, ReplicaState};
use torc_core::protocol::effect::Notice;
use torc_core::protocol::work::Work;

use super::R_ALL;
use crate::cluster::{Cluster, DEFAULT, RUN, get};
use crate::incomplete_sources::{damage, disk, doubters, filled};
use crate::moves::goal;

/// What meets the damage.
#[derive(Clone, Copy, Debug)]
enum Finder {
    Read,
    Scrub,
    AntiEntropy,
}

const FINDERS: [Finder; 3] = [Finder::Read, Finder::Scrub, Finder::AntiEntropy];

fn restart(cluster: &mut Cluster, node: NodeId, state: ReplicaState) {
    cluster.cut(node);
    let places = cluster.all_complete(node).into_iter();
    let boot = BootState {
        incarnation: 2,
        lineage: vec![99 + u64::from(node.0), 7],
        replica_states: places.map(|(place, _)| (place, state)).collect(),
        ..BootState::default()
    };
    cluster.restart(node, boot);
    cluster.repair();
}

fn repair(cluster: &mut Cluster, finder: Finder, replicas: [NodeId; 3]) {
    match finder {
        Finder::Read => _ = cluster.ask(NodeId(1), get(DEFAULT, "0", R_ALL)),
        Finder::Scrub => cluster.control(replicas[0], Work::Scrub, RUN),
        Finder::AntiEntropy => {
            // A restart makes a node build its trees from its disk, where they differ from those of the others.
            restart(cluster, replicas[0], ReplicaState::Complete);
            cluster.loses_comparisons = false;
            cluster.control(replicas[0], Work::AntiEntropy, RUN);
        }
    }
    cluster.run_until(|cluster| cluster.disks.values().all(|disk| disk.damaged.is_empty()));
}

fn doubted(cluster: &Cluster) -> BTreeSet<RecordKey> {
    let keys = cluster.notices.iter().filter_map(|(_, notice)| match notice {
        Notice::DoubtfulRepair { key } => Some(key.clone()),
        _ => None,
    });
    keys.collect()
}

/// With w = 2, the first two replicas have acknowledged a write of the key 0 that the third lacks.
fn with_stale_replica() -> (Cluster, [NodeId; 3]) {
    let (mut cluster, replicas) = filled(2, 1);
    let old = disk(&mut cluster, replicas[2]).records.clone();
    let context = cluster.get(replicas[0], DEFAULT, "0").context;
    cluster.put(replicas[0], DEFAULT, "0", "new", context);
    disk(&mut cluster, replicas[2]).records = old;
    (cluster, replicas)
}

fn assert_undone_and_reported(cluster: &mut Cluster, node: NodeId) {
    assert_eq!(cluster.get(node, DEFAULT, "0").siblings[0].value.data, "v");
    assert_eq!(doubted(cluster), [cluster.name(DEFAULT, "0")].into());
}

#[test]
fn a_record_that_is_damaged_at_w_replicas_is_repaired_and_reported() {
    for finder in FINDERS {
        let (mut cluster, [a, b, stale]) = with_stale_replica();
        damage(&mut cluster, a, "0");
        damage(&mut cluster, b, "0");
        repair(&mut cluster, finder, [a, b, stale]);
        assert_undone_and_reported(&mut cluster, a);
    }
}

#[test]
fn a_new_key_whose_only_copy_is_damaged_is_reported() {
    for finder in FINDERS {
        let (mut cluster, [only, b, c]) = filled(1, 1);
        disk(&mut cluster, b).records.clear();
        disk(&mut cluster, c).records.clear();
        damage(&mut cluster, only, "0");
        repair(&mut cluster, finder, [only, b, c]);
        assert!(cluster.get(only, DEFAULT, "0").siblings.is_empty());
        assert_eq!(doubted(&cluster), [cluster.name(DEFAULT, "0")].into(), "{finder:?}");
    }
}

#[test]
fn a_record_that_is_damaged_at_fewer_than_w_replicas_raises_no_doubt() {
    for finder in FINDERS {
        let (mut cluster, replicas) = with_stale_replica();
        damage(&mut cluster, replicas[0], "0");
        repair(&mut cluster, finder, replicas);
        assert_eq!(cluster.get(replicas[0], DEFAULT, "0").siblings[0].value.data, "new");
        assert_eq!(
            (doubted(&cluster), doubters(&cluster)),
            ([].into(), vec![]),
            "{finder:?}"
        );
    }
}

#[test]
fn a_rebuild_reports_a_damaged_record_that_it_replaces_only_if_too_few_sources_are_complete() {
    for damaged in [1, 2] {
        let (mut cluster, replicas) = with_stale_replica();
        let node = replicas[0];
        for &replica in &replicas[..damaged] {
            damage(&mut cluster, replica, "0");
        }
        restart(&mut cluster, node, ReplicaState::Rebuilding);
        // The rebuild reads its sources twice, with a pause in between.
        cluster.run_for_ms(20_000);
        if damaged == 1 {
            assert_eq!(cluster.get(node, DEFAULT, "0").siblings[0].value.data, "new");
            assert_eq!(doubted(&cluster), [].into());
        } else {
            assert_undone_and_reported(&mut cluster, node);
        }
    }
}

#[test]
fn replicas_that_take_the_record_of_one_that_leaves_for_their_damaged_ones_report_it() {
    let (mut cluster, [a, b, _]) = with_stale_replica();
    damage(&mut cluster, a, "0");
    damage(&mut cluster, b, "0");
    cluster.decide(goal(&[a, b]));
    cluster.come_to_rest();
    assert_undone_and_reported(&mut cluster, a);
}
