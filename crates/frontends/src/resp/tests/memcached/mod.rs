//! The framing of memcached's commands.

mod binary;

use super::node::Client;
use crate::resp::connection::Connection;

/// The replies to this input, with `|` for each line end, and whether the connection is closing.
fn answers(bucket: &str, parts: &[&[u8]]) -> (String, bool) {
    let mut client = Client::new();
    client.connection = Connection::new(1, String::new()).speaking_memcached(bucket);
    for part in parts {
        client.give(part);
    }
    client.settle();
    (client.taken().replace("\r\n", "|"), client.connection.is_closing())
}

#[test]
fn a_pipeline_is_answered_in_order_wherever_it_is_cut() {
    let pipeline =
        b"set k 1 0 7 noreply\r\nget k\r\n\r\nversion\r\nget  k x\nmg x q\r\nnonsense\r\nmn\r\nquit\r\nget k\r\n";
    for at in 0..pipeline.len() {
        let expected = "VERSION 1.6.21|VALUE k 1 7|get k||END|ERROR|MN|".to_owned();
        assert_eq!(
            answers("strong", &[&pipeline[..at], &pipeline[at..]]),
            (expected, true),
            "{at}"
        );
    }
}

#[test]
fn a_value_never_runs_as_a_command() {
    for line in [
        "set a key 0 0 9",
        "set k 0 0 -9",
        "set k 0 0",
        "ms k",
        "set k 0 0 2",
        "POST / HTTP/1.1",
    ] {
        let (answer, is_closed) = answers("strong", &[line.as_bytes(), b"\r\nflush_all\r\n"]);
        assert!(
            answer.starts_with("CLIENT_ERROR ") && answer.matches('|').count() == 1 && is_closed,
            "{line}: {answer}"
        );
    }
    for bytes in [(1 << 20) + 1, 9 << 20] {
        let value = [b"\r\nversion".repeat(bytes / 9), vec![b' '; bytes % 9]].concat();
        let (answer, is_closed) = answers(
            "strong",
            &[format!("set k 0 0 {bytes}\r\n").as_bytes(), &value, b"\r\nmn\r\n"],
        );
        assert!(
            answer.starts_with("SERVER_ERROR object too large for cache")
                && answer.ends_with("value_bytes_max|MN|")
                && !is_closed,
            "{answer:.200}"
        );
    }
    assert!(answers("strong", &[&[b'g'; 1 << 20]]).1);
}

#[test]
fn a_bucket_that_can_not_serve_says_why() {
    assert!(
        answers("redis", &[b"get k\r\n"])
            .0
            .starts_with("SERVER_ERROR bucket 'redis' is available")
    );
    assert_eq!(
        answers("none", &[b"get k\r\n"]).0,
        "SERVER_ERROR NOBUCKET there is no bucket 'none'|"
    );
}

/// Of the two lengths, only the shorter is sent to the leader with its data.
#[test]
fn a_set_that_is_too_large_deletes_the_item_that_it_should_have_replaced() {
    for bytes in [(1 << 20) + 1, 9 << 20] {
        for (line, after) in [
            ("set k 0 0 #", "EN|"),
            ("set k 0 0 # noreply", "EN|"),
            ("ms k # q T9", "EN|"),
            ("ms aw== # b", "EN|"),
            ("add k 0 0 #", "VA 3|old|"),
            ("replace k 0 0 #", "VA 3|old|"),
            ("append k 0 0 #", "VA 3|old|"),
            ("cas k 0 0 # 1", "VA 3|old|"),
            ("ms k # ME", "VA 3|old|"),
        ] {
            let front = format!("ms k 3 q\r\nold\r\n{}\r\n", line.replace('#', &bytes.to_string()));
            let (answer, _) = answers("strong", &[front.as_bytes(), &vec![b'v'; bytes], b"\r\nmg k v\r\n"]);
            let refusal = answer.strip_suffix(after).unwrap_or_else(|| panic!("{line}: {answer}"));
            match line.ends_with("noreply") {
                true => assert_eq!(refusal, ""),
                false => assert!(refusal.starts_with("SERVER_ERROR object too large"), "{line}: {answer}"),
            }
        }
    }
}
