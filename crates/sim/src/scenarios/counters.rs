//! Scenarios of counters that merge. A *share* is what one coordinator has added to a counter, and a *fold* replaces
//! several old shares by their sum.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::ShareLimits;
use torc_core::model::keyspace::{ExpireIf, Update};
use torc_core::model::quorum::QuorumSize::{self, All, One, Quorum};
use torc_core::protocol::work::Work;

use crate::history::merging::stores::is_folded;
use crate::scenarios::fixture::{A, B, BUCKET, Fixture, SOURCE, TARGET, goal};
use crate::setup::merging::MergingPlan;
use crate::world::lifecycle::Death;

/// The last step of a share is acknowledged by its owner and a fallback, and the owner loses its disk. The share is
/// folded while that step is only in the hint.
pub(crate) fn a_fold_meets_a_step_in_a_hint(seed: u64) {
    let mut fixture = with_early_folds(seed, &[A, B]);
    let fallback = SOURCE;
    fixture.decide(goal(&[A, B], &[fallback]));
    fixture.come_to_rest();
    increment(&mut fixture, 1, All);
    fixture.world.pause_work(fallback, Work::Hints, true);
    fixture.kill(B);
    increment(&mut fixture, 10, All);
    fixture.start(B);
    for (death, by) in [(Death::Wipe, 100), (Death::Process, 1_000)] {
        fixture.world.kill(A, death, 50_000);
        fixture.pass_ms(15_000);
        increment(&mut fixture, by, All);
    }
    assert_eq!(fixture.get(A, All, &[]), ["1101"], "the hint is not the only copy");
    increment(&mut fixture, 10_000, One);
    // A fold waits until the replicas have that step.
    assert_eq!([A, B].map(|host| has_fold(&fixture, host)), [false; 2]);
    fixture.world.pause_work(fallback, Work::Hints, false);
    fixture.until(|fixture| fixture.world.hosts[fallback].disk.hints() == 0);
    assert_eq!(fixture.get(A, All, &[]), ["11111"]);
}

/// Two replicas each start the next life of an expired counter, and neither hears of the other's.
pub(crate) fn two_replicas_start_a_counter_again(seed: u64) {
    let mut fixture = with_early_folds(seed, &[A, B]);
    let expires_at = Some(fixture.wall_after_ms(1_000));
    fixture.update(A, Update::Incr { by: 1, expires_at }, All);
    fixture.kill(B);
    increment(&mut fixture, 10, One);
    fixture.kill(A);
    fixture.start(B);
    fixture.update(B, incr(100), One);
    fixture.start(A);
    assert_eq!(fixture.get(A, All, &[]), ["110"]);
}

/// One replica deletes a counter and starts it again. Another has heard of neither, and sets an expiry. When it hears
/// of the deletion alone, it starts the counter too. The `EXPIRE` is no reset, so both new counts must stay.
pub(crate) fn an_expire_comes_after_a_deletion(seed: u64) {
    let witness = SOURCE;
    let mut fixture = with_early_folds(seed, &[A, B, witness]);
    increment(&mut fixture, 1, All);
    fixture.kill(B);
    fixture.update(A, Update::Del, Quorum);
    fixture.kill(witness);
    increment(&mut fixture, 10, One);
    fixture.kill(A);
    fixture.start(B);
    let at = fixture.wall_after_ms(60_000);
    let condition = ExpireIf::Always;
    fixture.update(B, Update::Expire { at, condition }, One);
    fixture.start(witness);
    assert!(fixture.get(B, Quorum, &[]).is_empty(), "the deletion is lost");
    fixture.update(B, incr(100), Quorum);
    fixture.start(A);
    assert_eq!(fixture.get(A, All, &[]), ["110"]);
    fixture.pass_ms(60_000);
    assert_eq!(fixture.get(A, All, &[]), ["110"], "a new counter has an old expiry");
}

/// The owner of the oldest share answers all reads of a fold, misses the fold itself, and then counts on alone.
pub(crate) fn the_owner_of_a_share_misses_its_fold(seed: u64) {
    let mut fixture = with_early_folds(seed, &[A, B]);
    fixture.kill(A);
    fixture.update(B, incr(1), One);
    fixture.start(A);
    assert_eq!(fixture.get(A, All, &[]), ["1"]);
    increment(&mut fixture, 10, All);
    fixture.world.kill(A, Death::Process, 50_000);
    fixture.pass_ms(15_000);
    increment(&mut fixture, 100, All);
    // Each of the three rounds takes 100 ms, so the last answer is on its way after 275 ms.
    fixture.world.network.slow_down(B, 50_000);
    increment(&mut fixture, 1_000, One);
    fixture.pass_ms(225);
    fixture.world.network.cut(A, B);
    fixture.pass_ms(100);
    assert_eq!([A, B].map(|host| has_fold(&fixture, host)), [true, false]);
    fixture.kill(A);
    fixture.world.network.calm();
    fixture.update(B, incr(10_000), One);
    fixture.start(A);
    assert_eq!(fixture.get(A, All, &[]), ["11111"]);
}

/// The partition moves away from the owner of a share, and comes back from a replica that has missed the last step.
pub(crate) fn a_share_comes_back_without_its_last_step(seed: u64) {
    let mut fixture = with_early_folds(seed, &[A, B]);
    increment(&mut fixture, 1, All);
    fixture.world.network.cut(A, B);
    increment(&mut fixture, 10, One);
    fixture.move_to(&[TARGET, B]);
    fixture.pass_ms(5_000);
    fixture.world.network.repair(A, B);
    fixture.pass_ms(3_000);
    let record_at = |host| fixture.world.current(host, &fixture.name());
    assert_ne!(record_at(B), record_at(TARGET), "the last step has reached both");
    fixture.kill(TARGET);
    fixture.move_to(&[A, TARGET]);
    fixture.is_strict = false;
    increment(&mut fixture, 100, One);
    assert_eq!(fixture.get(A, One, &[]), ["101"], "the last step has come back too");
    fixture.start(TARGET);
    assert_eq!(fixture.get(A, All, &[]), ["111"]);
}

/// A fast clock begins a share, and a replica that has not heard of it then sets the counter.
pub(crate) fn a_reset_follows_the_share_of_a_fast_clock(seed: u64) {
    let mut fixture = with_early_folds(seed, &[A, B]);
    (0..=TARGET).for_each(|peer| fixture.world.network.cut(A, peer));
    fixture.world.hosts[A].clock.offset_ms = 3_000;
    increment(&mut fixture, 1, One);
    fixture.world.network.calm();
    fixture.put(B, "10", All, &[]);
    assert_eq!(fixture.get(A, All, &[]), ["10"]);
}

fn has_fold(fixture: &Fixture, host: usize) -> bool {
    let record = fixture
        .world
        .current(host, &fixture.name())
        .and_then(|record| record.as_lww());
    record.is_some_and(is_folded)
}

/// A third share has the first two folded.
fn with_early_folds(seed: u64, replicas: &[usize]) -> Fixture {
    let bucket = Bucket {
        n: replicas.len() as u8,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Merge)
    };
    let plan = MergingPlan {
        shares: ShareLimits {
            open: 1,
            folded_from: 2,
        },
        quorums: None,
        is_strict: true,
        has_flushes: false,
    };
    let mut fixture = Fixture::with_setup(seed, TARGET + 1, bucket, |setup| setup.merging = Some(plan));
    fixture.move_to(replicas);
    fixture
}

#[track_caller]
fn increment(fixture: &mut Fixture, by: i64, w: QuorumSize) {
    fixture.update(A, incr(by), w);
}

fn incr(by: i64) -> Update {
    Update::Incr { by, expires_at: None }
}
