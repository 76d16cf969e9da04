//! Scenarios in which a hash is deleted, or has expired and is written again. Its old fields must go, and no others.

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::base::time::{Hlc, Wall};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::causality::ClientContext;
use torc_core::model::command::{Command, PutContext, ViewKey};
use torc_core::model::keyspace::{ExpireIf, KeyView, Position, Update, Want};
use torc_core::model::outcome::Outcome;
use torc_core::model::quorum::QuorumSize::{self, All, LocalQuorum, One};

use crate::scenarios::fixture::{A, B, BUCKET, Fixture};

/// Neither hears of the other's new fields, and the second begins seconds after the first, with an `HDEL`.
pub(crate) fn two_replicas_fill_an_expired_hash_again(seed: u64) {
    let mut fixture = fixture_of(seed);
    set(&mut fixture, A, "old", All);
    expire(&mut fixture, A);
    fixture.kill(B);
    set(&mut fixture, A, "a", One);
    fixture.kill(A);
    fixture.start(B);
    fixture.update(B, Update::HashDel(vec!["none".into()]), One);
    set(&mut fixture, B, "b", One);
    fixture.start(A);
    assert_eq!(fields(&mut fixture, A), ["a", "b"]);
}

/// A replica deletes what only the other one holds. That is gone in an `lww` bucket, and stays in a merging one.
pub(crate) fn a_delete_misses_an_earlier_write(seed: u64) {
    let in_the_past = Update::Expire {
        at: Wall(1),
        condition: ExpireIf::Always,
    };
    for delete in [Update::Del, Update::HashDel(vec!["unseen".into()]), in_the_past] {
        let mut fixture = fixture_of(seed);
        fixture.kill(B);
        set(&mut fixture, A, "unseen", One);
        fixture.kill(A);
        fixture.start(B);
        fixture.update(B, delete.clone(), One);
        fixture.start(A);
        set(&mut fixture, A, "new", All);
        let expected = match conflict_of(seed) {
            Conflict::Lww => &["new"][..],
            _ => &["new", "unseen"],
        };
        assert_eq!(fields(&mut fixture, A), expected, "{delete:?}");
    }
}

/// One data centre's new field reaches the other at some moment of that one's first write to the expired hash.
pub(crate) fn the_next_life_of_a_hash_arrives_during_a_write(seed: u64) {
    let bucket = Bucket {
        n: 4,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Lww)
    };
    let mut fixture = Fixture::with_setup(seed, 4, bucket, |setup| setup.dcs = 2);
    for lead_ms in (0..40).step_by(5) {
        fixture.world.network.calm();
        fixture.update(0, Update::Del, All);
        set(&mut fixture, 0, "old", All);
        expire(&mut fixture, 0);
        (0..4).for_each(|host| fixture.world.network.slow_down(host, 10_000));
        for (host, field) in [(1, "b"), (0, "a")] {
            let mut write = fixture.to_update(Update::HashSet(vec![(field.into(), "v".into())]), LocalQuorum);
            if let Command::Update(update) = &mut write {
                update.options.read = Some(if host == 0 { LocalQuorum } else { One });
            }
            fixture.world.request(host, write);
            fixture.pass_ms(lead_ms);
        }
        fixture.pass_ms(1_000);
        assert_eq!(fields(&mut fixture, 0), ["a", "b"], "{lead_ms} ms apart");
    }
}

/// The fields are dated an hour ahead, each later than the one before, and fill more than a first read.
pub(crate) fn a_fast_clock_has_written_a_field(seed: u64) {
    for (is_expired, is_deleted) in [(true, false), (false, true), (true, true)] {
        let mut fixture = fixture_of(seed);
        set(&mut fixture, A, "old", All);
        if is_expired {
            expire(&mut fixture, A);
        }
        let ahead = fixture.wall_after_ms(3_600_000);
        for number in 0..12 {
            let Command::Put(mut put) = fixture.to_write(Some("v"), All) else {
                unreachable!("a value is put")
            };
            put.target.sort = Bytes::from(vec![1, b'A' + number]);
            put.context = PutContext::Seen(ClientContext::Clock(Hlc::at(Wall(ahead.0 + u64::from(number)))));
            assert!(matches!(fixture.outcome_of(A, Command::Put(put)), Outcome::Written(_)));
        }
        if is_deleted {
            fixture.update(A, Update::Del, All);
        }
        set(&mut fixture, A, "new", All);
        assert_eq!(
            fields(&mut fixture, A),
            ["new"],
            "expired: {is_expired}, deleted: {is_deleted}"
        );
    }
}

fn conflict_of(seed: u64) -> Conflict {
    if seed.is_multiple_of(2) {
        Conflict::Lww
    } else {
        Conflict::Merge
    }
}

fn fixture_of(seed: u64) -> Fixture {
    let bucket = Bucket {
        n: 2,
        ..Bucket::available(BucketId(1), BUCKET, conflict_of(seed))
    };
    Fixture::with_replicas(seed, &[A, B], bucket)
}

#[track_caller]
fn set(fixture: &mut Fixture, host: usize, field: &'static str, w: QuorumSize) {
    fixture.update(host, Update::HashSet(vec![(field.into(), "v".into())]), w);
}

fn expire(fixture: &mut Fixture, host: usize) {
    let at = fixture.wall_after_ms(500);
    let condition = ExpireIf::Always;
    fixture.update(host, Update::Expire { at, condition }, All);
    fixture.pass_ms(1_000);
}

fn fields(fixture: &mut Fixture, host: usize) -> Vec<Bytes> {
    let Command::Get(get) = fixture.to_read(All) else {
        unreachable!("a read is a get")
    };
    let view = ViewKey {
        target: get.target,
        want: Want::AllFields(Position::default()),
        options: get.options,
    };
    match &fixture.outcome_of(host, Command::View(view)) {
        Outcome::View(view, _) if let KeyView::Hash { fields, .. } = &**view => {
            fields.iter().map(|(name, _)| name.clone()).collect()
        }
        other => panic!("a view gave {other:?}"),
    }
}
