//! Tests of the wire protocol, in both versions: input that is split anywhere or malformed, and the commands that
//! clients send first.

use bytes::BytesMut;
use proptest::prelude::*;
use torc_core::base::id::BucketId;
use torc_core::model::bucket::{Bucket, Conflict, Durability, StorageClass};

use crate::resp::commands::all::COMMANDS;
use crate::resp::commands::handlers::{handler_of, merging_handler_of};
use crate::resp::connection::Connection;
use crate::resp::session::transaction::TRANSACTION_BYTES_MAX;
use crate::resp::table::{BLOCKING, CommandSpec, NO_MULTI};
use crate::resp::tests::merging::merging;
use crate::resp::tests::node::{Client, World, command};
use crate::resp::wire::parser;

fn answers(parts: &[&[u8]]) -> (String, bool) {
    let mut client = Client::new();
    for part in parts {
        client.give(part);
    }
    client.settle();
    (client.taken(), client.connection.is_closing())
}

#[test]
fn a_stream_split_at_any_byte_gives_the_same_answers() {
    let mut stream = Vec::new();
    stream.extend(command(&[b"SET", b"k", b"a\r\n$3\r\nb"]));
    stream.extend(b"PING\r\n\r\n*0\r\n");
    stream.extend(command(&[b"GET", b"k"]));
    stream.extend(b"SET q \"x\\r\\n\" \n");
    stream.extend(command(&[b"MULTI"]));
    stream.extend(command(&[b"MGET", b"k", b"q", b""]));
    stream.extend(command(&[b"EXEC"]));
    stream.extend(command(&[b"HELLO", b"3"]));
    stream.extend(command(&[b"GET", b"none"]));
    stream.extend(b"*1\r\n$x\r\n");
    let whole = answers(&[&stream]);
    assert!(
        whole.1 && whole.0.ends_with("_\r\n-ERR Protocol error: invalid bulk length\r\n"),
        "{whole:?}"
    );
    for at in 0..=stream.len() {
        assert_eq!(answers(&[&stream[..at], &stream[at..]]), whole, "split at {at}");
    }
    let bytes: Vec<&[u8]> = stream.chunks(1).collect();
    assert_eq!(answers(&bytes), whole);
}

#[test]
fn a_protocol_error_is_answered_after_what_came_before_it_and_closes() {
    for (input, words) in [
        (&b"*1\r\n$2147483648\r\n"[..], "invalid bulk length"),
        (b"*1048577\r\n", "invalid multibulk length"),
        (b"*1\r\n!", "expected '$', got '!'"),
        (b"SET 'k\r\n", "unbalanced quotes in request"),
    ] {
        let mut stream = command(&[b"SET", b"k", b"v"]);
        stream.extend(input);
        let (answer, is_closing) = answers(&[&stream]);
        assert_eq!(answer, format!("+OK\r\n-ERR Protocol error: {words}\r\n"));
        assert!(is_closing);
    }
}

#[test]
fn clients_are_answered_what_they_ask_first() {
    let mut client = Client::new();
    client.script(
        "PING => +PONG
         PING hi => $2|hi
         PING a b => -ERR wrong number of arguments for 'ping' command
         ECHO hi => $2|hi
         CLIENT ID => :2
         CLIENT SETNAME me => +OK
         CLIENT GETNAME => $2|me
         CLIENT SETINFO lib-name redis-py => +OK
         CLIENT SETINFO lib-ver 5.0 => +OK
         CLIENT NO-EVICT on => +OK
         CLIENT SETNAME 'a b' => -ERR Client names cannot contain spaces, newlines or special characters.
         CLIENT NONSENSE => -ERR unknown subcommand 'NONSENSE'. Try CLIENT HELP.
         CLIENT ID x => -ERR wrong number of arguments for 'client|id' command
         CONFIG GET save => *2|$4|save|$0|
         CONFIG GET nothing => *0
         CONFIG SET hash-max-listpack-entries 3 => +OK
         CONFIG SET nothing 3 => -ERR Unknown option or number of arguments for CONFIG SET - 'nothing'
         FUNCTION FLUSH => +OK
         AUTH default x => +OK
         AUTH other x => -WRONGPASS invalid username-password pair or user is disabled.
         HELLO 9 => -NOPROTO unsupported protocol version
         HELLO x => -ERR Protocol version is not an integer or out of range
         HELLO 2 WHAT => -ERR Syntax error in HELLO option 'WHAT'
         HELLO 2 AUTH default x SETNAME you => *14|$6|server|$5|redis|$7|version|$5|7.4.0|$5|proto|:2|$2|id|:2|$4|\
             mode|$10|standalone|$4|role|$6|master|$7|modules|*0
         CLIENT GETNAME => $3|you
         COMMAND COUNT EXTRA => -ERR wrong number of arguments for 'command|count' command
         COMMAND INFO get nosuch => *2|*10|$3|get|:2|*2|+readonly|+fast|:1|:1|:1|*0|*0|*0|*0|*-1
         COMMAND GETKEYS MSET a 1 b 2 => *2|$1|a|$1|b
         UNWATCH => +OK
         nosuch a b => -ERR unknown command 'nosuch', with args beginning with: 'a' 'b'
         DEBUG RELOAD => -ERR DEBUG is not in Torc; see torc inspect and GET /v1/status",
    );
    let info = client.ask("INFO");
    for line in [
        "redis_version:7.4.0",
        "role:master",
        "uptime_in_seconds:86400",
        "connected_clients:2",
        "blocked_clients:0",
        "arch_bits:64",
        "total_connections_received:2",
        "used_memory:1000",
        "# Keyspace",
    ] {
        assert!(info.contains(&format!("{line}\r\n")), "{line}: {info}");
    }
    client.ask("SET k v");
    assert!(client.ask("INFO keyspace").contains("# Keyspace\r\ndb0:keys=1,"));
    let list = client.ask("CLIENT LIST");
    assert!(
        list.contains("id=1 addr=127.0.0.1:1") && list.contains("id=2 addr=127.0.0.1:2") && list.contains("name=you")
    );
    let time = client.ask("TIME");
    assert!(time.starts_with("*2\r\n$10\r\n17000000"), "{time}");
    assert!(client.ask("COMMAND DOCS get").contains("summary"));
}

#[test]
fn version_3_has_maps_nulls_and_pairs() {
    let mut client = Client::new();
    assert!(client.ask("HELLO 3").starts_with("%7\r\n"));
    client.script(
        "GET none => _
         HSET h a 1 => :1
         HGETALL h => %1|$1|a|$1|1
         HGETALL none => %0
         HRANDFIELD h 1 WITHVALUES => *1|*2|$1|a|$1|1
         HMGET h a b => *2|$1|1|_
         CONFIG GET save => %1|$4|save|$0|
         RESET => +RESET
         GET none => $-1",
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn no_bytes_panic(bytes in proptest::collection::vec(prop_oneof![
        Just(b'*'), Just(b'$'), Just(b'\r'), Just(b'\n'), Just(b'"'), Just(b'-'), b'0'..=b'3', any::<u8>()
    ], 0..200)) {
        let mut world = World::new();
        let mut connection = Connection::new(1, String::new());
        let mut input = BytesMut::from(&bytes[..]);
        connection.receive(&mut input, &mut world);
        while let Some((ticket, outcome)) = world.run_one() {
            connection.on_outcome(ticket, outcome, &mut world);
        }
        prop_assert_eq!(connection.in_flight(), 0);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn no_words_panic_and_every_command_is_answered(commands in proptest::collection::vec(
        (any::<prop::sample::Index>(), proptest::collection::vec(prop_oneof![
            Just("k"), Just("h"), Just("0"), Just("-1"), Just("9223372036854775807"), Just("EX"), Just("GET"),
            Just("MATCH"),
            Just("COUNT"), Just("WITHVALUES"), Just(""), Just("SET"), Just("*[")
        ], 0..5)), 1..20), split in any::<prop::sample::Index>(), database in 0..2, merges: bool) {
        let mut stream = Vec::new();
        let mut expected = 0;
        // These wait for ever, or have no one reply in RESP2.
        let is_left_out = |spec: &CommandSpec| spec.has(BLOCKING) || spec.has(NO_MULTI) || matches!(spec.name,
            "quit" | "hello");
        let is_there = |spec: &CommandSpec| database == 1 || handler_of(spec).or(merging_handler_of(spec)).is_some();
        let specs: Vec<_> = COMMANDS.iter().filter(|spec| is_there(spec) && !is_left_out(spec)).collect();
        for (index, words) in &commands {
            let spec = index.get(&specs);
            let words: Vec<&[u8]> = [spec.name].iter().chain(words).map(|word| word.as_bytes()).collect();
            stream.extend(command(&words));
            expected += 1;
        }
        let at = split.index(stream.len() + 1);
        let mut client = if merges { merging(None) } else { Client::new() };
        client.ask(&format!("SELECT {database}"));
        client.give(&stream[..at]);
        client.give(&stream[at..]);
        client.settle();
        prop_assert_eq!(client.connection.in_flight(), 0);
        let output = client.connection.output().split();
        let mut rest = &output[..];
        for _ in 0..expected {
            rest = after_reply(rest).expect("a whole reply for every command");
        }
        prop_assert!(rest.is_empty());
    }
}

/// What follows the first reply.
fn after_reply(input: &[u8]) -> Option<&[u8]> {
    let end = memchr::memchr(b'\n', input)?;
    let line = &input[1..end - 1];
    let mut rest = &input[end + 1..];
    let number = || std::str::from_utf8(line).ok()?.parse::<i64>().ok();
    match input[0] {
        b'+' | b'-' | b':' => Some(rest),
        b'$' => match number()? {
            -1 => Some(rest),
            length => rest.get(length as usize + 2..),
        },
        b'*' => {
            for _ in 0..number()?.max(0) {
                rest = after_reply(rest)?;
            }
            Some(rest)
        }
        _ => None,
    }
}

#[test]
fn a_command_above_the_limit_is_dropped_as_it_comes_and_the_connection_stays() {
    let mut client = Client::new();
    let words = (parser::COMMAND_BYTES_MAX >> 20) + 4;
    client.give(format!("*{words}\r\n").as_bytes());
    let chunk = command(&[&[b'x'; 1 << 20]])[4..].to_vec();
    for _ in 1..words {
        client.give(&chunk);
    }
    assert!(client.input.is_empty());
    client.give(&chunk);
    let refusal = client.taken();
    assert!(
        refusal.starts_with("-TOOLARGE ") && refusal.contains("67108864"),
        "{refusal}"
    );
    client.script("PING => +PONG");
}

#[test]
fn a_transaction_holds_its_bound_and_once_it_is_refused_nothing_more() {
    let queue = command(&[b"SET", b"k", &[b'x'; 1 << 20]]);
    let count = (TRANSACTION_BYTES_MAX >> 20) + 1;
    let mut client = Client::new();
    client.ask("MULTI");
    let mut answers = String::new();
    for _ in 0..count {
        client.give(&queue);
        answers.push_str(&client.taken());
    }
    let error = "-ERR a transaction may have 134217728 bytes\r\n";
    assert_eq!(answers.matches(error).count(), 1, "the bound is met once");
    assert!(client.ask("EXEC").starts_with("-EXECABORT "));
    client.ask("MULTI");
    client.ask("NOSUCH");
    for _ in 0..count {
        client.give(&queue);
        assert_eq!(client.taken(), "+QUEUED\r\n", "answered, and not kept");
    }
    assert!(client.ask("EXEC").starts_with("-EXECABORT "));
}

#[test]
fn config_says_how_durable_the_connections_own_bucket_is() {
    let loose = Bucket {
        durability: Durability::Buffered,
        ..Bucket::available(BucketId(7), "loose", Conflict::Lww)
    };
    let cache = Bucket {
        storage: StorageClass::Memory,
        ..Bucket::available(BucketId(8), "cache", Conflict::Lww)
    };
    let mut buckets = Bucket::initial();
    buckets.extend([loose, cache]);
    let mut client = Client::of(World::of(buckets));
    for (bucket, reply) in [("loose", "-ERR WAITAOF"), ("cache", "-ERR WAITAOF"), ("redis", "*2")] {
        client.ask(&format!("TORC.USE {bucket}"));
        assert!(client.ask("WAITAOF 1 0 0").starts_with(reply), "{bucket}");
    }
    client.script(
        "CONFIG GET appendfsync => *2|$11|appendfsync|$6|always
         CONFIG SET appendfsync always => +OK
         TORC.USE loose => +OK
         CONFIG GET append* => *4|$11|appendfsync|$8|everysec|$10|appendonly|$3|yes
         CONFIG SET appendfsync everysec => +OK
         CONFIG SET appendfsync always => -ERR CONFIG SET failed (possibly related to argument 'appendfsync') - the \
             node is configured by torc.toml
         TORC.USE cache => +OK
         CONFIG GET append* => *4|$11|appendfsync|$2|no|$10|appendonly|$2|no
         TORC.USE default => +OK
         CONFIG GET appendfsync => *2|$11|appendfsync|$6|always",
    );
}

/// XREAD's keys, and the key that SORT writes, follow a keyword.
#[test]
fn keys_that_follow_a_word_are_found() {
    Client::new().script(
        "COMMAND LIST FILTERBY PATTERN PFC* => *1|$7|pfcount
         COMMAND LIST FILTERBY MODULE json => *0
         COMMAND LIST FILTERBY ACLCAT nothing => *0
         COMMAND LIST FILTERBY SIZE 1 => -ERR syntax error
         COMMAND GETKEYS XREAD COUNT 1 STREAMS a b 0 0 => *2|$1|a|$1|b
         COMMAND GETKEYS XREAD STREAMS a b 0 => -ERR Invalid arguments specified for command
         COMMAND GETKEYS SORT a BY store LIMIT 0 1 STORE b STORE c ALPHA => *2|$1|a|$1|c
         COMMAND GETKEYS SORT a GET store DESC => *1|$1|a",
    );
}

#[test]
fn info_has_what_monitors_read() {
    let info = Client::new().ask("INFO");
    for name in [
        "run_id",
        "maxclients",
        "used_memory_rss",
        "used_memory_peak",
        "used_memory_peak_human",
    ] {
        assert!(info.contains(&format!("\n{name}:")), "{name}");
    }
}

#[test]
fn config_has_the_nodes_own_values() {
    Client::new().script(
        "CONFIG GET timeout port => *4|$4|port|$4|6379|$7|timeout|$4|3600
         CONFIG GET maxclients => *2|$10|maxclients|$2|10
         CONFIG GET proto-max-bulk-len => *2|$18|proto-max-bulk-len|$7|1048576",
    );
}

#[test]
fn info_estimates_the_keys_of_a_large_available_bucket() {
    let mut client = Client::new();
    for number in 0..3_000 {
        let expiry = if number % 3 == 0 { "EX 100" } else { "" };
        client.ask(&format!("SET key:{number} v {expiry}"));
    }
    client.world.node.scanned = 0;
    let info = client.ask("INFO");
    let line = info.split_once("db0:").expect("a line").1;
    let numbers: Vec<u32> = line.split(['=', ',']).filter_map(|word| word.parse().ok()).collect();
    assert!(
        (2_700..3_300).contains(&numbers[0]) && (800..1_200).contains(&numbers[1]),
        "{line}"
    );
    assert!(client.world.node.scanned < 2_000, "{}", client.world.node.scanned);
}

/// redis-py and go-redis send a command again after 5 s.
#[test]
fn every_command_ends_before_clients_give_up() {
    let mut client = Client::new();
    for command in [
        "SET k v",
        "APPEND k v",
        "MGET k l",
        "SELECT 1",
        "INCR n",
        "MULTI\r\nINCR n\r\nEXEC",
    ] {
        client.ask(command);
    }
    let commands = format!("{:?}", client.world.submitted);
    let timeouts: Vec<&str> = commands.split("timeout_ms: ").skip(1).map(|rest| &rest[..10]).collect();
    assert_eq!(timeouts, ["Some(4400)"; 6]);
}
