//! Backpressure: the groups of a node stay within their memory budget, whatever disks and members do.

use torc_core::base::id::{BucketId, NodeId, RequestId};
use torc_core::base::limits::PULL_BYTES_MAX;
use torc_core::consistent::Budget;
use torc_redis::Reply;

use super::{STRONG, call, call_in, reply};
use crate::cluster::Cluster;

const BYTES: u64 = 100_000;
const VALUE_BYTES: usize = 10_000;
/// The backlog, what is kept for others, the jobs that wait, and one of each beyond its limit.
const HELD_MAX: u64 = 3 * BYTES + 3 * VALUE_BYTES as u64;
/// What is reserved for a page of a snapshot transfer.
const PAGE: u64 = PULL_BYTES_MAX as u64;

impl Cluster {
    fn limit_groups(&mut self) {
        let budget = Budget::of(4 * BYTES);
        self.nodes.values_mut().for_each(|node| node.set_group_budget(budget));
    }

    /// Writes a value to one bucket after another, every 10 ms, while the stalled disks sync once a second.
    fn flood(&mut self, at: NodeId, buckets: &[BucketId], writes: usize, held_max: u64) -> Vec<RequestId> {
        let write = |(number, bucket): (usize, &BucketId)| {
            let set = format!("SET k{} {number:0VALUE_BYTES$}", number % 7);
            let request = self.begin(at, call_in(*bucket, &set));
            self.run_with_syncs_of(1_000, 10);
            for (id, node) in &self.nodes {
                let held = node.group_bytes();
                assert!(held <= held_max, "{id:?} holds {held} bytes after {number} writes");
            }
            request
        };
        buckets.iter().cycle().take(writes).enumerate().map(write).collect()
    }

    fn done_of(&mut self, requests: Vec<RequestId>) -> usize {
        let replies = requests.into_iter().map(|request| self.reply_to(request));
        replies
            .filter(|reply| matches!(reply, Ok(reply) if !matches!(reply, Reply::Error(_))))
            .count()
    }

    fn repair_disks(&mut self) {
        for node in std::mem::take(&mut self.stalled) {
            self.sync(node);
        }
    }

    fn until_all_equal(&mut self, a: NodeId, b: NodeId) {
        self.run_until(|cluster| {
            let is_caught_up = cluster.nodes[&a].groups().iter().all(|group| group.is_healthy_here());
            is_caught_up && cluster.disks[&a].records == cluster.disks[&b].records
        });
    }
}

/// A follower that accepts entries as fast as it can log them, but applies them more slowly, would grow without bound.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_follower_with_a_slow_disk_falls_behind_and_catches_up_afterwards() {
    let (mut cluster, [leader, slow, _]) = Cluster::counting();
    cluster.limit_groups();
    cluster.stalled.push(slow);
    let requests = cluster.flood(leader, &[STRONG], 400, HELD_MAX + PAGE);
    assert!(cluster.copy(slow).log_bytes <= BYTES + 2 * VALUE_BYTES as u64);
    assert_eq!(cluster.done_of(requests), 400);
    cluster.repair_disks();
    cluster.until_all_equal(slow, leader);
}

#[test]
fn a_single_node_with_a_slow_disk_runs_writes_as_it_stores_them() {
    let (mut cluster, [node]) = Cluster::counting();
    cluster.limit_groups();
    cluster.stalled.push(node);
    let requests = cluster.flood(node, &[STRONG], 100, HELD_MAX);
    cluster.repair_disks();
    assert_eq!(cluster.done_of(requests), 100);
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn many_groups_on_slow_disks_share_one_budget() {
    let (mut cluster, [node, _, _]) = Cluster::counting();
    let buckets = cluster.consistent_buckets(40);
    cluster.limit_groups();
    cluster.stalled = cluster.names.clone();
    let requests = cluster.flood(node, &buckets, 200, HELD_MAX + BYTES);
    cluster.repair_disks();
    cluster.done_of(requests);
    let requests = cluster.flood(node, &buckets, 200, HELD_MAX + PAGE);
    assert_eq!(cluster.done_of(requests), 200);
}

/// Guards against each group keeping its last entry, however large.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn many_groups_keep_no_more_than_the_budget_for_a_member_that_is_down() {
    let (mut cluster, [node, down, _]) = Cluster::counting();
    let buckets = cluster.consistent_buckets(60);
    cluster.limit_groups();
    cluster.cut(down);
    cluster.run_for_ms(2_000);
    cluster.flood(node, &buckets, 120, HELD_MAX);
}

/// Guards against all groups requesting a page at the same time.
#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn snapshot_transfers_of_many_groups_take_turns_with_their_pages() {
    let (mut cluster, [node, slow, _]) = Cluster::counting();
    let buckets = cluster.consistent_buckets(20);
    cluster.limit_groups();
    cluster.cut(slow);
    cluster.run_for_ms(2_000);
    cluster.flood(node, &buckets, 200, HELD_MAX);
    cluster.stalled.push(slow);
    cluster.bring_back(slow);
    cluster.flood(node, &buckets, 500, HELD_MAX + PAGE);
    assert!(
        cluster.nodes[&slow]
            .groups()
            .iter()
            .any(|group| !group.is_healthy_here())
    );
    cluster.repair_disks();
    cluster.until_all_equal(slow, node);
}

/// One follower is down. The other is stuck in a snapshot transfer, because its disk reads no page.
pub(super) fn writing_during_a_snapshot_transfer() -> (Cluster, [NodeId; 3]) {
    let (mut cluster, [leader, copying, down]) = Cluster::counting();
    cluster.limit_groups();
    cluster.cut(copying);
    cluster.flood(leader, &[STRONG], 30, HELD_MAX);
    cluster.cut(down);
    let disk = cluster.disks.get_mut(&copying).expect("a disk");
    disk.unreadable = disk.records.keys().cloned().collect();
    cluster.bring_back(copying);
    cluster.run_until(|cluster| !cluster.copy(copying).is_caught_up);
    let requests = cluster.flood(leader, &[STRONG], 200, HELD_MAX + PAGE);
    assert_eq!(cluster.done_of(requests), 200);
    assert_eq!(cluster.call(leader, "INCR a"), Ok(Reply::Integer(2)));
    assert!(!cluster.copy(copying).is_caught_up);
    for node in [leader, copying] {
        assert!(cluster.copy(node).log_bytes < 2 * BYTES, "{:?}", cluster.copy(node));
    }
    (cluster, [leader, copying, down])
}

/// If the log stayed in memory until the transfer was complete, writes would stop when it reached its limit.
#[test]
fn writes_go_on_while_one_follower_is_down_and_the_other_receives_a_snapshot() {
    let (mut cluster, [leader, copying, _]) = writing_during_a_snapshot_transfer();
    cluster.disks.get_mut(&copying).expect("a disk").unreadable.clear();
    cluster.until_equal(copying, leader);
}

/// Only the member that receives the snapshot has those writes then. It serves nobody, and sends them to the other from
/// its disk.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn writes_during_a_snapshot_transfer_outlast_the_loss_of_the_leader() {
    let (mut cluster, [leader, copying, down]) = writing_during_a_snapshot_transfer();
    cluster.run_for_ms(500);
    cluster.cut(leader);
    assert!(reply(cluster.ask(copying, call("GET a"))).is_err());
    cluster.bring_back(down);
    cluster.run_until(|cluster| cluster.copy(down).is_leading);
    cluster.run_for_ms(500);
    assert_eq!(cluster.nodes[&down].stats().copied_bytes, 0);
    assert_eq!(cluster.call(down, "INCR a"), Ok(Reply::Integer(3)));
    cluster.disks.get_mut(&copying).expect("a disk").unreadable.clear();
    cluster.until_equal(copying, down);
}

#[test]
fn a_member_that_has_missed_much_copies_only_what_has_changed() {
    let (mut cluster, [leader, behind, _]) = Cluster::counting();
    cluster.limit_groups();
    for number in 0..100 {
        (cluster.call(leader, &format!("SET old{number} {number:0VALUE_BYTES$}"))).expect("it is stored");
    }
    cluster.until_equal(behind, leader);
    cluster.cut(behind);
    cluster.flood(leader, &[STRONG], 30, HELD_MAX);
    cluster.bring_back(behind);
    cluster.until_equal(behind, leader);
    let copied = cluster.nodes[&behind].stats().copied_bytes as usize;
    assert!((7 * VALUE_BYTES..8 * VALUE_BYTES).contains(&copied), "{copied}");
}
