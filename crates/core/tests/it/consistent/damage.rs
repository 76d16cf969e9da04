//! Damage at all members of a group at once.

use std::ops::Range;

use torc_core::model::key::RecordKey;
use torc_core::protocol::effect::Input;
use torc_redis::Reply;

use super::N1;
use super::rescues::restart;
use crate::cluster::Cluster;

const VALUE_BYTES: usize = 500;

/// Nodes with the keys `a` and `0k` to `59k`, and the names of the latter.
pub(super) fn written(nodes: usize) -> (Cluster, Vec<RecordKey>) {
    let mut cluster = Cluster::with_partitions(nodes, 4);
    let pairs: String = (0..60)
        .map(|key| format!(" {key}k {}", "v".repeat(VALUE_BYTES)))
        .collect();
    cluster.call(N1, &format!("MSET a 1{pairs}")).expect("written");
    cluster.run_for_ms(1_000);
    let names = cluster.disks[&N1]
        .records
        .keys()
        .filter(|key| key.as_bytes().ends_with(b"k"));
    let names = Vec::from_iter(names.cloned());
    (cluster, names)
}

/// A member that lacked all records between its damaged ones would give none of them, and all would wait for ever.
#[test]
fn members_with_damage_in_interleaved_places_repair_one_another_and_fetch_nothing_else() {
    for has_blocks in [false, true] {
        let (mut cluster, names) = written(3);
        for (at, disk) in cluster.disks.values_mut().enumerate() {
            for names in [&names[3 * at..][..2], &names[50 + 3 * at..][..2]] {
                match has_blocks {
                    true => disk.damage_block(names),
                    false => disk.damaged.extend(names.iter().cloned()),
                }
            }
        }
        cluster.scrub_all();
        assert_eq!(cluster.call(N1, "INCR a"), Ok(Reply::Integer(2)));
        for (node, disk) in &cluster.disks {
            assert!(
                names
                    .iter()
                    .all(|name| disk.records.contains_key(name) && !disk.is_damaged(name))
            );
            assert_eq!(cluster.nodes[node].stats().copied_bytes as usize / VALUE_BYTES, 4);
            assert_eq!(cluster.nodes[node].damaged_records(), 0);
        }
        assert_eq!(cluster.losses(), (0, 0));
    }
}

#[test]
fn a_record_without_a_good_copy_is_counted_fails_alone_and_can_be_dropped() {
    for nodes in [1, 3] {
        let (mut cluster, _) = written(nodes);
        cluster
            .names
            .clone()
            .into_iter()
            .for_each(|node| cluster.damage_a(node));
        cluster.scrub_all();
        assert_eq!(cluster.losses(), (nodes as u64, nodes));
        assert!(matches!(cluster.call(N1, "GET a"), Ok(Reply::Error(_))));
        assert_eq!(cluster.call(N1, "INCR b"), Ok(Reply::Integer(1)));
        for node in cluster.names.clone() {
            cluster.step(node, Input::DropLost);
            cluster.run_for_ms(2_000);
        }
        assert_eq!(cluster.losses(), (nodes as u64, 0));
        assert_eq!(cluster.call(N1, "INCR a"), Ok(Reply::Integer(1)));
    }
}

#[test]
fn a_record_is_not_lost_and_stops_no_other_while_the_member_with_the_good_copy_is_away() {
    let (mut cluster, [leader, other, away]) = Cluster::counting();
    cluster.cut(away);
    cluster.damage_a(leader);
    cluster.damage_a(other);
    cluster.scrub_all();
    assert_eq!(cluster.call(leader, "INCR b"), Ok(Reply::Integer(1)));
    assert!(matches!(cluster.call(leader, "GET a"), Ok(Reply::Error(_))));
    cluster.bring_back(away);
    cluster.run_until(|cluster| cluster.disks.values().all(|disk| disk.damaged.is_empty()));
    assert_eq!(
        (cluster.call(leader, "INCR a"), cluster.losses()),
        (Ok(Reply::Integer(2)), (0, 0))
    );
}

#[test]
fn a_lost_record_keeps_no_member_that_is_behind_from_getting_the_others() {
    let (mut cluster, [good, behind]) = Cluster::with_one_good_replica();
    cluster.damage_a(good);
    cluster.bring_back(behind);
    cluster.run_until(|cluster| cluster.disks[&behind].records.len() > 1_500 && cluster.copy(behind).is_caught_up);
    assert_eq!(cluster.call(behind, "GET b"), Ok(Reply::bulk("4")));
    assert_eq!(cluster.losses(), (2, 2), "both members report the record");
    assert_eq!(cluster.disks[&behind].damaged, cluster.disks[&good].damaged);
}

/// Nobody knows which keys the block held, so going on would show them as absent.
#[test]
fn a_block_that_all_members_have_lost_is_reported_and_stops_the_group_until_its_rescue() {
    let (mut cluster, names) = written(3);
    cluster
        .disks
        .values_mut()
        .for_each(|disk| disk.damage_block(&names[5..7]));
    cluster.scrub_all();
    assert_eq!(cluster.losses(), (3, 3));
    assert!(cluster.call(N1, "GET a").is_err());
    cluster.rescue(N1);
    assert_eq!(cluster.call(N1, "INCR b"), Ok(Reply::Integer(1)));
}

/// Damages blocks at each member, given by the positions of their records among `names`.
fn damage_blocks(cluster: &mut Cluster, names: &[RecordKey], blocks: [&[Range<usize>]; 3]) {
    for (disk, blocks) in cluster.disks.values_mut().zip(blocks) {
        for block in blocks {
            disk.damage_block(&names[block.clone()]);
        }
    }
}

fn assert_all_members_lack_only(lost: &[usize], cluster: &Cluster, names: &[RecordKey]) {
    for (node, disk) in &cluster.disks {
        let lacking = (0..names.len()).filter(|at| !disk.records.contains_key(&names[*at]));
        assert_eq!(Vec::from_iter(lacking), lost, "at {node:?}");
    }
}

/// A rescue replaces the other members' records by those of one. So that one must first have all that they can read.
#[test]
fn members_whose_bad_blocks_overlap_fetch_all_other_records_and_a_rescue_keeps_those() {
    let (mut cluster, names) = written(3);
    let blocks: [&[_]; 3] = [
        &[5..10, 20..23, 40..41, 50..52],
        &[3..8, 30..32, 40..41, 53..55],
        &[6..9, 33..35, 39..42, 56..58],
    ];
    damage_blocks(&mut cluster, &names, blocks);
    cluster.scrub_all();
    assert_all_members_lack_only(&[6, 7, 40], &cluster, &names);
    assert_eq!(cluster.losses(), (6, 6));
    cluster.rescue(N1);
    cluster.run_for_ms(5_000);
    assert_all_members_lack_only(&[6, 7, 40], &cluster, &names);
    assert_eq!(cluster.call(N1, "INCR a"), Ok(Reply::Integer(2)));
}

#[test]
fn a_skipped_range_is_fetched_when_its_only_good_copy_returns_after_a_restart() {
    let (mut cluster, names) = written(3);
    let [a, b, away] = <[_; 3]>::try_from(cluster.names.clone()).expect("three nodes");
    cluster.cut(away);
    damage_blocks(&mut cluster, &names, [&[5..8, 20..23], &[5..8, 30..33], &[]]);
    cluster.scrub_all();
    for node in [a, b] {
        assert_eq!(
            cluster.disks[&node].records.len() + 3,
            cluster.disks[&away].records.len()
        );
        restart(&mut cluster, node);
    }
    for node in [a, b, away] {
        cluster.bring_back(node);
    }
    cluster.run_for_ms(5_000);
    assert_all_members_lack_only(&[], &cluster, &names);
    assert_eq!(cluster.losses(), (0, 0));
}

/// The range around a member's bad blocks overlaps those of the others, although the blocks do not.
#[test]
fn members_that_all_restart_before_their_repair_still_repair_one_another() {
    let (mut cluster, names) = written(3);
    for node in cluster.names.clone() {
        cluster.cut(node);
    }
    damage_blocks(
        &mut cluster,
        &names,
        [&[0..2, 50..52], &[3..5, 53..55], &[6..8, 56..58]],
    );
    cluster.scrub_all();
    assert!(cluster.disks.values().all(|disk| disk.corrupt.is_empty()));
    for node in cluster.names.clone() {
        restart(&mut cluster, node);
    }
    for node in cluster.names.clone() {
        cluster.bring_back(node);
    }
    cluster.run_for_ms(10_000);
    assert_all_members_lack_only(&[], &cluster, &names);
    assert_eq!(cluster.losses(), (0, 0));
    assert_eq!(cluster.call(N1, "INCR a"), Ok(Reply::Integer(2)));
}

#[test]
fn the_only_copy_of_a_root_record_is_not_dropped() {
    let (mut cluster, _) = written(1);
    let disk = cluster.disks.get_mut(&N1).expect("a disk");
    disk.damage_block(&Vec::from_iter(disk.records.keys().cloned()));
    cluster.damage_a(N1);
    cluster.scrub_all();
    cluster.step(N1, Input::DropLost);
    cluster.scrub_all();
    assert!(cluster.losses().1 > 0 && !cluster.disks[&N1].corrupt.is_empty());
    cluster.run_until(|cluster| cluster.copy(N1).is_caught_up);
}
