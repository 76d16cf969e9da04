//! Tests of multi-key and multi-field commands: how much the core is asked at a time, and that they answer as one.

use torc_core::base::limits::{BATCH_ITEMS_MAX, STEP_RECORDS_MAX, VALUE_BYTES_MAX};
use torc_core::model::command::Command;
use torc_core::model::keyspace::{Update, Want};
use torc_core::model::outcome::{Cause, Failure, Outcome};

use crate::resp::tests::node::{Client, command};

/// More than two parts of fields, and than one of keys.
const COUNT: usize = 1_300;

/// A command with a name for each number, and a value with each if there is one.
fn many(words: &[&str], value: Option<&str>) -> Vec<u8> {
    let names: Vec<String> = (0..COUNT).map(|at| format!("n{at}")).collect();
    let mut all: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
    for name in &names {
        all.push(name.as_bytes());
        all.extend(value.map(str::as_bytes));
    }
    command(&all)
}

fn ask(client: &mut Client, bytes: &[u8]) -> String {
    client.give(bytes);
    client.settle();
    client.taken()
}

/// How many keys or fields a command names.
fn names(command: &Command) -> usize {
    match command {
        Command::Batch(batch) => batch.commands.len(),
        Command::Update(update) => match &update.update {
            Update::HashSet(fields) => fields.len(),
            Update::HashDel(fields) => fields.len(),
            other => panic!("{other:?}"),
        },
        Command::View(view) => match &view.want {
            Want::Fields(fields) => fields.len(),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

/// Run at once, a command of half a million fields would stall all clients for seconds.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn a_command_of_many_fields_or_keys_asks_for_a_part_at_a_time_and_answers_as_one() {
    let mut client = Client::new();
    let strings = |reply: &str| format!("*{COUNT}\r\n{}", reply.repeat(COUNT));
    let fields = STEP_RECORDS_MAX as usize;
    for (bytes, expected, most) in [
        (many(&["HSET", "h"], Some("v")), format!(":{COUNT}\r\n"), fields),
        (many(&["HSET", "h"], Some("w")), ":0\r\n".to_owned(), fields),
        (many(&["HMSET", "h"], Some("v")), "+OK\r\n".to_owned(), fields),
        (many(&["HMGET", "h"], None), strings("$1\r\nv\r\n"), fields),
        (many(&["HDEL", "h", "none"], None), format!(":{COUNT}\r\n"), fields),
        (many(&["HMGET", "h"], None), strings("$-1\r\n"), fields),
        (many(&["MSET"], Some("v")), "+OK\r\n".to_owned(), BATCH_ITEMS_MAX),
        (many(&["MGET"], None), strings("$1\r\nv\r\n"), BATCH_ITEMS_MAX),
        (many(&["EXISTS"], None), format!(":{COUNT}\r\n"), BATCH_ITEMS_MAX),
        (many(&["DEL", "none"], None), format!(":{COUNT}\r\n"), BATCH_ITEMS_MAX),
        (many(&["EXISTS"], None), ":0\r\n".to_owned(), BATCH_ITEMS_MAX),
    ] {
        client.world.submitted.clear();
        client.give(&bytes);
        while client.settle_nth(0) {
            assert!(client.world.waiting() <= 1, "one part is under way at a time");
        }
        let asked: Vec<usize> = client
            .world
            .submitted
            .iter()
            .map(|(_, command)| names(command))
            .collect();
        assert!(asked.len() > 1 && asked.iter().all(|&names| names <= most), "{asked:?}");
        assert_eq!(client.taken(), expected);
    }
}

#[test]
fn other_commands_of_the_connection_are_begun_between_the_parts_and_those_on_the_key_wait() {
    let mut client = Client::new();
    let pipeline = [
        many(&["HSET", "h"], Some("v")),
        b"HLEN h\r\nSET s x\r\nGET s\r\n".to_vec(),
    ]
    .concat();
    client.give(&pipeline);
    assert_eq!(client.world.waiting(), 2, "the first part and SET");
    client.settle();
    assert_eq!(client.taken(), format!(":{COUNT}\r\n:{COUNT}\r\n+OK\r\n$1\r\nx\r\n"));
}

#[test]
fn the_bucket_and_quorums_are_those_of_when_the_command_came() {
    let mut client = Client::new();
    let pipeline = [
        many(&["HSET", "h"], Some("v")),
        b"TORC.USE default\r\nPING\r\n".to_vec(),
    ]
    .concat();
    let answer = ask(&mut client, &pipeline);
    assert_eq!(answer, format!(":{COUNT}\r\n+OK\r\n+PONG\r\n"));
    client.script(&format!("TORC.USE redis => +OK\nHLEN h => :{COUNT}"));
}

#[test]
fn what_can_not_be_written_whole_is_not_begun() {
    let mut client = Client::new();
    let long = "x".repeat(VALUE_BYTES_MAX as usize + 1);
    let mut words: Vec<&[u8]> = vec![b"HSET", b"h"];
    let names: Vec<String> = (0..COUNT).map(|at| at.to_string()).collect();
    for name in &names {
        words.extend([name.as_bytes(), b"v"]);
    }
    for last in [[&b"f"[..], long.as_bytes()], [&long.as_bytes()[..1_025], b"v"]] {
        let answer = ask(&mut client, &command(&[&words[..], &last].concat()));
        assert!(answer.starts_with("-TOOLARGE "), "{answer}");
        client.script("EXISTS h => :0");
    }
    client.script("SET h s => +OK");
    let answer = ask(&mut client, &command(&words));
    assert!(answer.starts_with("-WRONGTYPE "), "{answer}");
}

#[test]
fn all_fields_and_all_keys_are_read_in_parts() {
    let mut client = Client::new();
    ask(&mut client, &many(&["HSET", "h"], Some("v")));
    client.script(&format!("HLEN h => :{COUNT}\nOBJECT ENCODING h => $9|hashtable"));
    assert!(client.world.submitted.len() > 3 + 2, "HLEN took several reads");
    let both = client.ask("HGETALL h");
    assert!(both.starts_with(&format!("*{}\r\n", 2 * COUNT)), "{}", &both[..20]);
    assert_eq!(both.matches("$1\r\nv\r\n").count(), COUNT);
    for (line, values) in [("HKEYS h", 0), ("HVALS h", COUNT)] {
        let answer = client.ask(line);
        assert!(answer.starts_with(&format!("*{COUNT}\r\n")), "{}", &answer[..20]);
        assert_eq!(answer.matches("$1\r\nv\r\n").count(), values);
    }
    ask(&mut client, &many(&["MSET"], Some("v")));
    client.script(&format!("DBSIZE => :{}\nKEYS n1299 => *1|$5|n1299", COUNT + 1));
    let all = client.ask("KEYS *");
    assert!(all.starts_with(&format!("*{}\r\n", COUNT + 1)), "{}", &all[..20]);
    assert!(client.ask("INFO keyspace").contains(&format!("keys={}", COUNT + 1)));
    assert!(client.ask("RANDOMKEY").starts_with('$'));
}

/// The keys are more than the first page counts.
#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn dbsize_counts_the_slices_of_a_large_bucket_side_by_side() {
    const KEYS: usize = 20_000;
    let mut client = Client::new();
    for first in (0..KEYS).step_by(1_000) {
        let pairs: String = (first..first + 1_000).map(|key| format!(" {key} v")).collect();
        assert_eq!(client.ask(&format!("MSET{pairs}")), "+OK\r\n");
    }
    client.give(b"DBSIZE\r\n");
    assert!(client.settle_nth(0));
    // The second page fails as a whole, and is asked for again.
    let (ticket, _) = client.world.run_one().expect("a page is asked for");
    let busy = Outcome::Failed(Failure::refused(Cause::Busy { retry_after_ms: 1 }));
    client.connection.on_outcome(ticket, busy, &mut client.world);
    assert!(client.connection.is_walking());
    client.settle();
    assert_eq!(client.taken(), format!(":{KEYS}\r\n"));
    assert!(!client.connection.is_walking());
}

/// What was read until then must not be answered as if it were all.
#[test]
fn a_hash_that_expires_between_two_parts_is_answered_as_none() {
    for (asked, none) in [
        ("HGETALL h\r\n", "*0\r\n"),
        ("HVALS h\r\n", "*0\r\n"),
        ("HLEN h\r\n", ":0\r\n"),
    ] {
        let mut client = Client::new();
        ask(&mut client, &many(&["HSET", "h"], Some("v")));
        assert_eq!(client.ask("EXPIRE h 1"), ":1\r\n");
        client.give(asked.as_bytes());
        assert!(client.settle_nth(0));
        client.world.pass_ms(2_000);
        client.settle();
        assert_eq!(client.taken(), none);
    }
}

/// If a part had 512 fields however long their values, replicas could not send it, and these commands would always
/// fail.
#[test]
fn fields_with_long_values_are_read_and_written_a_few_at_a_time() {
    const FIELDS: usize = 70;
    let mut client = Client::new();
    let long = "x".repeat(VALUE_BYTES_MAX as usize);
    let fill = |client: &mut Client| {
        for at in 0..FIELDS {
            let name = format!("n{at}");
            ask(client, &command(&[b"HSET", b"h", name.as_bytes(), long.as_bytes()]));
        }
    };
    fill(&mut client);
    let answer = client.ask("HMGET h n0 none n1 n2 n3 n4 n5");
    let value = format!("${}\r\n{long}\r\n", long.len());
    assert!(answer == format!("*7\r\n{value}$-1\r\n{}", value.repeat(5)));
    let pairs: String = (0..=FIELDS).map(|at| format!(" n{at} v")).collect();
    assert_eq!(client.ask(&format!("HSET h{pairs}")), ":1\r\n");
    assert_eq!(client.ask("HMGET h n0 n69"), "*2\r\n$1\r\nv\r\n$1\r\nv\r\n");

    fill(&mut client);
    client.world.submitted.clear();
    assert_eq!(ask(&mut client, &many(&["HDEL", "h"], None)), ":71\r\n");
    let asked = client.world.submitted.iter().map(|(_, command)| names(command));
    let full_parts = asked.filter(|&names| names == STEP_RECORDS_MAX as usize);
    assert_eq!(full_parts.count(), 2, "behind the long values, parts are full again");
    client.script("EXISTS h => :0");
}
