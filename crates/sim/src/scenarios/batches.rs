//! Writes and reads that reach their replicas in a batch. A replica acknowledges a batch of writes as a whole, so it
//! must take out of it each write that has lost. A batch of reads merges nothing, so it must take out each read whose
//! copies differ.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::Value;
use torc_core::model::command::{Command, PutAction, Ttl};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize;

use crate::scenarios::fixture::{BUCKET, Fixture};

const BEHIND: usize = 0;
const AHEAD: usize = 1;
const THIRD: usize = 2;
/// A simulated disk has only some records at hand, and no other joins a batch.
const KEYS: usize = 12;

/// A put must win over one that was acknowledged before it began, also at a node that has missed that one and whose
/// clock is behind. Its time to live changes the replicas' records although its value loses there.
pub(crate) fn a_later_put_is_stamped_below_an_earlier_one(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_bucket(seed, 3, bucket);
    fixture.world.hosts[AHEAD].clock.offset_ms += 1_000;
    for key in (0..KEYS).map(|number| Bytes::from(number.to_string())) {
        fixture.world.network.cut(THIRD, BEHIND);
        put(&mut fixture, AHEAD, &key, "earlier", Ttl::Never, &[BEHIND]);
        fixture.world.network.repair(THIRD, BEHIND);
        put(&mut fixture, BEHIND, &key, "later", Ttl::AfterMs(3_600_000), &[]);
        assert_eq!(get(&mut fixture, THIRD, &key), "later");
    }
}

/// A quorum read shows a put that a quorum has acknowledged, also at the replica that has missed it.
pub(crate) fn the_reader_has_missed_a_put(seed: u64) {
    let bucket = Bucket::available(BucketId(1), BUCKET, Conflict::Lww);
    let mut fixture = Fixture::with_bucket(seed, 3, bucket);
    fixture.is_strict = false;
    for key in (0..KEYS).map(|number| Bytes::from(number.to_string())) {
        put(&mut fixture, AHEAD, &key, "earlier", Ttl::Never, &[]);
        put(&mut fixture, AHEAD, &key, "later", Ttl::Never, &[BEHIND]);
        assert_eq!(get(&mut fixture, BEHIND, &key), "later");
    }
}

fn get(fixture: &mut Fixture, host: usize, key: &Bytes) -> Bytes {
    let Command::Get(mut get) = fixture.to_read(QuorumSize::Quorum) else {
        unreachable!("it makes a get")
    };
    get.target.key = key.clone();
    let outcome = fixture.ask(host, Command::Get(get), &[]);
    let Some(Outcome::Found(found)) = outcome else {
        panic!("a read gave {outcome:?}")
    };
    found.siblings[0].value.data.clone()
}

fn put(fixture: &mut Fixture, host: usize, key: &Bytes, value: &'static str, ttl: Ttl, unreached: &[usize]) {
    let Command::Put(mut put) = fixture.to_write(Some(value), QuorumSize::Quorum) else {
        unreachable!("it makes a put")
    };
    put.target.key = key.clone();
    put.action = PutAction::Value(Value::plain(value.into()), ttl);
    let outcome = fixture.ask(host, Command::Put(put), unreached);
    assert!(matches!(outcome, Some(Outcome::Written(_))), "{outcome:?}");
}
