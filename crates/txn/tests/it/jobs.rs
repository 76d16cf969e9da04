//! Languages, stored answers, aborts and limits.

use bytes::Bytes;
use torc_txn::{CallId, Ending, Job, JobLimits, JobWriter, LanguageId};

use crate::lines::{ask, job, job_in, languages, memory, shown};

fn call(number: u64) -> CallId {
    let caller = 7;
    let lane = 1;
    CallId { caller, lane, number }
}

fn transaction(lines: &str) -> Job {
    let set_flags = |writer: &mut JobWriter| {
        writer.set_may_write();
        writer.set_transaction();
    };
    job_in(7, set_flags, lines)
}

#[test]
fn each_job_runs_in_its_language_on_the_same_records() {
    let mut memory = memory();
    let first = job_in(0, JobWriter::set_may_write, "language; put a 1");
    assert_eq!(shown(&memory.call(&first)), "0; true@1");
    assert_eq!(ask(&mut memory, "language; get a"), "7; 1");
}

/// Other nodes read these bytes.
#[test]
fn jobs_keep_their_bytes() {
    assert_eq!(job_in(0, JobWriter::set_may_write, "x").as_bytes()[..], *b"\x01\x01x");
    let mut job = transaction("x");
    job.limit_replies(20);
    assert_eq!(job.as_bytes()[..], *b"\x80\x07\x13\x01x");
    assert_eq!(job.emptied().as_bytes()[..], *b"\x80\x07\x01");
}

#[test]
fn no_limit_on_replies_changes_the_language() {
    let mut job = job_in(0, |_| {}, "get a");
    for bytes in (0..200).map(|mib| mib << 20).chain([usize::MAX]) {
        job.limit_replies(bytes);
        assert_eq!((job.language(), job.first_key().unwrap()), (LanguageId(0), "a".into()));
        assert!(job.replies_bytes_max() <= bytes.max(2));
    }
}

#[test]
fn a_job_of_another_node_is_checked_by_its_language() {
    let check = |bytes: &[u8]| languages().check(Job::from_bytes(Bytes::copy_from_slice(bytes))?);
    assert_eq!(check(job("get a").as_bytes()).unwrap().first_key().unwrap(), "a");
    assert!(check(job("get a").emptied().as_bytes()).is_some());
    for bytes in [
        &b""[..],
        b"\x80",
        b"\x80\x07",
        b"\x80\x08\x00\x01x",
        b"\x80\x07\x00\x01\xff",
    ] {
        assert_eq!(check(bytes), None, "{bytes:?}");
    }
    assert_eq!(Job::from_bytes(vec![0; JobLimits::LARGE.job_bytes + 1].into()), None);
}

#[test]
fn a_repeated_call_gets_its_first_answer_from_every_leader() {
    let mut memory = memory();
    let job = job("put a 1");
    let first = memory.submit(call(5), &job);
    for _ in 0..2 {
        let again = memory.submit(call(5), &job);
        assert_eq!((&again.ending, again.writes.len()), (&first.ending, 0));
        assert_eq!(memory.submit(call(5), &job.emptied()).ending, first.ending);
        assert_eq!(memory.submit(call(4), &job).ending, Ending::Stale);
        memory.change_leader();
    }
}

#[test]
fn a_job_never_runs_after_its_emptied_repeat() {
    let mut memory = memory();
    let job = job("put a 1");
    assert_eq!(shown(&memory.submit(call(1), &job.emptied())), "");
    assert_eq!(shown(&memory.submit(call(1), &job)), "");
    assert_eq!(ask(&mut memory, "get a"), "none");
}

#[test]
fn a_job_that_only_reads_writes_nothing_but_expiries() {
    let mut memory = memory();
    let read = job_in(7, |_| {}, "get a");
    ask(&mut memory, "put a 1 ttl=5");
    assert_eq!(memory.call(&read).writes, []);
    memory.pass(6);
    let done = memory.call(&read);
    assert!(shown(&done) == "none" && !done.writes.is_empty());
}

#[test]
fn an_abort_takes_back_what_is_not_settled() {
    let lines = "put a 1; put b 2";
    for (job, replies, left) in [
        (job(lines), "true@1; Stopped { after_ms: 0 }", "1; none"),
        (transaction(lines), "Stopped { after_ms: 0 }", "none; none"),
    ] {
        let mut memory = memory();
        ask(&mut memory, "get a");
        memory.abort_after = Some(2);
        assert_eq!(shown(&memory.call(&job)), replies);
        assert_eq!(ask(&mut memory, "get a; get b"), left);
    }
}

#[test]
fn a_job_ends_before_the_reply_that_its_caller_does_not_take() {
    let mut memory = memory();
    let mut job = job("put a 1; put b 2");
    job.limit_replies(8);
    assert_eq!(shown(&memory.call(&job)), "true@1");
    assert_eq!(ask(&mut memory, "get a; get b"), "1; none");
    memory.context.limits.replies_bytes = 4;
    assert!(ask(&mut memory, "put b 2").starts_with("RepliesTooLarge"));
}

#[test]
fn a_failed_operation_or_transaction_leaves_no_record() {
    let mut memory = memory();
    assert_eq!(
        ask(&mut memory, "write a; write b fails; forwards a z"),
        "ok; Malformed; <a>"
    );
    assert_eq!(shown(&memory.call(&transaction("write c; write d fails"))), "Malformed");
    assert_eq!(ask(&mut memory, "write e; backwards a z"), "ok; <ea>");
}
