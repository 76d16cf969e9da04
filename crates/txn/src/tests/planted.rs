//! Rules that matter only in a rare order of events. Each test stages one, and must fail with its planted bug.

use std::panic::catch_unwind;
use std::rc::Rc;

use crate::coordinator::routing::map::{Map, Needs};
use crate::coordinator::task::{CoordinatorTask, Report};
use crate::database::languages::Languages;
use crate::database::memory::Memory;
use crate::fuzzing::{group, reply_to};
use crate::language::Language;
use crate::model::answers::CallId;
use crate::model::codec::decode;
use crate::model::error::{Error, Result};
use crate::model::job::{Job, JobWriter, LanguageId};
use crate::model::names::{self, Name};
use crate::model::redirect::Need;
use crate::model::slots::SlotRange;
use crate::model::step::Ending;
use crate::mutants::{ACTIVE, Mutant};
use crate::protocol::checkpoints::Alignment;
use crate::protocol::effects::Effects;
use crate::protocol::locks::{LockHandle, LockMode, LockRequest};
use crate::protocol::requests::{Reads, Reply, Request};
use crate::protocol::split::Piece;
use crate::tests::groups::ask;
use crate::tx::Tx;
use crate::tx::walk::Walk;

/// A test language. A job writes a record that all groups have, or else scans for keys.
struct OfBucket;

impl Language for OfBucket {
    const ID: LanguageId = LanguageId(9);

    fn check(&self, job: Job) -> Option<Job> {
        Some(job)
    }

    async fn run(self: Rc<Self>, tx: Rc<Tx>, job: &Job) -> Result<()> {
        if job.may_write() {
            tx.put(names::lasting(b's', b""), "script".into());
        } else {
            tx.need_bucket()?;
            let (start, end) = tx.heads_from(0);
            Walk::new(start, end, 10).next(&tx).await;
        }
        tx.reply(|out, _| {
            out.push(1);
            true
        })
    }

    fn refuse(&self, _: Error, _: &mut Vec<u8>) {}
}

fn job(may_write: bool) -> Job {
    let mut writer = JobWriter::new(OfBucket::ID);
    if may_write {
        writer.set_may_write();
    }
    writer.out().push(0);
    writer.finish()
}

fn request(mode: LockMode, slot: u16, round: u32) -> Request {
    let wanted = LockRequest {
        txn: 1,
        mode,
        slots: [slot].into_iter().collect(),
        age_ms: 0,
        round,
    };
    Request::Lock(wanted, Reads::default())
}

fn lock(group: &mut Memory, mode: LockMode) -> LockHandle {
    held_by(ask(group, request(mode, 7, 0)))
}

fn held_by(reply: Reply) -> LockHandle {
    let Reply::Granted(grant) = reply else {
        panic!("{reply:?}")
    };
    let txn = 1;
    let ticket = grant.ticket;
    LockHandle { txn, ticket }
}

fn prepare(group: &mut Memory, held: LockHandle) -> Reply {
    let primary = 2;
    let effects = Effects::default();
    ask(group, Request::Prepare { held, primary, effects })
}

/// The caller's node has meanwhile run the job as a transaction.
#[test]
fn a_late_copy_of_a_redirected_call_does_not_run() {
    let mut one = Memory::new(Languages::default().with(OfBucket));
    one.context.split = group(SlotRange::ALL).context.split;
    let held = lock(&mut one, LockMode::Shared);
    let call = CallId {
        caller: 5,
        lane: 0,
        number: 1,
    };
    let redirect = one.submit(call, &job(true)).ending;
    assert!(matches!(redirect, Ending::Redirected(_)));
    assert_eq!(ask(&mut one, Request::Confirm(held)), Reply::Done);
    assert_eq!(one.submit(call, &job(true)).ending, redirect);
}

/// Others may have written since the transaction has read.
#[test]
fn a_lock_that_went_with_its_leader_is_not_prepared() {
    let mut one = group(SlotRange::ALL);
    let held = lock(&mut one, LockMode::Exclusive);
    one.change_leader();
    assert_eq!(prepare(&mut one, held), Reply::Lost);
}

#[test]
fn a_lost_lock_is_not_prepared_when_a_late_request_has_taken_it_again() {
    let mut one = group(SlotRange::ALL);
    let held = lock(&mut one, LockMode::Exclusive);
    one.change_leader();
    lock(&mut one, LockMode::Exclusive);
    assert_eq!(prepare(&mut one, held), Reply::Lost);
}

/// A leader that is deposed without knowing it lacks the decision of its successor.
#[test]
fn a_primary_says_aborted_only_once_a_majority_has_confirmed_it() {
    assert!(!group(SlotRange::ALL).call(&Request::Outcome(1).job()).is_provisional);
}

/// The leader's successor may have let others write.
#[test]
fn a_leader_does_not_confirm_a_reader_alone() {
    let mut one = group(SlotRange::ALL);
    let held = lock(&mut one, LockMode::Shared);
    assert!(!one.call(&Request::Confirm(held).job()).is_provisional);
}

/// The coordinator would call a child that may never get the slots.
#[test]
fn a_leader_does_not_say_alone_that_slots_have_left() {
    let done = group(SlotRange { first: 0, end: 5 }).call(&request(LockMode::Shared, 7, 0).job());
    assert!(matches!(&done.ending, Ending::Answered(replies) if decode(&replies.0) == Some(Reply::Moved(5))));
    assert!(!done.is_provisional);
}

/// Otherwise the job would wait until its own lock expires.
#[test]
fn a_job_that_needs_more_slots_gives_its_own_back_first() {
    let mut one = group(SlotRange::ALL);
    let map = Rc::new(Map::new([(0, 0)], false));
    let languages = Languages::default().with(OfBucket);
    let mut task = CoordinatorTask::transaction(
        map.clone(),
        one.context,
        languages,
        (job(true), Needs::default()),
        None,
        (0, 1_000),
    );
    let mut grants = 0;
    for now_ms in 0..100 {
        for report in task.advance(now_ms, 0, &map) {
            let call = match report {
                Report::Call(call) => call,
                Report::InDoubt(_) => continue,
                _ => return assert_eq!(grants, 2),
            };
            let Ending::Answered(replies) = one.call(&call.job).ending else {
                panic!("it waits for itself");
            };
            grants += usize::from(matches!(decode(&replies.0), Some(Reply::Granted(_))));
            call.number.inspect(|number| task.on_answer(*number, Some(&replies)));
        }
    }
    panic!("it has no answer");
}

#[test]
fn a_new_group_takes_no_piece_of_an_earlier_attempt() {
    let mut child = group(SlotRange::default());
    ask(
        &mut child,
        Request::Clear {
            attempt: 2,
            from: Name::new(),
        },
    );
    let attempt = 1;
    let piece = Piece::default();
    assert_eq!(ask(&mut child, Request::Take { attempt, piece }), Reply::Lost);
}

#[test]
fn a_reader_that_has_lost_a_lock_reads_again() {
    let mut groups = [(0, 9_000), (9_000, SlotRange::ALL.end)].map(|(first, end)| group(SlotRange { first, end }));
    let map = Rc::new(Map::new([(0, 0), (9_000, 1)], false));
    let languages = Languages::default().with(OfBucket);
    let mut needs = Needs::default();
    needs.add(Need::Bucket);
    let mut task = CoordinatorTask::transaction(
        map.clone(),
        groups[0].context,
        languages,
        (job(false), needs),
        None,
        (0, 1_000),
    );
    let mut locks = 0;
    for now_ms in 0..100 {
        for report in task.advance(now_ms, 0, &map) {
            let Report::Call(call) = report else {
                return assert_eq!(locks, 4, "{report:?}");
            };
            let group = &mut groups[call.group as usize];
            match Request::of(&call.job) {
                Some(Request::Lock(..)) => locks += 1,
                Some(Request::Confirm(_)) if locks == 2 && call.group == 1 => group.change_leader(),
                _ => {}
            }
            if let (Ending::Answered(replies), Some(number)) = (group.call(&call.job).ending, call.number) {
                task.on_answer(number, Some(&replies));
            }
        }
    }
    panic!("it has no answer");
}

/// One round trip for each group, to lock or to read, would pause a large bucket for long.
#[test]
fn a_job_over_64_groups_takes_few_rounds_and_holds_no_slot_above_a_busy_one() {
    const WIDTH: u16 = 256;
    let firsts = Vec::from_iter((0..SlotRange::ALL.end).step_by(WIDTH.into()));
    let mut groups = Vec::from_iter(firsts.iter().map(|&first| {
        let end = first + WIDTH;
        group(SlotRange { first, end })
    }));
    let map = Rc::new(Map::new(firsts.into_iter().zip(0..), false));
    let other = lock(&mut groups[0], LockMode::Exclusive);
    let mut needs = Needs::default();
    needs.add(Need::Bucket);
    let context = groups[0].context;
    let languages = Languages::default().with(OfBucket);
    let mut task = CoordinatorTask::transaction(map.clone(), context, languages, (job(false), needs), None, (0, 1_000));
    let mut held = 0;
    for now_ms in 0..18 {
        for report in task.advance(now_ms, 0, &map) {
            let Report::Call(call) = report else { return };
            let group = &mut groups[call.group as usize];
            if call.wait_ms > 0 && call.group == 0 {
                assert_eq!((held, ask(group, Request::Confirm(other))), (0, Reply::Done));
            }
            group.context.may_wait = false;
            let (Ending::Answered(replies), request) = (group.call(&call.job).ending, Request::of(&call.job)) else {
                panic!("no call waits");
            };
            held += i32::from(matches!(decode(&replies.0), Some(Reply::Granted(_))));
            held -= i32::from(matches!(request, Some(Request::Confirm(_))));
            call.number.inspect(|number| task.on_answer(*number, Some(&replies)));
        }
    }
    panic!("it has no answer");
}

/// Over slow links others hold their locks for long. With a fixed wait, a transaction over all slots would starve.
#[test]
fn a_transaction_waits_twice_as_long_after_each_refusal() {
    let mut busy = group(SlotRange::ALL);
    lock(&mut busy, LockMode::Exclusive);
    busy.context.may_wait = false;
    let map = Rc::new(Map::new([(0, 0)], false));
    let mut needs = Needs::default();
    needs.add(Need::Bucket);
    let languages = Languages::default().with(OfBucket);
    let mut task = CoordinatorTask::transaction(
        map.clone(),
        busy.context,
        languages,
        (job(false), needs),
        None,
        (0, 1_000),
    );
    let mut waits_ms = Vec::new();
    for now_ms in (0..3_000).step_by(100) {
        for report in task.advance(now_ms, 0, &map) {
            let Report::Call(call) = report else { continue };
            waits_ms.push(call.wait_ms);
            if let (Ending::Answered(replies), Some(number)) = (busy.call(&call.job).ending, call.number) {
                task.on_answer(number, Some(&replies));
            }
        }
    }
    waits_ms.retain(|wait_ms| *wait_ms > 0);
    assert_eq!(waits_ms[..4], [250, 500, 1_000, 1_000]);
}

#[test]
fn a_transaction_over_all_slots_keeps_its_locks_for_four_waits_in_a_busy_group() {
    let mut groups = [(0, 5), (5, SlotRange::ALL.end)].map(|(first, end)| group(SlotRange { first, end }));
    lock(&mut groups[1], LockMode::Exclusive);
    groups[1].context.may_wait = false;
    let map = Rc::new(Map::new([(0, 0), (5, 1)], false));
    let mut needs = Needs::default();
    needs.add(Need::Bucket);
    let context = groups[0].context;
    let languages = Languages::default().with(OfBucket);
    let mut task = CoordinatorTask::transaction(map.clone(), context, languages, (job(false), needs), None, (0, 1_000));
    let mut asked = Vec::new();
    for now_ms in 0..30 {
        for report in task.advance(now_ms, 0, &map) {
            let Report::Call(call) = report else { continue };
            asked.push((call.group, call.wait_ms));
            let ending = groups[call.group as usize].call(&call.job).ending;
            if let (Ending::Answered(replies), Some(number)) = (ending, call.number) {
                task.on_answer(number, Some(&replies));
            }
        }
    }
    // Before these calls, the coordinator has asked both groups whether they answer, and for their locks.
    assert_eq!(asked[4..9], [(1, 250), (1, 500), (1, 1_000), (1, 1_000), (0, 0)]);
}

/// If it began again at each split, a transaction over all slots would starve while the tables' bucket grows.
#[test]
fn a_transaction_that_meets_a_split_keeps_its_locks_on_lower_slots() {
    let mut groups =
        [(0, 100), (100, 200), (200, SlotRange::ALL.end)].map(|(first, end)| group(SlotRange { first, end }));
    let mut map = Rc::new(Map::new([(0, 0), (100, 1)], false));
    let mut needs = Needs::default();
    needs.add(Need::Bucket);
    let context = groups[0].context;
    let languages = Languages::default().with(OfBucket);
    let mut task = CoordinatorTask::transaction(map.clone(), context, languages, (job(false), needs), None, (0, 1_000));
    let mut asked = Vec::new();
    for now_ms in 0..100 {
        for report in task.advance(now_ms, 0, &map) {
            let call = match report {
                Report::Call(call) => call,
                Report::Narrowed(1, 200) => {
                    map = Rc::new(Map::new([(0, 0), (100, 1), (200, 2)], false));
                    continue;
                }
                _ => return assert_eq!(asked, [0, 1, 1, 2]),
            };
            asked.extend(matches!(Request::of(&call.job), Some(Request::Lock(..))).then_some(call.group));
            let ending = groups[call.group as usize].call(&call.job).ending;
            if let (Ending::Answered(replies), Some(number)) = (ending, call.number) {
                task.on_answer(number, Some(&replies));
            }
        }
    }
    panic!("it has no answer");
}

/// A coordinator whose map has changed may ask a group twice.
#[test]
fn a_lock_is_not_taken_for_one_on_other_slots() {
    let mut one = group(SlotRange::ALL);
    lock(&mut one, LockMode::Exclusive);
    assert_eq!(ask(&mut one, request(LockMode::Exclusive, 8, 1)), Reply::Lost);
}

/// The coordinator gives a lock back to wait for a lower one, and its next request overtakes that.
#[test]
fn a_late_release_does_not_end_a_lock_that_was_asked_for_again() {
    let mut one = group(SlotRange::ALL);
    let given_back = lock(&mut one, LockMode::Exclusive);
    one.context.seed += 1;
    let held = held_by(ask(&mut one, request(LockMode::Exclusive, 7, 1)));
    ask(&mut one, Request::Confirm(given_back));
    assert_eq!(
        lock(&mut one, LockMode::Exclusive),
        held,
        "a late copy of the first request"
    );
    assert_eq!(prepare(&mut one, held), Reply::Done);
}

/// The group still has the records of slots that have moved, and a coordinator with an old map would read and write
/// those.
#[test]
fn a_rescued_group_that_has_missed_a_split_grants_no_lock_on_the_slots_that_have_left() {
    let mut parent = group(SlotRange { first: 0, end: 100 });
    parent.context.revision_min = 1 << 44;
    assert_eq!(
        ask(&mut parent, request(LockMode::Exclusive, 100, 0)),
        Reply::Moved(100)
    );
    assert!(matches!(ask(&mut parent, Request::Begin(100)), Reply::Begun { .. }));
}

fn keep_feed(group: &mut Memory) -> Option<Reply> {
    let alignment = Alignment {
        kept_ms: 60_000,
        ..Alignment::default()
    };
    reply_to(&Request::Align(alignment).job(), group)
}

/// The watcher would rely on a feed that ends at its earlier time.
#[test]
fn a_full_disk_confirms_no_renewal_of_the_feed() {
    let mut one = group(SlotRange::ALL);
    assert!(matches!(keep_feed(&mut one), Some(Reply::Revisions(_))));
    one.context.is_full = true;
    one.context.majority_has_room = true;
    assert_eq!(keep_feed(&mut one), Some(Reply::Busy));
}

/// The backup needs the feed from the revision of its lock on, and the beginning of a split takes a later revision.
#[test]
fn a_watch_does_not_turn_the_feed_on_above_the_lock_of_a_backup() {
    let mut one = group(SlotRange::ALL);
    let wanted = LockRequest {
        txn: 1,
        mode: LockMode::Exclusive,
        slots: (0..SlotRange::ALL.end).collect(),
        age_ms: 0,
        round: 0,
    };
    held_by(ask(&mut one, Request::Lock(wanted, Reads::default())));
    one.call(&Request::Begin(8_192).job());
    assert_eq!(keep_feed(&mut one), Some(Reply::Busy));
}

#[test]
fn each_planted_bug_fails_its_test() {
    let all: [(Mutant, fn()); 12] = [
        (
            Mutant::FullDiskConfirmsRenewal,
            a_full_disk_confirms_no_renewal_of_the_feed,
        ),
        (
            Mutant::FeedBeginsAboveBackup,
            a_watch_does_not_turn_the_feed_on_above_the_lock_of_a_backup,
        ),
        (
            Mutant::WaitsInAnyOrder,
            a_job_over_64_groups_takes_few_rounds_and_holds_no_slot_above_a_busy_one,
        ),
        (
            Mutant::WaitsInHeldGroup,
            a_job_that_needs_more_slots_gives_its_own_back_first,
        ),
        (Mutant::ConfirmsAlone, a_leader_does_not_confirm_a_reader_alone),
        (
            Mutant::MovedBeforeCommit,
            a_leader_does_not_say_alone_that_slots_have_left,
        ),
        (Mutant::RedirectUnstored, a_late_copy_of_a_redirected_call_does_not_run),
        (
            Mutant::PrepareWithoutLock,
            a_lock_that_went_with_its_leader_is_not_prepared,
        ),
        (
            Mutant::TicketUnchecked,
            a_lost_lock_is_not_prepared_when_a_late_request_has_taken_it_again,
        ),
        (
            Mutant::AbortUnconfirmed,
            a_primary_says_aborted_only_once_a_majority_has_confirmed_it,
        ),
        (Mutant::LatePieceTaken, a_new_group_takes_no_piece_of_an_earlier_attempt),
        (Mutant::ReaderUnconfirmed, a_reader_that_has_lost_a_lock_reads_again),
    ];
    for (mutant, test) in all {
        ACTIVE.set(Some(mutant));
        assert!(catch_unwind(test).is_err(), "{mutant:?} is not caught");
    }
    ACTIVE.set(None);
}
