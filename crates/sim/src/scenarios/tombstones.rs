//! Tombstone GC among nodes that prove a record's age. An older copy may be in flight for 185 s after the last replica
//! has replaced it, so a tombstone must stay for that long. Soon afterwards it must go.

use bytes::Bytes;
use torc_core::base::features;
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::cluster::{self, Member, Stage};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Options, PutContext, Target, UpdateKey};
use torc_core::model::keyspace::{ExpireIf, Update};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{All, One};
use torc_core::node::Node;
use torc_core::protocol::work::Work;

use crate::scenarios::fixture::{A, B, BUCKET, SOURCE, Set, TARGET, goal, id};
use crate::world::clock::EPOCH_MS;
use crate::world::disk::SyncMode;

/// Just less than the grace period, in seconds.
const TOO_SOON_S: u64 = 180;
/// The wait is over this much later.
const THEN_S: u64 = 70;

/// Its timestamp is old when the second replica gets it.
pub(crate) fn a_tombstone_reaches_a_replica_late(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    delete_at_the_primary_alone(&mut set, |set| set.world.network.cut(A, B));
    set.pass_ms(65_000);
    set.world.network.repair(A, B);
    collect_for(&mut set, TOO_SOON_S);
    assert_ne!(set.world.current(A, &set.name()), set.world.current(B, &set.name()));
    assert!(set.get(A, All, &[]).is_empty(), "the value is back");
    assert_goes_after_the_wait(&mut set);
}

pub(crate) fn a_replica_misses_a_delete_for_long(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    delete_at_the_primary_alone(&mut set, |set| set.kill(B));
    collect_for(&mut set, TOO_SOON_S + THEN_S);
    assert!(set.holds(A), "the tombstone outlasts the value");
    set.start(B);
    assert!(set.get(A, All, &[]).is_empty(), "the value is back");
}

pub(crate) fn a_hint_outlasts_the_wait(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    set.decide(goal(&[A, B], &[TARGET]));
    set.world.pause_work(TARGET, Work::Hints, true);
    set.kill(B);
    set.is_strict = false;
    set.put(A, "v", All, &[]);
    set.start(B);
    set.ask(A, set.to_write(None, All), &[]);
    collect_for(&mut set, TOO_SOON_S + THEN_S);
    set.world.pause_work(TARGET, Work::Hints, false);
    set.until(|set| set.world.hosts[TARGET].disk.hints() == 0);
    assert!(set.get(A, All, &[]).is_empty(), "the value is back");
    assert_goes_after_the_wait(&mut set);
}

/// What the target has copied may hold the value, and it is asked nothing.
pub(crate) fn a_copy_stands_still(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    set.put(A, "v", All, &[]);
    set.world.pause_work(SOURCE, Work::Transfers, true);
    set.decide(goal(&[A, SOURCE], &[]));
    set.ask(A, set.to_write(None, All), &[]);
    collect_for(&mut set, TOO_SOON_S + THEN_S);
    assert!(set.part().goal.is_some() && set.part().change.is_none());
    assert!(set.holds(A), "the tombstone outlasts the move");
}

/// Until it has cleaned up, a node that began to copy the partition holds the value.
pub(crate) fn a_former_replica_cleans_up_late(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    set.put(A, "v", All, &[]);
    set.decide(goal(&[A, SOURCE], &[]));
    set.until_known(Stage::Joining, &[A]);
    set.kill(SOURCE);
    set.decide(|expected| cluster::Command::CallOff { expected });
    set.ask(A, set.to_write(None, All), &[]);
    collect_for(&mut set, TOO_SOON_S + THEN_S);
    assert!(set.holds(SOURCE) && set.holds(A), "the tombstone outlasts the value");
    set.world.add(SOURCE);
    set.come_to_rest();
    assert_goes_after_the_wait(&mut set);
}

/// A copy of the field may be in flight when the field is collected, and only the head hides it.
pub(crate) fn a_hash_is_deleted(seed: u64) {
    let mut set = upgraded(seed, Conflict::Lww);
    update(&mut set, A, set_a_field());
    update(&mut set, A, Update::Del);
    let field = set.name().with_sort_key(b"\x01f");
    collect_for(&mut set, TOO_SOON_S);
    assert!(set.world.current(B, &field).is_some());
    set.until(|set| set.world.current(B, &field).is_none());
    assert_goes_after_the_wait(&mut set);
}

/// By the primary's head the hash has long expired.
pub(crate) fn the_primary_misses_a_persist(seed: u64) {
    let mut set = upgraded(seed, Conflict::Lww);
    update(&mut set, A, set_a_field());
    let (at, condition) = (Wall(EPOCH_MS + set.world.now_us / 1_000 + 30_000), ExpireIf::Always);
    update(&mut set, A, Update::Expire { at, condition });
    set.kill(A);
    update(&mut set, B, Update::Persist);
    set.start(A);
    // The fields of an expired hash die ten minutes after it.
    set.pass_ms(630_000);
    collect_for(&mut set, TOO_SOON_S + THEN_S);
    assert_ne!(set.world.current(A, &set.name()), set.world.current(B, &set.name()));
    let field = set.name().with_sort_key(b"\x01f");
    assert!(set.world.current(B, &field).is_some(), "a live field is collected");
}

/// The first walk has found the partition empty, and no operator asks for another.
pub(crate) fn a_key_is_deleted_after_the_first_walk(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    set.pass_ms(70_000);
    set.put(A, "v", All, &[]);
    set.ask(A, set.to_write(None, All), &[]);
    set.pass_ms(270_000);
    assert_eq!([A, B].map(|host| set.holds(host)), [false; 2]);
}

/// The value has expired only by a date that has not held for the whole wait.
pub(crate) fn the_clocks_jump_within_the_wait(seed: u64) {
    let mut set = upgraded(seed, Conflict::Lww);
    update(&mut set, A, set_a_field());
    let (at, condition) = (Wall(EPOCH_MS + set.world.now_us / 1_000 + 600_000), ExpireIf::Always);
    update(&mut set, A, Update::Expire { at, condition });
    set.pass_ms(250_000);
    for (offset_ms, seconds) in [(3_600_000, 60), (0, 10)] {
        (set.world.hosts.iter_mut()).for_each(|host| host.clock.offset_ms = offset_ms);
        collect_for(&mut set, seconds);
    }
    let field = set.name().with_sort_key(b"\x01f");
    let holds = |host| set.world.current(host, &field).is_some();
    assert_eq!([A, B].map(holds), [true; 2], "a live field is collected");
}

/// Only the head hides the second field, of which the primary knows nothing.
pub(crate) fn the_primary_misses_a_field(seed: u64) {
    let mut set = upgraded(seed, Conflict::Lww);
    update(&mut set, A, set_a_field());
    set.kill(A);
    update(&mut set, B, Update::HashSet(vec![("g".into(), "v".into())]));
    set.start(A);
    update(&mut set, A, Update::Del);
    collect_for(&mut set, 2 * (TOO_SOON_S + THEN_S));
    let holds = |field: &[u8]| set.world.current(B, &set.name().with_sort_key(field)).is_some();
    assert!(!holds(b"\x01f") && holds(b"\x01g"), "only the known field is collected");
    assert!(set.holds(B), "the other field is back");
}

/// A read repairs the replica after tombstone GC has passed the key, and no operator asks for another walk.
pub(crate) fn the_replicas_differ_at_the_first_try(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    set.pass_ms(70_000);
    delete_at_the_primary_alone(&mut set, |set| set.world.network.cut(A, B));
    set.world.network.repair(A, B);
    set.pass_ms(270_000);
    assert_ne!(set.world.current(A, &set.name()), set.world.current(B, &set.name()));
    assert!(set.get(A, All, &[]).is_empty(), "the value is back");
    set.pass_ms(600_000);
    assert_eq!([A, B].map(|host| set.holds(host)), [false; 2], "not collected");
}

/// The second replica pins the tombstone, and is cut off before it is told to remove it. Anti-entropy must not bring it
/// back at once, as if that replica were only late. But it must in the end, or the two could never agree again.
pub(crate) fn a_replica_misses_the_agreement(seed: u64) {
    let mut set = upgraded(seed, Conflict::Siblings);
    for host in [A, B] {
        set.world.pause_work(host, Work::AntiEntropy, false);
    }
    set.put(A, "v", All, &[]);
    set.ask(A, set.to_write(None, All), &[]);
    set.pass_ms(TOO_SOON_S * 1_000);
    set.world.hosts[B].disk.mode = SyncMode::Slow(1_000_000);
    let is_asking = |node: &Node| node.tombstone_gc().records > 0;
    set.until(|set| set.world.hosts[A].node.as_ref().is_some_and(is_asking));
    set.pass_ms(50);
    set.world.network.cut(A, B);
    set.until(|set| !set.holds(A));
    set.pass_ms(4_500);
    set.world.network.repair(A, B);
    set.world.heal(B);
    set.pass_ms(8_000);
    assert_eq!(
        [A, B].map(|host| set.holds(host)),
        [false, true],
        "brought back at once"
    );
    set.until(|set| set.holds(A));
}

/// The replicas are `A` and `B`, and all members have all features.
fn upgraded(seed: u64, conflict: Conflict) -> Set {
    let bucket = Bucket {
        n: 2,
        ..Bucket::available(BucketId(1), BUCKET, conflict)
    };
    let mut set = Set::with_bucket(seed, TARGET + 1, bucket);
    for id in (0..=TARGET).map(id) {
        let member = Member {
            features: features::ALL,
            ..set.cluster().member(id).expect("it is a member").clone()
        };
        set.decide(|expected| cluster::Command::Describe { expected, id, member });
    }
    set.move_to(&[A, B]);
    set
}

/// Both replicas get a value, and the second one misses its delete.
fn delete_at_the_primary_alone(set: &mut Set, part: impl FnOnce(&mut Set)) {
    let written = set.ask(A, set.to_write(Some("v"), All), &[]);
    let (Some(Outcome::Written(written)), Command::Put(mut delete)) = (written, set.to_write(None, One)) else {
        panic!("the value is not written")
    };
    delete.context = PutContext::Seen(written.context);
    part(set);
    let deleted = set.ask(A, Command::Put(delete), &[]);
    assert!(matches!(deleted, Some(Outcome::Written(_))), "{deleted:?}");
}

fn set_a_field() -> Update {
    Update::HashSet(vec![(Bytes::from_static(b"f"), Bytes::from_static(b"v"))])
}

/// Updates the key, for which one replica is enough.
#[track_caller]
fn update(set: &mut Set, host: usize, update: Update) {
    let target = Target {
        bucket: set.bucket,
        key: set.name().partition_key().into_owned().into(),
        sort: Bytes::new(),
    };
    let options = Options {
        read: Some(One),
        write: Some(One),
        ..Options::default()
    };
    let outcome = set.ask(
        host,
        Command::Update(UpdateKey {
            target,
            update,
            options,
        }),
        &[],
    );
    assert!(matches!(outcome, Some(Outcome::Updated(..))), "{outcome:?}");
}

fn collect_for(set: &mut Set, seconds: u64) {
    for _ in 0..seconds / 5 {
        set.world.gc(A);
        set.pass_ms(5_000);
    }
}

#[track_caller]
fn assert_goes_after_the_wait(set: &mut Set) {
    collect_for(set, TOO_SOON_S);
    assert_eq!([A, B].map(|host| set.holds(host)), [true; 2], "collected too soon");
    collect_for(set, THEN_S);
    assert_eq!([A, B].map(|host| set.holds(host)), [false; 2], "not collected");
}
