//! A running node of either release, and what clients ask of it.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

const PATIENCE: Duration = Duration::from_secs(120);

/// A process that is killed at the end.
pub struct Process(Child);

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
        Self(command.spawn().expect("the program is there; `cargo build` makes it"))
    }

    /// Waits until the node is ready.
    pub fn ready(&mut self, client: Client) {
        until("a node is ready", || {
            assert_eq!(self.0.try_wait().expect("a child"), None, "the node has ended");
            client
                .try_http("GET", "/readyz", &[], "")
                .is_ok_and(|reply| reply.status == 200)
        });
    }

    /// Stops it cleanly.
    pub fn stop(mut self) {
        let told = Command::new("bash")
            .args(["-c", &format!("kill {}", self.0.id())])
            .status();
        assert!(told.expect("bash").success() && self.0.wait().expect("a child").success());
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Client {
    fn try_http(self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Result<Reply, ureq::Error> {
        let config = ureq::Agent::config_builder().http_status_as_error(false).proxy(None);
        let agent = config
            .max_redirects(0)
            .max_redirects_will_error(false)
            .build()
            .new_agent();
        let url = format!("http://127.0.0.1:{}{path}", self.0 + 2);
        let mut request = ureq::http::Request::builder().method(method).uri(url);
        for (name, value) in [("accept", "application/json")].iter().chain(headers) {
            request = request.header(*name, *value);
        }
        let mut response = match body {
            "" => agent.run(request.body(())?),
            body => agent.run(request.body(body)?),
        }?;
        let context = response.headers().get("torc-context");
        Ok(Reply {
            status: response.status().as_u16(),
            context: context.map_or("", |token| token.to_str().expect("text")).to_owned(),
            body: serde_json::from_slice(&response.body_mut().read_to_vec()?).unwrap_or_default(),
        })
    }

    pub fn http(self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Reply {
        self.try_http(method, path, headers, body).expect("the node answers")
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
        let mut stream = BufReader::new(TcpStream::connect(("127.0.0.1", self.0 + 3)).expect("the node listens"));
        let mut ask = |command: &str| {
            let words: Vec<String> = command
                .split(' ')
                .map(|word| format!("${}\r\n{word}\r\n", word.len()))
                .collect();
            let request = format!("*{}\r\n{}", words.len(), words.concat());
            stream.get_mut().write_all(request.as_bytes()).expect("the node reads");
            read_reply(&mut stream)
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

fn read_reply(stream: &mut BufReader<TcpStream>) -> Value {
    let mut line = String::new();
    stream.read_line(&mut line).expect("the node answers");
    let (kind, rest) = line.trim_end().split_at(1);
    match (kind, rest.parse::<usize>()) {
        ("*", Ok(count)) => (0..count).map(|_| read_reply(stream)).collect(),
        ("$", Ok(length)) => {
            let mut bytes = vec![0; length + 2];
            stream.read_exact(&mut bytes).expect("the node answers");
            String::from_utf8_lossy(&bytes[..length]).into()
        }
        ("$", Err(_)) => Value::Null,
        ("-", _) => json!({ "error": rest }),
        _ => rest.into(),
    }
}
