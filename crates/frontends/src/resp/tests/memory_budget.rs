//! Tests of a connection that exceeds the memory budget, and of lines that are not commands.

use crate::resp::tests::node::{Client, command};

#[test]
fn a_command_without_memory_is_refused_and_the_next_one_runs() {
    let mut client = Client::new();
    let set = command(&[b"SET", b"k", &[b'x'; 100_000]]);
    client.give(&set[..60_000]);
    assert!(client.connection.held_bytes() < 100, "the input is the caller's");
    client.exhaust_memory();
    assert!(client.taken().starts_with("-BUSY "), "told at once");
    client.give(&set[60_000..90_000]);
    client.give(&set[90_000..]);
    assert_eq!(client.ask("GET k"), "$-1\r\n");
    client.give(&set);
    client.settle();
    assert_eq!(client.taken(), "+OK\r\n");
}

#[test]
fn a_transaction_without_memory_is_forgotten_and_its_exec_refused() {
    let mut client = Client::new();
    client.ask("MULTI");
    client.give(&command(&[b"SET", b"k", &[b'x'; 100_000]]));
    assert!(client.connection.queued_bytes() > 100_000);
    assert!(client.connection.held_bytes() > 100_000);
    client.exhaust_memory();
    client.taken();
    assert_eq!(client.connection.held_bytes(), 0);
    assert_eq!(client.ask("SET k v"), "+QUEUED\r\n");
    assert!(client.ask("EXEC").starts_with("-EXECABORT "));
    assert_eq!(client.ask("GET k"), "$-1\r\n");
}

#[test]
fn a_line_without_an_end_and_without_memory_ends_the_connection() {
    let mut client = Client::new();
    client.give(&[b'x'; 20_000]);
    client.exhaust_memory();
    assert!(client.taken().starts_with("-BUSY ") && client.connection.is_closing());
}

#[test]
fn a_connection_that_may_hold_little_goes_on_one_long_reply_at_a_time() {
    let mut client = Client::new();
    client.world.answers_now = false;
    client.connection.may_hold(1);
    client.give(&command(&[b"GET", b"k"]).repeat(3));
    assert_eq!(client.world.waiting(), 1);
    client.settle();
    assert_eq!(
        client.taken(),
        "$-1\r\n",
        "the reply is to leave before the next command begins"
    );
    client.give(b"");
    client.settle();
    assert_eq!(client.taken(), "$-1\r\n");
}

/// A client that has written 2,000 fields of 1,000 bytes to the hash `h`.
fn with_large_hash() -> Client {
    let mut client = Client::new();
    let value = [b'v'; 1_000];
    let names: Vec<String> = (0..2_000).map(|at| format!("n{at}")).collect();
    let mut words: Vec<&[u8]> = vec![b"HSET", b"h"];
    words.extend(names.iter().flat_map(|name| [name.as_bytes(), &value[..]]));
    client.give(&command(&words));
    client.settle();
    assert_eq!(client.taken(), ":2000\r\n");
    client
}

/// What is gathered for a long reply must count before the reply is complete.
#[test]
fn a_reply_that_is_read_part_by_part_is_refused_once_it_finds_no_memory() {
    let mut client = with_large_hash();
    client.give(b"HGETALL h\r\n");
    let before = client.connection.held_bytes();
    assert!(client.settle_nth(0));
    // 520 KB have come, and the next parts have 256 KiB before they are there.
    let held = client.connection.held_bytes() - before;
    assert!((770_000..800_000).contains(&held), "{held}");
    client.connection.may_hold(800_000);
    client.settle();
    assert!(client.taken().starts_with("-BUSY "));
    assert_eq!(client.connection.held_bytes(), 0);
}

/// HLEN and HSCAN have short replies, so they must not be refused while other clients hold much.
#[test]
fn a_short_reply_about_a_large_hash_needs_no_memory() {
    let mut client = with_large_hash();
    client.connection.may_hold(20_000);
    assert!(client.ask("HGETALL h").starts_with("-BUSY "));
    assert_eq!(client.ask("HLEN h"), ":2000\r\n");
    let page = client.ask("HSCAN h 0 COUNT 5");
    assert!(
        page.starts_with("*2\r\n") && page.matches("$1000\r\n").count() == 5,
        "{page}"
    );
}

/// Otherwise a hundred clients that read nothing would hold as many replies, each as long as a hash can be.
#[test]
fn a_long_reply_without_memory_becomes_an_error() {
    let mut client = Client::new();
    let long = [b'x'; 50_000];
    client.give(&command(&[b"SET", b"long", &long]));
    client.ask("SET short v");
    client.connection.may_hold(30_000);
    for answers_now in [false, true] {
        client.world.answers_now = answers_now;
        let busy = client.ask("GET long");
        assert!(busy.starts_with("-BUSY ") && busy.len() < 200, "{busy}");
        assert_eq!(client.ask("GET short"), "$1\r\nv\r\n");
    }
    assert_eq!(client.connection.take_over_budget(), 2);
    assert!(client.ask("GETDEL long").starts_with("-UNKNOWN the command was run"));
    assert_eq!(client.ask("GET long"), "$-1\r\n");
}

/// If each counted as half of the longest value, other clients would be refused while memory is free.
#[test]
fn replies_that_have_not_come_hold_nothing() {
    let mut client = Client::new();
    client.give(&b"GETSET k v\r\n".repeat(30));
    assert_eq!(client.connection.in_flight(), 30);
    assert!(
        client.connection.held_bytes() < 1_000,
        "{}",
        client.connection.held_bytes()
    );
}

#[test]
fn what_follows_a_line_of_http_is_not_run() {
    for line in ["POST / HTTP/1.1", "GET / HTTP/1.1", "Host: 127.0.0.1:7003"] {
        let mut client = Client::new();
        client.give(format!("{line}\r\n\r\nFLUSHALL\r\n").as_bytes());
        client.give(&command(&[b"FLUSHALL"]));
        assert!(client.world.submitted.is_empty(), "{line}");
        assert!(client.taken().starts_with("-ERR this is HTTP"), "{line}");
        assert!(
            client.connection.is_closing() && client.connection.speaks_http(),
            "{line}"
        );
    }
}

/// HMGET can name one 1 MiB field 511 times.
#[test]
fn a_reply_that_repeats_a_value_is_as_limited_as_any() {
    let mut client = Client::new();
    let long = vec![b'x'; 1 << 20];
    client.give(&[command(&[b"HSET", b"h", b"f", &long]), command(&[b"SET", b"f", &long])].concat());
    client.settle();
    client.taken();
    for answers_now in [false, true] {
        client.world.answers_now = answers_now;
        for (count, room, expected) in [
            (65, usize::MAX, "-TOOLARGE "),
            (9, 8 << 20, "-BUSY "),
            (7, 8 << 20, "*"),
        ] {
            client.connection.may_hold(room);
            let names = " f".repeat(count);
            for line in [
                format!("HMGET h{names}"),
                format!("MGET{names}"),
                format!("HRANDFIELD h -{count} WITHVALUES"),
            ] {
                let answer = client.ask(&line);
                assert!(answer.starts_with(expected), "{line:.20}: {answer:.80}");
            }
        }
    }
    assert_eq!(client.connection.take_over_budget(), 6);
    assert!(
        client.ask("HRANDFIELD h -100").starts_with("*100\r\n"),
        "names alone are short"
    );
}
