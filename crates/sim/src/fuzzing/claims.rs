//! Fuzzing with hostile clients, over HTTP and the Redis protocol: they send back altered versions of what nodes gave
//! them (contexts, cursors, records). Any byte string is a script. Whatever was asked, every request must be answered,
//! no node may conclude that its own state is faulty, all clocks must stay near the wall clock, and what an honest
//! client writes afterwards must be there.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::panic::catch_unwind;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use torc_core::base::id::{BucketId, RequestId};
use torc_core::base::limits::CLOCK_AHEAD_MS_MAX;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;
use torc_core::model::causality::token;
use torc_core::model::command::{Command, Options};
use torc_core::model::outcome::Outcome;
use torc_core::model::seal::{Seal, Seals};
use torc_core::protocol::effect::Notice;
use torc_frontends::http::{HttpReply, NodeRequest, Route, inspect_context, parse_raw, percent_encode_into, route};
use torc_frontends::resp::{Connection, Host, ServerFacts, Ticket};

use crate::checkers::Violation;
use crate::fault_free::{FaultFreeCluster, NODES};
use crate::fuzzing::forgery::{Ending, Script};
use crate::rng::Rng;

const PARTITIONS: u32 = 16;
/// The node whose messages are altered, if there is one.
const BROKEN: usize = 2;
/// The step in which time passes, in milliseconds.
const TURN_MS: u64 = 20;
/// The time that the nodes are given to greet one another, in milliseconds.
const START_MS: u64 = 2_500;
/// Longer than any deadline of these clients.
const GIVE_UP_AFTER_MS: u64 = 10_000;
/// The most actions that a script may take.
const ACTIONS_MAX: usize = 64;
/// What clients write to; the last one is a field's name as well.
const KEYS: [&str; 4] = ["a", "b", "c", "f"];
/// A key that no script touches before its end.
const FRESH: &str = "fresh";

#[derive(Debug)]
struct Play<'a> {
    cluster: FaultFreeCluster,
    /// A seal is the keyed checksum on a context or a cursor. These have no secret key, so that clients can forge all
    /// that they are given.
    seals: Seals,
    connections: Vec<Connection>,
    script: Script<'a>,
    /// The causal contexts that nodes have given out, to be altered and sent back. So are `cursors` and `records`.
    contexts: Vec<String>,
    cursors: Vec<String>,
    records: Vec<Bytes>,
    next_request: u64,
    has_broken_peer: bool,
}

/// Plays a script that a seed draws.
///
/// # Errors
/// What a client or a peer could do that none may.
pub fn check(seed: u64) -> Result<(), Violation> {
    let mut rng = Rng::new(seed, 1);
    // A peer's messages use up the script quickly.
    let (bytes_max, play_it): (_, fn(&[u8]) -> _) = if seed.is_multiple_of(4) {
        (3_000, play_beside_a_broken_peer)
    } else {
        (300, play)
    };
    let script: Vec<u8> = (0..rng.between(1, bytes_max)).map(|_| rng.draw() as u8).collect();
    match catch_unwind(|| play_it(&script)) {
        Ok(played) => played.or_else(|why| Violation::new("claims", why)),
        Err(panic) => Err(Violation::of_panic(&*panic)),
    }
}

/// Plays a script.
///
/// # Errors
/// What a client could do that none may.
pub fn play(script: &[u8]) -> Result<(), String> {
    let mut play = Play::begin(script);
    play.act_all()?;
    play.judge()
}

/// Plays a script while one node has a bug: some of its messages arrive altered, but well-formed. A node has to rely on
/// its peers, but no message of theirs may crash it, leave a client without an answer, or move a clock for ever.
///
/// # Errors
/// What a peer could do that none may.
pub fn play_beside_a_broken_peer(script: &[u8]) -> Result<(), String> {
    let mut play = Play::begin(script);
    play.has_broken_peer = true;
    play.act_all()?;
    play.judge_clocks()
}

impl<'a> Play<'a> {
    fn begin(script: &'a [u8]) -> Self {
        let mut play = Self {
            cluster: FaultFreeCluster::new(PARTITIONS, 1),
            seals: Seals::public(),
            connections: (0..NODES as u64)
                .map(|id| Connection::new(id, "client".into()))
                .collect(),
            script: Script::new(script),
            contexts: Vec::new(),
            cursors: Vec::new(),
            records: Vec::new(),
            next_request: 0,
            has_broken_peer: false,
        };
        play.pass_ms(START_MS);
        play.cluster.notices.clear();
        play
    }

    fn act_all(&mut self) -> Result<(), String> {
        for _ in 0..ACTIONS_MAX {
            if self.script.is_over() {
                break;
            }
            self.act()?;
        }
        Ok(())
    }

    fn act(&mut self) -> Result<(), String> {
        let action = self.script.below(12);
        let node = self.script.below(NODES);
        let bucket = self.script.pick(&["default", "redis"]);
        let key = self.script.pick(&KEYS);
        let path = format!("/v1/kv/{bucket}/{key}");
        let seal = self.seal(bucket, key);
        match action {
            0 => self.http(node, &format!("GET {path}\n\n"), b"").map(drop),
            1 | 2 => {
                let context = self.context_header(&seal);
                self.http(node, &format!("PUT {path}\n{context}\n"), b"value").map(drop)
            }
            3 => {
                let context = self.context_header(&seal);
                self.http(node, &format!("DELETE {path}\n{context}\n"), b"").map(drop)
            }
            4 => {
                let seal = self.seals.of_bucket(bucket);
                let cursor = self.script.pick_changed(&self.cursors, Ending::Seal(&seal));
                let start = cursor.map_or_else(String::new, |cursor| format!("&start={cursor}"));
                self.http(node, &format!("GET /v1/keys/{bucket}?limit=1{start}\n\n"), b"")
                    .map(drop)
            }
            5 => {
                let start = self.script.bytes();
                let mut encoded = String::new();
                percent_encode_into(start, &mut encoded);
                let target = format!("/v1/kv/{bucket}?key={key}&limit=1&start={encoded}");
                self.http(node, &format!("GET {target}\n\n"), b"").map(drop)
            }
            6 => {
                let reply = self.http(node, &format!("GET /v1/records/{bucket}/{key}\n\n"), b"")?;
                if reply.status.is_success() {
                    self.records.push(reply.body);
                }
                Ok(())
            }
            7 => match self.script.pick_changed(&self.records, Ending::Checksum) {
                Some(record) => self
                    .http(node, &format!("PUT /v1/records/{bucket}/{key}\n\n"), &record)
                    .map(drop),
                None => Ok(()),
            },
            8 => {
                let context = self.script.pick_changed(&self.contexts, Ending::Seal(&seal));
                let context = context.map_or_else(String::new, |context| format!(",\"context\":\"{context}\""));
                let put =
                    format!("{{\"op\":\"put\",\"bucket\":\"{bucket}\",\"key\":\"{key}\",\"value\":\"eA==\"{context}}}");
                let body = format!("{{\"operations\":[{put},{put}]}}");
                self.http(node, "POST /v1/batch\n\n", body.as_bytes()).map(drop)
            }
            9 => {
                let ms = TURN_MS * self.script.below(256) as u64;
                self.pass_ms(ms);
                Ok(())
            }
            _ => self.redis(node, bucket, key),
        }
    }

    /// The seal with which the causal contexts of a key are signed.
    fn seal(&self, bucket: &str, key: &str) -> Seal {
        self.seals.of_key(bucket, key.as_bytes()).over(b"")
    }

    fn context_header(&mut self, seal: &Seal) -> String {
        let context = self.script.pick_changed(&self.contexts, Ending::Seal(seal));
        context.map_or_else(String::new, |context| format!("torc-context: {context}\n"))
    }

    fn redis(&mut self, node: usize, bucket: &str, key: &str) -> Result<(), String> {
        self.call(node, &[b"TORC.USE", bucket.as_bytes()])?;
        let seal = self.seal(bucket, key);
        let number = self.script.number().to_string();
        let number = number.as_bytes();
        let key = key.as_bytes();
        let command: Vec<&[u8]> = match self.script.below(12) {
            0 => vec![b"SET", key, b"value"],
            1 => vec![b"GET", key],
            2 => vec![b"HSET", key, b"f", b"value"],
            3 => vec![b"DEL", key],
            4 => vec![b"FLUSHALL"],
            5 => vec![b"SCAN", number, b"COUNT", b"1"],
            6 => vec![b"HSCAN", key, number],
            7 => vec![b"PEXPIRE", key, number],
            8 => vec![b"PEXPIREAT", key, number],
            9 => vec![b"SETRANGE", key, number, b"x"],
            10 => vec![b"TORC.GET", key],
            _ => {
                let context = self.script.pick_changed(&self.contexts, Ending::Seal(&seal));
                let context = context.unwrap_or_default();
                let reply = self.call(node, &[b"TORC.PUT", key, context.as_bytes(), b"value"])?;
                self.keep_context(&reply);
                return Ok(());
            }
        };
        let reply = self.call(node, &command)?;
        if command[0] == b"TORC.GET" {
            self.keep_context(&reply);
        }
        Ok(())
    }

    /// Keeps the context that is in a reply, if one is.
    fn keep_context(&mut self, reply: &str) {
        let context = reply.lines().find(|line| token::peek(line).is_ok());
        self.contexts.extend(context.map(str::to_owned));
    }

    /// Sends a request as [`parse_raw`] reads it, and awaits the answer.
    fn http(&mut self, node: usize, head: &str, body: &[u8]) -> Result<HttpReply, String> {
        let raw = [head.as_bytes(), body].concat();
        let Some(raw) = parse_raw(&raw) else {
            return Err(format!("no request: {head}"));
        };
        let wall = self.cluster.now.wall;
        let route = route(
            &raw.method,
            &raw.target,
            &raw.headers,
            raw.body,
            &self.cluster.catalog,
            &self.seals,
            wall,
            &torc_core::access::Rights::Open,
        );
        let reply = match route {
            Route::Answer(reply) => reply,
            Route::Node(NodeRequest::InspectContext(context)) => inspect_context(&context, &*self.cluster.ring),
            Route::Node(request) => return Err(format!("{head} asks the shell for {request:?}")),
            Route::Redis(_) | Route::DynamoDb(..) | Route::Watch(_) | Route::Buckets | Route::Table(_) => {
                return Err(format!("{head} asks for a table"));
            }
            Route::Command(planned) => {
                let outcome = self.outcome(node, planned.command, head)?;
                planned.rendering.reply(outcome, &*self.cluster.ring)
            }
        };
        if let Some(context) = reply.header("torc-context").and_then(|value| value.to_str().ok()) {
            self.contexts.push(context.to_owned());
        }
        let next = std::str::from_utf8(&reply.body)
            .ok()
            .and_then(|body| body.split_once("\"next\":\""));
        let next = next.and_then(|(_, rest)| rest.split('"').next());
        self.cursors.extend(next.map(str::to_owned));
        Ok(reply)
    }

    /// Sends a command of the Redis protocol, and awaits the reply.
    fn call(&mut self, node: usize, words: &[&[u8]]) -> Result<String, String> {
        let mut input = BytesMut::new();
        let _ = write!(input, "*{}\r\n", words.len());
        for word in words {
            let _ = write!(input, "${}\r\n", word.len());
            input.extend_from_slice(word);
            input.extend_from_slice(b"\r\n");
        }
        let mut client = Client {
            catalog: Arc::clone(&self.cluster.catalog),
            seals: self.seals,
            wall: self.cluster.now.wall,
            submitted: VecDeque::new(),
        };
        self.connections[node].receive(&mut input, &mut client);
        while let Some((ticket, command)) = client.submitted.pop_front() {
            let what = words[0].escape_ascii().to_string();
            let outcome = self.outcome(node, command, &what)?;
            self.connections[node].on_outcome(ticket, outcome, &mut client);
        }
        let output = self.connections[node].output().split();
        if output.is_empty() {
            return Err(format!("{} has no reply", words[0].escape_ascii()));
        }
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    fn outcome(&mut self, node: usize, command: Command, what: &str) -> Result<Outcome, String> {
        self.next_request += 1;
        let id = RequestId(self.next_request);
        self.cluster.ask(node, id, command);
        for _ in 0..GIVE_UP_AFTER_MS / TURN_MS {
            self.pass_ms(0);
            while let Some((_, request, outcome)) = self.cluster.replies.pop_front() {
                if request == id {
                    return Ok(outcome);
                }
            }
            if self.cluster.is_quiet() {
                self.pass_ms(TURN_MS);
            }
        }
        Err(format!("no answer to {what}"))
    }

    fn pass_ms(&mut self, ms: u64) {
        self.turn();
        for _ in 0..ms / TURN_MS {
            self.cluster.now.time = self.cluster.now.time.plus_ms(TURN_MS);
            self.cluster.now.wall.0 += TURN_MS;
            self.turn();
        }
    }

    fn turn(&mut self) {
        if self.has_broken_peer {
            let script = &mut self.script;
            self.cluster.alter_messages(BROKEN, |envelope| script.altered(envelope));
        }
        self.cluster.turn();
    }

    fn judge(&mut self) -> Result<(), String> {
        for at in 0..=KEYS.len() {
            let key = KEYS.get(at).copied().unwrap_or(FRESH);
            let writer = at % NODES;
            let reader = (at + 1) % NODES;
            self.judge_siblings(key, writer, reader)?;
            self.judge_redis(key, writer, reader)?;
        }
        // A node that was tricked into a rebuild has begun it after this time.
        self.pass_ms(1_000);
        for (node, notice) in &self.cluster.notices {
            if matches!(
                notice,
                Notice::Regressed | Notice::Rebuilding { .. } | Notice::StoreOutOfService
            ) {
                return Err(format!("node {node} says {notice:?}"));
            }
        }
        for (number, node) in self.cluster.nodes.iter().enumerate() {
            node.readiness()
                .map_err(|why| format!("node {number} is not ready: {why}"))?;
        }
        self.judge_clocks()
    }

    fn judge_clocks(&self) -> Result<(), String> {
        let wall = self.cluster.now.wall.0;
        for (number, node) in self.cluster.nodes.iter().enumerate() {
            let clock = node.clean_marker().ok_or("a store failed")?.hlc.wall().0;
            if clock > wall + CLOCK_AHEAD_MS_MAX {
                return Err(format!("the clock of node {number} is {} ms ahead", clock - wall));
            }
        }
        Ok(())
    }

    /// An honest client reads a key, replaces what it has seen, and must read its own value back.
    fn judge_siblings(&mut self, key: &str, writer: usize, reader: usize) -> Result<(), String> {
        let path = format!("/v1/kv/default/{key}");
        let seen = self.http(writer, &format!("GET {path}\n\n"), b"")?;
        let seen = seen.header("torc-context").and_then(|value| value.to_str().ok());
        let context = seen.map_or_else(String::new, |context| format!("torc-context: {context}\n"));
        let put = self.http(writer, &format!("PUT {path}\n{context}\n"), b"last")?;
        if put.status.as_u16() != 204 {
            return Err(format!("a put of {key} is answered {put:?}"));
        }
        let got = self.http(reader, &format!("GET {path}\n\n"), b"")?;
        if (got.status.as_u16(), &got.body[..]) != (200, b"last") {
            return Err(format!("{key} holds {got:?} after it was written"));
        }
        Ok(())
    }

    /// An honest client sets a key in the lww bucket, and must read its own value back.
    fn judge_redis(&mut self, key: &str, writer: usize, reader: usize) -> Result<(), String> {
        for node in [writer, reader] {
            self.call(node, &[b"TORC.USE", b"redis"])?;
        }
        let set = self.call(writer, &[b"SET", key.as_bytes(), b"last"])?;
        let got = self.call(reader, &[b"GET", key.as_bytes()])?;
        if (&set[..], &got[..]) != ("+OK\r\n", "$4\r\nlast\r\n") {
            return Err(format!("SET {key} is answered {set:?}, and GET {got:?}"));
        }
        Ok(())
    }
}

/// What a connection needs of its node.
struct Client {
    catalog: Arc<Catalog>,
    seals: Seals,
    wall: Wall,
    submitted: VecDeque<(Ticket, Command)>,
}

impl Host for Client {
    fn submit(&mut self, ticket: Ticket, command: Command) {
        self.submitted.push_back((ticket, command));
    }

    fn send(&mut self, _: Ticket, request: torc_frontends::resp::HostRequest) {
        panic!("no command of this client asks its host for anything: {request:?}");
    }

    fn answer_now(&mut self, _: &Command) -> Option<Outcome> {
        None
    }

    fn show_now(&mut self, _: BucketId, _: &[u8], _: &Options, _: &mut dyn FnMut(Option<&[u8]>)) -> bool {
        false
    }

    fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    fn seals(&self) -> &Seals {
        &self.seals
    }

    fn now(&self) -> Wall {
        self.wall
    }

    fn facts(&self) -> ServerFacts {
        ServerFacts::default()
    }

    fn random(&mut self) -> u64 {
        1
    }
}
