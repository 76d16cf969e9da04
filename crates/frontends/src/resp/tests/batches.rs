//! Tests of what shares a job in a consistent bucket: transactions, and commands with the connection's own between.

use torc_core::model::outcome::Certainty;

use super::jobs::{answer, client, late, pipeline, sizes};
use super::pubsub::two_clients;

#[test]
fn pipelined_transactions_share_a_job_and_keep_the_order_of_their_replies() {
    let mut client = client();
    let answers = pipeline(
        &mut client,
        "MULTI; INCR n; LPOP n; EXEC; PING; INCR n; ECHO e; MULTI; BLPOP q 0; GET n; EXEC; MULTI; EXEC",
    );
    assert_eq!(
        answers,
        "+OK|+QUEUED|+QUEUED|*2|:1|-WRONGTYPE Operation against a key holding the wrong kind of value|+PONG|:2|$1|e|\
         +OK|+QUEUED|+QUEUED|*2|*-1|$1|2|+OK|*0|"
    );
    assert_eq!(sizes(&client), [3, 0]);
}

#[test]
fn a_transaction_with_a_watch_or_a_command_without_keys_gets_its_own_job() {
    for (transaction, jobs) in [
        ("MULTI; INCR n; INCR n; EXEC", &[3][..]),
        ("MULTI; INCR n; DBSIZE; EXEC", &[1, 2, 1]),
        ("MULTI; INCR n; INCR n; PING; EXEC", &[1, 2, 1]),
        ("WATCH w; MULTI; INCR n; INCR n; EXEC", &[1, 1, 2, 1]),
    ] {
        let mut client = client();
        let answers = pipeline(&mut client, &format!("INCR a; {transaction}; INCR a"));
        assert!(answers.ends_with("|:2|"), "{answers}");
        assert_eq!(sizes(&client), jobs, "{transaction}");
    }
}

#[test]
fn a_job_that_fails_gives_each_transaction_one_error() {
    let mut client = client();
    client.give(&b"MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n".repeat(2));
    answer(&mut client, late(Certainty::Unknown));
    let taken = client.taken();
    let words = Vec::from_iter(taken.lines().filter_map(|line| line.split(' ').next()));
    assert_eq!(words, ["+OK", "+QUEUED", "+QUEUED", "-UNKNOWN"].repeat(2));
}

/// The leader rolls back the transaction whose reply does not fit, and the connection submits the rest again.
#[test]
fn a_nested_transaction_with_a_long_reply_is_applied_once() {
    let mut client = client();
    client.script("SETRANGE k 99999 x => :100000");
    client.give(&b"MULTI\r\nINCR n\r\nGET k\r\nEXEC\r\nPING\r\n".repeat(8));
    let mut lines = String::new();
    while client.connection.in_flight() > 0 {
        client.settle();
        lines.extend(client.taken().lines().filter(|line| line.starts_with([':', '+'])));
        client.give(b"");
    }
    let expected = (1..=8).map(|n| format!("+OK+QUEUED+QUEUED:{n}+PONG"));
    assert_eq!(lines, String::from_iter(expected));
    assert!(sizes(&client).len() > 2);
}

#[test]
fn nested_transactions_are_counted_by_their_commands() {
    let mut client = client();
    pipeline(
        &mut client,
        "MULTI; INCR n; GET n; EXEC; MULTI; INCR n; EXEC; GET n; PING",
    );
    let counts = client.ask("INFO commandstats");
    for line in [
        "multi:calls=2,",
        "exec:calls=2,",
        "incr:calls=2,",
        "get:calls=2,",
        "ping:calls=1,",
    ] {
        assert!(counts.contains(&format!("cmdstat_{line}")), "{line} in {counts}");
    }
}

#[test]
fn a_message_within_a_batch_is_published_once_the_commands_before_it_are_answered() {
    let mut client = client();
    pipeline(&mut client, "HELLO 3; SUBSCRIBE news");
    client.give(&b"INCR n\r\nPUBLISH news x\r\n".repeat(100));
    assert_eq!(client.connection.message_bytes(), 0);
    client.settle();
    assert!(client.connection.message_bytes() > 0);
    let expected = (1..=100).map(|n| format!(":{n}\r\n:1\r\n"));
    assert_eq!(client.taken(), String::from_iter(expected));
    assert_eq!(sizes(&client), [65, 35]);
}

#[test]
fn a_lost_connection_publishes_what_lies_between_the_writes_that_it_has_submitted() {
    let (_channels, [mut client, mut subscriber]) = two_clients(usize::MAX);
    subscriber.ask("SUBSCRIBE news");
    client.ask("SELECT 1");
    client.give(&b"INCR n\r\nPUBLISH news x\r\n".repeat(100));
    assert!(client.connection.on_lost());
    client.settle();
    assert!(!client.connection.on_lost() && subscriber.connection.message_bytes() > 0);
    assert_eq!(sizes(&client), [65]);
}

#[test]
fn what_may_publish_at_the_leader_does_not_overtake_an_earlier_message() {
    let mut client = client();
    pipeline(
        &mut client,
        "INCR n; PUBLISH news 1; MULTI; INCR n; EXEC; MULTI; PUBLISH news 2; EXEC",
    );
    assert_eq!(sizes(&client), [2, 1]);
}
