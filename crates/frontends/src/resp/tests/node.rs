//! The test harness: one node with an in-memory store, and a client of it.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use torc_core::access::{Identity, Rights};
use torc_core::base::id::BucketId;
use torc_core::base::time::Wall;
use torc_core::model::bucket::{Bucket, Catalog};
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::seal::Seals;

use crate::resp::connection::Connection;
use crate::resp::host::discovery::Discovery;
use crate::resp::host::hash_cursors::HashCursors;
use crate::resp::host::request::HostRequest;
use crate::resp::host::scope::Scope;
use crate::resp::host::{Host, ServerFacts, Ticket};
use crate::resp::runner::RedisPrograms;
use crate::test_node::TestNode;

/// A cluster of one node, which is also the connection's `Host`. Submitted commands wait until the test runs them.
pub(crate) struct World {
    pub node: TestNode,
    pub catalog: Arc<Catalog>,
    seals: Seals,
    /// Reads are answered inline where they can be, as in a running node.
    pub answers_now: bool,
    /// Commands in the order in which they were submitted.
    pub submitted: Vec<(Ticket, Command)>,
    waiting: VecDeque<(Ticket, Command)>,
    random: u64,
    /// Commands that ran in parts.
    pub run_in_parts: Vec<&'static str>,
    pub hash_cursors: HashCursors,
    pub discovery: Arc<Discovery>,
    /// Some member is of the previous release.
    pub has_old_member: bool,
    pub identity: Identity,
    /// Command and bucket of each line of the audit log.
    pub audited: Vec<String>,
    pub host_requests: Vec<(Ticket, HostRequest)>,
}

impl World {
    pub(crate) fn new() -> Self {
        Self::of(Bucket::initial())
    }

    /// A node with these buckets.
    pub(crate) fn of(buckets: Vec<Bucket>) -> Self {
        let catalog = Arc::new(Catalog::new(buckets.clone()));
        let mut node = TestNode::new(1, 4, buckets);
        node.core.set_program_runner(Rc::new(RedisPrograms::new(None)));
        Self {
            node,
            catalog,
            seals: Seals::new("a long and secret text", ""),
            answers_now: true,
            submitted: Vec::new(),
            run_in_parts: Vec::new(),
            hash_cursors: HashCursors::default(),
            discovery: Arc::default(),
            has_old_member: false,
            identity: Identity::keyless(Rights::Open),
            audited: Vec::new(),
            host_requests: Vec::new(),
            waiting: VecDeque::new(),
            random: 1,
        }
    }

    pub(crate) fn pass_ms(&mut self, ms: u64) {
        self.node.pass_ms(ms);
    }

    /// Runs the oldest command that waits; its outcome.
    pub(crate) fn run_one(&mut self) -> Option<(Ticket, Outcome)> {
        self.run_nth(0)
    }

    /// Runs one of the commands that wait, whatever came before it.
    pub(crate) fn run_nth(&mut self, nth: usize) -> Option<(Ticket, Outcome)> {
        let (ticket, command) = self.waiting.remove(nth)?;
        Some((ticket, self.node.run(command)))
    }

    /// How many commands wait.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }
}

impl Host for World {
    fn send(&mut self, ticket: Ticket, request: HostRequest) {
        self.host_requests.push((ticket, request));
    }

    fn answer_now(&mut self, command: &Command) -> Option<Outcome> {
        if !self.answers_now {
            return None;
        }
        self.node
            .core
            .answer_now(self.node.now, command, &mut self.node.records)
    }

    fn show_now(
        &mut self,
        bucket: BucketId,
        key: &[u8],
        options: &Options,
        show: &mut dyn FnMut(Option<&[u8]>),
    ) -> bool {
        if !self.answers_now {
            return false;
        }
        let TestNode { core, records, now, .. } = &mut self.node;
        let found = core.string_now(*now, bucket, key, options, records);
        found.map(show).is_some()
    }

    fn submit(&mut self, ticket: Ticket, command: Command) {
        self.submitted.push((ticket, command.clone()));
        self.waiting.push_back((ticket, command));
    }

    fn hash_cursors(&self) -> Option<&HashCursors> {
        Some(&self.hash_cursors)
    }

    fn has_feature(&self, _: u64) -> bool {
        !self.has_old_member
    }

    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn authenticate(&mut self, _: Option<&[u8]>, key: &[u8]) -> bool {
        let found = super::access::identity_of(key);
        if self.identity.rights == Rights::Anonymous {
            self.forget_identity();
        }
        found.map(|identity| self.identity = identity).is_some()
    }

    fn forget_identity(&mut self) {
        if self.identity.rights != Rights::Open {
            self.identity = Identity::keyless(Rights::Unauthenticated);
        }
    }

    fn audit(&mut self, command: &'static str, bucket: &str) {
        self.audited.push(format!("{command} {bucket}"));
    }

    fn discovery(&self) -> Arc<Discovery> {
        Arc::clone(&self.discovery)
    }

    fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    fn seals(&self) -> &Seals {
        &self.seals
    }

    fn now(&self) -> Wall {
        self.node.now.wall
    }

    fn facts(&self) -> ServerFacts {
        ServerFacts {
            version: "0.1.0".into(),
            node: "n1".into(),
            process_id: 7,
            host: "127.0.0.1".into(),
            idle_seconds_max: 3_600,
            keepalive_seconds: 60,
            port: 6379,
            uptime_seconds: 86_400,
            run_id: "0".repeat(40),
            used_memory_bytes: 1_000,
            peak_memory_bytes: 1_500,
            connections_max: 10,
            memory_bytes_max: 2_000,
            expired_keys: 3,
            evicted_keys: 4,
            connections: 2,
            disk_bytes: 5,
            clients: [1, 2].map(|id| (id, format!("127.0.0.1:{id}"), String::new())).into(),
            blocked_clients: 0,
        }
    }

    fn has_run(&mut self, scope: &Scope) {
        self.run_in_parts.push(scope.command);
    }

    fn random(&mut self) -> u64 {
        self.random = self
            .random
            .wrapping_mul(0x5851_f42d_4c95_7f2d)
            .wrapping_add(0x1405_7b7e_f767_814f);
        self.random ^ self.random >> 31
    }
}

/// A connection, driven as the server drives it.
pub(crate) struct Client {
    pub connection: Connection,
    pub world: World,
    pub input: BytesMut,
}

impl Client {
    pub(crate) fn new() -> Self {
        Self::of(World::new())
    }

    /// A client of this node.
    pub(crate) fn of(world: World) -> Self {
        Self {
            connection: Connection::new(2, "127.0.0.1:2".into()),
            world,
            input: BytesMut::new(),
        }
    }

    /// Gives bytes; nothing of the core runs yet.
    pub(crate) fn give(&mut self, bytes: &[u8]) {
        self.input.extend_from_slice(bytes);
        self.connection.receive(&mut self.input, &mut self.world);
    }

    /// The node has no memory for the rest of the partial input.
    pub(crate) fn exhaust_memory(&mut self) {
        self.connection.refuse_begun(&self.input);
        self.give(b"");
    }

    /// Runs the core until nothing is left to do.
    pub(crate) fn settle(&mut self) {
        while self.settle_nth(0) {
            if self.connection.wants_input() && !self.input.is_empty() {
                self.connection.receive(&mut self.input, &mut self.world);
            }
        }
    }

    /// Runs one of the submitted commands. False if there is none.
    pub(crate) fn settle_nth(&mut self, nth: usize) -> bool {
        let Some((ticket, outcome)) = self.world.run_nth(nth) else {
            return false;
        };
        self.connection.on_outcome(ticket, outcome, &mut self.world);
        true
    }

    /// What was answered so far.
    pub(crate) fn taken(&mut self) -> String {
        let output = self.connection.output().split();
        String::from_utf8_lossy(&output).into_owned()
    }

    /// One inline command, its whole answer.
    pub(crate) fn ask(&mut self, line: &str) -> String {
        self.give(format!("{line}\r\n").as_bytes());
        self.settle();
        self.taken()
    }

    /// Each line is a command, ` => `, its answer with `|` for each line end (the last one left out).
    pub(crate) fn script(&mut self, script: &str) {
        for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (command, expected) = line.split_once(" => ").expect("a command and its answer");
            let answer = self.ask(command.trim());
            let shown = answer.strip_suffix("\r\n").unwrap_or(&answer).replace("\r\n", "|");
            assert_eq!(shown.trim_end(), expected, "{command}");
        }
    }
}

/// Words as an array of bulk strings.
pub(crate) fn command(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
        bytes.extend_from_slice(word);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}
