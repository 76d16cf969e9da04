//! Tests of transactions in each kind of available bucket: what runs as one update, and what applies nothing.

use proptest::collection::vec;
use proptest::prelude::*;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict};
use torc_core::model::command::Command;
use torc_core::model::keyspace::Update;
use torc_core::model::outcome::{Cause, Failure, Outcome};

use crate::resp::commands::all::COMMANDS;
use crate::resp::table::NO_MULTI;
use crate::resp::tests::node::{Client, World};
use crate::resp::tests::programs::{exec, fill};

const CONFLICTS: [Conflict; 3] = [Conflict::Lww, Conflict::Siblings, Conflict::Merge];

/// A client whose database 0 has this rule and values of at most 100 bytes. Database 1 is consistent.
fn client_of(conflict: Conflict) -> Client {
    client_with(conflict, |_| {})
}

fn client_with(conflict: Conflict, change: impl FnOnce(&mut Bucket)) -> Client {
    let mut bucket = Bucket::available(BucketId(2), "redis", conflict);
    bucket.value_bytes_max = 100;
    change(&mut bucket);
    let other = Bucket::available(BucketId(1), "other", Conflict::Lww);
    Client::of(World::of(vec![
        other,
        bucket,
        Bucket::consistent(BucketId(3), "strong"),
    ]))
}

/// The key of each program that the client has sent, with `?` for any other request.
fn programs(client: &mut Client) -> String {
    let submitted = std::mem::take(&mut client.world.submitted);
    let key = |command: &Command| match command {
        Command::Update(it) if matches!(it.update, Update::Program(_)) => char::from(it.target.key[0]),
        _ => '?',
    };
    submitted
        .iter()
        .flat_map(|(_, command)| command.items())
        .map(key)
        .collect()
}

#[test]
fn the_commands_on_one_key_are_one_update_whatever_comes_between_them() {
    for conflict in CONFLICTS {
        let mut client = client_of(conflict);
        for (lines, reply, keys) in [
            ("GET k, DEL k", "*2|$1|v|:1|", "k"),
            ("GET k, PING, SET l 1, DEL k", "*4|$1|v|+PONG|+OK|:1|", "k?"),
            ("MGET k m, DEL m k k", "*2|*2|$1|v|$-1|:1|", "km"),
            ("MSET k 1 m 2, EXISTS k m k, TYPE m", "*3|+OK|:3|+string|", "km"),
            ("GET k, STRLEN k", "*2|$1|v|:1|", "k"),
            ("GET k, MSET l 1 m 2", "*2|$1|v|+OK|", "???"),
        ] {
            client.ask("SET k v\r\nDEL m");
            client.world.submitted.clear();
            assert_eq!(exec(&mut client, lines).0, reply, "{conflict:?}: {lines}");
            assert_eq!(programs(&mut client), keys, "{conflict:?}: {lines}");
        }
        client.world.has_old_member = true;
        assert_eq!(exec(&mut client, "GET k, DEL k").0, "*2|$1|v|:1|");
        assert_eq!(
            programs(&mut client).contains('k'),
            conflict == Conflict::Merge,
            "a node of 0.5.0 runs programs only in a merging bucket"
        );
        assert_eq!(client.connection.held_bytes(), 0);
    }
}

#[test]
fn del_counts_a_repeated_key_once() {
    for conflict in CONFLICTS {
        let mut client = client_of(conflict);
        client.ask("MSET k 1 l 2");
        assert_eq!(client.ask("DEL k l k m l"), ":2\r\n", "{conflict:?}");
        assert_eq!(client.ask("EXISTS k l"), ":0\r\n", "{conflict:?}");
    }
}

#[test]
fn exec_applies_nothing_after_a_refusal() {
    let long = "x".repeat(101);
    let long_key = "x".repeat(2_049);
    for conflict in CONFLICTS {
        let mut client = client_of(conflict);
        for lines in [
            "WATCH k, MULTI, SET k 1".to_owned(),
            "MULTI, SET k 1, WATCH k".into(),
            "MULTI, SET k 1, LPUSH l 1".into(),
            "MULTI, SET k 1, SET l 1 NX".into(),
            "MULTI, SET k 1, TORC.USE other, INCR n".into(),
            "MULTI, SET k 1, GET l, DBSIZE, DEL l".into(),
            format!("MULTI, SET k 1, MSET l 1 m {long}"),
            format!("MULTI, SET k 1, DEL l {long_key}"),
        ] {
            let replies = client.ask(&format!("{}\r\nEXEC", lines.replace(", ", "\r\n")));
            let last = replies.lines().last().expect("a reply");
            assert!(last.starts_with("-EXECABORT"), "{conflict:?}: {lines:.50} gave {last}");
            assert_eq!(client.ask("GET k"), "$-1\r\n", "{conflict:?}: {lines:.50}");
        }
        client.ask("WATCH\r\nMULTI\r\nSET k 1\r\nEXEC");
        client.script("GET k => $-1");
        client.ask("WATCH k\r\nUNWATCH");
        let moved = exec(&mut client, "GET k, TORC.USE other, SET k 1").0;
        assert_eq!(moved, "*3|$-1|+OK|+OK|", "the key of another bucket is another key");
    }
}

#[test]
fn a_key_keeps_nothing_of_a_transaction_that_its_value_makes_fail() {
    let mut client = client_of(Conflict::Lww);
    let half = "x".repeat(51);
    let (reply, _) = exec(&mut client, &format!("SET k {half}, APPEND k {half}"));
    assert_eq!(reply.matches("-TOOLARGE").count(), 2, "{reply}");
    client.script("EXISTS k => :0");

    let mut client = client_of(Conflict::Siblings);
    client.ask("TORC.PUT k \"\" tea\r\nTORC.PUT k \"\" milk\r\nSET l 1");
    assert_eq!(exec(&mut client, "GET k, DEL k").0.matches("-SIBLINGS").count(), 2);
    assert!(
        exec(&mut client, "GET k, DEL k l")
            .0
            .ends_with("1 of 2 keys were written|")
    );
    assert!(client.ask("TORC.GET k").starts_with("*3"));
}

/// redis-py's `pipeline()` sends all of these as transactions.
#[test]
fn a_bulk_load_runs_although_it_is_too_large_for_one_update() {
    let mut client = client_of(Conflict::Lww);
    let writes = Vec::from_iter((0..600).map(|field| format!("HSET h f{field} v"))).join(", ");
    client.ask("HSET h old v\r\nSET l 1");
    let (reply, _) = exec(&mut client, &format!("DEL h l, {writes}, EXPIRE h 100, GET l, SET l 2"));
    assert_eq!(reply, format!("*604|:2|{}$-1|+OK|", ":1|".repeat(601)));
    client.script("HLEN h => :600");

    fill(&mut client, "small", 2, 1);
    for (lines, reply, keys) in [
        ("HSET small f v, HLEN small", "*2|:1|:3|", "?s"),
        ("HSET h f v, HLEN h", "*2|:1|:601|", "???"),
    ] {
        client.world.submitted.clear();
        assert_eq!(exec(&mut client, lines).0, reply);
        assert!(programs(&mut client).starts_with(keys), "{lines}");
    }
}

#[test]
fn a_quota_admits_or_refuses_a_transaction_as_a_whole() {
    let mut client = client_with(Conflict::Lww, |bucket| bucket.requests_max = 2);
    let writes = Vec::from_iter((0..20).map(|key| format!("SET k{key} v"))).join(", ");
    assert_eq!(exec(&mut client, &writes).0, format!("*20|{}", "+OK|".repeat(20)));
    let (reply, _) = exec(&mut client, "DEL k0, DEL k1");
    assert!(reply.starts_with("-EXECABORT") && reply.contains("BUSY"), "{reply}");
    assert!(client.ask("GET k0").starts_with("-BUSY"));

    let mut client = client_with(Conflict::Lww, |bucket| bucket.size.bytes_max = 1 << 20);
    client.ask("SET k v\r\nMULTI\r\nDEL k\r\nSET l v");
    client.give(b"EXEC\r\nGET k\r\n");
    let (ticket, _) = client.world.run_one().expect("the probe");
    assert!(matches!(&client.world.submitted[1].1, Command::Update(probe)
        if matches!(&probe.update, Update::Program(program) if program.adds)));
    let full = Outcome::Failed(Failure::refused(Cause::Full { limit: 1 << 20 }));
    client.connection.on_outcome(ticket, full, &mut client.world);
    client.give(b"");
    client.settle();
    let replies = client.taken();
    assert!(
        replies.starts_with("-EXECABORT") && replies.ends_with("$1\r\nv\r\n"),
        "{replies}"
    );
    assert_eq!(client.connection.held_bytes(), 0);
}

/// The queue has its own list of what a bucket refuses, which must not fall behind the handlers.
#[test]
fn a_command_is_refused_in_the_queue_if_its_bucket_would_refuse_it() {
    let long = "x".repeat(101);
    let tails = [
        "", "k", "k 1", "k 1 1", "k 1 GET", "k 1 XX", "k EX 9", "k L", "k 1 L", "k 100 1",
    ];
    let is_refused = |reply: &str| reply.starts_with("-WRONGMODE") || reply.starts_with("-TOOLARGE");
    for conflict in CONFLICTS {
        let mut client = client_of(conflict);
        for spec in COMMANDS
            .iter()
            .filter(|spec| !spec.is_own() && !spec.has(NO_MULTI) && spec.name != "watch")
        {
            for tail in tails
                .iter()
                .filter(|tail| spec.takes(1 + tail.split_whitespace().count()))
            {
                let line = format!("{} {}", spec.name, tail.replace('L', &long));
                client.ask("MULTI");
                let queued = client.ask(&line);
                client.ask("DISCARD\r\nDEL k");
                let alone = client.ask(&line);
                // Whether a transaction can have FLUSHALL depends on the other databases.
                let is_exempt = alone.starts_with("-ERR") || spec.name == "flushall";
                assert!(
                    is_exempt || queued.starts_with('-') == is_refused(&alone),
                    "{conflict:?}: {line} gave {queued} and {alone}"
                );
            }
        }
    }
}

fn line_of_strings() -> impl Strategy<Value = String> {
    "(GET|DEL|EXISTS|TYPE|STRLEN) [kl]|SET [kl] [1x]|SETEX [kl] 100 2|(MGET|DEL|EXISTS) [kl] [klm]|MSET [kl] 1 [klm] 2"
}

fn line_of_hashes() -> impl Strategy<Value = String> {
    prop_oneof![
        line_of_strings(),
        "(GETDEL|TTL|PERSIST|HGETALL|HLEN) [kl]|(GETSET|APPEND) [kl] x|EXPIRE [kl] (0|100)",
        "HSET [kl] a [12]|(HGET|HDEL|HEXISTS) [kl] a",
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn transactions_answer_as_in_a_consistent_bucket(
        strings in vec(vec(line_of_strings(), 1..8), 1..6),
        hashes in vec(vec(line_of_hashes(), 1..8), 1..6),
    ) {
        for (conflict, all) in [(Conflict::Siblings, strings), (Conflict::Lww, hashes)] {
            let mut client = client_of(conflict);
            let replies = Vec::from_iter(all.iter().map(|lines| exec(&mut client, &lines.join(", ")).0));
            client.ask("SELECT 1");
            for (lines, reply) in all.iter().zip(replies) {
                let lines = lines.join(", ");
                prop_assert_eq!(reply, exec(&mut client, &lines).0, "{:?}: {}", conflict, lines);
            }
        }
    }
}
