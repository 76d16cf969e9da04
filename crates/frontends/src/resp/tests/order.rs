//! Tests of pipeline ordering: what overlaps, what waits, and that replies keep the order of the requests.

use torc_core::model::bucket::Bucket;
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};

use crate::resp::tests::node::{Client, World, command};

fn give(client: &mut Client, lines: &[&str]) {
    for line in lines {
        client.give(format!("{line}\r\n").as_bytes());
    }
}

#[test]
fn commands_on_different_keys_overlap_and_on_the_same_key_wait() {
    let mut client = Client::new();
    client.world.answers_now = false;
    give(&mut client, &["SET a 1", "SET b 2", "GET a", "SET a 3", "GET c"]);
    assert_eq!(client.world.waiting(), 3, "a, b and c; the rest of a waits");
    // c and b answer first: nothing may be sent before a's answer.
    assert!(client.settle_nth(2) && client.settle_nth(1));
    assert_eq!(client.taken(), "");
    assert_eq!(client.world.waiting(), 1);
    assert!(client.settle_nth(0));
    assert_eq!(client.taken(), "+OK\r\n+OK\r\n");
    assert_eq!(client.world.waiting(), 1, "GET a, and SET a still waits");
    assert!(client.settle_nth(0));
    assert_eq!(client.taken(), "$1\r\n1\r\n");
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n$-1\r\n");
    assert_eq!(client.connection.in_flight(), 0);
}

#[test]
fn what_is_answered_on_the_spot_overtakes_neither_its_key_nor_the_replies_before_it() {
    let mut client = Client::new();
    give(&mut client, &["SET a 1", "HSET h f v"]);
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n:1\r\n");
    give(&mut client, &["GET a", "STRLEN a", "HGET h f", "GET none"]);
    assert_eq!(client.taken(), "$1\r\n1\r\n:1\r\n$1\r\nv\r\n$-1\r\n");
    assert_eq!(client.connection.in_flight(), 0, "nothing waits");
    // A write of another key goes before: the answers are there, and wait for its own.
    give(&mut client, &["SET b 2", "GET a", "GET b", "GETRANGE a 0 0"]);
    assert_eq!(client.world.waiting(), 1, "SET b; the read of it waits for it");
    assert_eq!((client.taken().as_str(), client.connection.in_flight()), ("", 4));
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n1\r\n");
    // A hash is no string, however it is asked.
    give(&mut client, &["GET h"]);
    client.settle();
    assert!(client.taken().starts_with("-WRONGTYPE"));
    // Barriers are kept.
    give(&mut client, &["SET a 9", "MGET a b", "GET a"]);
    assert_eq!(client.world.waiting(), 1);
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n*2\r\n$1\r\n9\r\n$1\r\n2\r\n$1\r\n9\r\n");
}

#[test]
fn the_same_key_in_two_buckets_is_two_keys() {
    let mut client = Client::new();
    give(&mut client, &["SET a 1", "TORC.USE default", "SET a 2"]);
    assert_eq!(client.world.waiting(), 2);
}

#[test]
fn a_barrier_waits_for_all_before_it_and_all_after_it_wait() {
    let mut client = Client::new();
    give(
        &mut client,
        &["SET a 1", "SET b 2", "MGET a b", "SET c 3", "PING", "DBSIZE", "GET c"],
    );
    assert_eq!(client.world.waiting(), 2);
    client.settle_nth(1);
    assert_eq!(client.world.waiting(), 1);
    client.settle_nth(0);
    assert_eq!(client.world.waiting(), 1, "MGET alone");
    assert_eq!(client.taken(), "+OK\r\n+OK\r\n");
    client.settle_nth(0);
    assert_eq!(client.taken(), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
    assert_eq!(client.world.waiting(), 1, "SET c");
    client.settle_nth(0);
    assert_eq!(client.taken(), "+OK\r\n+PONG\r\n");
    client.settle();
    assert_eq!(client.taken(), ":3\r\n$1\r\n3\r\n");
}

#[test]
fn a_transaction_is_one_barrier_and_its_commands_answer_in_order() {
    let mut client = Client::new();
    give(
        &mut client,
        &[
            "SET a 0", "MULTI", "SET a 1", "SET b 2", "GET a", "MGET a b", "EXEC", "SET a 9", "GET a",
        ],
    );
    assert_eq!(client.world.waiting(), 1);
    client.settle_nth(0);
    assert_eq!(client.world.waiting(), 1, "the groups of a and b");
    client.settle();
    let expected = "+OK|+OK|+QUEUED|+QUEUED|+QUEUED|+QUEUED|*4|+OK|+OK|$1|1|*2|$1|1|$1|2|+OK|$1|9|";
    assert_eq!(client.taken().replace("\r\n", "|"), expected);
    client.script(
        "MULTI => +OK
         MULTI => -ERR MULTI calls can not be nested
         NOSUCH => -ERR unknown command 'NOSUCH', with args beginning with:
         GET a => +QUEUED
         EXEC => -EXECABORT Transaction discarded because of previous errors.
         EXEC => -ERR EXEC without MULTI
         DISCARD => -ERR DISCARD without MULTI
         MULTI => +OK
         SET a 5 => +QUEUED
         DISCARD => +OK
         GET a => $1|9
         MULTI => +OK
         EXEC => *0
         MULTI => +OK
         WATCH a => -ERR WATCH inside MULTI is not allowed
         GET a => +QUEUED
         EXEC => -EXECABORT Transaction discarded because its WATCH was refused.",
    );
}

#[test]
fn a_long_transaction_and_what_follows_it_keep_their_order() {
    let mut client = Client::new();
    let mut bytes = command(&[b"MULTI"]);
    for number in 0..3_000 {
        bytes.extend(command(&[b"SET", format!("k{number}").as_bytes(), b"v"]));
    }
    bytes.extend(command(&[b"EXEC"]));
    bytes.extend(command(&[b"MULTI"]));
    bytes.extend(command(&[b"GET", b"k2999"]));
    bytes.extend(command(&[b"EXEC"]));
    bytes.extend(command(&[b"PING"]));
    client.give(&bytes);
    assert!(client.world.waiting() <= 1_024, "bounded");
    client.settle();
    let answer = client.taken();
    assert_eq!(answer.matches("+QUEUED").count(), 3_001);
    assert!(
        answer.ends_with("+OK\r\n+QUEUED\r\n*1\r\n$1\r\nv\r\n+PONG\r\n"),
        "{}",
        &answer[answer.len() - 60..]
    );
}

#[test]
fn too_much_in_flight_stops_the_input_and_goes_on_later() {
    let mut client = Client::new();
    let mut bytes = Vec::new();
    for number in 0..5_000 {
        bytes.extend(command(&[b"SET", format!("k{number}").as_bytes(), b"v"]));
    }
    client.give(&bytes);
    assert!(!client.connection.wants_input());
    assert_eq!(client.connection.in_flight(), 1_024);
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n".repeat(5_000));
    assert!(client.connection.wants_input());
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn large_values_in_flight_stop_the_input_too() {
    let mut client = Client::new();
    let value = vec![b'v'; 1 << 20];
    for number in 0..100 {
        client.give(&command(&[b"SET", format!("k{number}").as_bytes(), &value]));
    }
    assert!(client.connection.in_flight() <= 17, "{}", client.connection.in_flight());
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n".repeat(100));
}

/// Otherwise a pipeline of 1 MiB reads would have 1,024 of them in flight at once, and their replies in memory.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn reads_of_large_values_in_flight_stop_the_input_before_the_values_are_known() {
    let mut client = Client::new();
    client.world.answers_now = false;
    let value = vec![b'v'; 1 << 20];
    let names: Vec<String> = (0..100).map(|number| format!("k{number}")).collect();
    for name in &names {
        client.give(&command(&[b"SET", name.as_bytes(), &value]));
        client.settle();
    }
    assert_eq!(client.taken(), "+OK\r\n".repeat(100));
    let reads = |client: &mut Client| {
        for name in &names {
            client.give(&command(&[b"GET", name.as_bytes()]));
        }
    };
    // As the client reads its answers, the rest of the pipeline is run.
    let all_answered = |client: &mut Client| {
        let mut bytes = 0;
        while client.connection.in_flight() > 0 {
            client.settle();
            bytes += client.taken().len();
            client.give(b"");
        }
        bytes
    };
    reads(&mut client);
    assert!(client.world.waiting() <= 32, "{}", client.world.waiting());
    let reply_bytes = value.len() + "$1048576\r\n\r\n".len();
    assert_eq!(all_answered(&mut client), 100 * reply_bytes);
    reads(&mut client);
    assert!(client.world.waiting() <= 16, "{}", client.world.waiting());
    assert_eq!(all_answered(&mut client), 100 * reply_bytes);
    // After short replies it expects short ones, and is wrong. That must not put a thousand long ones in flight.
    for _ in 0..200 {
        assert_eq!(client.ask("GET none"), "$-1\r\n");
    }
    for _ in 0..10 {
        reads(&mut client);
    }
    assert_eq!(client.world.waiting(), 64);
    assert_eq!(all_answered(&mut client), 1_000 * reply_bytes);
}

#[test]
fn nothing_is_read_after_quit_and_what_came_before_is_answered() {
    let mut client = Client::new();
    give(&mut client, &["SET a 1", "QUIT", "SET a 2"]);
    assert!(!client.connection.is_closing(), "SET a has no answer yet");
    assert!(!client.connection.wants_input());
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n+OK\r\n");
    assert!(client.connection.is_closing());
    assert_eq!(client.world.submitted.len(), 1);
}

/// A transaction of half a million INFOs that ran without a pause would stall all other clients for seconds.
#[test]
fn commands_that_the_port_answers_itself_leave_others_their_turn() {
    for (line, count) in [
        ("INFO x", 1_000),
        ("CLIENT LIST", 1_000),
        ("COMMAND", 200),
        ("PING", 50_000),
        ("NONE", 50_000),
    ] {
        let mut client = Client::new();
        client.give(format!("{line}\r\n").repeat(count).as_bytes());
        assert!(
            client.connection.must_pause() && client.connection.can_go_on(),
            "{line}"
        );
    }
    let mut client = Client::new();
    client.give(format!("MULTI\r\n{}", "INFO x\r\n".repeat(1_000)).as_bytes());
    client.taken();
    client.give(b"EXEC\r\nPING\r\n");
    assert!(client.connection.must_pause());
    while client.connection.can_go_on() {
        client.give(b"");
    }
    assert_eq!(
        client.taken(),
        format!("*1000\r\n{}+PONG\r\n", "$0\r\n\r\n".repeat(1_000))
    );

    client.give(&b"GET k\r\n".repeat(10_000));
    assert!(!client.connection.must_pause(), "a usual pipeline is one turn");
}

/// Otherwise COMMAND DOCS with a million names would make a reply of 128 MB, and CONFIG SET would match 1 MiB names.
#[test]
fn commands_that_the_port_answers_itself_have_few_words() {
    let mut client = Client::new();
    for name in ["COMMAND", "CONFIG", "INFO", "PUBSUB", "SUBSCRIBE", "UNSUBSCRIBE"] {
        client.give(&command(
            &[&[name.as_bytes()][..], &vec![&b"info"[..]; 16_384]].concat(),
        ));
        let answer = client.taken();
        assert!(
            answer.starts_with("-TOOLARGE ") && answer.contains("16384"),
            "{name}: {answer:.80}"
        );
    }
    let answer = client.ask(&format!("CONFIG SET active{:01000} yes", 0));
    assert!(answer.starts_with("-ERR Unknown option"), "{answer}");
}

#[test]
fn a_pipeline_that_is_refused_inside_a_transaction_runs_none_of_it_and_keeps_no_long_value() {
    let mut client = Client::new();
    client.give(b"SET before 1\r\nMULTI\r\nSET a 1\r\n");
    client.connection.refuse_rest(1_000);
    let long = command(&[b"SET", b"b", &[b'x'; 500_000]]);
    client.give(&long[..400_000]);
    assert!(client.input.is_empty());
    client.settle();
    assert!(!client.connection.has_refused_all());
    client.give(&[&long[400_000..], b"EXEC\r\n"].concat());
    let replies = client.taken();
    let kinds: Vec<&str> = replies.lines().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(kinds, ["+OK", "+OK", "+QUEUED", "-TOOLARGE", "-TOOLARGE"]);
    assert!(client.connection.has_refused_all());
    Client::of(client.world).script("KEYS * => *1|$6|before");
}

#[test]
fn hsets_that_wait_for_one_key_run_as_one_update_and_answer_as_if_alone() {
    let lines = [
        "HSET h a 1",
        "HSET h b 2",
        "HSET h a 3",
        "HSET h b 4",
        "HSET h c 5",
        "HGET h b",
        "HSET h b 6",
    ];
    let mut client = Client::new();
    give(&mut client, &lines);
    client.settle();
    assert_eq!(client.taken(), ":1\r\n:1\r\n:0\r\n:0\r\n:1\r\n$1\r\n4\r\n:0\r\n");
    assert_eq!(client.world.submitted.len(), 4);
    client.script("HMGET h a b c => *3|$1|3|$1|6|$1|5");
    assert_eq!(client.connection.held_bytes(), 0);
}

#[test]
fn an_hset_that_is_refused_fails_none_of_those_that_it_has_joined() {
    let mut buckets = Bucket::initial();
    buckets.iter_mut().for_each(|bucket| bucket.value_bytes_max = 4);
    let mut client = Client::of(World::of(buckets));
    give(
        &mut client,
        &["HSET h a 1", "HSET h b 2", "HSET h c 12345", "HSET h d 4", "HSET i e 5"],
    );
    client.settle();
    let taken = client.taken();
    let replies = Vec::from_iter(taken.lines().map(|line| line.split(' ').next().unwrap()));
    assert_eq!(replies, [":1", ":1", "-TOOLARGE", ":1", ":1"]);
    client.script("HKEYS h => *3|$1|a|$1|b|$1|d");
}

#[test]
fn hsets_that_ran_together_share_a_timeout() {
    for (certainty, code) in [(Certainty::Unknown, "-UNKNOWN"), (Certainty::NotApplied, "-NOREPLICAS")] {
        let mut client = Client::new();
        give(&mut client, &["HSET h a 1", "HSET h b 2", "HSET h c 3", "PING"]);
        assert!(client.settle_nth(0));
        let (ticket, _) = client.world.run_one().unwrap();
        let cause = Cause::Deadline {
            needed: 1,
            answered: 0,
            n: 1,
        };
        let outcome = Outcome::Failed(Failure { cause, certainty });
        client.connection.on_outcome(ticket, outcome, &mut client.world);
        let taken = client.taken();
        let replies = Vec::from_iter(taken.lines().map(|line| line.split(' ').next().unwrap()));
        assert_eq!(replies, [":1", code, code, "+PONG"]);
        assert_eq!(client.world.waiting(), 0, "they must not run again");
    }
}

/// The replies of commands that arrive together, by their first words, and how many requests they took.
fn run_together(client: &mut Client, lines: &str) -> (String, usize) {
    let before = client.world.submitted.len();
    client.give(format!("{}\r\n", lines.replace(", ", "\r\n")).as_bytes());
    client.settle();
    let taken = client.taken();
    let words = Vec::from_iter(taken.lines().filter_map(|line| line.split(' ').next()));
    (words.join(" "), client.world.submitted.len() - before)
}

#[test]
fn updates_of_one_key_that_arrive_together_run_as_a_chain_and_answer_as_if_alone() {
    let mut client = Client::new();
    for (lines, replies, requests) in [
        ("HSET h a 1 b 2, EXPIRE h 100", ":2 :1", 1),
        ("HDEL h a, HSET h a 3, HMSET h c 4, HDEL h b c x", ":1 :1 +OK :2", 1),
        ("HSET g a 1", ":1", 1),
        // Whether a field is left takes another read, so the chain ends before EXPIRE.
        ("HSET g z 1, HDEL g z, EXPIRE g 100, PERSIST g", ":1 :1 :1 :1", 2),
        ("HDEL h a, EXPIRE h 100, HSET h a 1, DEL h, DEL h", ":1 :0 :1 :1 :0", 2),
        // A DEL must be stamped above the first fields, which HSET has not read.
        ("HSET g b 1, DEL g", ":1 :1", 2),
        ("APPEND s a, APPEND s bc, SETRANGE s 5 d", ":1 :3 :6", 1),
        // An APPEND may have to run at another replica than an EXPIRE.
        ("APPEND s e, EXPIRE s 100", ":7 :1", 2),
        ("PERSIST s, HSET s a 1, DEL s, HSET s a 1", ":1 -WRONGTYPE :1 :1", 5),
    ] {
        assert_eq!(run_together(&mut client, lines), (replies.into(), requests), "{lines}");
    }
    assert!(client.ask("INFO errorstats").contains("errorstat_WRONGTYPE:count=1"));
}

#[test]
fn a_chain_is_bounded() {
    let pairs = ["HSET h a 1, HDEL h a"; 20].join(", ");
    let ones = [":1"; 40].join(" ");
    let mut client = Client::new();
    assert_eq!(run_together(&mut client, &pairs), (ones, 2));
    let long = format!("HSET h a {}", "x".repeat(9_000));
    let lines = format!("{long}, HDEL h a, {long}, HDEL h a");
    assert_eq!(run_together(&mut client, &lines), (":1 :1 :1 :1".into(), 2));
    assert_eq!(client.connection.held_bytes(), 0);
}

#[test]
fn client_reply_drops_exactly_the_replies_that_it_names() {
    for database in 0..2 {
        let mut client = Client::new();
        client.ask(&format!("SELECT {database}"));
        client.give(
            b"SET k 1\r\nCLIENT REPLY SKIP\r\nSET k 2\r\nGET k\r\nCLIENT REPLY OFF\r\nAPPEND k 3\r\nNONSENSE\r\n",
        );
        client.give(b"SUBSCRIBE c\r\nRESET\r\n");
        client.give(
            format!("SELECT {database}\r\nCLIENT REPLY OFF\r\nCLIENT REPLY SKIP\r\nGET k\r\nGET k\r\n").as_bytes(),
        );
        client.give(b"CLIENT REPLY ON\r\nGET k\r\nWAITAOF 1 0 0\r\n");
        client.settle();
        assert_eq!(
            client.taken().replace("\r\n", "|"),
            "+OK|$1|2|*3|$9|subscribe|$1|c|:1|+RESET|+OK|+OK|$2|23|*2|:1|:0|"
        );
    }
}
