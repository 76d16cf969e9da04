//! Nodes that each have a disk of their own, and lose power together.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use rustix::process::Signal;
use torc_testkit::node::Node;

use super::disk::Disk;
use crate::server;

const READY_TIME_MAX: Duration = Duration::from_secs(120);
/// Little memory makes flushes frequent. Periodic syncs are rare, or they would hide one that is missing.
const SETTINGS: &str = r#"
memory_max = "32MiB"
sync_interval_ms = 10000
partitions = 16
buckets = [{ name = "buffered", conflict = "lww", durability = "buffered" }]
"#;

pub struct Cluster {
    program: PathBuf,
    /// These come before `disks`, so that they end before those are unmounted.
    pub nodes: Vec<Node>,
    disks: Vec<Disk>,
}

impl Cluster {
    /// Makes the disks and configurations in an empty folder. No node runs yet.
    pub fn create(program: &Path, folder: &Path, count: u16) -> anyhow::Result<Self> {
        let first_port = server::free_base_port()?;
        let base_ports = Vec::from_iter((0..count).map(|at| first_port + 10 * at));
        let join = Vec::from_iter(base_ports.iter().map(|port| format!("127.0.0.1:{}", port + 1)));
        let settings = format!("join = {join:?}{SETTINGS}");
        let mut nodes = Vec::new();
        let mut disks = Vec::new();
        for (number, base_port) in (1..).zip(base_ports) {
            let disk = Disk::create(&folder.join(format!("disk{number}")))?;
            let mut node = Node::new(&format!("n{number}"), base_port, folder);
            // The node has to create both folders, and to make them durable.
            node.dir = disk.mount_point.join("torc").join(&node.name);
            node.write_config(&settings)?;
            nodes.push(node);
            disks.push(disk);
        }
        let program = program.to_owned();
        Ok(Self { program, nodes, disks })
    }

    pub fn launch(&mut self) -> anyhow::Result<()> {
        for node in &self.nodes {
            node.spawn(&mut server::serve(&self.program, &node.config)?)?;
        }
        Ok(())
    }

    pub fn start(&mut self) -> anyhow::Result<()> {
        self.launch()?;
        self.nodes.iter().try_for_each(|node| node.ready_within(READY_TIME_MAX))
    }

    /// Stops all processes where they are, so that none reacts to the cut of a disk.
    pub fn freeze(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            ensure!(!node.has_ended(), "{} has ended: {}", node.name, node.last_words());
            node.signal(Signal::STOP);
        }
        Ok(())
    }

    /// Ends the frozen nodes, and leaves on their disks what a power cut would.
    pub fn cut_power(&mut self) -> anyhow::Result<()> {
        self.disks.iter().try_for_each(Disk::cut_power)?;
        self.nodes.iter().for_each(Node::kill);
        self.disks.iter().try_for_each(Disk::restore_power)
    }

    /// A torn write is no damage, and a disk that has lost power has not gone back in time.
    pub fn check_logs(&self) -> anyhow::Result<()> {
        const ALARMS: [&str; 4] = ["damaged", "corrupt", "back in time", "remembers more"];
        for node in &self.nodes {
            for line in node.log().lines() {
                let is_raised = |alarm: &&str| line.contains(*alarm) && !line.contains(&format!("{alarm}=0"));
                ensure!(!ALARMS.iter().any(is_raised), "a power cut counts as damage: {line}");
            }
        }
        Ok(())
    }
}
