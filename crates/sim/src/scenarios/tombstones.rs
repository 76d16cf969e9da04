//! Scenarios of tombstone GC among nodes that prove a record's age. An older copy may be in flight for 185 s after the
//! last replica has replaced it, so a tombstone must stay for that long (the *wait*). Soon afterwards it must go.
//!
//! The partition's first replica, the *primary*, finds dead records in a *walk* over it, and removes them once all
//! replicas agree. A hash has a record for each field, and a *head* record that holds its expiry or deletion.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::cluster::{self, Stage};
use torc_core::model::bucket::{Bucket, Conflict, Durability, StorageClass};
use torc_core::model::command::{Command, PutContext};
use torc_core::model::keyspace::{ExpireIf, Update};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One};
use torc_core::node::Node;
use torc_core::protocol::effect::Notice;
use torc_core::protocol::work::Work;

use crate::scenarios::fixture::{A, B, BUCKET, Fixture, SOURCE, TARGET, goal, id};
use crate::world::clock::EPOCH_MS;
use crate::world::disk::SyncMode;
use crate::world::lifecycle::Death;
use crate::world::observations::Observation;

/// Just less than the wait of 185 s, in seconds.
const TOO_SOON_S: u64 = 180;
/// The wait is certainly over this many seconds after [`TOO_SOON_S`].
const THEN_S: u64 = 70;

/// The tombstone's timestamp is already old when the second replica gets it. The wait must count from that moment.
pub(crate) fn a_tombstone_reaches_a_replica_late(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    delete_at_the_primary_alone(&mut fixture, |fixture| fixture.world.network.cut(A, B));
    fixture.pass_ms(65_000);
    fixture.world.network.repair(A, B);
    collect_for(&mut fixture, TOO_SOON_S);
    assert_ne!(
        fixture.world.current(A, &fixture.name()),
        fixture.world.current(B, &fixture.name())
    );
    assert!(fixture.get(A, All, &[]).is_empty(), "the value is back");
    assert_goes_after_the_wait(&mut fixture);
}

/// A replica with the old value is down for longer than the wait. The tombstone must stay, so that the value does not
/// come back with that replica.
pub(crate) fn a_replica_misses_a_delete_for_long(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    delete_at_the_primary_alone(&mut fixture, |fixture| fixture.kill(B));
    collect_for(&mut fixture, TOO_SOON_S + THEN_S);
    assert!(fixture.holds(A), "the tombstone outlasts the value");
    fixture.start(B);
    assert!(fixture.get(A, All, &[]).is_empty(), "the value is back");
}

/// A stand-in node keeps the old value as a *hint* (a write for a replica that was down) for longer than the wait. Its
/// delivery must not bring the value back, and the tombstone must go one wait later.
pub(crate) fn a_hint_outlasts_the_wait(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    fixture.decide(goal(&[A, B], &[TARGET]));
    fixture.world.pause_work(TARGET, Work::Hints, true);
    fixture.kill(B);
    fixture.is_strict = false;
    fixture.put(A, "v", All, &[]);
    fixture.start(B);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect_for(&mut fixture, TOO_SOON_S + THEN_S);
    fixture.world.pause_work(TARGET, Work::Hints, false);
    fixture.until(|fixture| fixture.world.hosts[TARGET].disk.hints() == 0);
    assert!(fixture.get(A, All, &[]).is_empty(), "the value is back");
    assert_goes_after_the_wait(&mut fixture);
}

/// Hints are on disk, also those of a memory bucket. The fallback must drop its old hint, and not deliver it again.
pub(crate) fn an_old_disk_has_a_hint_of_a_memory_bucket(seed: u64) {
    assert_old_hint_stays_deleted(with_hint_of_memory_bucket(seed));
}

/// The fallback has become a replica, and delivers the old hint to itself before a peer tells it that its disk is old.
/// It must then remove the value from memory.
pub(crate) fn an_old_disk_delivers_a_hint_to_itself(seed: u64) {
    let mut fixture = with_hint_of_memory_bucket(seed);
    fixture.decide(goal(&[A, TARGET], &[]));
    fixture.until(|fixture| !fixture.part().replicas.contains(&id(B)));
    fixture.pass_ms(3_000);
    assert_old_hint_stays_deleted(fixture);
}

/// A fallback has delivered its hint and left the partition. Its old disk is restored while nothing has been collected
/// yet, so no peer can tell it to drop the hint. A delivery would arrive after the collection.
pub(crate) fn a_former_fallback_is_restored_just_before_a_collection(seed: u64) {
    let mut fixture = with_hint_of_memory_bucket(seed);
    fixture.world.hosts[TARGET].copy = Some(fixture.world.hosts[TARGET].disk.copy());
    fixture.world.pause_work(TARGET, Work::Hints, false);
    fixture.move_to(&[A, B]);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect_for(&mut fixture, TOO_SOON_S + 20);
    fixture.world.kill(TARGET, Death::Restore, 0);
    fixture.until(|fixture| fixture.world.hosts[TARGET].node.is_some());
    fixture.world.pause_work(TARGET, Work::Hints, true);
    fixture.until(|fixture| {
        let node = fixture.node(TARGET);
        !node.is_settling() && node.ring().cluster().epoch() == fixture.cluster().epoch()
    });
    fixture.pass_ms(100);
    fixture.world.network.slow_down(TARGET, 55_000_000);
    fixture.world.pause_work(TARGET, Work::Hints, false);
    collect_for(&mut fixture, 50);
    assert!(!fixture.holds(A), "not collected");
    fixture.world.network.slow_down(TARGET, 0);
    fixture.pass_ms(20_000);
    assert!(fixture.get(A, All, &[]).is_empty(), "the value is back");
}

/// `TARGET` has a hint for `B`, and its delivery of hints is paused.
fn with_hint_of_memory_bucket(seed: u64) -> Fixture {
    let bucket = Bucket {
        storage: StorageClass::Memory,
        durability: Durability::Buffered,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Siblings)
    };
    let mut fixture = Fixture::with_replicas(seed, &[A, B], bucket);
    fixture.decide(goal(&[A, B], &[TARGET]));
    fixture.world.pause_work(TARGET, Work::Hints, true);
    fixture.kill(B);
    fixture.is_strict = false;
    fixture.put(A, "v", All, &[]);
    fixture.start(B);
    fixture
}

/// Copies the disk of `TARGET`, deletes and collects the key, and restores the copy while `TARGET` reaches nobody.
fn assert_old_hint_stays_deleted(mut fixture: Fixture) {
    assert_eq!(fixture.world.hosts[TARGET].disk.hints(), 1);
    fixture.world.hosts[TARGET].copy = Some(fixture.world.hosts[TARGET].disk.copy());
    fixture.world.pause_work(TARGET, Work::Hints, false);
    fixture.until(|fixture| fixture.world.hosts[TARGET].disk.hints() == 0);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect_for(&mut fixture, TOO_SOON_S + THEN_S);
    assert!(!fixture.holds(A), "not collected");
    fixture.world.isolate(TARGET);
    fixture.world.kill(TARGET, Death::Restore, 0);
    fixture.pass_ms(10_000);
    fixture.world.end_isolation();
    fixture.pass_ms(20_000);
    assert!(fixture.get(A, All, &[]).is_empty(), "the value is back");
}

/// A late copy of a greeting lacks the promises that its sender has given to tombstone GC since. The sender must not be
/// told that its disk is old.
pub(crate) fn a_greeting_outlasts_a_collection(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    fixture.put(A, "v", All, &[]);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect_for(&mut fixture, TOO_SOON_S - 10);
    fixture.world.disconnect(A, B);
    fixture.pass_ms(2_100);
    fixture.world.network.slow_down(B, (THEN_S + 11) * 1_000_000);
    fixture.world.connect(A, B);
    fixture.pass_ms(50);
    fixture.world.network.slow_down(B, 0);
    collect_for(&mut fixture, THEN_S + 10);
    assert!(!fixture.holds(A), "not collected");
    let until_us = fixture.world.now_us + 2_000_000;
    while fixture.world.advance(until_us).is_some() {}
    let is_regression = |seen: &Observation| matches!(seen, Observation::Noticed(_, Notice::Regressed));
    assert!(
        !fixture.world.observations.iter().any(is_regression),
        "a disk is taken for an old one"
    );
}

/// The copying of the partition to a new replica is paused. The partial copy may hold the deleted value, and tombstone
/// GC does not ask that node, so the tombstone must stay.
pub(crate) fn a_copy_stands_still(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    fixture.put(A, "v", All, &[]);
    fixture.world.pause_work(SOURCE, Work::Transfers, true);
    fixture.decide(goal(&[A, SOURCE], &[]));
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect_for(&mut fixture, TOO_SOON_S + THEN_S);
    assert!(fixture.part().goal.is_some() && fixture.part().change.is_none());
    assert!(fixture.holds(A), "the tombstone outlasts the move");
}

/// A node that began to copy the partition holds the value until it has deleted that copy. The tombstone must stay
/// until then.
pub(crate) fn a_former_replica_cleans_up_late(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    fixture.put(A, "v", All, &[]);
    fixture.decide(goal(&[A, SOURCE], &[]));
    fixture.until_known(Stage::Joining, &[A]);
    fixture.kill(SOURCE);
    fixture.decide(|expected| cluster::Command::CallOff { expected });
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect_for(&mut fixture, TOO_SOON_S + THEN_S);
    assert!(
        fixture.holds(SOURCE) && fixture.holds(A),
        "the tombstone outlasts the value"
    );
    fixture.world.add(SOURCE);
    fixture.come_to_rest();
    assert_goes_after_the_wait(&mut fixture);
}

/// A copy of the field may be in flight when the field is collected, and only the head hides it. So the head must stay
/// for another wait.
pub(crate) fn a_hash_is_deleted(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Lww);
    fixture.update(A, set_a_field(), One);
    fixture.update(A, Update::Del, One);
    let field = fixture.name().with_sort_key(b"\x01f");
    collect_for(&mut fixture, TOO_SOON_S);
    assert!(fixture.world.current(B, &field).is_some());
    fixture.until(|fixture| fixture.world.current(B, &field).is_none());
    assert_goes_after_the_wait(&mut fixture);
}

/// The primary has missed a `PERSIST`, so by its copy of the head the hash has long expired. The field is live, and
/// must not be collected.
pub(crate) fn the_primary_misses_a_persist(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Lww);
    fixture.update(A, set_a_field(), One);
    let at = Wall(EPOCH_MS + fixture.world.now_us / 1_000 + 30_000);
    let condition = ExpireIf::Always;
    fixture.update(A, Update::Expire { at, condition }, One);
    fixture.kill(A);
    fixture.update(B, Update::Persist, One);
    fixture.start(A);
    // The fields of an expired hash die ten minutes after it.
    fixture.pass_ms(630_000);
    collect_for(&mut fixture, TOO_SOON_S + THEN_S);
    assert_ne!(
        fixture.world.current(A, &fixture.name()),
        fixture.world.current(B, &fixture.name())
    );
    let field = fixture.name().with_sort_key(b"\x01f");
    assert!(fixture.world.current(B, &field).is_some(), "a live field is collected");
}

/// The first walk has found the partition empty, and no operator asks for another. A later tombstone must still go.
pub(crate) fn a_key_is_deleted_after_the_first_walk(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    fixture.pass_ms(70_000);
    fixture.put(A, "v", All, &[]);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    fixture.pass_ms(270_000);
    assert_eq!([A, B].map(|host| fixture.holds(host)), [false; 2]);
}

/// All clocks jump an hour ahead, and back a minute later. The hash looks expired for less than the whole wait, so its
/// field must not be collected.
pub(crate) fn the_clocks_jump_within_the_wait(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Lww);
    fixture.update(A, set_a_field(), One);
    let at = Wall(EPOCH_MS + fixture.world.now_us / 1_000 + 600_000);
    let condition = ExpireIf::Always;
    fixture.update(A, Update::Expire { at, condition }, One);
    fixture.pass_ms(250_000);
    for (offset_ms, seconds) in [(3_600_000, 60), (0, 10)] {
        (fixture.world.hosts.iter_mut()).for_each(|host| host.clock.offset_ms = offset_ms);
        collect_for(&mut fixture, seconds);
    }
    let field = fixture.name().with_sort_key(b"\x01f");
    let holds = |host| fixture.world.current(host, &field).is_some();
    assert_eq!([A, B].map(holds), [true; 2], "a live field is collected");
}

/// The primary knows nothing of the second field of a deleted hash. Only the head hides that field, so the head must
/// stay.
pub(crate) fn the_primary_misses_a_field(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Lww);
    fixture.update(A, set_a_field(), One);
    fixture.kill(A);
    fixture.update(B, Update::HashSet(vec![("g".into(), "v".into())]), One);
    fixture.start(A);
    fixture.update(A, Update::Del, One);
    collect_for(&mut fixture, 2 * (TOO_SOON_S + THEN_S));
    let holds = |field: &[u8]| fixture.world.current(B, &fixture.name().with_sort_key(field)).is_some();
    assert!(!holds(b"\x01f") && holds(b"\x01g"), "only the known field is collected");
    assert!(fixture.holds(B), "the other field is back");
}

/// A read repairs the replica after tombstone GC has passed the key, and no operator asks for another walk. The
/// tombstone must still go.
pub(crate) fn the_replicas_differ_at_the_first_try(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    fixture.pass_ms(70_000);
    delete_at_the_primary_alone(&mut fixture, |fixture| fixture.world.network.cut(A, B));
    fixture.world.network.repair(A, B);
    fixture.pass_ms(270_000);
    assert_ne!(
        fixture.world.current(A, &fixture.name()),
        fixture.world.current(B, &fixture.name())
    );
    assert!(fixture.get(A, All, &[]).is_empty(), "the value is back");
    fixture.pass_ms(600_000);
    assert_eq!([A, B].map(|host| fixture.holds(host)), [false; 2], "not collected");
}

/// The second replica agrees to collect the tombstone, and is cut off before it is told to remove it. Anti-entropy must
/// not bring it back at once, as if that replica were only late. But it must in the end, or the two could never agree
/// again.
pub(crate) fn a_replica_misses_the_agreement(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Siblings);
    for host in [A, B] {
        fixture.world.pause_work(host, Work::AntiEntropy, false);
    }
    fixture.put(A, "v", All, &[]);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    cut_off_after_agreeing(&mut fixture);
    fixture.until(|fixture| !fixture.holds(A));
    fixture.pass_ms(4_500);
    fixture.world.network.repair(A, B);
    fixture.world.heal(B);
    fixture.pass_ms(8_000);
    assert_eq!(
        [A, B].map(|host| fixture.holds(host)),
        [false, true],
        "brought back at once"
    );
    fixture.until(|fixture| fixture.holds(A));
}

/// The second replica misses the order to collect an expired counter. The key's next life gets an expiry of its own,
/// which replaces the one that hid the old count.
pub(crate) fn a_replica_keeps_an_expired_counter(seed: u64) {
    let mut fixture = two_replicas(seed, Conflict::Merge);
    let expires_at = Some(fixture.wall_after_ms(100));
    fixture.update(A, Update::Incr { by: 1, expires_at }, All);
    cut_off_after_agreeing(&mut fixture);
    let record_at = |fixture: &Fixture, host| fixture.world.current(host, &fixture.name()).cloned();
    let old = record_at(&fixture, B);
    fixture.until(|fixture| record_at(fixture, A) != old);
    let expires_at = Some(fixture.wall_after_ms(600_000));
    fixture.update(A, Update::Incr { by: 10, expires_at }, One);
    fixture.pass_ms(4_500);
    fixture.world.network.repair(A, B);
    fixture.world.heal(B);
    fixture.pass_ms(8_000);
    assert_eq!(record_at(&fixture, B), old, "the order has come after all");
    assert_eq!(fixture.get(A, All, &[]), ["10"], "the old count is back");
}

/// Waits until the primary asks to collect a record that has just died. The second replica agrees, and hears no more.
fn cut_off_after_agreeing(fixture: &mut Fixture) {
    fixture.pass_ms(TOO_SOON_S * 1_000);
    fixture.world.hosts[B].disk.mode = SyncMode::Slow(1_000_000);
    let is_asking = |node: &Node| node.tombstone_gc().records > 0;
    fixture.until(|fixture| fixture.world.hosts[A].node.as_ref().is_some_and(is_asking));
    fixture.pass_ms(50);
    fixture.world.network.cut(A, B);
}

/// The replicas are `A` and `B`.
fn two_replicas(seed: u64, conflict: Conflict) -> Fixture {
    Fixture::with_replicas(seed, &[A, B], Bucket::available(BucketId(1), BUCKET, conflict))
}

/// Both replicas get a value, and the second one misses its delete.
fn delete_at_the_primary_alone(fixture: &mut Fixture, part: impl FnOnce(&mut Fixture)) {
    let written = fixture.ask(A, fixture.to_write(Some("v"), All), &[]);
    let (Some(Outcome::Written(written)), Command::Put(mut delete)) = (written, fixture.to_write(None, One)) else {
        panic!("the value is not written")
    };
    delete.context = PutContext::Seen(written.context);
    part(fixture);
    let deleted = fixture.ask(A, Command::Put(delete), &[]);
    assert!(matches!(deleted, Some(Outcome::Written(_))), "{deleted:?}");
}

fn set_a_field() -> Update {
    Update::HashSet(vec![(Bytes::from_static(b"f"), Bytes::from_static(b"v"))])
}

fn collect_for(fixture: &mut Fixture, seconds: u64) {
    for _ in 0..seconds / 5 {
        fixture.world.gc(A);
        fixture.pass_ms(5_000);
    }
}

#[track_caller]
fn assert_goes_after_the_wait(fixture: &mut Fixture) {
    collect_for(fixture, TOO_SOON_S);
    assert_eq!([A, B].map(|host| fixture.holds(host)), [true; 2], "collected too soon");
    collect_for(fixture, THEN_S);
    assert_eq!([A, B].map(|host| fixture.holds(host)), [false; 2], "not collected");
}
