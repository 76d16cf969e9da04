//! Anti-entropy scenarios: a replica comes back after it has missed writes.

use torc_core::base::id::BucketId;
use torc_core::cluster::Command;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::protocol::work::{PaceChange, Work};

use crate::scenarios::fixture::{A, BUCKET, SOURCE, Set, TARGET};
use crate::world::disk::SyncMode;

const MISSED: usize = 1_000;

/// Three replicas, of which the last has crashed, missed writes, and started again. It builds no Merkle tree.
fn with_one_behind(seed: u64) -> Set {
    let mut set = Set::with_bucket(seed, 3, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    // It may read one page before its work is paused.
    for key in MISSED..3 * MISSED {
        set.world.request(0, set.to_put(key, 100, All));
    }
    set.pass_ms(1_000);
    set.kill(2);
    for key in 0..MISSED {
        set.world.request(0, set.to_put(key, 100, Quorum));
    }
    set.pass_ms(1_000);
    set.start(2);
    assert!((0..MISSED).all(|key| set.has(1, key) && !set.has(2, key)));
    set
}

/// What it missed does not wait for its trees, which take hours at a billion keys.
pub(crate) fn a_replica_returns_without_trees(seed: u64) {
    let mut set = with_one_behind(seed);
    set.world.pause_work(0, Work::AntiEntropy, false);
    set.pass_ms(20_000);
    assert!((0..MISSED).all(|key| set.has(2, key)), "it still lacks records");
}

/// The trees that they share with another bucket are exact again without a scan, which takes hours at a billion keys.
pub(crate) fn buckets_are_dropped_beside_writes(seed: u64) {
    const KEYS: usize = 600;
    let mut set = Set::with_bucket(seed, 3, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    let pause = |set: &mut Set, is_paused| {
        (0..3).for_each(|host| set.world.pause_work(host, Work::AntiEntropy, is_paused));
        set.pass_ms(30_000);
    };
    let mut dropped = Vec::new();
    for (name, conflict) in [("carts", Conflict::Siblings), ("drill", Conflict::Lww)] {
        let bucket = Bucket::available(BucketId(0), name, conflict);
        let command = set.cluster().to_create(bucket, Wanted::Copies(3));
        set.decide(|_| command);
        set.bucket = set.cluster().buckets().last().expect("it was made").0.id;
        dropped.push(set.bucket);
        (0..KEYS).for_each(|key| _ = set.world.request(0, set.to_put(key, 100, All)));
        set.pass_ms(1_000);
    }
    set.bucket = BucketId(1);
    pause(&mut set, false);
    pause(&mut set, true);
    for (at, bucket) in dropped.into_iter().enumerate() {
        (0..KEYS).for_each(|key| _ = set.world.request(at, set.to_put(key, 100 + at, All)));
        set.decide(|_| Command::Drop(bucket));
    }
    set.pass_ms(10_000);
    let seen = |set: &Set| {
        let node = set.world.hosts[0].node.as_ref().expect("it runs");
        (node.anti_entropy(), node.stats().entropy_records_counted)
    };
    let (progress, counted) = seen(&set);
    assert_eq!((progress.trees_counted, progress.trees), (1, 1), "it needs a scan");
    // This node builds its tree from its disk. Any leaf that differs from it would be counted again.
    set.kill(2);
    set.start(2);
    pause(&mut set, false);
    let (progress, counted_at_last) = seen(&set);
    assert_eq!((progress.dirty_ranges, counted_at_last), (0, counted));
}

/// Repairs are sent no faster than they become durable.
pub(crate) fn a_replica_returns_with_a_slow_disk(seed: u64) {
    let mut set = with_one_behind(seed);
    set.world.hosts[2].disk.mode = SyncMode::Slow(2_000_000);
    set.world.pause_work(0, Work::AntiEntropy, false);
    let sent = |set: &Set| {
        set.world.hosts[0]
            .node
            .as_ref()
            .expect("it runs")
            .stats()
            .entropy_keys_repaired
    };
    set.until(|set| sent(set) > 0);
    set.pass_ms(500);
    assert!(sent(&set) < MISSED as u64 / 4, "{} were sent unawaited", sent(&set));
    set.world.heal(2);
    set.until(|set| (0..MISSED).all(|key| set.has(2, key)));
}

/// A page with a value arrives after the value was deleted, and its tombstone collected.
pub(crate) fn a_page_outlasts_tombstone_gc(seed: u64) {
    const LATE_MS: u64 = 600_000;
    let mut set = Set::founded(seed, 2, 2);
    (0..2).for_each(|host| set.world.pause_work(host, Work::AntiEntropy, false));
    set.pass_ms(6_000);
    set.world.pause_work(1, Work::AntiEntropy, true);
    set.world.network.pages_late_us = LATE_MS * 1_000;
    set.put(1, "v", One, &[0]);
    set.pass_ms(12_000);
    assert!(!set.holds(0), "the pages are on their way");
    set.world.network.pages_late_us = 0;
    set.ask(1, set.to_write(None, All), &[]);
    let is_gone = |set: &Set| !set.holds(0) && !set.holds(1);
    for _ in 0..45 {
        (0..2).for_each(|host| set.world.gc(host));
        set.pass_ms(10_000);
    }
    assert!(is_gone(&set), "the tombstone is not collected");
    set.pass_ms(LATE_MS - 450_000);
    assert!(is_gone(&set), "the deleted value is back");
}

/// A page arrives after the node that asked for it has left the partition, and cleaned it up.
pub(crate) fn a_page_outlasts_a_move(seed: u64) {
    let mut set = Set::new(seed, &[A, SOURCE]);
    let run = PaceChange {
        run_now: true,
        ..PaceChange::default()
    };
    for host in [A, SOURCE] {
        set.world.control(host, Work::AntiEntropy, run);
    }
    set.pass_ms(20_000);
    set.put(A, "v", One, &[SOURCE]);
    set.world.network.pages_late_us = 4_500_000;
    set.world.control(SOURCE, Work::AntiEntropy, run);
    set.pass_ms(600);
    set.move_to(&[A, TARGET]);
    set.pass_ms(10_000);
    assert!(set.holds(TARGET) && !set.holds(SOURCE), "a former replica has a record");
}
