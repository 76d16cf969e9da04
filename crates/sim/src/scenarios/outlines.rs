//! Reads that need no value, as `EXISTS` and `TTL` make them. The disks here have no cache.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Get, Options, ViewKey};
use torc_core::model::keyspace::{KeyView, Update, Want};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{self, All, Quorum};
use torc_redis::Reply;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;

pub(crate) fn one_replica_has_missed_a_delete(seed: u64) {
    let mut fixture = uncached(seed, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    fixture.put(0, "value", All, &[]);
    let without_value = KeyView::String {
        value: Bytes::new(),
        expires_at: None,
    };
    (0..3).for_each(|host| assert_eq!(head(&mut fixture, host, Quorum), without_value));
    let deleted = fixture.ask(0, fixture.to_write(None, Quorum), &[2]);
    assert!(matches!(deleted, Some(Outcome::Written(_))), "{deleted:?}");
    assert_eq!(head(&mut fixture, 2, Quorum), KeyView::Absent);
}

/// Every replica must have the value afterwards, or a later read of one might miss what this one has shown.
pub(crate) fn a_strict_read_writes_back(seed: u64) {
    let mut fixture = uncached(seed, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    fixture.is_strict = true;
    fixture.put(0, "value", QuorumSize::One, &[1, 2]);
    assert!(matches!(head(&mut fixture, 0, QuorumSize::One), KeyView::String { .. }));
    assert!((0..3).all(|host| fixture.holds(host)));
}

pub(crate) fn the_first_fields_of_a_hash_are_deleted(seed: u64) {
    let mut fixture = uncached(seed, Bucket::available(BucketId(1), BUCKET, Conflict::Lww));
    let fields = Vec::from_iter((10..30).map(|number| Bytes::from(number.to_string())));
    let pairs = fields.iter().map(|field| (field.clone(), "value".into()));
    fixture.update(0, Update::HashSet(pairs.collect()), All);
    fixture.update(0, Update::HashDel(fields[..19].to_vec()), All);
    assert!(matches!(head(&mut fixture, 1, Quorum), KeyView::Hash { .. }));
}

/// A new leader has no records in its table, so it asks its store.
pub(crate) fn a_new_leader_tells_the_ttl_and_then_the_value(seed: u64) {
    let mut fixture = uncached(seed, Bucket::consistent(BucketId(1), "strong"));
    let value = [b'v'; 200];
    let call = |fixture: &mut Fixture, words: &[&[u8]]| fixture.call(0, BucketId(1), words, Options::default());
    assert_eq!(call(&mut fixture, &[b"SET", b"k", &value]), Some(Reply::status("OK")));
    fixture.pass_ms(1_000);
    (0..3).for_each(|host| fixture.kill(host));
    (0..3).for_each(|host| fixture.start(host));
    assert_eq!(call(&mut fixture, &[b"TTL", b"k"]), Some(Reply::Integer(-1)));
    assert_eq!(
        call(&mut fixture, &[b"GET", b"k"]),
        Some(Reply::Bulk(value.to_vec().into()))
    );
}

fn uncached(seed: u64, bucket: Bucket) -> Fixture {
    let mut fixture = Fixture::with_setup(seed, 3, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    (fixture.world.hosts.iter_mut()).for_each(|host| host.disk.has_cache = false);
    fixture.is_strict = false;
    fixture
}

fn head(fixture: &mut Fixture, host: usize, r: QuorumSize) -> KeyView {
    let Command::Get(Get { target, mut options }) = fixture.to_read(r) else {
        unreachable!("a read is a get");
    };
    options.needs_no_value = true;
    let want = Want::Head;
    match fixture.outcome_of(host, Command::View(ViewKey { target, want, options })) {
        Outcome::View(view, _) => *view,
        other => panic!("a view gave {other:?}"),
    }
}
