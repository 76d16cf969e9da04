//! The counts that replicas keep of the members of a large set, from which they answer `SCARD`.

use std::ops::Range;

use bytes::Bytes;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Command, Options, Target, UpdateKey, ViewKey};
use torc_core::model::keyspace::{KeyKind, KeyView, Position, Update, Want};
use torc_core::model::outcome::Outcome;

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;
use crate::world::disk::SyncMode;

/// The set begins with so many members: too many to be counted anew for each read.
const MEMBERS: u32 = 70;

/// Two replicas have the same number of members, but not the same members.
pub(crate) fn each_replica_has_missed_another_member(seed: u64) {
    let mut fixture = with_set(seed, 3);
    (0..3).for_each(|host| assert_counted(&mut fixture, host, MEMBERS));
    // Updates meet at the primary replica, so each other replica misses one that goes there.
    let primary = fixture.part().replicas[0].0 as usize - 1;
    let [one, other] = [1, 2].map(|step| (primary + step) % 3);
    for (member, unreached) in [(100, one), (101, other)] {
        let outcome = fixture.ask(primary, to_add(&fixture, member..member + 1), &[unreached]);
        assert!(matches!(outcome, Some(Outcome::Updated(..))), "{outcome:?}");
    }
    // A write that reaches all makes their heads equal again.
    fixture.outcome_of(primary, to_add(&fixture, 102..103));
    fixture.pass_ms(20);
    fixture.world.network.cut(one, primary);
    let outcome = fixture.outcome_of(one, to_count(&fixture));
    assert_eq!(length_in(&outcome), MEMBERS + 3);
}

/// The scan that builds the count does not show the members whose commit is under way.
pub(crate) fn members_come_while_a_set_is_counted(seed: u64) {
    let mut fixture = with_set(seed, 1);
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(200_000);
    for number in 0..10 {
        fixture.world.request(0, to_add(&fixture, 100 + number..101 + number));
        fixture.world.request(0, to_count(&fixture));
    }
    fixture.pass_ms(4_000);
    assert_counted(&mut fixture, 0, MEMBERS + 10);
}

/// The count is larger than that of any page of keys, and must still pass the receiver's checks.
pub(crate) fn a_large_count_crosses_the_wire(seed: u64) {
    let mut fixture = with_set(seed, 3);
    for first in [100, 600, 1_100] {
        fixture.outcome_of(0, to_add(&fixture, first..first + 500));
    }
    assert_counted(&mut fixture, 1, MEMBERS + 1_500);
}

pub(crate) fn a_counted_set_is_deleted_and_begun_again(seed: u64) {
    let mut fixture = with_set(seed, 1);
    assert_counted(&mut fixture, 0, MEMBERS);
    fixture.outcome_of(0, to_update(&fixture, Update::Del));
    fixture.outcome_of(0, to_add(&fixture, 100..112));
    assert_counted(&mut fixture, 0, 12);
}

/// A crash could still take the member back, so no count may show it.
pub(crate) fn a_counted_member_waits_for_its_sync(seed: u64) {
    let mut fixture = with_set(seed, 1);
    assert_counted(&mut fixture, 0, MEMBERS);
    fixture.world.hosts[0].disk.mode = SyncMode::Slow(200_000);
    assert_eq!(fixture.ask(0, to_add(&fixture, 100..101), &[]), None);
    assert_eq!(fixture.ask(0, to_count(&fixture), &[]), None);
}

fn with_set(seed: u64, n: u8) -> Fixture {
    let bucket = Bucket {
        n,
        ..Bucket::available(BucketId(1), BUCKET, Conflict::Merge)
    };
    let mut fixture = Fixture::with_setup(seed, n.into(), bucket, |setup| {
        setup.releases = ReleasePlan::PRESENT;
        setup.network.is_encoded = true;
    });
    let outcome = fixture.outcome_of(0, to_add(&fixture, 0..MEMBERS));
    assert!(matches!(outcome, Outcome::Updated(..)), "{outcome:?}");
    fixture
}

/// Asks until the replicas answer from their counts. Every whole answer must have this length.
#[track_caller]
fn assert_counted(fixture: &mut Fixture, host: usize, length: u32) {
    for _ in 0..10 {
        fixture.pass_ms(50);
        let outcome = fixture.outcome_of(host, to_count(fixture));
        if matches!(&outcome, Outcome::View(view, _) if matches!(**view, KeyView::Set { next: Some(_), .. })) {
            continue;
        }
        assert_eq!(length_in(&outcome), length);
        if matches!(outcome, Outcome::Keys(_)) {
            return;
        }
    }
    panic!("the members are still read one by one");
}

fn length_in(outcome: &Outcome) -> u32 {
    match outcome {
        Outcome::Keys(page) => page.counted as u32,
        Outcome::View(view, _) if let KeyView::Set { fields, next: None, .. } = &**view => fields.len() as u32,
        other => panic!("a count gave {other:?}"),
    }
}

fn target(fixture: &Fixture) -> Target {
    Target {
        bucket: fixture.bucket,
        key: "set".into(),
        sort: Bytes::new(),
    }
}

fn to_add(fixture: &Fixture, members: Range<u32>) -> Command {
    let members = members.map(|number| number.to_string().into());
    to_update(fixture, Update::SetAdd(members.collect()))
}

fn to_update(fixture: &Fixture, update: Update) -> Command {
    Command::Update(UpdateKey {
        target: target(fixture),
        update,
        options: Options::default(),
    })
}

fn to_count(fixture: &Fixture) -> Command {
    Command::View(ViewKey {
        target: target(fixture),
        want: Want::AllFields(Position::for_count(KeyKind::Set)),
        options: Options::default(),
    })
}
