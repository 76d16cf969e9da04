//! What a client of Redis or memcached sends, in two parts: no bytes panic, each submitted command is answered,
//! and neither where the stream was cut nor whether reads were answered inside the call shows in the answers. At a
//! secured node no command of an unauthenticated client is submitted, and none of a reader writes.
#![no_main]

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use bytes::{Bytes, BytesMut};
use libfuzzer_sys::fuzz_target;
use torc_core::access::{Identity, Rights};
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::bucket::{Bucket, Catalog};
use torc_core::model::command::{Command, CommandBatch, Options};
use torc_core::model::keyspace::{KeyView, UpdateReply};
use torc_core::model::outcome::{Answered, Cause, Failure, Found, Outcome};
use torc_core::model::seal::Seals;
use torc_frontends::resp::{Connection, Host, HostRequest, ServerFacts, Ticket};
use torc_redis::{RedisReplies, Replies, Reply};

static CATALOG: LazyLock<Arc<Catalog>> = LazyLock::new(|| Arc::new(Catalog::new(Bucket::initial())));

static SEALS: LazyLock<Seals> = LazyLock::new(Seals::public);

struct Node {
    identity: Identity,
    is_at_hand: bool,
    waiting: VecDeque<(Ticket, Command)>,
}

impl Host for Node {
    fn submit(&mut self, ticket: Ticket, command: Command) {
        assert_ne!(self.identity.rights, Rights::Unauthenticated);
        assert!(self.identity.rights == Rights::Open || !writes(&command));
        self.waiting.push_back((ticket, command));
    }

    fn send(&mut self, ticket: Ticket, _: HostRequest) {
        assert_eq!(self.identity.rights, Rights::Open);
        self.waiting
            .push_back((ticket, Command::Batch(CommandBatch { commands: Vec::new() })));
    }

    fn answer_now(&mut self, command: &Command) -> Option<Outcome> {
        let is_read = matches!(command, Command::Get(_) | Command::View(_));
        (self.is_at_hand && is_read).then(|| outcome(command))
    }

    fn show_now(&mut self, _: BucketId, _: &[u8], _: &Options, _: &mut dyn FnMut(Option<&[u8]>)) -> bool {
        // A hash is no string.
        false
    }

    fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Half of all keys are a reader's.
    fn authenticate(&mut self, _: Option<&[u8]>, key: &[u8]) -> bool {
        let fits = key.len() % 2 == 1;
        if fits {
            self.identity.rights = Rights::Granted(["read:*".parse().expect("a grant")].into());
        }
        fits
    }

    fn forget_identity(&mut self) {
        if self.identity.rights != Rights::Open {
            self.identity.rights = Rights::Unauthenticated;
        }
    }

    fn has_feature(&self, _: u64) -> bool {
        true
    }

    fn catalog(&self) -> &Arc<Catalog> {
        &CATALOG
    }

    fn seals(&self) -> &Seals {
        &SEALS
    }

    fn now(&self) -> Wall {
        Wall(1_700_000_000_000)
    }

    fn facts(&self) -> ServerFacts {
        ServerFacts::default()
    }

    fn random(&mut self) -> u64 {
        u64::MAX
    }
}

/// True if it changes an available bucket.
fn writes(command: &Command) -> bool {
    match command {
        Command::Put(_) | Command::Update(_) | Command::Clear(_) | Command::Import(_) => true,
        Command::Batch(batch) => batch.commands.iter().any(writes),
        Command::Get(_)
        | Command::View(_)
        | Command::List(_)
        | Command::Keys(_)
        | Command::Inspect(_)
        | Command::Call(_) => false,
    }
}

fn outcome(command: &Command) -> Outcome {
    let answered = Answered::default();
    match command {
        Command::Get(_) => Outcome::Found(Box::new(Found {
            context: None,
            siblings: Vec::new(),
            tombstones: 0,
            is_hash: true,
            answered,
        })),
        Command::View(_) => {
            let field = (Bytes::from_static(b"f"), Some(Bytes::from_static(b"v")));
            let view = KeyView::Hash {
                fields: vec![field],
                next: None,
                expires_at: Some(Wall(1)),
            };
            Outcome::View(Box::new(view), answered)
        }
        // A job ends after its first command, so that the rest is submitted again.
        Command::Call(call) => {
            let reply = if call.job.is_transaction() {
                Reply::Array(Vec::new())
            } else {
                Reply::Integer(1)
            };
            Outcome::Replies(Replies::of(&[reply]), answered)
        }
        Command::Update(_) => Outcome::Updated(UpdateReply::Integer(1), answered),
        Command::Batch(batch) => Outcome::Batch(batch.commands.iter().map(outcome).collect()),
        Command::Put(_)
        | Command::List(_)
        | Command::Keys(_)
        | Command::Clear(_)
        | Command::Inspect(_)
        | Command::Import(_) => Outcome::Failed(Failure::refused(Cause::DiskFull)),
    }
}

fn answers(parts: &[&[u8]], is_at_hand: bool, rights: Rights, is_memcached: bool) -> Vec<u8> {
    let mut node = Node {
        is_at_hand,
        identity: Identity::keyless(rights),
        waiting: VecDeque::new(),
    };
    let mut connection = Connection::new(1, "fuzz".into());
    if is_memcached {
        connection = connection.speaking_memcached("strong");
    }
    let mut input = BytesMut::new();
    let mut output = Vec::new();
    for part in parts {
        input.extend_from_slice(part);
        connection.receive(&mut input, &mut node);
    }
    loop {
        output.extend_from_slice(&connection.output().split());
        if let Some((ticket, command)) = node.waiting.pop_front() {
            connection.on_outcome(ticket, outcome(&command), &mut node);
            continue;
        }
        let left = input.len();
        if connection.can_go_on() || (connection.wants_input() && left > 0) {
            connection.receive(&mut input, &mut node);
        }
        if node.waiting.is_empty() && input.len() == left && connection.output().is_empty() {
            break;
        }
    }
    assert_eq!(connection.in_flight(), 0, "every command has its answer");
    output
}

/// Asserts that the output consists of whole responses of memcached's binary protocol.
fn check_binary_responses(mut output: &[u8]) {
    while !output.is_empty() {
        assert_eq!(output[0], 0x81);
        let body_bytes = u32::from_be_bytes([output[8], output[9], output[10], output[11]]);
        output = &output[24 + body_bytes as usize..];
    }
}

fuzz_target!(|data: &[u8]| {
    let Some((&at, stream)) = data.split_first() else {
        return;
    };
    let (first, second) = stream.split_at(usize::from(at).min(stream.len()));
    for is_memcached in [false, true] {
        let whole = answers(&[stream], false, Rights::Open, is_memcached);
        let others = [
            answers(&[first, second], false, Rights::Open, is_memcached),
            answers(&[stream], true, Rights::Open, is_memcached),
        ];
        // Counts of commands show what had been answered by then.
        let is_counted = stream.windows(4).any(|word| word.eq_ignore_ascii_case(b"info"));
        assert!(is_counted || others.iter().all(|other| *other == whole));
        let secured = answers(&[first, second], false, Rights::Unauthenticated, is_memcached);
        if is_memcached && stream.first() == Some(&0x80) {
            check_binary_responses(&whole);
            check_binary_responses(&secured);
        }
    }
});
