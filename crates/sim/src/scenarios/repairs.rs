//! Anti-entropy scenarios: a replica comes back after it has missed writes.

use torc_core::base::id::BucketId;
use torc_core::cluster::Command;
use torc_core::cluster::ring::Wanted;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::quorum::QuorumSize::{All, One, Quorum};
use torc_core::protocol::work::{PaceChange, Work};

use crate::scenarios::fixture::{A, BUCKET, Fixture, SOURCE, TARGET};
use crate::world::disk::SyncMode;

const MISSED: usize = 1_000;

/// Three replicas, of which the last has crashed, missed writes, and started again. It builds no Merkle tree.
fn with_one_behind(seed: u64) -> Fixture {
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    // The restarted node may read one page before its work is paused.
    for key in MISSED..3 * MISSED {
        fixture.world.request(0, fixture.to_put(key, 100, All));
    }
    fixture.pass_ms(1_000);
    fixture.kill(2);
    for key in 0..MISSED {
        fixture.world.request(0, fixture.to_put(key, 100, Quorum));
    }
    fixture.pass_ms(1_000);
    fixture.start(2);
    assert!((0..MISSED).all(|key| fixture.has(1, key) && !fixture.has(2, key)));
    fixture
}

/// The writes that the replica has missed are repaired before its Merkle trees are built, which takes hours at a
/// billion keys.
pub(crate) fn a_replica_returns_without_trees(seed: u64) {
    let mut fixture = with_one_behind(seed);
    fixture.world.pause_work(0, Work::AntiEntropy, false);
    fixture.pass_ms(20_000);
    assert!((0..MISSED).all(|key| fixture.has(2, key)), "it still lacks records");
}

/// The Merkle trees that dropped buckets have shared with another are exact again without a scan, which takes hours at
/// a billion keys.
pub(crate) fn buckets_are_dropped_beside_writes(seed: u64) {
    const KEYS: usize = 600;
    let mut fixture = Fixture::with_bucket(seed, 3, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    let pause = |fixture: &mut Fixture, is_paused| {
        (0..3).for_each(|host| fixture.world.pause_work(host, Work::AntiEntropy, is_paused));
        fixture.pass_ms(30_000);
    };
    let mut dropped = Vec::new();
    for (name, conflict) in [("carts", Conflict::Siblings), ("drill", Conflict::Lww)] {
        let bucket = Bucket::available(BucketId(0), name, conflict);
        let command = fixture.cluster().to_create(bucket, Wanted::Copies(3));
        fixture.decide(|_| command);
        fixture.bucket = fixture.cluster().buckets().last().expect("it was made").0.id;
        dropped.push(fixture.bucket);
        (0..KEYS).for_each(|key| _ = fixture.world.request(0, fixture.to_put(key, 100, All)));
        fixture.pass_ms(1_000);
    }
    fixture.bucket = BucketId(1);
    pause(&mut fixture, false);
    pause(&mut fixture, true);
    for (at, bucket) in dropped.into_iter().enumerate() {
        (0..KEYS).for_each(|key| _ = fixture.world.request(at, fixture.to_put(key, 100 + at, All)));
        fixture.decide(|_| Command::Drop(bucket));
    }
    fixture.pass_ms(10_000);
    let seen = |fixture: &Fixture| {
        let node = fixture.world.hosts[0].node.as_ref().expect("it runs");
        (node.anti_entropy(), node.stats().entropy_records_counted)
    };
    let (progress, counted) = seen(&fixture);
    assert_eq!((progress.trees_counted, progress.trees), (1, 1), "it needs a scan");
    // This node builds its tree from its disk. Any leaf that differs from it would be counted again.
    fixture.kill(2);
    fixture.start(2);
    pause(&mut fixture, false);
    let (progress, counted_at_last) = seen(&fixture);
    assert_eq!((progress.dirty_ranges, counted_at_last), (0, counted));
}

/// Repairs are sent no faster than they become durable.
pub(crate) fn a_replica_returns_with_a_slow_disk(seed: u64) {
    let mut fixture = with_one_behind(seed);
    fixture.world.hosts[2].disk.mode = SyncMode::Slow(2_000_000);
    fixture.world.pause_work(0, Work::AntiEntropy, false);
    let sent = |fixture: &Fixture| {
        fixture.world.hosts[0]
            .node
            .as_ref()
            .expect("it runs")
            .stats()
            .entropy_keys_repaired
    };
    fixture.until(|fixture| sent(fixture) > 0);
    fixture.pass_ms(500);
    assert!(
        sent(&fixture) < MISSED as u64 / 4,
        "{} were sent unawaited",
        sent(&fixture)
    );
    fixture.world.heal(2);
    fixture.until(|fixture| (0..MISSED).all(|key| fixture.has(2, key)));
}

/// A page with a value arrives after the value was deleted, and its tombstone collected. The value must not come back.
pub(crate) fn a_page_outlasts_tombstone_gc(seed: u64) {
    const LATE_MS: u64 = 600_000;
    let mut fixture = Fixture::founded(seed, 2, 2);
    (0..2).for_each(|host| fixture.world.pause_work(host, Work::AntiEntropy, false));
    fixture.pass_ms(6_000);
    fixture.world.pause_work(1, Work::AntiEntropy, true);
    fixture.world.network.pages_late_us = LATE_MS * 1_000;
    fixture.put(1, "v", One, &[0]);
    fixture.pass_ms(12_000);
    assert!(!fixture.holds(0), "the pages are on their way");
    fixture.world.network.pages_late_us = 0;
    fixture.ask(1, fixture.to_write(None, All), &[]);
    let is_gone = |fixture: &Fixture| !fixture.holds(0) && !fixture.holds(1);
    for _ in 0..45 {
        (0..2).for_each(|host| fixture.world.gc(host));
        fixture.pass_ms(10_000);
    }
    assert!(is_gone(&fixture), "the tombstone is not collected");
    fixture.pass_ms(LATE_MS - 450_000);
    assert!(is_gone(&fixture), "the deleted value is back");
}

/// A page arrives after the node that asked for it has left the partition, and cleaned it up. That node must not store
/// the page's record.
pub(crate) fn a_page_outlasts_a_move(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, SOURCE]);
    let run = PaceChange {
        run_now: true,
        ..PaceChange::default()
    };
    for host in [A, SOURCE] {
        fixture.world.control(host, Work::AntiEntropy, run);
    }
    fixture.pass_ms(20_000);
    fixture.put(A, "v", One, &[SOURCE]);
    fixture.world.network.pages_late_us = 4_500_000;
    fixture.world.control(SOURCE, Work::AntiEntropy, run);
    fixture.pass_ms(600);
    fixture.move_to(&[A, TARGET]);
    fixture.pass_ms(10_000);
    assert!(
        fixture.holds(TARGET) && !fixture.holds(SOURCE),
        "a former replica has a record"
    );
}
