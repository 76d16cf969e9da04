//! Scenarios in which a record of an available bucket is damaged.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Clear, Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One};
use torc_core::protocol::work::Work;

use crate::scenarios::fixture::{A, B, BUCKET, Fixture, PLACE, TARGET, goal};

/// A dismissed fallback can't clean up before it has delivered its hint. So the hint must replace the damaged record,
/// or the partition could never change again.
pub(crate) fn a_hint_meets_the_only_copy(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A]);
    fixture.is_strict = false;
    fixture.decide(goal(&[A], &[TARGET]));
    fixture.put(A, "damaged", All, &[]);
    fixture.world.pause_work(TARGET, Work::Hints, true);
    fixture.kill(A);
    fixture.put(TARGET, "hinted", One, &[]);
    let name = fixture.name();
    assert!(fixture.world.hosts[A].disk.flip_bit(&name));
    fixture.start(A);
    fixture.decide(goal(&[A], &[]));
    fixture.world.pause_work(TARGET, Work::Hints, false);
    fixture.come_to_rest();
    assert_eq!(fixture.get(A, All, &[]), ["hinted"]);
}

/// The repair brings the other replica's record of an earlier `FLUSHDB`. The node still knows the later flush, and must
/// store that, or the replicas would disagree permanently on what is deleted.
pub(crate) fn the_only_record_of_a_flush_is_damaged(seed: u64) {
    let mut fixture = Fixture::with_replicas(seed, &[A, B], Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    let bucket = fixture.bucket;
    for size in [All, One] {
        let options = Options {
            read: Some(All),
            write: Some(size),
            strict: true,
            timeout_ms: Some(1_000),
            ..Options::default()
        };
        // The second flush waits for the disk of `B`, and is lost there in a crash.
        fixture.world.hosts[B].disk.is_full = size == One;
        let outcome = fixture.outcome_of(A, Command::Clear(Clear { bucket, options }));
        assert!(matches!(outcome, Outcome::Written(_)), "{outcome:?}");
    }
    let head = fixture.world.ring.partitions().head((PLACE.partition, bucket));
    let cleared_at = |fixture: &Fixture, host| Some(fixture.world.current(host, &head)?.as_lww()?.cleared_at);
    fixture.kill(B);
    fixture.world.hosts[B].disk.is_full = false;
    let later = cleared_at(&fixture, A);
    assert!(cleared_at(&fixture, B) < later);
    assert!(fixture.world.hosts[A].disk.flip_bit(&head));
    fixture.start(B);
    fixture.world.scrub(A);
    fixture.until(|fixture| !fixture.world.hosts[A].disk.is_damaged(&head));
    assert_eq!(cleared_at(&fixture, A), later);
}

/// The node discards the file, and must rebuild its whole range, including the last record.
pub(crate) fn a_damaged_file_ends_with_the_record(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B]);
    fixture.put(A, "v", All, &[]);
    let name = fixture.name();
    let disk = &mut fixture.world.hosts[A].disk;
    disk.sync_in_background();
    assert!(disk.corrupt(&name, &name));
    fixture.world.scrub(A);
    fixture.until(|fixture| !fixture.world.hosts[A].disk.has_damage());
    fixture.pass_ms(5_000);
    assert!(fixture.holds(A), "the record is not rebuilt");
}

/// The last pass of the scrub seems to lie an hour ahead. Damage that a read finds must still start another pass.
pub(crate) fn the_clock_is_set_back_after_a_scrub(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B]);
    fixture.put(A, "v", All, &[]);
    fixture.world.hosts[A].clock.offset_ms = 3_600_000;
    fixture.world.scrub(A);
    fixture.until(|fixture| fixture.node(A).stats().scrubs == 1);
    fixture.world.hosts[A].clock.offset_ms = 0;
    fixture.pass_ms(60_000);
    let name = fixture.name();
    let disk = &mut fixture.world.hosts[A].disk;
    disk.sync_in_background();
    assert!(disk.flip_bit(&name));
    fixture.ask(A, fixture.to_read(All), &[]);
    fixture.until(|fixture| fixture.node(A).stats().scrubs == 2);
}
