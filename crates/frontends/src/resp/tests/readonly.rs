//! Tests of READONLY: which of a connection's *jobs* (its batches of commands for a consistent bucket) a follower may
//! answer from stale data.

use std::sync::Arc;

use torc_core::model::command::Command;

use super::node::Client;
use crate::resp::host::discovery::Discovery;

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
fn readonly_is_ignored_while_keys_are_watched() {
    assert_eq!(stale_jobs(&mut client(), "WATCH a; READONLY; GET a"), [false, false]);
}

#[test]
fn cluster_clients_read_stale_only_if_a_setting_allows_it() {
    for is_allowed in [false, true] {
        let mut client = client();
        client.world.discovery = Arc::new(Discovery::new(Vec::new(), true, is_allowed));
        assert_eq!(stale_jobs(&mut client, "READONLY; GET a"), [is_allowed]);
    }
}
