//! Nodes that each have a disk of their own, and lose power together.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::Signal;
use torc_testkit::http;
use torc_testkit::process::{self, Process};

use super::disk::Disk;
use crate::base::retry::retry_for;
use crate::server;

const READY_TIME_MAX: Duration = Duration::from_secs(120);
/// Little memory makes flushes frequent. Periodic syncs are rare, or they would hide one that is missing.
const SETTINGS: &str = r#"
memory_max = "32MiB"
sync_interval_ms = 10000
partitions = 16
buckets = [{ name = "buffered", conflict = "lww", durability = "buffered" }]
"#;

pub struct Node {
    /// It comes before `disk`, so that it ends before that is unmounted.
    process: Option<Process>,
    disk: Disk,
    config: PathBuf,
    base_port: u16,
    pub dir: PathBuf,
}

impl Node {
    pub fn resp_address(&self) -> String {
        format!("127.0.0.1:{}", self.base_port + 3)
    }

    pub fn process(&self) -> anyhow::Result<&Process> {
        self.process.as_ref().context("the node was not started")
    }

    fn await_ready(&self) -> anyhow::Result<()> {
        retry_for(READY_TIME_MAX, || {
            let is_ready = http::is_ready(&format!("127.0.0.1:{}", self.base_port + 2));
            let log = process::log_of(&self.config);
            ensure!(
                is_ready,
                "a node does not start: {}",
                log.lines().last().unwrap_or_default()
            );
            Ok(())
        })
    }
}

pub struct Cluster {
    program: PathBuf,
    pub nodes: Vec<Node>,
}

impl Cluster {
    /// Makes the disks and configurations in an empty folder. No node runs yet.
    pub fn create(program: &Path, folder: &Path, count: u16) -> anyhow::Result<Self> {
        let first_port = server::free_base_port()?;
        let base_ports = Vec::from_iter((0..count).map(|at| first_port + 10 * at));
        let join = Vec::from_iter(base_ports.iter().map(|port| format!("127.0.0.1:{}", port + 1)));
        let settings = format!("join = {join:?}{SETTINGS}");
        let mut nodes = Vec::new();
        for (number, base_port) in (1..).zip(base_ports) {
            let disk = Disk::create(&folder.join(format!("disk{number}")))?;
            // The node has to create both folders, and to make them durable.
            let dir = disk.mount_point.join(format!("torc/n{number}"));
            let config = folder.join(format!("n{number}.toml"));
            std::fs::write(&config, server::torc_config(&dir, base_port, &settings))?;
            nodes.push(Node {
                process: None,
                disk,
                config,
                base_port,
                dir,
            });
        }
        let program = program.to_owned();
        Ok(Self { program, nodes })
    }

    pub fn launch(&mut self) -> anyhow::Result<()> {
        for node in &mut self.nodes {
            node.process = Some(Process::start(&mut server::serve(&self.program, &node.config)?)?);
        }
        Ok(())
    }

    pub fn start(&mut self) -> anyhow::Result<()> {
        self.launch()?;
        self.nodes.iter().try_for_each(Node::await_ready)
    }

    /// Stops all processes where they are, so that none reacts to the cut of a disk.
    pub fn freeze(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            node.process()?.signal(Signal::STOP)?;
        }
        Ok(())
    }

    /// Ends the frozen nodes, and leaves on their disks what a power cut would.
    pub fn cut_power(&mut self) -> anyhow::Result<()> {
        self.nodes.iter().try_for_each(|node| node.disk.cut_power())?;
        for node in &mut self.nodes {
            node.process = None;
            node.disk.restore_power()?;
        }
        Ok(())
    }

    /// A torn write is no damage, and a disk that has lost power has not gone back in time.
    pub fn check_logs(&self) -> anyhow::Result<()> {
        const ALARMS: [&str; 4] = ["damaged", "corrupt", "back in time", "remembers more"];
        for node in &self.nodes {
            for line in process::log_of(&node.config).lines() {
                let is_raised = |alarm: &&str| line.contains(*alarm) && !line.contains(&format!("{alarm}=0"));
                ensure!(!ALARMS.iter().any(is_raised), "a power cut counts as damage: {line}");
            }
        }
        Ok(())
    }
}
