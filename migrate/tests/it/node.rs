//! A running node, and what clients ask of it.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use torc_testkit::http::{self, Http};
use torc_testkit::{process, resp, wire};

const PATIENCE: Duration = Duration::from_secs(120);

/// A process that is killed at the end.
pub struct Process(process::Process);

/// Reaches the node with this base port.
#[derive(Clone, Copy)]
pub struct Client(pub u16);

/// An answer over HTTP.
pub struct Reply {
    pub status: u16,
    pub context: String,
    pub body: Value,
}

/// Waits until something is so.
pub fn until(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < PATIENCE, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(30));
    }
}

impl Process {
    pub fn start(command: &mut Command) -> Self {
        let command = command.env("TORC_LOG_LEVEL", "error").stdout(Stdio::null());
        Self(process::Process::start(command).expect("the program is there; `cargo build` makes it"))
    }

    /// Waits until the node is ready.
    pub fn ready(&mut self, client: Client) {
        until("a node is ready", || {
            assert_eq!(self.0.status(), None, "the node has ended");
            http::is_ready(&client.address(2))
        });
    }

    /// Stops it cleanly.
    pub fn stop(self) {
        let status = self.0.stop(PATIENCE).expect("the node ends");
        assert!(status.success(), "the node stopped with {status}");
    }
}

impl Client {
    fn address(self, port_offset: u16) -> String {
        format!("127.0.0.1:{}", self.0 + port_offset)
    }

    pub fn http(self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Reply {
        let mut all_headers = vec![("accept", "application/json")];
        all_headers.extend_from_slice(headers);
        let mut http = Http::connect(&self.address(2)).expect("the node listens");
        let answer = http.send(method, path, &all_headers, body.as_bytes());
        let answer = answer.expect("the node answers");
        Reply {
            status: answer.status,
            context: answer.header("torc-context").unwrap_or_default().to_owned(),
            body: serde_json::from_slice(&answer.body).unwrap_or_default(),
        }
    }

    pub fn get(self, path: &str) -> Reply {
        self.http("GET", path, &[], "")
    }

    /// A request that must succeed. Gives the context of its answer.
    pub fn write(self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> String {
        let reply = self.http(method, path, headers, body);
        assert!(reply.status < 300, "{method} {path}: {} {}", reply.status, reply.body);
        reply.context
    }

    /// Sends JSON to an operator's route.
    pub fn operate(self, method: &str, path: &str, body: &str) {
        self.write(method, path, &[("content-type", "application/json")], body);
    }

    /// The answers to Redis commands in a bucket. Their words are separated by spaces.
    pub fn redis(self, bucket: &str, commands: &[String]) -> Vec<Value> {
        let mut client = resp::Client::over(wire::tcp(&self.address(3)).expect("the node listens"));
        let mut ask = |command: &str| {
            let words: Vec<&str> = command.split(' ').collect();
            json_of(client.ask(&words).expect("the node answers"))
        };
        assert_eq!(ask(&format!("TORC.USE {bucket}")), "OK");
        commands.iter().map(|command| ask(command)).collect()
    }

    /// The answer to a path, or to a bucket and a Redis command, as far as it must be the same in all releases.
    pub fn ask(self, question: &str) -> Value {
        if let Some((bucket, command)) = question.split_once(' ') {
            return self.redis(bucket, &[command.to_owned()]).remove(0);
        }
        let Reply { status, body, .. } = self.get(question);
        if question.starts_with("/v1/ring") {
            return json!([status, body["partition"], body["homes"], body["fallbacks"]]);
        }
        let siblings = body["siblings"].as_array().into_iter().flatten();
        let fields = ["value", "content_type", "written_at", "expires_at"];
        let siblings: Vec<_> = siblings.map(|sibling| fields.map(|field| &sibling[field])).collect();
        json!([status, siblings])
    }
}

/// A reply as the fixtures record it: numbers are strings.
fn json_of(reply: resp::Reply) -> Value {
    match reply {
        resp::Reply::Array(items) => items.into_iter().map(json_of).collect(),
        resp::Reply::Nil => Value::Null,
        resp::Reply::Error(error) => json!({ "error": error }),
        scalar => scalar.text().into(),
    }
}
