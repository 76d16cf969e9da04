//! Short forms of requests and answers, each of which must say all that the long form would: a batch of
//! acknowledgements, a read of the fewest replicas or from the cache, and a comparison.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{Clear, Command, Options, PutAction, Target, Ttl, UpdateKey, ViewKey};
use torc_core::model::keyspace::{Position, Update, Want};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::world::disk::SyncMode;

const BEHIND: usize = 0;
const AHEAD: usize = 1;
const THIRD: usize = 2;
/// A simulated disk has only some records at hand, and a read of any other is not compared.
const KEYS: usize = 12;

/// A put must win over one that was acknowledged before it began, also at a node that has missed that one and whose
/// clock is behind. Its time to live changes the replicas' records although its value loses there. The puts go
/// together, so that their acknowledgements do too.
pub(crate) fn a_later_put_is_stamped_below_an_earlier_one(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_bucket(seed, 3, bucket);
    fixture.world.hosts[AHEAD].clock.offset_ms += 1_000;
    let keys = Vec::from_iter((0..KEYS).map(|number| Bytes::from(number.to_string())));
    fixture.world.network.cut(THIRD, BEHIND);
    fixture.world.network.cut(AHEAD, BEHIND);
    put_all(&mut fixture, AHEAD, &keys, "earlier", Ttl::Never);
    fixture.world.network.repair(THIRD, BEHIND);
    fixture.world.network.repair(AHEAD, BEHIND);
    put_all(&mut fixture, BEHIND, &keys, "later", Ttl::AfterMs(3_600_000));
    for key in &keys {
        assert_eq!(get(&mut fixture, THIRD, key).as_deref(), Some(&b"later"[..]));
    }
}

/// A quorum read shows a put that a quorum has acknowledged, also at the replica that has missed it.
pub(crate) fn the_reader_has_missed_a_put(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_setup(seed, 3, bucket, |setup| setup.wide_reads_per_second = 0);
    fixture.is_strict = false;
    for key in (0..KEYS).map(|number| Bytes::from(number.to_string())) {
        put(&mut fixture, AHEAD, &key, "earlier", Ttl::Never, &[]);
        put(&mut fixture, AHEAD, &key, "later", Ttl::Never, &[BEHIND]);
        assert_eq!(get(&mut fixture, BEHIND, &key).as_deref(), Some(&b"later"[..]));
    }
}

/// The replicas hold the same record, but the reader has missed the FLUSHDB that hides it at the others.
pub(crate) fn the_reader_has_missed_a_clear(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_setup(seed, 3, bucket, |setup| setup.wide_reads_per_second = 0);
    fixture.is_strict = false;
    for key in (0..KEYS).map(|number| Bytes::from(number.to_string())) {
        put(&mut fixture, AHEAD, &key, "cleared", Ttl::Never, &[]);
        let clear = Clear {
            bucket: fixture.bucket,
            options: Options::default(),
        };
        let outcome = fixture.ask(AHEAD, Command::Clear(clear), &[BEHIND]);
        assert!(outcome.is_some_and(|outcome| !matches!(outcome, Outcome::Failed(_))));
        assert_eq!(get(&mut fixture, BEHIND, &key), None);
    }
}

/// A read of all replicas shows a put that one of them has, although the other peer confirms the reader's answer first.
pub(crate) fn one_of_two_peers_differs(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_bucket(seed, 3, bucket);
    fixture.is_strict = false;
    fixture.world.network.slow_down(AHEAD, 2_000);
    for key in (0..KEYS).map(|number| Bytes::from(number.to_string())) {
        let put = fixture.to_write_with(Some("value"), QuorumSize::One, |put| put.target.key = key.clone());
        assert!(matches!(
            fixture.ask(AHEAD, put, &[BEHIND, THIRD]),
            Some(Outcome::Written(_))
        ));
        let found = get_at(&mut fixture, BEHIND, &key, QuorumSize::All);
        assert_eq!(found.as_deref(), Some(&b"value"[..]));
    }
}

/// Every second read asks the deaf replica first, and must soon turn to the other.
pub(crate) fn a_replica_hears_no_reads(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_setup(seed, 3, bucket, |setup| setup.wide_reads_per_second = 0);
    fixture.is_strict = false;
    let key = Bytes::from("key");
    put(&mut fixture, AHEAD, &key, "value", Ttl::Never, &[]);
    // These reads teach the node how long its peers usually take.
    (0..KEYS).for_each(|_| _ = get(&mut fixture, BEHIND, &key));
    fixture.world.network.cut(BEHIND, THIRD);
    for _ in 0..KEYS {
        assert_eq!(get(&mut fixture, BEHIND, &key).as_deref(), Some(&b"value"[..]));
    }
}

/// The store's cache has the field before its sync ends. A crash could still take it back, so no read may show it.
pub(crate) fn a_field_waits_for_its_sync(seed: u64) {
    let bucket = Bucket {
        n: 1,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut fixture = Fixture::with_bucket(seed, 1, bucket);
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(200_000);
    for number in 0..KEYS {
        let target = Target {
            bucket: fixture.bucket,
            key: number.to_string().into(),
            sort: Bytes::new(),
        };
        let options = Options::default();
        let hset = UpdateKey {
            target: target.clone(),
            update: Update::HashSet(vec![("field".into(), "value".into())]),
            options,
        };
        assert_eq!(fixture.ask(0, Command::Update(hset), &[]), None);
        let want = Want::AllFields(Position::default());
        assert_eq!(
            fixture.ask(0, Command::View(ViewKey { target, want, options }), &[]),
            None
        );
        fixture.pass_ms(500);
    }
}

fn get(fixture: &mut Fixture, host: usize, key: &Bytes) -> Option<Bytes> {
    get_at(fixture, host, key, QuorumSize::Quorum)
}

/// The value that a host reads within 50 ms.
fn get_at(fixture: &mut Fixture, host: usize, key: &Bytes, r: QuorumSize) -> Option<Bytes> {
    let Command::Get(mut get) = fixture.to_read(r) else {
        unreachable!("it makes a get")
    };
    get.target.key = key.clone();
    let outcome = fixture.ask(host, Command::Get(get), &[]);
    let Some(Outcome::Found(found)) = outcome else {
        panic!("a read gave {outcome:?}")
    };
    found.siblings.first().map(|sibling| sibling.value.data.clone())
}

fn to_put(fixture: &Fixture, key: &Bytes, value: &'static str, ttl: Ttl) -> Command {
    fixture.to_write_with(Some(value), QuorumSize::Quorum, |put| {
        put.target.key = key.clone();
        put.action = PutAction::Value(Value::plain(value.into()), ttl);
    })
}

fn put(fixture: &mut Fixture, host: usize, key: &Bytes, value: &'static str, ttl: Ttl, unreached: &[usize]) {
    let outcome = fixture.ask(host, to_put(fixture, key, value, ttl), unreached);
    assert!(matches!(outcome, Some(Outcome::Written(_))), "{outcome:?}");
}

/// Sends a put of each key within one burst.
fn put_all(fixture: &mut Fixture, host: usize, keys: &[Bytes], value: &'static str, ttl: Ttl) {
    let puts = Vec::from_iter(keys.iter().map(|key| to_put(fixture, key, value, ttl)));
    let requests = Vec::from_iter(puts.into_iter().map(|put| fixture.world.request(host, put)));
    fixture.pass_ms(100);
    for request in requests {
        let outcome = fixture.outcomes.remove(&request.expect("the host runs"));
        assert!(matches!(outcome, Some(Outcome::Written(_))), "{outcome:?}");
    }
}
