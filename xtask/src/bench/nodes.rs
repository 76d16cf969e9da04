//! A cluster whose nodes are this task's own children, for parts that configure or restart each of them.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use serde_json::Value;
use torc_testkit::process::Process;

use super::measuring::connection::Connection;
use crate::base::retry::retry_for;
use crate::client::Client;
use crate::{children, server};

const WAIT_TIME_MAX: Duration = Duration::from_secs(60);

pub struct Nodes {
    program: PathBuf,
    folder: PathBuf,
    base_ports: Vec<u16>,
    processes: Vec<Option<Process>>,
}

/// How a node is ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// `kill -9`.
    Killed,
    /// SIGTERM.
    Stopped,
}

/// Free base ports for so many nodes, eight at most.
pub fn base_ports(count: u16) -> anyhow::Result<Vec<u16>> {
    let first = server::free_base_port()?;
    Ok((0..count).map(|node| first + 10 * node).collect())
}

impl Nodes {
    /// Founds a cluster in an empty folder. `settings` gives the further lines of each node's configuration.
    pub fn start(
        program: &Path,
        folder: &Path,
        base_ports: Vec<u16>,
        settings: impl Fn(usize) -> String,
    ) -> anyhow::Result<Self> {
        let mut nodes = Self {
            program: program.to_owned(),
            folder: std::path::absolute(folder)?,
            processes: base_ports.iter().map(|_| None).collect(),
            base_ports,
        };
        let all = 0..nodes.base_ports.len();
        for at in all.clone() {
            let config = server::torc_config(&nodes.data(at), nodes.base_ports[at], &settings(at));
            std::fs::write(nodes.config(at), config)?;
            nodes.launch(at)?;
        }
        all.into_iter().try_for_each(|at| nodes.await_ready(at))?;
        Ok(nodes)
    }

    pub fn name(node: usize) -> String {
        format!("n{}", node + 1)
    }

    /// Ends a node, starts it again, and waits until it is ready.
    pub fn restart(&mut self, node: usize, end: End) -> anyhow::Result<()> {
        let process = self.processes[node].take().context("the node runs")?;
        match end {
            End::Killed => drop(process),
            End::Stopped => {
                let status = process.stop(WAIT_TIME_MAX);
                let is_clean = status.is_some_and(|status| status.success());
                ensure!(is_clean, "{} stopped with {status:?}", Self::name(node));
            }
        }
        self.launch(node)?;
        self.await_ready(node)
    }

    /// Creates a bucket, and waits until all nodes know it and the cluster is at rest.
    pub fn make_bucket(&self, name: &str, settings: &Value) -> anyhow::Result<()> {
        let client = Client::new();
        let path = format!("/v1/buckets/{name}");
        retry_for(WAIT_TIME_MAX, || {
            client.json("PUT", &self.url(0, &path), Some(settings))
        })?;
        for at in 0..self.base_ports.len() {
            retry_for(WAIT_TIME_MAX, || client.json("GET", &self.url(at, &path), None))?;
        }
        let mut wait = Command::new(&self.program);
        wait.args(["--addr", &self.url(0, ""), "cluster", "wait"]);
        children::run(wait.stdout(Stdio::null()), WAIT_TIME_MAX)
    }

    pub fn url(&self, node: usize, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.base_ports[node] + 2)
    }

    pub fn resp_address(&self, node: usize) -> String {
        format!("127.0.0.1:{}", self.base_ports[node] + 3)
    }

    pub fn connect(&self, node: usize, bucket: &str) -> anyhow::Result<Connection> {
        Connection::open_in(&self.resp_address(node), bucket)
    }

    fn launch(&mut self, node: usize) -> anyhow::Result<()> {
        let mut command = server::serve(&self.program, &self.config(node))?;
        self.processes[node] = Some(Process::start(&mut command).context("cannot start `torc serve`")?);
        Ok(())
    }

    fn await_ready(&self, node: usize) -> anyhow::Result<()> {
        let is_ready = || Client::new().json("GET", &self.url(node, "/readyz"), None).map(drop);
        retry_for(WAIT_TIME_MAX, is_ready).with_context(|| format!("the logs are in {}", self.folder.display()))
    }

    fn data(&self, node: usize) -> PathBuf {
        self.folder.join(Self::name(node))
    }

    fn config(&self, node: usize) -> PathBuf {
        self.data(node).with_extension("toml")
    }
}
