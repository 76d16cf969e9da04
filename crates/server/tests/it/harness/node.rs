//! One `torc serve` process: started, asked, killed.

use std::ops::{Deref, DerefMut};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use torc_testkit::http::{Answer, Http};
use torc_testkit::{node, process};

use super::resp::{Reply, Resp};

/// The program under test.
pub const TORC: &str = env!("CARGO_BIN_EXE_torc");
/// Founding three unoptimised nodes takes some CPU seconds, and eight tests may do so at once.
const READY_TIME_MAX: Duration = Duration::from_secs(90);
const STOP_TIME_MAX: Duration = Duration::from_secs(30);

/// A node, running or not.
pub struct Node {
    plain: node::Node,
    pub open_files_max: Option<u32>,
    /// What its clients show, at a secured node.
    pub key: Option<String>,
    pub variables: Vec<(&'static str, std::ffi::OsString)>,
}

impl Deref for Node {
    type Target = node::Node;

    fn deref(&self) -> &node::Node {
        &self.plain
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut node::Node {
        &mut self.plain
    }
}

impl Node {
    pub fn new(name: &str, base_port: u16, dir: &Path) -> Self {
        Self {
            plain: node::Node::new(name, base_port, dir),
            open_files_max: None,
            key: None,
            variables: Vec::new(),
        }
    }

    /// Starts the process; does not wait until it serves.
    pub fn start(&mut self) {
        self.start_with(&[]);
    }

    /// The same with more flags.
    pub fn start_with(&mut self, flags: &[&str]) {
        assert!(!self.is_running(), "{} runs already", self.name);
        let torc = match self.open_files_max {
            None => Command::new(TORC),
            Some(most) => {
                let mut shell = Command::new("sh");
                let line = format!("ulimit -n {most} && exec \"$0\" \"$@\"");
                shell.args(["-c", &line, TORC]);
                shell
            }
        };
        let mut command = process::serve(torc, &self.config).expect("a log file");
        command.args(flags).envs(self.variables.clone()).stdout(Stdio::null());
        self.spawn(&mut command).expect("torc starts");
    }

    /// Waits until the node says that its data can be relied on.
    pub fn await_ready(&mut self) {
        self.ready_within(READY_TIME_MAX).expect("the node gets ready");
    }

    pub fn is_running(&self) -> bool {
        self.plain.is_running()
    }

    pub fn pid(&self) -> u32 {
        self.plain.pid().expect("the node runs")
    }

    /// The CPU time of the node's own thread so far, in microseconds.
    pub fn thread_us(&self) -> u64 {
        let text = std::fs::read_to_string(format!("/proc/{0}/task/{0}/schedstat", self.pid())).expect("the node runs");
        let ns = text.split(' ').next().and_then(|ns| ns.parse::<u64>().ok());
        ns.expect("a number") / 1_000
    }

    pub fn http_address(&self) -> String {
        self.plain.http_address()
    }

    pub fn resp_address(&self) -> String {
        self.plain.resp_address()
    }

    pub fn http(&self) -> Http {
        let http = Http::connect(&self.http_address()).expect("the node takes HTTP clients");
        http.with(self.key.clone())
    }

    /// A Redis client that has selected a database.
    pub fn database(&self, number: u8) -> Resp {
        let mut client = self.resp();
        assert_eq!(client.call(&format!("SELECT {number}")), Reply::ok());
        client
    }

    /// A Redis client that uses a bucket.
    pub fn resp_in(&self, bucket: &str) -> Resp {
        let mut client = self.resp();
        assert_eq!(client.call(&format!("TORC.USE {bucket}")), Reply::ok());
        client
    }

    pub fn resp(&self) -> Resp {
        self.key
            .as_ref()
            .map_or_else(|| self.unauthenticated(), |key| self.resp_as(key))
    }

    /// One request on a connection of its own.
    pub fn ask(&self, method: &str, target: &str, headers: &[(&str, &str)], body: &[u8]) -> Answer {
        let answer = self.http().send(method, target, headers, body);
        answer.unwrap_or_else(|error| panic!("{method} {target} at {}: {error}\n{}", self.name, self.log()))
    }

    pub fn get(&self, target: &str) -> Answer {
        self.ask("GET", target, &[], b"")
    }

    pub fn json(&self, target: &str) -> Value {
        let answer = self.ask("GET", target, &[("accept", "application/json")], b"");
        assert_eq!(answer.status, 200, "{target}: {}", answer.text());
        answer.json()
    }

    /// One field of each member that this node knows.
    pub fn members(&self, field: &str) -> Vec<Value> {
        let cluster = self.json("/v1/cluster");
        let rows = cluster["nodes"].as_array().expect("nodes");
        rows.iter().map(|row| row[field].clone()).collect()
    }

    /// The groups of `strong`, as this node sees them.
    pub fn groups(&self) -> Vec<Value> {
        self.groups_of("strong")
    }

    pub fn groups_of(&self, bucket: &str) -> Vec<Value> {
        let all: Vec<Value> = serde_json::from_value(self.json("/v1/status")["groups"].take()).expect("groups");
        all.into_iter().filter(|group| group["bucket"] == bucket).collect()
    }

    /// Replaces the faults in force; `{}` heals.
    pub fn faults(&self, set: &str) {
        let answer = self.ask("POST", "/v1/faults", &[], set.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.text());
    }

    /// Changes the settings of a kind of background work.
    pub fn admin(&self, work: &str, change: &str) {
        let path = format!("/v1/admin/{work}");
        let answer = self.ask("POST", &path, &[], change.as_bytes());
        assert_eq!(answer.status, 200, "{}", answer.text());
    }

    /// kill -9, and waits until it is dead.
    pub fn kill(&mut self) {
        self.plain.kill();
    }

    /// SIGTERM, and waits for a clean end.
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        let status = self.await_end();
        assert!(status.success(), "{} stopped with {status}:\n{}", self.name, self.log());
    }

    /// Waits until the process has ended.
    pub fn await_end(&mut self) -> ExitStatus {
        self.ended_within(STOP_TIME_MAX).expect("the node ends")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- log of {}\n{}", self.name, self.log());
        }
    }
}
