//! Scenarios in which a replica can't tell whether a key is deleted or lost: all copies of its range are corrupt, or
//! its disk was restored after tombstone GC. A lost key must not read as absent, and a deleted one must not return.

use bytes::Bytes;
use torc_core::base::id::{BucketId, GroupId};
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::{Call, Command, Keys, KeysStart, KeysWant, Options, Target, ViewKey};
use torc_core::model::key::RecordKey;
use torc_core::model::keyspace::{Position, Update, Want};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::model::quorum::QuorumSize::{All, One};
use torc_core::protocol::effect::Input;
use torc_redis::Reply;
use torc_txn::feed::{Copied, Copier};

use crate::scenarios::fixture::{A, B, BUCKET, EVER_US, Fixture, SOURCE, TARGET};
use crate::scenarios::split_bucket::STRONG;
use crate::setup::releases::ReleasePlan;
use crate::world::lifecycle::Death;

/// The key gives an error through a restart and a move, until the operator accepts the loss.
pub(crate) fn a_block_is_corrupt_at_all_replicas(seed: u64) {
    let mut fixture = with_replicas(seed, &[A, B], Conflict::Siblings);
    fixture.put(A, "v", All, &[]);
    let name = fixture.name();
    lose(&mut fixture, &name);
    assert!(is_lost(fixture.ask(A, fixture.to_read(One), &[])));
    assert!(is_lost(fixture.ask(A, to_walk(&fixture, KeysWant::Keys(10)), &[])));
    let readable = fixture.outcome_of(A, to_walk(&fixture, KeysWant::Readable(10)));
    assert!(
        matches!(&readable, Outcome::Keys(page) if page.first_lost.is_some()),
        "{readable:?}"
    );
    for host in [A, B] {
        fixture.kill(host);
        fixture.start(host);
    }
    assert!(is_lost(fixture.ask(A, fixture.to_read(All), &[])), "after a restart");
    fixture.move_to(&[SOURCE, TARGET]);
    assert!(is_lost(fixture.ask(A, fixture.to_read(All), &[])), "after a move");
    for host in [SOURCE, TARGET] {
        fixture.world.step(host, Input::DropLost);
    }
    assert!(fixture.get(A, All, &[]).is_empty());
}

/// The nodes that take over from removed ones have nobody to read, and must not call the partition empty.
pub(crate) fn all_replicas_are_removed(seed: u64) {
    let mut fixture = with_replicas(seed, &[A, B], Conflict::Siblings);
    fixture.put(A, "v", All, &[]);
    fixture.is_strict = false;
    [A, B].into_iter().for_each(|host| fixture.lose(host));
    fixture.move_to(&[SOURCE, TARGET]);
    assert!(is_lost(fixture.ask(SOURCE, fixture.to_read(All), &[])));
    for host in [SOURCE, TARGET] {
        fixture.world.step(host, Input::DropLost);
    }
    assert!(fixture.get(SOURCE, All, &[]).is_empty());
}

/// A replica that restarts while it waits for the other must still know that it has nothing.
pub(crate) fn all_replicas_are_wiped_and_one_restarts(seed: u64) {
    let mut fixture = with_replicas(seed, &[SOURCE, TARGET], Conflict::Siblings);
    fixture.put(SOURCE, "v", All, &[]);
    fixture.is_strict = false;
    for host in [SOURCE, TARGET] {
        fixture.world.kill(host, Death::Wipe, EVER_US);
    }
    fixture.start(SOURCE);
    fixture.pass_ms(10_000);
    fixture.kill(SOURCE);
    fixture.start(SOURCE);
    fixture.start(TARGET);
    fixture.until(|fixture| {
        [SOURCE, TARGET]
            .iter()
            .all(|host| fixture.node(*host).rebuilding().is_empty())
    });
    fixture.pass_ms(5_000);
    let outcome = fixture.outcome_of(A, fixture.to_read(All));
    assert!(is_lost(Some(outcome.clone())), "{outcome:?}");
}

/// The hash must not read as whole, until it is deleted and written anew.
pub(crate) fn a_field_is_corrupt_at_all_replicas(seed: u64) {
    let conflict = [Conflict::Lww, Conflict::Merge][seed as usize % 2];
    let mut fixture = with_replicas(seed, &[A, B], conflict);
    let set = |field: &'static str| Update::HashSet(vec![(field.into(), "v".into())]);
    for field in ["kept", "lost"] {
        fixture.update(A, set(field), All);
    }
    let field = fixture.name().with_sort_key(b"\x01lost");
    lose(&mut fixture, &field);
    let whole = Want::AllFields(Position::default());
    assert!(is_lost(fixture.ask(A, to_view(&fixture, whole.clone()), &[])));
    assert!(is_lost(fixture.ask(A, fixture.to_update(set("lost"), All), &[])));
    let kept = fixture.outcome_of(A, to_view(&fixture, Want::Fields(vec!["kept".into()])));
    assert_eq!(kept.found_bytes(), "keptv".len(), "{kept:?}");
    fixture.update(A, Update::Del, All);
    fixture.update(A, set("lost"), All);
    let anew = fixture.outcome_of(A, to_view(&fixture, whole));
    assert_eq!(anew.found_bytes(), "lostv".len(), "{anew:?}");
}

/// Only its tombstone shows that the key is not lost any more.
pub(crate) fn a_lost_key_is_deleted(seed: u64) {
    let mut fixture = with_replicas(seed, &[A, B], Conflict::Siblings);
    fixture.put(A, "v", All, &[]);
    let name = fixture.name();
    lose(&mut fixture, &name);
    fixture.put(A, "new", All, &[]);
    assert_eq!(fixture.get(A, All, &[]), ["new"]);
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect(&mut fixture);
    assert!(fixture.get(A, All, &[]).is_empty());
}

/// The old disk has a deleted value. It must keep that while a replica is away which may have the only replacement,
/// show it to nobody, and not merge it with the key's next value.
pub(crate) fn an_old_disk_waits_for_its_replacement(seed: u64) {
    let mut fixture = with_replicas(seed, &[A, B, SOURCE], Conflict::Siblings);
    fixture.put(A, "deleted", All, &[]);
    fixture.world.hosts[SOURCE].copy = Some(fixture.world.hosts[SOURCE].disk.copy());
    let old = fixture.world.current(SOURCE, &fixture.name()).cloned();
    fixture.ask(A, fixture.to_write(None, All), &[]);
    collect(&mut fixture);
    assert!(!fixture.holds(A), "not collected");
    fixture.put(A, "next", All, &[]);
    fixture.kill(B);
    fixture.world.kill(SOURCE, Death::Restore, EVER_US);
    fixture.is_strict = false;
    for _ in 0..2 {
        fixture.start(SOURCE);
        fixture.pass_ms(10_000);
        assert_eq!(fixture.world.current(SOURCE, &fixture.name()), old.as_ref());
        assert_eq!(fixture.get(SOURCE, One, &[]), ["next"]);
        fixture.kill(SOURCE);
    }
    fixture.start(B);
    fixture.start(SOURCE);
    fixture.until(|fixture| fixture.node(SOURCE).rebuilding().is_empty());
    assert_eq!(fixture.get(SOURCE, All, &[]), ["next"]);
}

/// A record of a consistent bucket is corrupt at all voters. A member that gets all records anew must not take it for
/// absent, and a copy of the bucket has the other records.
pub(crate) fn a_lost_record_is_transferred(seed: u64) {
    let bucket = Bucket::consistent(STRONG, "strong");
    let mut fixture = Fixture::with_setup(seed, 3, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    for host in &mut fixture.world.hosts {
        host.node.iter_mut().for_each(|node| node.set_log_bytes_max(0));
    }
    fixture.run_line(0, "MSET lost v kept v");
    for _ in 0..10 {
        fixture.run_line(0, "INCR n");
        fixture.pass_ms(500);
    }
    let name = stored_name(&fixture, b"lost");
    for host in 0..3 {
        let disk = &mut fixture.world.hosts[host].disk;
        disk.sync_in_background();
        assert!(disk.flip_bit(&name));
        fixture.world.scrub(host);
    }
    fixture.until(|fixture| (0..3).all(|host| fixture.node(host).lost_records() == 1));

    fixture.world.kill(2, Death::Wipe, EVER_US);
    fixture.start(2);
    fixture.until(|fixture| fixture.node(2).groups()[0].copy.is_some_and(|copy| copy.is_caught_up));
    fixture.pass_ms(3_000);
    for _ in 0..2 {
        assert_eq!(fixture.run_line(2, "GET kept"), Reply::Bulk("v".into()));
        assert!(fixture.world.hosts[2].disk.is_damaged(&name));
        let reply = fixture.reply_within(20_000, 2, "GET lost");
        assert!(!matches!(reply, Some(Reply::Nil | Reply::Bulk(_))), "{reply:?}");
        fixture.kill(2);
        fixture.start(2);
    }

    let partial = partial_pages(&mut fixture);
    assert!(!partial.is_empty() && !partial.iter().any(|(name, _)| name.ends_with(b"lost")));

    for host in 0..3 {
        fixture.world.scrub(host);
    }
    fixture.until(|fixture| (0..3).all(|host| fixture.node(host).lost_records() == 1));
    (0..3).for_each(|host| fixture.world.step(host, Input::DropLost));
    fixture.until(|fixture| (0..3).all(|host| fixture.node(host).losses() == 0));
    assert_eq!(fixture.run_line(2, "GET lost"), Reply::Nil);
}

/// A block of a consistent bucket is corrupt at all voters. After the rescue its key gives an error whoever leads, and
/// a copy of the bucket is partial.
pub(crate) fn a_group_is_rescued_without_a_block(seed: u64) {
    let bucket = Bucket {
        groups: (seed % 2) as u16,
        ..Bucket::consistent(STRONG, "strong")
    };
    let mut fixture = Fixture::with_setup(seed, 3, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    fixture.run_line(0, "MSET lost v kept v");
    fixture.pass_ms(3_000);
    let name = stored_name(&fixture, b"lost");
    for host in 0..3 {
        let disk = &mut fixture.world.hosts[host].disk;
        disk.sync_in_background();
        assert!(disk.corrupt(&name, &name));
        fixture.world.scrub(host);
    }
    fixture.until(|fixture| (0..3).all(|host| fixture.node(host).losses() > 0));
    fixture.pass_ms(10_000);
    fixture.world.step(0, Input::PollGroups);
    fixture.pass_ms(500);
    let rescue = fixture.node(0).bucket_rescue(GroupId::of(name.bucket()));
    let rescue = rescue.expect("no member is whole");
    fixture.decide(|_| rescue.command);
    fixture.pass_ms(20_000);
    for away in 0..3 {
        fixture.kill(away);
        fixture.pass_ms(10_000);
        let host = (away + 1) % 3;
        assert_eq!(fixture.run_line(host, "GET kept"), Reply::Bulk("v".into()));
        for line in ["GET lost", "SETNX lost v", "KEYS *"] {
            let reply = fixture.reply_within(20_000, host, line);
            assert!(matches!(reply, None | Some(Reply::Error(_))), "{line}: {reply:?}");
        }
        fixture.start(away);
        fixture.pass_ms(10_000);
    }
    assert!(
        partial_pages(&mut fixture)
            .iter()
            .any(|(name, _)| name.ends_with(b"kept"))
    );
    (0..3).for_each(|host| fixture.world.step(host, Input::DropLost));
    assert_eq!(fixture.run_line(0, "GET lost"), Reply::Nil);
}

fn stored_name(fixture: &Fixture, key: &[u8]) -> RecordKey {
    let mut names = fixture.world.hosts[0].disk.applied().keys();
    let name = names.find(|name| name.as_bytes().ends_with(key));
    name.expect("it is stored").clone()
}

/// Copies the consistent bucket, and returns the records of the pages that call themselves partial.
fn partial_pages(fixture: &mut Fixture) -> Vec<(Bytes, Bytes)> {
    let mut copier = Copier::whole(60_000);
    let mut partial = Vec::new();
    loop {
        let call = Call {
            bucket: STRONG,
            job: copier.job(),
            wait_ms: 0,
            options: Options::default(),
        };
        let Outcome::Replies(replies, _) = fixture.outcome_of(0, Command::Call(call)) else {
            continue;
        };
        match copier.on_replies(&replies) {
            Ok(Copied::PartialPage(records)) => partial.extend(records),
            Ok(Copied::Feed(_, Some(_))) => return partial,
            Ok(_) => {}
            Err(_) => fixture.pass_ms(1_000),
        }
    }
}

/// Lost ranges are stored only once the present release is in force.
fn with_replicas(seed: u64, replicas: &[usize], conflict: Conflict) -> Fixture {
    let bucket = Bucket {
        n: replicas.len() as u8,
        ..Bucket::available(BucketId(1), BUCKET, conflict)
    };
    let mut fixture = Fixture::with_setup(seed, TARGET + 1, bucket, |setup| setup.releases = ReleasePlan::PRESENT);
    fixture.move_to(replicas);
    fixture
}

/// Corrupts a block with this record at `A` and `B`, and waits until both have given it up.
fn lose(fixture: &mut Fixture, name: &RecordKey) {
    for host in [A, B] {
        let disk = &mut fixture.world.hosts[host].disk;
        disk.sync_in_background();
        assert!(disk.corrupt(name, name));
    }
    for host in [A, B] {
        fixture.world.scrub(host);
    }
    fixture.until(|fixture| {
        let has_given_up =
            |host: &usize| !fixture.world.hosts[*host].disk.has_damage() && fixture.node(*host).rebuilding().is_empty();
        [A, B].iter().all(has_given_up)
    });
    fixture.pass_ms(1_000);
}

/// Runs tombstone GC for longer than a tombstone must stay.
fn collect(fixture: &mut Fixture) {
    for _ in 0..52 {
        fixture.world.gc(A);
        fixture.pass_ms(5_000);
    }
}

fn is_lost(outcome: Option<Outcome>) -> bool {
    let Some(Outcome::Failed(failure)) = outcome else {
        return false;
    };
    matches!(failure.cause, Cause::Unavailable(text) if text.contains("may be lost"))
}

fn to_walk(fixture: &Fixture, want: KeysWant) -> Command {
    Command::Keys(Keys {
        bucket: fixture.bucket,
        start: KeysStart::Beginning,
        want,
        options: Options::default(),
    })
}

fn to_view(fixture: &Fixture, want: Want) -> Command {
    let target = Target {
        bucket: fixture.bucket,
        key: Bytes::copy_from_slice(&fixture.name().partition_key()),
        sort: Bytes::new(),
    };
    let options = Options::default();
    Command::View(ViewKey { target, want, options })
}
