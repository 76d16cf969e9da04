//! Scenarios of programs: the commands of a transaction on one key, which run as one update.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::Command;
use torc_core::model::keyspace::{Program, Update, UpdateReply};
use torc_core::model::outcome::{Cause, Outcome};
use torc_core::model::quorum::QuorumSize::{self, All, LocalQuorum};
use torc_frontends::resp::RedisPrograms;
use torc_redis::{RedisReplies as _, Replies, Reply};

use crate::scenarios::fixture::{BUCKET, Fixture};
use crate::setup::releases::ReleasePlan;

/// The even hosts are in one data centre, and the odd ones in the other.
const HOSTS: usize = 4;

/// The transaction reads a field that it has not named. Nothing of it must be written until all fields are read.
pub(crate) fn a_transaction_needs_more_than_it_has_read(seed: u64) {
    let mut fixture = two_data_centres(seed, Conflict::Merge);
    let key = key_of(&fixture);
    let set = |field: &'static str| Update::HashSet(vec![(field.into(), "v".into())]);
    fixture.update(0, set("a"), All);
    fixture.update(0, set("b"), All);
    let mut program = transaction(&[&["HINCRBY", &key, "n", "1"], &["HGET", &key, "b"]]);
    program.fields = vec!["a".into(), "n".into()];
    let outcome = fixture.outcome_of(1, command(&fixture, program.clone(), All));
    assert!(
        matches!(&outcome, Outcome::Updated(reply, _) if reply.steps().is_empty()),
        "{outcome:?}"
    );
    program.reads_all = true;
    let outcome = fixture.outcome_of(1, command(&fixture, program, All));
    assert_eq!(replies(outcome), [Reply::Integer(1), Reply::bulk("v")]);
}

/// Both data centres drain at once, with local quorums. Only one may get the count.
pub(crate) fn two_data_centres_drain_a_counter(seed: u64) {
    let mut fixture = two_data_centres(seed, Conflict::Merge);
    let key = key_of(&fixture);
    fixture.update(
        0,
        Update::Incr {
            by: 5,
            expires_at: None,
        },
        All,
    );
    (0..HOSTS).for_each(|host| fixture.world.network.slow_down(host, 10_000));
    let drain = command(&fixture, transaction(&[&["GET", &key], &["DEL", &key]]), LocalQuorum);
    let outcomes = fixture.outcomes_of([0, 1].map(|host| (host, drain.clone())));
    let mut counts = outcomes.map(|outcome| replies(outcome).remove(0));
    counts.sort_by_key(|count| *count == Reply::Nil);
    assert_eq!(counts, [Reply::bulk("5"), Reply::Nil]);
}

/// Only one client may get the code, whatever the bucket does with conflicts.
pub(crate) fn all_nodes_redeem_one_code(seed: u64) {
    for conflict in [Conflict::Lww, Conflict::Siblings] {
        let mut fixture = two_data_centres(seed, conflict);
        let key = key_of(&fixture);
        fixture.put(0, "valid", All, &[]);
        (0..HOSTS).for_each(|host| fixture.world.network.slow_down(host, 10_000));
        let redeem = command(&fixture, transaction(&[&["GET", &key], &["DEL", &key]]), LocalQuorum);
        let outcomes = fixture.outcomes_of([0, 1, 2, 3].map(|host| (host, redeem.clone())));
        let mut codes = outcomes.map(|outcome| replies(outcome).remove(0));
        codes.sort_by_key(|code| *code == Reply::Nil);
        assert_eq!(codes, [Reply::bulk("valid"), Reply::Nil, Reply::Nil, Reply::Nil]);
    }
}

/// `GET` can't show two values, so the `DEL` behind it must not remove them.
pub(crate) fn a_transaction_meets_siblings(seed: u64) {
    let mut fixture = two_data_centres(seed, Conflict::Siblings);
    let key = key_of(&fixture);
    fixture.put(0, "tea", All, &[]);
    fixture.put(1, "milk", All, &[]);
    let take = command(&fixture, transaction(&[&["GET", &key], &["DEL", &key]]), All);
    let outcome = fixture.outcome_of(2, take);
    assert!(
        matches!(&outcome, Outcome::Failed(failure) if failure.cause == Cause::Siblings),
        "{outcome:?}"
    );
    assert_eq!(fixture.get(3, All, &[]).len(), 2);
    let replace = command(&fixture, transaction(&[&["SET", &key, "both"], &["GET", &key]]), All);
    assert_eq!(replies(fixture.outcome_of(2, replace))[1], Reply::bulk("both"));
    assert_eq!(fixture.get(3, All, &[]), ["both"]);
}

fn two_data_centres(seed: u64, conflict: Conflict) -> Fixture {
    let bucket = Bucket {
        n: HOSTS as u8,
        ..Bucket::available(BucketId(1), BUCKET, conflict)
    };
    Fixture::with_setup(seed, HOSTS, bucket, |setup| {
        setup.dcs = 2;
        setup.releases = ReleasePlan::PRESENT;
    })
}

fn key_of(fixture: &Fixture) -> String {
    String::from_utf8_lossy(&fixture.name().partition_key()).into()
}

pub(super) fn transaction(commands: &[&[&str]]) -> Program {
    RedisPrograms::transaction(commands).expect("a program can run these")
}

fn command(fixture: &Fixture, program: Program, w: QuorumSize) -> Command {
    let mut command = fixture.to_update(Update::Program(Box::new(program)), w);
    if let Command::Update(update) = &mut command {
        update.options.read = Some(w);
    }
    command
}

#[track_caller]
fn replies(outcome: Outcome) -> Vec<Reply> {
    let Outcome::Updated(UpdateReply::Value(Some(encoded)), _) = outcome else {
        panic!("a program gave {outcome:?}")
    };
    Replies(encoded).decode().expect("they are replies")
}
