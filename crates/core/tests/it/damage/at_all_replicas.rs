//! Damage at several replicas at once: what has a good copy is repaired, and what has none is reported as lost.

use torc_core::model::command::Options;
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::protocol::effect::Input;
use torc_core::protocol::work::Work;

use super::{R_ALL, corrupt_everything, damage};
use crate::cluster::{Cluster, DEFAULT, REDIS, RUN, get};

impl Cluster {
    pub fn scrub_all(&mut self) {
        for node in self.names.clone() {
            self.control(node, Work::Scrub, RUN);
        }
        self.run_for_ms(20_000);
    }

    /// The losses that all nodes have counted, and those that they still report.
    pub fn losses(&self) -> (u64, usize) {
        let counted = self.nodes.values().map(|node| node.stats().lost_records).sum();
        (counted, self.nodes.values().map(|node| node.losses()).sum())
    }
}

/// Three nodes, and the names of their records.
fn written() -> (Cluster, Vec<RecordKey>) {
    let mut cluster = Cluster::upgraded(3, 4);
    let node = cluster.names[0];
    for number in 0..200 {
        cluster.put(node, REDIS, &format!("key-{number}"), "value", None);
    }
    cluster.run_for_ms(100);
    let names = Vec::from_iter(cluster.disks[&node].records.keys().cloned());
    (cluster, names)
}

#[test]
fn scrubs_repair_a_record_that_is_damaged_at_two_replicas() {
    let (mut cluster, _) = written();
    for at in 0..2 {
        let node = cluster.names[at];
        damage(&mut cluster, node, "key-7");
    }
    cluster.scrub_all();
    assert!(cluster.disks.values().all(|disk| disk.damaged.is_empty()) && cluster.disks_agree());
    assert_eq!(cluster.losses(), (0, 0));
}

#[test]
fn a_record_without_a_good_copy_is_counted_and_unknown_until_it_is_overwritten_or_dropped() {
    for (is_overwritten, damaged) in [(true, 3), (false, 3), (true, 2), (false, 2)] {
        let (mut cluster, _) = written();
        let (node, name) = (cluster.names[0], cluster.name(REDIS, "key-7"));
        for (at, disk) in cluster.disks.values_mut().enumerate() {
            if at < damaged {
                disk.damaged.insert(name.clone());
            } else {
                disk.records.remove(&name);
            }
        }
        cluster.scrub_all();
        assert_eq!(cluster.losses(), (damaged as u64, damaged));
        let unknown = cluster.ask(node, get(REDIS, "key-7", Options::default()));
        assert!(matches!(unknown, Outcome::Failed(_)), "{unknown:?}");
        if is_overwritten {
            cluster.put(node, REDIS, "key-7", "new", None);
        } else {
            cluster.step(node, Input::DropLost);
        }
        cluster.run_for_ms(10_000);
        assert_eq!(cluster.losses(), (damaged as u64, 0));
        let found = cluster.ask(node, get(REDIS, "key-7", R_ALL));
        let values = usize::from(is_overwritten);
        assert!(
            matches!(&found, Outcome::Found(found) if found.siblings.len() == values),
            "{found:?}"
        );
    }
}

#[test]
fn damaged_blocks_of_one_partition_at_all_replicas_are_a_loss_only_if_they_overlap() {
    for (step, gone) in [(6, 0), (1, 3)] {
        let (mut cluster, names) = written();
        for (at, disk) in cluster.disks.values_mut().enumerate() {
            disk.damage_block(&names[at * step..][..5]);
        }
        cluster.scrub_all();
        assert!(cluster.nodes.values().all(|node| node.rebuilding().is_empty()));
        assert!(
            cluster
                .disks
                .values()
                .all(|disk| disk.records.len() == names.len() - gone)
        );
        let (counted, reported) = cluster.losses();
        assert_eq!((counted > 0, reported > 0), (gone > 0, gone > 0));
    }
}

#[test]
fn a_damaged_block_without_another_replica_is_reported_and_goes_only_on_an_order() {
    let mut cluster = Cluster::new(1);
    let node = cluster.names[0];
    cluster.put(node, DEFAULT, "k", "v", None);
    corrupt_everything(&mut cluster, node);
    cluster.scrub_all();
    assert_eq!((cluster.losses(), cluster.disks[&node].corrupt.len()), ((1, 1), 1));
    cluster.step(node, Input::DropLost);
    cluster.scrub_all();
    assert_eq!((cluster.losses(), cluster.disks[&node].corrupt.len()), ((1, 0), 0));
    assert!(cluster.get(node, DEFAULT, "k").siblings.is_empty());
}
