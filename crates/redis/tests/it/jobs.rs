//! Repeats, aborts, limits, and what a job costs.

use torc_redis::{Job, Memory, Redis, RedisJob, RedisReplies, Replies, Reply, commands, find};
use torc_txn::{CallId, Ending, Language};

use crate::lines::{ask, pipeline, shown, tell, transaction};

fn call(number: u64) -> CallId {
    CallId {
        caller: 7,
        lane: 1,
        number,
    }
}

#[test]
fn a_repeated_call_gets_its_first_answer_from_every_leader() {
    let mut memory = Memory::new(None);
    let job = pipeline("incr a; publish news hello");
    let first = memory.submit(call(5), &job);
    assert_eq!(first.published, [("news".into(), "hello".into())]);
    for _ in 0..2 {
        let again = memory.submit(call(5), &job);
        assert_eq!(again.ending, first.ending);
        assert!(again.writes.is_empty() && again.published.is_empty());
        assert_eq!(memory.submit(call(4), &job).ending, Ending::Stale);
        memory.change_leader();
    }
    memory.abort_after = Some(1);
    assert_eq!(memory.submit(call(5), &job).ending, Ending::Stale);
    memory.submit(call(6), &job);
    tell(&mut memory, "get a -> 2");
}

#[test]
fn a_refusal_is_repeated_too() {
    let mut memory = Memory::new(None);
    let job = pipeline("set a 2 nx");
    ask(&mut memory, "set a 1");
    memory.submit(call(1), &job);
    ask(&mut memory, "del a");
    assert_eq!(
        memory.submit(call(1), &job).ending,
        Ending::Answered(Replies::of(&[Reply::Nil]))
    );
}

#[test]
fn an_abort_takes_back_the_running_command_or_the_whole_transaction() {
    let commands = "incr a; publish c m; mset a 9 b 9 c 9; incr d";
    for (job, replies, messages, left) in [
        (pipeline(commands), "2 0 ", 1, "[2 nil nil] 1"),
        (transaction(commands), "", 0, "[1 nil nil] 1"),
    ] {
        let mut memory = Memory::new(None);
        memory.submit(call(1), &pipeline("set a 1"));
        memory.abort_after = Some(3);
        assert_eq!(memory.submit(call(2), &job).published.len(), messages);
        let Ending::Answered(stored) = memory.submit(call(2), &job).ending else {
            panic!("no answer")
        };
        assert_eq!(
            shown(&stored.decode().unwrap()),
            replies.to_owned() + &shown(&[Memory::aborted()])
        );
        assert_eq!(ask(&mut memory, "mget a b d; dbsize"), left);
    }
}

/// A transaction that pushes to a key and then writes a string there must not give WRONGTYPE to a client in BLPOP.
#[test]
fn only_keys_that_keep_their_type_wake_waiting_clients() {
    let mut memory = Memory::new(None);
    memory.context.may_wait = true;
    let waits = memory.call(&pipeline("blpop d b 0"));
    let done = memory.call(&transaction(
        "lpush a 1; set a x; lpush c 1; rename c d; lpush b 1; lpush d 2",
    ));
    assert_eq!((waits.ending, waits.writes), (Ending::Waits(done.signals), vec![]));
}

#[test]
fn a_long_pipeline_ends_early_and_the_rest_can_follow() {
    let mut memory = Memory::new(None);
    let job = pipeline("incr n; setrange a 1048575 x; incr n");
    assert_eq!(shown(&memory.replies(&job)), "1 1048576");
    assert_eq!(shown(&memory.replies(&job.after(2))), "2");
    assert!(memory.replies(&pipeline(&["ping"; 11_000].join("; "))).len() < 11_000);
}

#[test]
fn a_job_beyond_a_limit_writes_nothing() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "setrange a 1048575 x");
    let copies = |count| {
        (0..count)
            .map(|number| format!("copy a {number}; "))
            .collect::<String>()
    };
    for (job, error) in [
        (transaction(&(copies(21) + "ping")), "may write 20971520 bytes"),
        (transaction(&(copies(18) + "mget a a a a a a")), "reply is too large"),
        (pipeline(&format!("mget{}", " a".repeat(80))), "bytes of memory"),
        (pipeline("lcs a a"), "too long for LCS"),
    ] {
        assert!(shown(&memory.replies(&job)).contains(error), "{error}");
        tell(&mut memory, "keys *; dbsize -> [a] 1");
    }
}

#[test]
fn a_full_disk_refuses_only_what_adds_data() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "set a 1");
    memory.context.is_full = true;
    assert!(ask(&mut memory, "set b 1").starts_with("DISKFULL"));
    assert!(shown(&memory.replies(&transaction("del a; set b 1"))).starts_with("DISKFULL"));
    tell(&mut memory, "get a; expire a 5; del a -> 1 1 1");
}

#[test]
fn long_commands_pause() {
    let mut memory = Memory::new(None);
    ask(&mut memory, &format!("setrange a 600 x; set {} 1", "k".repeat(2_000)));
    for command in [
        "lcs a a".to_owned(),
        format!("keys *{}x*", "k".repeat(500)),
        format!("del{}", " b".repeat(2_000)),
    ] {
        memory.pauses = 0;
        ask(&mut memory, &command);
        assert!(memory.pauses > 0, "{command}");
    }
}

#[test]
fn simple_commands_read_one_record() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "set a 1");
    for (command, reads, writes) in [("get a", 1, 0), ("set b 1", 1, 3), ("incr a", 1, 3), ("flushdb", 0, 3)] {
        memory.reads = 0;
        let done = memory.call(&pipeline(command));
        assert_eq!((memory.reads, done.writes.len()), (reads, writes), "{command}");
    }
}

#[test]
fn every_command_has_a_name_of_its_own() {
    for spec in commands() {
        assert!(
            std::ptr::eq(find(spec.name.to_uppercase().as_bytes()).unwrap(), spec),
            "{}",
            spec.name
        );
    }
}

#[test]
fn a_job_declares_its_first_key_at_every_node() {
    let job = pipeline("get a; get b");
    let sent = Job::from_bytes(job.as_bytes().clone()).unwrap();
    assert_eq!(Redis::default().check(sent).unwrap().first_key().unwrap(), "a");
    assert_eq!(pipeline("ping; get b").first_key(), None);
    assert_eq!(pipeline("ping; get b").after(1).first_key().unwrap(), "b");
    assert_eq!(transaction("incr c").first_key().unwrap(), "c");
    let cut = Job::from_bytes(job.as_bytes().slice(..job.as_bytes().len() - 1)).unwrap();
    assert_eq!(Redis::default().check(cut), None);
}

/// Disks and other nodes hold these bytes. A change needs a new version in the root.
#[test]
fn jobs_and_records_keep_their_bytes() {
    let mut memory = Memory::new(None);
    let job = pipeline("set k v px 5");
    assert_eq!(job.as_bytes()[..], *b"\x01\x05\x03set\x01k\x01v\x02px\x015");
    assert_eq!(job.first_key().unwrap(), "k");
    memory.submit(call(9), &job);
    let records: Vec<_> = memory
        .records
        .iter()
        .map(|(name, record)| format!("{name:x} {record:x}"))
        .collect();
    assert_eq!(
        records,
        [
            "000041564d05820b000000000000000700000001 09e807002b024f4b",
            "0000520000000000 01e58bac80d1c385c95601010000000000",
            "00014884c77aa6096b 2001ed0785d095ffbc3176",
            "000158000000000000000000000003ed6b "
        ]
    );
}

/// A pipeline of commands, and of transactions in brackets.
fn nesting(operations: &str) -> torc_redis::Job {
    let mut builder = torc_redis::JobBuilder::pipeline();
    for operation in operations.split(" | ") {
        match operation.strip_prefix('[') {
            Some(commands) => builder.push_transaction(&transaction(commands.trim_end_matches(']'))),
            None => builder.push(Vec::from_iter(operation.split(' '))),
        }
    }
    builder.finish()
}

#[test]
fn a_nested_transaction_is_one_operation_of_its_pipeline() {
    let job = nesting("[incr a; incr b] | get a | [get a; get b] | [incr a]");
    assert_eq!((job.count(), job.requests(), job.first_key()), (4, 6, Some("a".into())));
    let mut memory = Memory::new(None);
    assert_eq!(shown(&memory.replies(&job)), "[1 1] 1 [1 1] [2]");
    assert_eq!(shown(&memory.replies(&job.after(3))), "[3]");
    assert!(job.only(|at| at == 3).may_write() && !job.only(|at| at == 2).may_write());
}

#[test]
fn an_abort_takes_all_of_a_nested_transaction_or_nothing() {
    let job = nesting("[incr a; incr b] | [incr c; incr d; incr e]");
    let mut outcomes = std::collections::BTreeSet::new();
    for steps in 0..12 {
        let mut memory = Memory::new(None);
        ask(&mut memory, "mset a 0 b 0 c 0 d 0 e 0");
        memory.change_leader();
        memory.abort_after = Some(steps);
        memory.call(&job);
        memory.abort_after = None;
        outcomes.insert(ask(&mut memory, "mget a b c d e"));
    }
    assert_eq!(Vec::from_iter(outcomes), ["[0 0 0 0 0]", "[1 1 0 0 0]", "[1 1 1 1 1]"]);
}

#[test]
fn a_full_disk_refuses_a_nested_transaction_whole_and_the_pipeline_goes_on() {
    let mut memory = Memory::new(None);
    ask(&mut memory, "mset a 1 b 2");
    memory.context.is_full = true;
    let replies = memory.replies(&nesting("[del a; set c 1; del b] | [mget a b; del a]"));
    assert!(matches!(replies[0], Reply::Error(_)));
    assert_eq!(shown(&replies[1..]), "[[1 2] 1]");
}
