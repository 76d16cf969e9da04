//! Tests of transactions in a consistent bucket whose jobs are built in slices.

use std::sync::Arc;

use torc_core::access::Rights;
use torc_core::model::bucket::{Bucket, Catalog};

use super::access::user;
use super::jobs::{client, sizes};
use super::node::Client;

const COMMANDS: usize = 8_000;

/// Queues [`COMMANDS`] writes between the two other commands, and sends `EXEC`.
fn begin(client: &mut Client, first: &str, last: &str) {
    let write = format!("SET k {}\r\n", "x".repeat(100));
    client.give(format!("MULTI\r\n{first}\r\n{}{last}\r\n", write.repeat(COMMANDS)).as_bytes());
    while !client.input.is_empty() || client.connection.can_go_on() {
        client.taken();
        client.give(b"");
    }
    client.taken();
    client.give(b"EXEC\r\nECHO after\r\n");
}

fn end(client: &mut Client) -> String {
    while client.connection.can_go_on() {
        client.give(b"");
    }
    client.settle();
    client.taken().replace("\r\n", "|")
}

#[test]
fn exec_leaves_others_their_turn_and_makes_one_job_in_order() {
    let mut client = client();
    begin(&mut client, "INCR n", "PING");
    assert!(client.connection.must_pause() && sizes(&client).is_empty());
    let writes = "+OK|".repeat(COMMANDS);
    let expected = format!("*{}|:1|{writes}+PONG|$5|after|", COMMANDS + 2);
    assert!(end(&mut client) == expected);
    assert_eq!(sizes(&client), [COMMANDS + 1]);
}

#[test]
fn a_watch_holds_for_all_slices() {
    let mut client = client();
    client.script("WATCH w => +OK\nSET w 1 => +OK");
    begin(&mut client, "INCR n", "INCR n");
    assert_eq!(end(&mut client), "*-1|$5|after|");
    client.script("EXISTS n k => :0");
}

#[test]
fn a_grant_that_is_lost_between_slices_discards_all_and_audits_nothing() {
    let mut client = user("a,write:*");
    client.script("SELECT 1 => +OK");
    begin(&mut client, "FLUSHDB", "INCR n");
    client.world.identity.rights = Rights::Granted(["read:*".parse().expect("a grant")].into());
    assert!(end(&mut client).starts_with("-EXECABORT"));
    assert!(sizes(&client).is_empty() && client.world.audited.is_empty());
}

#[test]
fn a_grant_that_only_earlier_slices_needed_counts_too() {
    let mut client = user("a,admin");
    client.script("SELECT 1 => +OK");
    begin(&mut client, "FLUSHDB", "INCR n");
    client.world.identity.rights = Rights::Granted(["write:*".parse().expect("a grant")].into());
    assert!(end(&mut client).starts_with("-EXECABORT"));
    assert!(sizes(&client).is_empty());
}

#[test]
fn a_bucket_that_is_replaced_between_slices_gets_no_job() {
    let mut client = client();
    begin(&mut client, "INCR n", "INCR n");
    let renumbered = client.world.catalog.iter().map(|bucket| {
        let mut bucket = Bucket::clone(bucket);
        bucket.id.0 += 100;
        bucket
    });
    client.world.catalog = Arc::new(Catalog::new(Vec::from_iter(renumbered)));
    assert!(end(&mut client).starts_with("-EXECABORT"));
    assert!(sizes(&client).is_empty());
}

#[test]
fn the_slow_log_gets_the_last_commands() {
    let mut client = client();
    client.script("CONFIG SET slowlog-log-slower-than 600000 slowlog-max-len 2 => +OK");
    begin(&mut client, "INCR first", "INCR last");
    while client.connection.can_go_on() {
        client.give(b"");
    }
    client.world.pass_ms(700);
    client.settle();
    client.taken();
    let log = client.ask("SLOWLOG GET").replace("\r\n", "|");
    assert!(log.starts_with("*2|*6|:2|") && log.contains("|INCR|$4|last|"), "{log}");
    assert!(
        client
            .ask("INFO commandstats")
            .contains(&format!("cmdstat_set:calls={COMMANDS},"))
    );
}
