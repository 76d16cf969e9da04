//! Which jobs of a connection may be stale after READONLY.

use std::sync::Arc;

use torc_core::model::command::Command;

use super::discovery::{ADDRESSES, discovery};
use super::node::Client;

fn client() -> Client {
    let mut client = Client::new();
    client.script("SELECT 1 => +OK");
    client
}

/// Sends a pipeline, and says of each job that it has made whether that was stale.
fn stale_jobs(client: &mut Client, commands: &str) -> Vec<bool> {
    client.world.submitted.clear();
    let replies = client.ask(&commands.replace("; ", "\r\n"));
    assert!(!replies.contains("-ERR"), "{replies}");
    let is_stale = |(_, command): &(_, Command)| matches!(command, Command::Call(call) if call.options.stale);
    client.world.submitted.iter().map(is_stale).collect()
}

#[test]
fn reads_are_stale_between_readonly_and_readwrite() {
    let jobs = stale_jobs(&mut client(), "GET a; READONLY; GET a; READWRITE; GET a");
    assert_eq!(jobs, [false, true, false]);
}

#[test]
fn a_connection_that_writes_or_watches_reads_fresh_from_then_on() {
    for ender in [
        "SET a 1",
        "WATCH a",
        "MULTI; EXEC",
        "BLPOP list 0.001",
        "RESET; SELECT 1",
    ] {
        let mut client = client();
        client.ask("RPUSH list x");
        assert_eq!(stale_jobs(&mut client, "READONLY; GET a"), [true]);
        let jobs = stale_jobs(&mut client, &format!("{ender}; GET a"));
        assert!(!jobs.is_empty() && !jobs.contains(&true), "{ender}: {jobs:?}");
        assert_eq!(stale_jobs(&mut client, "GET a"), [false], "{ender}");
    }
}

#[test]
fn a_cluster_client_that_has_used_a_node_as_its_primary_never_reads_stale_there() {
    let mut client = client();
    let mut under = |primary, commands| {
        client.world.discovery = Arc::new(discovery(Some(primary), ADDRESSES));
        stale_jobs(&mut client, commands)
    };
    assert!(under(1, "READONLY").is_empty());
    assert_eq!(under(2, "GET a"), [false]);
    assert_eq!(under(2, "READONLY; GET a"), [true]);
    assert_eq!(under(1, "GET a"), [false]);
    assert_eq!(under(2, "GET a"), [false]);
}
