//! Tests of transactions in a merging bucket, whose commands on one key run as one update. Scripts need an interpreter,
//! and are tested on real processes.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use torc_core::access::{Identity, Rights};
use torc_core::model::command::{Command, Options, UpdateKey};
use torc_core::model::keyspace::{Program, Update};
use torc_core::model::outcome::{Cause, Certainty, Failure, Outcome};

use crate::resp::host::scope::target;
use crate::resp::runner::RedisPrograms;
use crate::resp::tests::merging::merging;
use crate::resp::tests::node::Client;

/// EXEC's reply with `|` for each line's end, and how many requests it took.
pub(super) fn exec(client: &mut Client, lines: &str) -> (String, usize) {
    client.ask(&format!("MULTI\r\n{}", lines.replace(", ", "\r\n")));
    client.world.answers_now = false;
    let before = client.world.submitted.len();
    let reply = client.ask("EXEC").replace("\r\n", "|");
    (reply, client.world.submitted.len() - before)
}

/// Writes a hash of so many fields, each of so many bytes.
pub(super) fn fill(client: &mut Client, key: &str, fields: usize, bytes: usize) {
    let value = "v".repeat(bytes);
    for field in 0..fields {
        assert_eq!(client.ask(&format!("HSET {key} f{field} {value}")), ":1\r\n");
    }
}

#[test]
fn the_commands_on_one_key_take_one_request() {
    let mut client = merging(None);
    for (lines, reply, requests) in [
        ("INCRBY n 5, EXPIRE n 100, TTL n", "*3|:5|:1|:100|", 1),
        ("GET n, DEL n, INCR n, TTL n", "*4|$1|5|:1|:1|:-1|", 1),
        // The groups of two keys share a request, and the lone command has its own.
        ("INCR a, INCR b, SET c 1, GET a, GET b", "*5|:1|:1|+OK|$1|1|$1|1|", 2),
        (
            "HSET h a 1 b 2, INCR h, HINCRBY h a 2, HGET h a",
            "*4|:2|-WRONGTYPE Operation against a key holding the wrong kind of value|:3|$1|3|",
            1,
        ),
        // Whether a field is left after HDEL takes a read of all fields.
        ("HDEL h a, EXPIRE h 100", "*2|:1|:1|", 2),
        ("HGETALL h, DEL h, EXISTS h", "*3|*2|$1|b|$1|2|:1|:0|", 1),
        // A command that no program can run comes between two runs.
        ("INCR a, GET a, DBSIZE, INCR a, GET a", "*5|:2|$1|2|:4|:3|$1|3|", 3),
        // The first request finds that the set is small.
        ("SADD s a, SCARD s", "*2|:1|:1|", 2),
        ("SCARD s, DEL s", "*2|:1|:1|", 1),
    ] {
        assert_eq!(exec(&mut client, lines), (reply.into(), requests), "{lines}");
    }
    assert_eq!(client.connection.held_bytes(), 0);
    assert!(client.ask("INFO errorstats").contains("errorstat_WRONGTYPE:count=1"));
}

#[test]
fn replies_keep_their_types_in_resp3() {
    let mut client = merging(None);
    client.ask("HELLO 3\r\nHSET h a 1\r\nSADD s a");
    let (reply, _) = exec(&mut client, "HGETALL h, DEL h, SMEMBERS s, DEL s, GET s");
    assert_eq!(reply, "*5|%1|$1|a|$1|1|:1|~1|$1|a|:1|_|");
}

#[test]
fn no_lock_begins_to_succeed() {
    let mut client = merging(None);
    let (reply, _) = exec(&mut client, "SET lock 1 NX, EXPIRE lock 9");
    assert!(reply.starts_with("-EXECABORT"), "{reply}");
    assert!(client.ask("WATCH lock").starts_with("-WRONGMODE"));
    assert!(client.ask("EVAL x 2 a b").starts_with("-WRONGMODE"));
}

#[test]
fn only_a_transaction_that_resets_what_it_has_read_needs_the_primary() {
    let drains = |commands: &[&[&str]]| RedisPrograms::transaction(commands).expect("a program").drains;
    assert!(drains(&[&["GET", "k"], &["SET", "k", "0"]]));
    assert!(drains(&[&["HINCRBY", "k", "a", "0"], &["HDEL", "k", "b", "a"]]));
    assert!(drains(&[&["SMEMBERS", "k"], &["SREM", "k", "a"]]));
    assert!(!drains(&[&["HINCRBY", "k", "a", "1"], &["HSET", "k", "b", "1"]]));
    assert!(!drains(&[&["SET", "k", "0"], &["GET", "k"]]));
    assert!(!drains(&[&["EXISTS", "k"], &["DEL", "k"]]));
}

#[test]
fn a_drain_reads_many_pages_and_is_refused_beyond_its_bound() {
    let mut client = merging(None);
    fill(&mut client, "many", 1_100, 1);
    let (reply, requests) = exec(&mut client, "HKEYS many, DEL many");
    assert!(reply.starts_with("*2|*1100|") && reply.ends_with("|:1|"));
    assert_eq!(requests, 1);

    fill(&mut client, "long", 700, 10_000);
    let (reply, _) = exec(&mut client, "HKEYS long, DEL long");
    assert_eq!(
        reply.matches("-TOOLARGE the transaction resets").count(),
        2,
        "{reply:.200}"
    );
    client.script("HLEN long => :700");

    let names = Vec::from_iter((0..513).map(|field| format!("f{field}"))).join(" ");
    let (reply, _) = exec(&mut client, &format!("HGET long f0, HDEL long {names}"));
    assert_eq!(
        reply.matches("-TOOLARGE the transaction resets").count(),
        2,
        "{reply:.200}"
    );
    let (reply, _) = exec(&mut client, &format!("EXPIRE long 100, HDEL long {names}"));
    assert_eq!(reply, "*2|:1|:513|", "no drain, so the commands run one by one");
}

#[test]
fn fields_that_were_deleted_do_not_count_against_a_drain() {
    let mut client = merging(None);
    fill(&mut client, "h", 700, 10_000);
    assert_eq!(
        exec(&mut client, "HLEN h, DEL h").0,
        "*2|:700|:1|",
        "a count that is too large runs alone"
    );
    client.script("HSET h z 1 => :1");
    assert_eq!(exec(&mut client, "HKEYS h, DEL h").0, "*2|*1|$1|z|:1|");
}

#[test]
fn a_group_does_not_run_without_its_grant() {
    let mut client = merging(None);
    client.ask("MULTI\r\nDBSIZE\r\nINCR n\r\nINCR n");
    client.world.identity = Identity::keyless(Rights::Granted(Vec::new().into()));
    assert_eq!(client.ask("EXEC").matches("\n-NO").count(), 3);
}

#[test]
fn the_commands_on_one_key_fail_together() {
    for (lines, certainty, replies) in [
        ("SET k 1\r\nGET k", Certainty::NotApplied, "*2 -NOREPLICAS -NOREPLICAS"),
        ("SET k 1\r\nGET k", Certainty::Unknown, "*2 -UNKNOWN -UNKNOWN"),
        ("GET k\r\nDEL k", Certainty::NotApplied, "*2 -NOREPLICAS -NOREPLICAS"),
    ] {
        let mut client = merging(None);
        client.ask(&format!("MULTI\r\n{lines}"));
        client.give(b"EXEC\r\n");
        let (ticket, _) = client.world.run_one().unwrap();
        let cause = Cause::Unavailable("away".into());
        let outcome = Outcome::Failed(Failure { cause, certainty });
        client.connection.on_outcome(ticket, outcome, &mut client.world);
        client.settle();
        let taken = client.taken();
        let words = Vec::from_iter(taken.lines().filter_map(|line| line.split(' ').next()));
        assert_eq!(words.join(" "), replies, "{lines}");
    }
}

fn line() -> impl Strategy<Value = String> {
    prop_oneof![
        "(INCR|DECR|GET|DEL|GETDEL|EXISTS|TYPE|STRLEN|TTL|PERSIST|HGETALL|HLEN|SMEMBERS|SCARD) [kl]",
        "(SET|GETSET|APPEND) [kl] [1x]|EXPIRE [kl] (0|100)|SETEX [kl] 100 1|SET [kl] 1 (GET|KEEPTTL)",
        "(HSET|HINCRBY) [kl] [ab] 1|(HGET|HDEL|HEXISTS|SADD|SREM|SISMEMBER) [kl] [ab]|(HMGET|HDEL|SADD) [kl] a b",
        "(MGET|DEL|EXISTS) [kl] [klm]|MSET [kl] 1 [klm] 2|PING",
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn transactions_answer_as_in_a_consistent_bucket(all in vec(vec(line(), 1..8), 1..8)) {
        let mut client = merging(None);
        let replies = Vec::from_iter(all.iter().map(|lines| exec(&mut client, &lines.join(", ")).0));
        client.ask("SELECT 1");
        for (lines, reply) in all.iter().zip(replies) {
            let lines = lines.join(", ");
            let expected = exec(&mut client, &lines).0;
            let mut both = [&reply, &expected].map(|reply| Vec::from_iter(reply.split('|')));
            // The two kinds of bucket list fields in different orders.
            if lines.contains("HGETALL") || lines.contains("SMEMBERS") {
                both.iter_mut().for_each(|words| words.sort_unstable());
            }
            prop_assert_eq!(&both[0], &both[1], "{}", lines);
        }
    }

    /// Only a peer with a bug sends such code.
    #[test]
    fn damaged_code_fails_or_runs_but_stops_no_node(changes in vec(any::<(Index, u8)>(), 1..4)) {
        let commands: [&[&str]; 3] = [&["HSET", "k", "a", "1"], &["GET", "k"], &["EXPIRE", "k", "9"]];
        let program = RedisPrograms::transaction(&commands).unwrap();
        let mut code = program.code.to_vec();
        for (index, byte) in changes {
            *index.get_mut(&mut code) = byte;
        }
        let mut client = merging(None);
        let command = UpdateKey {
            target: target(client.world.catalog.named("redis").unwrap().id, "k".into()),
            update: Update::Program(Box::new(Program { code: code.into(), ..program })),
            options: Options::default(),
        };
        if let Outcome::Failed(failure) = client.world.node.run(Command::Update(command)) {
            prop_assert_eq!(failure.certainty, Certainty::NotApplied);
            prop_assert_eq!(client.ask("EXISTS k"), ":0\r\n");
        }
    }
}
