//! Damage at several replicas at once: what has a good copy is repaired, and what has none is reported as lost.

use torc_core::base::id::NodeId;
use torc_core::model::command::Options;
use torc_core::model::key::RecordKey;
use torc_core::model::outcome::Outcome;
use torc_core::model::storage::{BootState, ReplicaState, StoredHole};
use torc_core::protocol::effect::{Input, Notice};
use torc_core::protocol::work::Work;

use super::{R_ALL, corrupt_everything, damage};
use crate::cluster::{Cluster, DEFAULT, REDIS, RUN, get};
use crate::incomplete_sources::disk;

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
    let mut cluster = Cluster::with_partitions(3, 4);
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
        let node = cluster.names[0];
        let name = cluster.name(REDIS, "key-7");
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

/// The hole of the first replica spans two blocks, and so overlaps the others' holes, of which only one part is shared.
#[test]
fn only_the_keys_that_all_replicas_lack_give_errors_until_their_loss_is_accepted() {
    let (mut cluster, names) = written();
    let blocks = [&[0..2, 8..9, 20..22][..], &[4..6, 6..9], &[7..10, 10..12]];
    for (disk, blocks) in cluster.disks.values_mut().zip(blocks) {
        for block in blocks {
            disk.damage_block(&names[block.clone()]);
        }
    }
    let node = cluster.names[0];
    cluster.scrub_all();
    let failing = |cluster: &mut Cluster| {
        let fails = |at: &usize| {
            let key = String::from_utf8(names[*at].partition_key().into_owned()).expect("text");
            matches!(cluster.ask(node, get(REDIS, &key, R_ALL)), Outcome::Failed(_))
        };
        Vec::from_iter((0..30).filter(fails))
    };
    assert_eq!(failing(&mut cluster), [8]);
    for node in cluster.names.clone() {
        cluster.step(node, Input::DropLost);
    }
    assert_eq!((failing(&mut cluster), cluster.losses().1), (Vec::new(), 0));
}

/// A node that is cut off gives up a block with these records. Returns what its disk would tell the next start.
fn discard_block(cluster: &mut Cluster, node: NodeId, names: &[RecordKey]) -> BootState {
    cluster.cut(node);
    disk(cluster, node).damage_block(names);
    cluster.control(node, Work::Scrub, RUN);
    cluster.run_until(|cluster| cluster.disks[&node].corrupt.is_empty());
    let holes = cluster.disks[&node].holes.clone();
    let mut replica_states = cluster.all_complete(node);
    for (_, state) in replica_states.iter_mut().filter(|(place, _)| holes.contains_key(place)) {
        *state = ReplicaState::Rebuilding;
    }
    BootState {
        incarnation: 2,
        lineage: vec![99 + u64::from(node.0), 7],
        replica_states,
        holes: holes.into_iter().collect(),
        ..BootState::default()
    }
}

#[test]
fn blocks_that_all_replicas_give_up_before_a_restart_are_a_loss_only_if_they_overlap() {
    for (step, gone) in [(1, 3), (6, 0)] {
        let (mut cluster, names) = written();
        for (at, node) in cluster.names.clone().into_iter().enumerate() {
            let boot = discard_block(&mut cluster, node, &names[at * step..][..5]);
            cluster.restart(node, boot);
        }
        cluster.repair();
        cluster.run_until(|cluster| cluster.nodes.values().all(|node| node.rebuilding().is_empty()));
        for disk in cluster.disks.values() {
            assert_eq!((disk.records.len(), disk.holes.len()), (names.len() - gone, 0));
        }
        let (counted, reported) = cluster.losses();
        assert_eq!((counted > 0, reported > 0), (gone > 0, gone > 0));
        let doubt = Notice::SourcesIncomplete { bucket: REDIS };
        assert_eq!(cluster.notices.iter().any(|(_, notice)| *notice == doubt), gone > 0);
    }
}

/// Release 0.4.0 leaves a stored hole as it is when it finds that the replica lacks more.
#[test]
fn a_stored_hole_is_trusted_only_if_no_other_boot_has_come_between() {
    for (incarnation, is_trusted) in [(2, true), (3, false)] {
        let (mut cluster, names) = written();
        let node = cluster.names[0];
        cluster.loses_comparisons = true;
        let mut boot = discard_block(&mut cluster, node, &names[..5]);
        boot.incarnation = incarnation;
        disk(&mut cluster, node).records.remove(&names[6]);
        cluster.restart(node, boot);
        cluster.run_for_ms(100);
        let is_stored_again = cluster.disks[&node].holes.values().any(|hole| hole.boot == incarnation);
        assert_eq!(is_stored_again, is_trusted);
        cluster.repair();
        cluster.run_until(|cluster| cluster.nodes[&node].rebuilding().is_empty());
        assert_eq!(cluster.disks[&node].records.contains_key(&names[6]), !is_trusted);
    }
}

#[test]
fn a_disk_that_has_gone_back_in_time_lacks_more_than_its_stored_hole() {
    let (mut cluster, names) = written();
    let [node, other, third] = <[_; 3]>::try_from(cluster.names.clone()).expect("three");
    cluster.loses_comparisons = true;
    let mut boot = discard_block(&mut cluster, node, &names[..5]);
    boot.incarnation = 1;
    boot.lineage = vec![7];
    boot.holes.iter_mut().for_each(|(_, hole)| hole.boot = 0);
    disk(&mut cluster, node).records.remove(&names[6]);
    for source in [other, third] {
        disk(&mut cluster, source).unreadable.insert(names[0].clone());
    }
    cluster.restart(node, boot);
    cluster.repair();
    cluster.run_for_ms(3_000);
    // A first boot stores the mark of a wipe in its place.
    let mut holes = cluster.disks[&node].holes.values();
    assert!(
        holes.all(|hole| hole.boot == StoredHole::WIPED),
        "another start would trust it"
    );
    cluster.disks.values_mut().for_each(|disk| disk.unreadable.clear());
    cluster.run_until(|cluster| cluster.nodes[&node].rebuilding().is_empty());
    assert!(cluster.disks_agree());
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

fn remember_at_most(cluster: &mut Cluster, count: usize) {
    cluster.nodes.values_mut().for_each(|node| node.set_damaged_max(count));
}

fn is_repaired(cluster: &Cluster) -> bool {
    cluster.disks.values().all(|disk| disk.damaged.is_empty())
}

#[test]
fn more_damaged_records_than_any_replica_remembers_are_all_repaired() {
    let (mut cluster, names) = written();
    remember_at_most(&mut cluster, 20);
    let before = cluster.disks[&cluster.names[0]].records.clone();
    for (at, disk) in cluster.disks.values_mut().enumerate() {
        disk.damaged.extend(names.iter().skip(at).step_by(3).cloned());
    }
    cluster.scrub_all();
    cluster.run_until(is_repaired);
    assert!(cluster.disks.values().all(|disk| disk.records == before));
    assert_eq!(cluster.losses(), (0, 0));
}

#[test]
fn more_lost_records_than_any_replica_remembers_stay_a_finding_until_all_are_dropped() {
    let (mut cluster, names) = written();
    remember_at_most(&mut cluster, 10);
    let (lost, intact) = names.split_at(35);
    for disk in cluster.disks.values_mut() {
        disk.damaged.extend(lost.iter().cloned());
    }
    let first = cluster.names[0];
    disk(&mut cluster, first).damaged.extend(intact[..5].iter().cloned());
    let before = cluster.disks[&first].records.clone();
    cluster.scrub_all();
    for _ in 0..6 {
        for node in cluster.names.clone() {
            let has_lost = lost.iter().any(|name| cluster.disks[&node].damaged.contains(name));
            assert!(!has_lost || cluster.nodes[&node].losses() > 0);
            cluster.step(node, Input::DropLost);
        }
        cluster.run_for_ms(20_000);
    }
    assert!(is_repaired(&cluster));
    assert_eq!(cluster.losses().1, 0);
    for disk in cluster.disks.values() {
        assert!(intact.iter().all(|name| disk.records[name] == before[name]));
    }
    for name in lost {
        let report = Notice::LostRecord { key: name.clone() };
        assert!(cluster.notices.iter().any(|(_, notice)| *notice == report), "{name:?}");
    }
}

#[test]
fn more_lost_ranges_than_any_replica_remembers_are_all_counted() {
    let counted = [100, 1].map(|remembered| {
        let (mut cluster, names) = written();
        remember_at_most(&mut cluster, remembered);
        for disk in cluster.disks.values_mut() {
            disk.damage_block(&names[1..names.len() - 1]);
        }
        cluster.scrub_all();
        assert!(cluster.nodes.values().all(|node| node.rebuilding().is_empty()));
        assert!(cluster.disks.values().all(|disk| disk.records.len() == 2));
        let (counted, reported) = cluster.losses();
        assert!(counted >= 4 && reported > 0, "{counted} are counted of four partitions");
        counted
    });
    assert_eq!(counted[0], counted[1]);
}
