//! Scenarios about counts and listings of keys in which some replicas send only a digest of their records. The *lister*
//! is the node that the client asks.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Keys, KeysStart, KeysWant, Options};
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{self, All, One, Quorum};

use crate::scenarios::fixture::{A, B, BUCKET, Fixture, SOURCE};
use crate::world::disk::SyncMode;

const WANTS: [KeysWant; 3] = [KeysWant::Count { end: None }, KeysWant::Keys(9), KeysWant::Records(9)];

/// How many keys a host counts or lists; `None` if it does not answer soon.
fn keys_at(fixture: &mut Fixture, host: usize, want: KeysWant, r: QuorumSize) -> Option<u64> {
    let command = Command::Keys(Keys {
        bucket: fixture.bucket,
        start: KeysStart::Beginning,
        want,
        options: Options {
            read: Some(r),
            ..Options::default()
        },
    });
    match fixture.ask(host, command, &[])? {
        Outcome::Keys(page) => Some(page.counted + page.items.len() as u64),
        other => panic!("a scan gave {other:?}"),
    }
}

/// The lister is a replica that lacks the key. A count or listing at a quorum must still include the key.
pub(crate) fn the_lister_has_missed_a_put(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.put(B, "v", Quorum, &[A]);
    assert!(!fixture.holds(A));
    let want = WANTS[seed as usize % WANTS.len()];
    assert_eq!(keys_at(&mut fixture, A, want, Quorum), Some(1));
}

/// The lister still has the value of a deleted key. A count or listing at a quorum must leave the key out. All replicas
/// have a record of it, so a digest of names alone would not differ.
pub(crate) fn the_lister_has_missed_a_delete(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.put(B, "v", All, &[]);
    let deleted = fixture.ask(B, fixture.to_write(None, Quorum), &[A]);
    assert!(matches!(deleted, Some(Outcome::Written(_))), "{deleted:?}");
    let want = WANTS[seed as usize % WANTS.len()];
    assert_eq!(keys_at(&mut fixture, A, want, Quorum), Some(0));
}

/// One replica has not synced the put, so a crash could still undo it there. A listing at all replicas must wait for
/// that sync, even if that replica sends only a digest and so has no records to check.
pub(crate) fn a_put_waits_for_the_disk_of_one_replica(seed: u64) {
    let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
    fixture.world.hosts[B].disk.mode = SyncMode::Slow(400_000);
    fixture.put(A, "v", One, &[]);
    let want = WANTS[seed as usize % WANTS.len()];
    assert_eq!(keys_at(&mut fixture, A, want, All), None);
    fixture.pass_ms(1_000);
    assert_eq!(keys_at(&mut fixture, A, want, All), Some(1));
}

/// Each of two replicas is cut off in turn. One of them is the replica that the lister asks first. A listing at a
/// quorum must still be answered promptly, with the help of the other replica.
pub(crate) fn a_replica_hears_nothing(seed: u64) {
    for deaf in [B, SOURCE] {
        let mut fixture = Fixture::new(seed, &[A, B, SOURCE]);
        fixture.put(A, "v", All, &[]);
        fixture.world.network.cut(A, deaf);
        let want = WANTS[seed as usize % WANTS.len()];
        assert_eq!(keys_at(&mut fixture, A, want, Quorum), Some(1));
    }
}

/// The hash's first field is left from before a `DEL`, so only the second shows that the key exists.
pub(crate) fn a_hash_is_deleted_and_written_again(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_replicas(seed, &[A, B, SOURCE], bucket);
    let set = |field: &'static str| Update::HashSet(vec![(field.into(), "v".into())]);
    for update in [set("a"), Update::Del, set("b"), set("c")] {
        fixture.update(A, update, All);
    }
    assert_eq!(keys_at(&mut fixture, A, KeysWant::Keys(9), Quorum), Some(1));
}
