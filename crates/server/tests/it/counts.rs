//! Counts and listings of an available bucket, from the summaries that real stores make.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use crate::harness::{Cluster, Reply, Resp, Settings, eventually};

/// More than a range of a summary holds.
const STRINGS: usize = 3_000;

/// Repeats a command that may time out on a busy machine.
fn done(client: &mut Resp, line: &str) -> Reply {
    let mut reply = Reply::Nil;
    eventually("the command succeeds", Duration::from_secs(120), || {
        reply = client.call(line);
        !matches!(reply, Reply::Error(_))
    });
    reply
}

#[test]
#[ignore = "slow: cargo xtask ci slow-tests"]
fn every_node_counts_and_lists_the_keys_that_are_visible() {
    let cluster = Cluster::start(&Settings {
        nodes: 4,
        ..Settings::default()
    });
    let mut client = cluster[0].resp();
    done(&mut client, "SET flushed v");
    done(&mut client, "FLUSHDB");
    for first in (0..STRINGS).step_by(500) {
        let pairs: String = (first..first + 500).map(|key| format!(" {key} v")).collect();
        done(&mut client, &format!("MSET{pairs}"));
    }
    let fields: String = (0..1_500).map(|field| format!(" {field} v")).collect();
    let hashes = [&format!("HSET large{fields}"), "HSET emptied f v", "HDEL emptied f"];
    for line in hashes.into_iter().chain(["DEL 0", "PEXPIREAT 1 1"]) {
        done(&mut client, line);
    }
    let keys = STRINGS - 2 + 1;
    for node in 0..4 {
        let mut client = cluster[node].resp();
        assert_eq!(done(&mut client, "DBSIZE"), Reply::Integer(keys as i64));
        let listed = done(&mut client, "KEYS *");
        assert!(matches!(&listed, Reply::Array(listed) if listed.len() == keys));
    }
}

/// As `echo DBSIZE | nc -N` asks. The delay lets the node see the end of the stream while it walks.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_client_that_has_closed_its_sending_side_gets_its_count_and_its_keys() {
    let cluster = Cluster::with_quick_syncs();
    done(&mut cluster[0].resp(), "SET k v");
    cluster[0].faults(r#"{"delay_ms":[50,50]}"#);
    for (command, expected) in [("DBSIZE\r\n", ":1\r\n"), ("KEYS *\r\n", "*1\r\n$1\r\nk\r\n")] {
        let mut reply = String::new();
        eventually("the command succeeds", Duration::from_secs(120), || {
            let mut socket = TcpStream::connect(cluster[0].resp_address()).expect("it listens");
            socket.write_all(command.as_bytes()).expect("sent");
            socket.shutdown(Shutdown::Write).expect("closed");
            reply.clear();
            socket.read_to_string(&mut reply).expect("read");
            !reply.starts_with('-')
        });
        assert_eq!(reply, expected);
    }
}
