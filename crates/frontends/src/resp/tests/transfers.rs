//! MOVE and MIGRATE while others write.

use torc_core::base::id::BucketId;
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command};
use torc_core::model::outcome::{Answered, Outcome};
use torc_redis::{Job, RedisJob, RedisReplies, Replies, Reply};

use super::node::{Client, World};
use crate::resp::host::{Host, Ticket};

fn client() -> Client {
    Client::of(World::of(vec![
        Bucket::consistent(BucketId(2), "redis"),
        Bucket::consistent(BucketId(3), "strong"),
    ]))
}

#[test]
fn a_key_that_is_written_while_it_moves_stays_where_it_was() {
    let mut client = client();
    client.script("MSET k old taken 0 => +OK\nCOPY taken taken DB 1 => :1\nMOVE taken 1 => :0\nMOVE none 1 => :0");
    client.give(b"MOVE k 1\r\n");
    assert!(client.settle_nth(0));
    let write = Call {
        bucket: BucketId(2),
        job: Job::of(&[b"TORC.MCWRITE", b"touch k 9", b""]),
        wait_ms: 0,
        options: Default::default(),
    };
    client.world.submit(Ticket(u64::MAX), Command::Call(write));
    client.settle();
    assert!(client.taken().starts_with("-TRYAGAIN "));
    client.script("MOVE k 1 => :1\nEXISTS k taken => :1\nSELECT 1 => +OK\nGET k => $3|old\nTTL k => :9");
}

#[test]
fn migrate_deletes_only_what_the_other_server_has_taken() {
    let ok = || Reply::OK;
    let no = || Reply::error("NO");
    for (lines, left) in [
        (vec![ok(), ok(), ok()], "_|_"),
        (vec![ok(), no(), ok()], "$1|1|_"),
        (vec![no()], "$1|1|$1|2"),
    ] {
        let mut client = client();
        client.ask("HELLO 3");
        client.script("MSET a 1 b 2 => +OK\nMIGRATE there 1 none 0 9 => +NOKEY");
        assert_eq!(client.ask("MIGRATE there 1 \"\" 0 9 KEYS a none b a"), "");
        let (ticket, _) = client.world.host_requests.pop().expect("it connects");
        client.connection.on_outcome(
            ticket,
            Outcome::Replies(Replies::of(&lines), Answered::default()),
            &mut client.world,
        );
        client.settle();
        let expected = if left == "_|_" {
            "+OK\r\n"
        } else {
            "-ERR Target instance replied with error: NO\r\n"
        };
        assert_eq!(client.taken(), expected);
        client.script(&format!("MGET a b => *2|{left}"));
    }
}
