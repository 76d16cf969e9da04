//! Tests of CLIENT TRACKING. The test itself polls the bucket's leader for changed keys, as the server would.

use std::cell::OnceCell;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use torc_core::base::id::BucketId;
use torc_core::cluster::{self, Cluster, Member};
use torc_core::model::bucket::Bucket;
use torc_core::model::command::{Call, Command};
use torc_core::model::outcome::{Cause, Failure, Outcome};
use torc_redis::{Job, RedisJob};

use super::node::Client;
use crate::resp::connection::Connection;
use crate::resp::host::{Host, Ticket};
use crate::resp::pubsub::channels::Channels;
use crate::resp::session::shared::Shared;
use crate::resp::tracking::TrackedGroup;

const STRONG: BucketId = BucketId(3);

/// A client with tracking on, its node's shared state, and the Raft group that is polled for it.
struct Caching(Client, Arc<Shared>, OnceCell<TrackedGroup>);

impl Caching {
    fn new(options: &str) -> Self {
        let mut client = Client::new();
        let shared = Arc::new(Shared::new(Arc::new(Channels::new(usize::MAX))));
        client.connection = Connection::among(Arc::clone(&shared), 1, String::new());
        client.ask("HELLO 3");
        client.script(&format!("SELECT 1 => +OK\nCLIENT TRACKING ON{options} => +OK"));
        Self(client, shared, OnceCell::new())
    }

    /// The bucket's one group, which the first read has led to.
    fn source(&self) -> TrackedGroup {
        *self.2.get_or_init(
            || match self.1.tracker.poll_begun(&Context::from_waker(Waker::noop())) {
                Poll::Ready(source) => source,
                Poll::Pending => panic!("no first call was answered"),
            },
        )
    }

    fn run(&mut self, command: Command) -> Outcome {
        self.0.world.submit(Ticket(u64::MAX), command);
        self.0
            .world
            .run_nth(self.0.world.waiting() - 1)
            .expect("it was submitted")
            .1
    }

    /// Another client writes, and the tracker learns of it.
    fn write(&mut self, words: &[&[u8]]) {
        self.run(Command::Call(Call {
            bucket: STRONG,
            job: Job::of(words),
            wait_ms: 0,
            options: Default::default(),
        }));
        let outcome = self.run(self.1.tracker.next_call(self.source()).expect("it has a client"));
        assert!(
            self.1
                .tracker
                .on_outcome(self.source(), &outcome, self.0.world.catalog())
        );
    }

    /// What the client was sent since the last call, with `|` for a line end and `!` for the start of an invalidation.
    fn pushed(&mut self) -> String {
        assert!(self.0.connection.take_messages(Waker::noop()));
        self.0.taken().replace("\r\n", "|").replace(">2|$10|invalidate|", "!")
    }
}

#[test]
fn a_key_is_invalidated_once_after_each_read_that_was_opted_in() {
    let mut caching = Caching::new(" OPTIN");
    caching
        .0
        .script("GET a => _\nCLIENT CACHING YES => +OK\nMULTI => +OK\nGET b => +QUEUED\nEXEC => *1|_\nGET c => _");
    caching.write(&[b"MSET", b"a", b"1", b"b", b"1", b"c", b"1"]);
    caching.write(&[b"DEL", b"b"]);
    assert_eq!(caching.pushed(), "!*1|$1|b|");
    caching.write(&[b"FLUSHDB"]);
    assert_eq!(caching.pushed(), "!_|");
    caching.0.ask("CLIENT TRACKING OFF");
    assert!(caching.1.tracker.next_call(caching.source()).is_none());
}

#[test]
fn an_invalidation_that_overtakes_the_reply_of_a_read_comes_after_it() {
    for options in ["", " BCAST PREFIX k"] {
        let mut caching = Caching::new(options);
        caching.0.ask("GET other");
        caching.0.give(b"GET k\r\n");
        let (ticket, old_value) = caching.0.world.run_one().expect("the read");
        caching.write(&[b"SET", b"k", b"new"]);
        caching.pushed();
        caching.0.connection.on_outcome(ticket, old_value, &mut caching.0.world);
        assert_eq!(caching.pushed(), "_|!*1|$1|k|", "{options}");
    }
}

#[test]
fn the_invalidation_of_a_flush_follows_its_reply() {
    let mut caching = Caching::new("");
    caching.0.ask("SET k 1");
    caching.0.script("GET k => $1|1\nMULTI => +OK\nFLUSHDB => +QUEUED");
    caching.0.give(b"EXEC\r\n");
    let (ticket, flushed) = caching.0.world.run_one().expect("the flush");
    caching.write(&[b"SET", b"other", b"1"]);
    assert_eq!(caching.pushed(), "");
    caching.0.connection.on_outcome(ticket, flushed, &mut caching.0.world);
    assert_eq!(caching.pushed(), "*1|+OK|!_|");
}

#[test]
fn a_listener_to_prefixes_drops_what_was_cached_while_changes_went_unnoticed() {
    let mut caching = Caching::new(" BCAST");
    caching.0.ask("GET k");
    let failed = Outcome::Failed(Failure::refused(Cause::NoMemory));
    assert!(!(caching.1.tracker).on_outcome(caching.source(), &failed, caching.0.world.catalog()));
    assert_eq!(caching.pushed(), "!_|");
    caching.write(&[b"SET", b"k", b"unnoticed"]);
    assert_eq!(caching.pushed(), "!_|");
}

#[test]
fn nothing_stays_cached_while_changes_would_go_unnoticed() {
    let mut caching = Caching::new("");
    caching.0.script("GET k => _\nSET k 1 => +OK|>2|$10|invalidate|*1|$1|k");
    assert_eq!(
        caching.pushed(),
        "",
        "its own write is told once, right after the reply"
    );
    let failed = Outcome::Failed(Failure::refused(Cause::NoMemory));
    assert!(
        !caching
            .1
            .tracker
            .on_outcome(caching.source(), &failed, caching.0.world.catalog())
    );
    assert_eq!(caching.pushed(), "!_|");
    caching.0.give(b"GET cut\r\nSELECT 0\r\nGET available\r\n");
    caching.0.settle();
    assert_eq!(caching.pushed(), "_|+OK|!*1|$3|cut|_|!*1|$9|available|");
}

#[test]
fn what_could_not_be_tracked_is_refused() {
    let mut caching = Caching::new(" OPTIN");
    caching
        .0
        .script("MULTI => +OK\nCLIENT CACHING YES => -ERR Command not allowed inside a transaction\nDISCARD => +OK");
    caching.0.script("CLIENT TRACKING OFF => +OK\nSELECT 0 => +OK");
    assert!(caching.0.ask("CLIENT TRACKING ON BCAST").starts_with("-WRONGMODE"));
}

#[test]
fn a_swap_of_databases_invalidates_all_and_closes_a_listener_even_if_it_is_undone() {
    let mut caching = Caching::new(" BCAST");
    let mut cluster = Cluster::found(1, 4, vec![Member::named("n1")], Bucket::initial());
    let databases = [(0, "strong".into())].into();
    cluster
        .apply(2, cluster::Command::SetDatabases { expected: 1, databases })
        .expect("it is valid");
    let usual = std::mem::replace(&mut caching.0.world.catalog, Arc::new(cluster.catalog()));
    caching.0.ask("GET k");
    caching.0.world.catalog = usual;
    caching.write(&[b"SET", b"other", b"1"]);
    assert_eq!(
        (caching.pushed().as_str(), caching.0.connection.may_live()),
        ("!_|", false)
    );
}
