//! Tests of consistent buckets: how commands are batched into *jobs* for the bucket's leader, and how replies find
//! their commands.

use torc_core::model::command::{Call, Command};
use torc_core::model::outcome::{Answered, Cause, Certainty, Failure, Outcome};
use torc_redis::{Job, JobLimits, RedisJob, RedisReplies, Replies, Reply};

use super::node::{Client, command};
use crate::resp::host::{Host, Ticket};

pub(super) fn client() -> Client {
    let mut client = Client::new();
    client.script("SELECT 1 => +OK");
    client
}

fn calls(client: &Client) -> Vec<&Call> {
    let commands = client.world.submitted.iter();
    commands
        .filter_map(|(_, command)| {
            if let Command::Call(call) = command {
                Some(call)
            } else {
                None
            }
        })
        .collect()
}

pub(super) fn sizes(client: &Client) -> Vec<usize> {
    calls(client).iter().map(|call| call.job.count()).collect()
}

/// The answers to commands that are sent at once, with `|` for each line end.
pub(super) fn pipeline(client: &mut Client, commands: &str) -> String {
    let encoded = |line: &str| command(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    client.give(&commands.split("; ").flat_map(encoded).collect::<Vec<u8>>());
    client.settle();
    client.taken().replace("\r\n", "|")
}

/// The job under way gets this outcome instead of its own.
pub(super) fn answer(client: &mut Client, outcome: Outcome) {
    let (ticket, _) = client.world.run_one().expect("a job is under way");
    client.connection.on_outcome(ticket, outcome, &mut client.world);
}

pub(super) fn late(certainty: Certainty) -> Outcome {
    let cause = Cause::Deadline {
        needed: 2,
        answered: 1,
        n: 3,
    };
    Outcome::Failed(Failure { cause, certainty })
}

#[test]
fn commands_gather_while_one_job_is_under_way() {
    let mut client = client();
    for _ in 0..4 {
        client.give(b"INCR n\r\nINCR n\r\n");
    }
    assert_eq!(sizes(&client), [2]);
    assert_eq!(
        pipeline(&mut client, "PING; GET n; GET; SELECT 0; GET n"),
        ":1|:2|:3|:4|:5|:6|:7|:8|+PONG|$1|8|-ERR wrong number of arguments for 'get' command|+OK|$-1|"
    );
    assert_eq!(sizes(&client), [2, 7]);
}

#[test]
fn the_rest_of_a_job_waits_until_the_client_has_read() {
    let mut client = client();
    client.script("SETRANGE k 599999 x => :600000");
    client.give(&b"GET k\r\nINCR n\r\n".repeat(8));
    let mut counts = String::new();
    while client.connection.in_flight() > 0 {
        client.settle();
        assert!(client.connection.held_bytes() < 4 << 20);
        counts.extend(client.taken().lines().filter(|line| line.starts_with(':')));
        assert_eq!(client.connection.can_go_on(), client.connection.in_flight() > 0);
        client.give(b"");
    }
    assert_eq!(counts, ":1:2:3:4:5:6:7:8");
}

/// If a pop were committed and its reply then refused for lack of memory, the elements would be lost.
#[test]
fn a_command_whose_reply_finds_no_memory_is_refused_and_has_done_nothing() {
    let mut client = client();
    pipeline(&mut client, &format!("RPUSH q {}", "x".repeat(300_000)));
    client.connection.may_hold(100_000);
    for pop in ["LPOP q", "BLPOP q 0", "MULTI; PING; LPOP q; EXEC"] {
        let answers = pipeline(&mut client, &format!("{pop}; LLEN q"));
        assert!(
            answers.contains("-BUSY ") && answers.ends_with("|:1|"),
            "{pop}: {answers:.200}"
        );
    }
    client.connection.may_hold(usize::MAX);
    client.give(b"INCR n\r\nLPOP q\r\n");
    client.settle_nth(0);
    assert!(
        client.connection.held_bytes() > 200_000,
        "memory is reserved before the reply comes"
    );
    client.settle();
    assert!(client.taken().starts_with(":1\r\n$300000\r\n"));
    client.script("INCR n => :2\nLLEN q => :0");
}

/// The leader would take such a job for a broken message, and close the link again and again.
#[test]
fn the_core_refuses_a_job_above_the_limit() {
    let mut client = client();
    client.script("GET k => $-1");
    let job = Job::of(&[b"ECHO", &vec![0; JobLimits::LARGE.job_bytes]]);
    let call = Call {
        job,
        ..calls(&client)[0].clone()
    };
    client.world.submit(Ticket(0), Command::Call(call));
    assert!(matches!(client.world.run_one(), Some((_, Outcome::Failed(_)))));
}

#[test]
fn a_job_that_fails_answers_each_of_its_commands() {
    let misfit = |count| Outcome::Replies(Replies::of(&vec![Reply::Nil; count]), Answered::default());
    let mut client = client();
    for (outcome, prefix) in [
        (late(Certainty::NotApplied), "-NOREPLICAS"),
        (late(Certainty::Unknown), "-UNKNOWN"),
        (misfit(3), "-UNKNOWN"),
    ] {
        client.give(b"INCR a\r\nINCR b\r\nPING\r\n");
        answer(&mut client, outcome);
        let taken = client.taken();
        let prefixes: Vec<_> = taken.lines().filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(prefixes, [prefix, prefix, "+PONG"]);
    }
}

#[test]
fn a_pipelined_watch_counts_for_exactly_its_own_exec() {
    let mut client = client();
    for (before, exec) in [
        ("WATCH k", "*1|+OK|"),
        ("WATCH k; SET k 1", "*-1|"),
        ("SET k 2", "*1|+OK|"),
        ("WATCH k; SET k 3; WATCH k", "*-1|"),
        ("WATCH k; UNWATCH; SET k 4", "*1|+OK|"),
        ("WATCH k; MULTI; DISCARD; SET k 5", "*1|+OK|"),
        ("WATCH k; SELECT 0", "another bucket.|"),
    ] {
        let answers = pipeline(&mut client, &format!("{before}; MULTI; SET other 1; EXEC"));
        assert!(answers.ends_with(exec), "{before}: {answers}");
    }
}

#[test]
fn exec_does_not_pass_after_a_watch_that_failed() {
    let mut client = client();
    client.give(b"WATCH k\r\nMULTI\r\nSET k 1\r\nEXEC\r\n");
    answer(&mut client, late(Certainty::NotApplied));
    let answers = pipeline(&mut client, "GET k");
    assert!(answers.ends_with("+QUEUED|*-1|$-1|"), "{answers}");
}

#[test]
fn the_connections_own_commands_in_a_transaction_run_if_it_commits() {
    let mut client = client();
    let answers = pipeline(
        &mut client,
        "MULTI; INCR n; CLIENT SETNAME a; INCR n; EXEC; CLIENT GETNAME",
    );
    assert!(answers.ends_with("*3|:1|+OK|:2|$1|a|"), "{answers}");
    assert_eq!(sizes(&client), [2]);
    let answers = pipeline(
        &mut client,
        "WATCH n; INCR n; MULTI; CLIENT SETNAME b; EXEC; CLIENT GETNAME",
    );
    assert!(answers.ends_with("*-1|$1|a|"), "{answers}");
    for commands in [
        "MULTI; SELECT 0; EXEC",
        "MULTI; SUBSCRIBE c; EXEC",
        "SELECT 0; MULTI; TORC.USE strong; EXEC",
    ] {
        assert!(pipeline(&mut client, commands).contains("-EXECABORT"), "{commands}");
    }
}

#[test]
fn a_blocking_command_is_a_job_of_its_own() {
    let mut client = client();
    assert_eq!(
        pipeline(&mut client, "RPUSH l a; BLPOP l 0; BLPOP l 0.1; LLEN l"),
        ":1|*2|$1|l|$1|a|*-1|:0|"
    );
    let waits: Vec<u64> = calls(&client).iter().map(|call| call.wait_ms).collect();
    assert_eq!(waits, [0, u64::MAX, 100, 0]);
}

#[test]
fn xread_waits_for_what_follows_the_newest_entry_at_its_start() {
    let mut client = client();
    assert_eq!(
        pipeline(&mut client, "XADD s 5-1 f v; XREAD BLOCK 20 STREAMS s $"),
        "$3|5-1|*-1|"
    );
    let words = calls(&client)[2].job.commands().next().expect("a command");
    assert_eq!(words[5], "5-1");
}

#[test]
fn a_reply_has_the_version_in_which_it_was_asked() {
    let mut client = client();
    let answers = pipeline(
        &mut client,
        "ZADD z 1.5 m; ZRANGE z 0 0 WITHSCORES; HELLO 3; ZRANGE z 0 0 WITHSCORES",
    );
    assert!(
        answers.starts_with(":1|*2|$1|m|$3|1.5|%7|") && answers.ends_with("*1|*2|$1|m|,1.5|"),
        "{answers}"
    );
    assert!(client.ask("INFO keyspace").contains("db1:keys=1,"));
}

/// FLUSHALL once said OK, and left the keys of the other databases.
#[test]
fn flushall_is_refused_while_another_database_has_keys() {
    for (own, other) in [(0, 1), (1, 0)] {
        let mut client = client();
        pipeline(&mut client, &format!("SELECT {other}; SET k a; SELECT {own}; SET k b"));
        let refusal = pipeline(&mut client, "FLUSHALL");
        assert!(
            refusal.contains(&format!("database {other} has keys; send FLUSHDB")),
            "{refusal}"
        );
        assert!(pipeline(&mut client, "MULTI; FLUSHALL; EXEC").contains("-EXECABORT"));
        let commands = format!("GET k; SELECT {other}; GET k; FLUSHDB; SELECT {own}; FLUSHALL; GET k");
        assert_eq!(pipeline(&mut client, &commands).replace("+OK|", ""), "$1|b|$1|a|$-1|");
    }
}

/// A waiting pop must not be promised all free memory without reserving any.
#[test]
fn a_pop_reserves_memory_for_a_long_element_and_never_waits_with_it() {
    let mut client = client();
    let push = format!("RPUSH q {}", "x".repeat(100_000));
    // Of the last attempt: the KiB allowed for its reply, the KiB that the connection holds, and its wait in seconds.
    let attempt = |client: &Client| {
        let call = calls(client).pop().expect("a call");
        (
            call.job.replies_bytes_max() >> 10,
            client.connection.held_bytes() >> 10,
            call.wait_ms.div_ceil(1_000),
        )
    };
    pipeline(&mut client, &push);
    client.give(b"BLPOP q 3\r\n");
    assert_eq!(attempt(&client), (16, 0, 3));
    client.settle_nth(0);
    assert_eq!(attempt(&client), (256, 240, 0));
    // Another client is quicker.
    client.world.pass_ms(1_000);
    answer(
        &mut client,
        Outcome::Replies(Replies::of(&[Reply::NilArray]), Answered::default()),
    );
    assert_eq!(attempt(&client), (16, 0, 2));
    client.settle();
    assert_eq!(client.taken(), "*-1\r\n");
    assert!(pipeline(&mut client, &format!("{push}; BLPOP q 0")).starts_with(":1|*2|$1|q|$100000|"));
}

/// Otherwise one idle BLPOP of 260,000 keys could take all the memory that a leader has for waiters.
#[test]
fn a_blocking_command_names_a_limited_number_of_keys() {
    let mut client = client();
    for (count, expected) in [
        (1_024, "*-1\r\n"),
        (1_025, "-TOOLARGE a blocking command may name 1024 keys"),
    ] {
        let keys = " z".repeat(count);
        let ids = " $".repeat(count);
        for line in [
            format!("BLPOP{keys} 0.01"),
            format!("BZMPOP 0.01 {count}{keys} MIN"),
            format!("XREAD BLOCK 10 STREAMS{keys}{ids}"),
        ] {
            let answer = client.ask(&line);
            assert!(answer.starts_with(expected), "{line:.20}: {answer}");
        }
    }
}

/// If large waiters filled the leader's memory, all others would get their elements only when their nodes asked again.
#[test]
fn large_waiters_leave_memory_for_usual_ones() {
    let mut client = client();
    client.script("LLEN q => :0");
    let bucket = calls(&client)[0].bucket;
    let mut wait = |key: &str, count: usize| {
        let mut job = torc_redis::JobBuilder::pipeline();
        job.push([&["BLPOP"][..], &vec![key; count], &["0"]].concat());
        let id = client.world.node.begin(Command::Call(Call {
            bucket,
            job: job.finish(),
            wait_ms: u64::MAX,
            options: Default::default(),
        }));
        client.world.pass_ms(20);
        id
    };
    let long = "z".repeat(2_000);
    for count in [1_024; 30].into_iter().chain([512, 256, 128, 64, 32, 16, 8, 4, 4]) {
        wait(&long, count);
    }
    let usual: Vec<_> = (0..30).map(|_| wait("q", 1)).collect();
    client.ask(&format!("RPUSH q{}", " x".repeat(usual.len())));
    client.world.pass_ms(20);
    assert!(usual.into_iter().all(|id| client.world.node.has_answered(id)));
}

#[test]
fn replies_of_groups_wait_for_their_turn_and_only_the_commands_without_one_are_sent_again() {
    let mut client = client();
    let counts = |counts: &[i64]| {
        let replies = Vec::from_iter(counts.iter().copied().map(Reply::Integer));
        Outcome::Replies(Replies::of(&replies), Answered::default())
    };
    client.give(b"INCR a\r\nINCR b\r\nINCR c\r\nINCR d\r\nINCR e\r\nINCR f\r\nPING\r\n");
    // The first group has ended early, the second has failed, and `f` has not been run.
    let parts = vec![
        (vec![2, 4], counts(&[30, 50])),
        (vec![0, 1], counts(&[10])),
        (vec![3], late(Certainty::Unknown)),
    ];
    answer(&mut client, Outcome::Parts(parts));
    assert_eq!(client.taken(), ":10\r\n");
    let keys = calls(&client)[1].job.commands().map(|words| words[1].clone());
    assert_eq!(Vec::from_iter(keys), ["b", "f"]);

    answer(&mut client, counts(&[20, 60]));
    let taken = client.taken();
    let prefixes = Vec::from_iter(taken.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(prefixes, [":20", ":30", "-UNKNOWN", ":50", ":60", "+PONG"]);
}

#[test]
fn a_command_whose_reply_has_no_room_is_refused_in_its_place_among_early_replies() {
    let mut client = client();
    client.connection.may_hold(10_000);
    let replies = |replies: &[Reply]| Outcome::Replies(Replies::of(replies), Answered::default());
    client.give(b"GET long\r\nINCR b\r\nINCR c\r\n");
    let parts = vec![(vec![0, 2], replies(&[])), (vec![1], replies(&[Reply::Integer(20)]))];
    answer(&mut client, Outcome::Parts(parts));
    let taken = client.taken();
    assert!(taken.starts_with("-BUSY") && taken.ends_with("\r\n:20\r\n"), "{taken}");
    let keys = calls(&client)[1].job.commands().map(|words| words[1].clone());
    assert_eq!(Vec::from_iter(keys), ["c"]);
}

#[test]
fn no_touch_marks_the_jobs_that_follow_it_once_all_nodes_can_read_that() {
    for has_old_member in [false, true] {
        let mut client = client();
        client.world.has_old_member = has_old_member;
        client.world.submitted.clear();
        client.give(b"GET a\r\nCLIENT NO-TOUCH ON\r\nSET a 1\r\nCLIENT NO-TOUCH OFF\r\nGET a\r\n");
        client.settle();
        assert_eq!(client.taken(), "$-1\r\n+OK\r\n+OK\r\n+OK\r\n$1\r\n1\r\n");
        let marks = calls(&client).into_iter().map(|call| call.job.is_no_touch());
        assert_eq!(Vec::from_iter(marks), [false, !has_old_member, false]);
    }
}
