//! A running `torc dev`; its nodes end with it.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use torc_testkit::dev::{Ready, await_ready};

use super::node::TORC;
use super::system::has_ended;
use super::{Http, eventually};

pub struct Dev {
    process: Child,
    /// What it printed, up to `ready`.
    pub lines: Vec<String>,
    /// What `cluster.json` says of each node.
    pub nodes: Vec<Value>,
}

impl Dev {
    pub fn start(dir: &Path, base_port: u16, more: &[&str]) -> Self {
        let errors = std::fs::File::create(dir.with_extension("stderr")).expect("a file");
        let mut process = Command::new(TORC)
            .args(["dev", "--base-port", &base_port.to_string(), "--dir"])
            .arg(dir)
            .args(more)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(errors)
            .process_group(0)
            .spawn()
            .expect("torc starts");
        let Ready { lines, nodes } = await_ready(&mut process, dir).unwrap_or_else(|error| {
            let _ = process.kill();
            let _ = process.wait();
            let errors = std::fs::read_to_string(dir.with_extension("stderr")).unwrap_or_default();
            panic!("{error:#}\n{errors}");
        });
        Self { process, lines, nodes }
    }

    pub fn text(&self, node: usize, field: &str) -> &str {
        self.nodes[node][field].as_str().expect("a text")
    }

    pub fn pids(&self) -> Vec<Pid> {
        let pid = |node: &Value| Pid::from_raw(node["pid"].as_i64().expect("a number") as i32).expect("a pid");
        self.nodes.iter().map(pid).collect()
    }

    pub fn http(&self, node: usize) -> Http {
        Http::connect(self.text(node, "http")).expect("the node takes clients")
    }

    pub fn end(mut self, signal: Signal) -> Option<i32> {
        let pids = self.pids();
        let pid = Pid::from_raw(self.process.id() as i32).expect("a pid");
        kill_process(pid, signal).expect("a child of ours");
        let status = self.process.wait().expect("a child of ours");
        eventually("all nodes are gone", Duration::from_secs(2), || {
            pids.iter().all(|pid| has_ended(*pid))
        });
        status.code()
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        // The nodes go with it: their standard input closes.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
