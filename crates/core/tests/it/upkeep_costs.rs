//! Ceilings for what a join and a repair by Merkle trees cost for each record. The messages include those of
//! gossip and the cluster group.

use torc_core::model::command::Options;

use crate::catching_up::without_hints;
use crate::cluster::{Cluster, REDIS, put};

const RECORDS: usize = 4_000;
const PARTITIONS: u32 = 4;

fn write_all(cluster: &mut Cluster) {
    let value = "v".repeat(100);
    let puts = (0..RECORDS).map(|number| put(REDIS, &format!("key:{number:012}"), &value, None, Options::default()));
    for pipeline in Vec::from_iter(puts).chunks(100) {
        cluster.turn(cluster.names[0], pipeline.to_vec());
        cluster.deliver();
    }
}

/// Runs `work`, which returns how many records it has copied, and checks its messages, their bytes and its commits.
#[track_caller]
fn assert_at_most(cluster: &mut Cluster, ceilings: [f64; 3], work: impl FnOnce(&mut Cluster) -> usize) {
    cluster.traffic = Some((0, 0));
    cluster.commits = 0;
    let records = work(cluster);
    assert!(records >= RECORDS / 2, "{records}");
    let (messages, bytes) = cluster.traffic.expect("it was counted");
    let costs = [messages, bytes, cluster.commits].map(|count| count as f64 / records as f64);
    let is_within = |(cost, ceiling): (&f64, f64)| (ceiling / 2.0..=ceiling).contains(cost);
    assert!(costs.iter().zip(ceilings).all(is_within), "{costs:?}");
}

#[test]
fn a_join_stays_below_its_ceilings() {
    let mut cluster = Cluster::with_partitions(3, PARTITIONS);
    write_all(&mut cluster);
    let new = cluster.join();
    assert_at_most(&mut cluster, [0.13, 210.0, 0.02], |cluster| {
        cluster.rebalance();
        cluster.disks[&new].records.len()
    });
}

#[test]
fn a_repair_by_merkle_trees_stays_below_its_ceilings() {
    let mut cluster = Cluster::with_partitions(3, PARTITIONS);
    let [coordinator, _, behind] = cluster.names[..] else {
        unreachable!("there are three")
    };
    without_hints(&mut cluster, &[coordinator]);
    cluster.cut(behind);
    write_all(&mut cluster);
    assert_at_most(&mut cluster, [0.12, 380.0, 0.01], |cluster| {
        cluster.bring_back(behind);
        cluster.run_until(|cluster| cluster.disks[&behind].records.len() == RECORDS);
        RECORDS
    });
    assert!(cluster.listings > 0);
}
