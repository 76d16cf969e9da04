//! Nodes that know one another, in a directory of their own.

use std::ops::{Index, IndexMut};
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;
use torc_core::cluster::voters_wanted;

use super::node::Node;
use super::port_block::PortBlock;
use super::small_disk::{quick_disk, usual_disk};
use super::{done, eventually, torc};

/// What a cluster differs in from three nodes with faults allowed and an available database 0.
pub struct Settings<'a> {
    pub nodes: u16,
    /// Lines of `torc.toml` before its tables.
    pub top: &'a str,
    /// Tables of `torc.toml`: `[clock]`, `[limits]`.
    pub tables: &'a str,
    /// Buckets that are made once it serves: the name, and the settings in JSON.
    pub buckets: &'a [(&'a str, &'a str)],
    /// Where its directory is made.
    pub below: &'a Path,
    /// The most files that a node may ever have open; what the test itself may, if there is none.
    pub open_files_max: Option<u32>,
}

impl Default for Settings<'_> {
    fn default() -> Self {
        Self {
            nodes: 3,
            top: "",
            tables: "",
            buckets: &[],
            below: usual_disk(),
            open_files_max: None,
        }
    }
}

/// A running cluster. Its fields are dropped in order: processes, then files, then the ports.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub dir: TempDir,
    /// What the files of all nodes have in common.
    common: String,
    port_block: PortBlock,
}

impl Cluster {
    /// So many nodes, ready, with these lines before the tables of their `torc.toml`.
    pub fn of(nodes: u16, top: &str) -> Self {
        Self::start(&Settings {
            nodes,
            top,
            ..Settings::default()
        })
    }

    /// One node, ready.
    pub fn of_one() -> Self {
        Self::of(1, "")
    }

    /// Three nodes, ready.
    pub fn of_three() -> Self {
        Self::start(&Settings::default())
    }

    /// The same for tests that time their writes, or depend on who stamps them. A node whose syncs are slow gives its
    /// writes to another replica, even to one that has just been cut off.
    pub fn with_quick_syncs() -> Self {
        Self::start(&Settings {
            below: quick_disk(),
            ..Settings::default()
        })
    }

    /// Starts a cluster and waits until all of it is ready.
    pub fn start(settings: &Settings<'_>) -> Self {
        let mut cluster = Self::configure(settings);
        cluster.start_all();
        cluster.await_voters();
        for (name, bucket) in settings.buckets {
            cluster.make_bucket(name, bucket);
        }
        cluster
    }

    /// Starts a cluster whose files don't set `redis`, so that database 0 is what users get by default.
    pub fn with_default_databases(settings: &Settings<'_>) -> Self {
        let mut cluster = Self::configure(settings);
        cluster.nodes.iter().for_each(|node| node.set("redis", ""));
        cluster.start_all();
        cluster.await_voters();
        cluster
    }

    pub fn await_voters(&self) {
        eventually("the group has its voters", Duration::from_secs(30), || {
            let voters = self[0].members("voter").into_iter().filter(|voter| *voter == true);
            voters.count() == voters_wanted(self.nodes.len())
        });
    }

    /// Writes the files of nodes that will found a cluster together; starts none.
    pub fn configure(settings: &Settings<'_>) -> Self {
        let port_block = PortBlock::take();
        let dir = tempfile::Builder::new()
            .prefix("it-")
            .tempdir_in(settings.below)
            .expect("a directory of its own");
        let Settings { top, tables, .. } = settings;
        let memory = if top.contains("memory_max") {
            ""
        } else {
            "memory_max = \"96MiB\""
        };
        let peer = |at| format!("127.0.0.1:{}", port_block.base_port() + 10 * at + 1);
        let join: Vec<String> = (0..settings.nodes).map(peer).collect();
        let common = format!("allow_faults = true\njoin = {join:?}\n{memory}\n{top}\n{tables}\n");
        let mut cluster = Self {
            nodes: Vec::new(),
            dir,
            common,
            port_block,
        };
        for _ in 0..settings.nodes {
            cluster.add().open_files_max = settings.open_files_max;
        }
        cluster
    }

    /// Writes the file of one more node, which joins the first ones when it is started.
    pub fn add(&mut self) -> &mut Node {
        let at = self.nodes.len();
        let base_port = self.port_block.base_port() + 10 * at as u16;
        let node = Node::new(&format!("n{}", at + 1), base_port, self.dir.path());
        let common = &self.common;
        // Nodes of one, two and three threads: nothing that others see depends on their number.
        let shards = if common.contains("shards") {
            String::new()
        } else {
            format!("shards = {}", at % 3 + 1)
        };
        node.write_config(&format!("{shards}\n{common}")).expect("writable");
        self.nodes.push(node);
        &mut self.nodes[at]
    }

    /// Makes a bucket, and waits until every node knows it.
    pub fn make_bucket(&self, name: &str, settings: &str) {
        let path = format!("/v1/buckets/{name}");
        let made = self[0].ask("PUT", &path, &[], settings.as_bytes());
        assert!(made.status < 300, "{}", made.text());
        eventually("all know the bucket", Duration::from_secs(20), || {
            self.nodes.iter().all(|node| node.get(&path).status == 200)
        });
    }

    /// Replaces `strong` with a split bucket, and waits for its groups.
    pub fn split_strong(&self, groups: usize) {
        self[0].ask("DELETE", "/v1/buckets/strong", &[], b"");
        let create = format!("bucket create strong --mode consistent --groups {groups}");
        done(&torc(self, &Vec::from_iter(create.split(' '))));
        self.await_groups(|count| count == groups);
    }

    /// Waits until every node that runs sees all groups of `strong` serve, or that its one group is unused.
    pub fn await_groups(&self, is_enough: impl Fn(usize) -> bool) {
        eventually("the groups serve", Duration::from_secs(90), || {
            self.nodes.iter().filter(|node| node.is_running()).all(|node| {
                let groups = node.groups();
                let is_settled = |group: &serde_json::Value| group["slots"].is_string() && group["state"] != "changing";
                is_enough(groups.len()) && groups.iter().all(is_settled)
            })
        });
    }

    /// Waits until nothing moves, and every node sees all others ready and all groups in use serve.
    pub fn await_settled(&self) {
        done(&torc(self, &["cluster", "wait", "--timeout", "90"]));
    }

    /// The leader of a consistent bucket and the two other nodes, once all three are healthy.
    pub fn roles(&self, bucket: &str) -> [usize; 3] {
        done(&torc(self, &["cluster", "wait", "--timeout", "40"]));
        let status = self[0].json("/v1/status");
        let mut groups = status["groups"].as_array().expect("groups").iter();
        let group = groups.find(|group| group["bucket"] == bucket).expect("its group");
        let leader = self.nodes.iter().position(|node| group["leader"] == node.name);
        [0, 1, 2].map(|at| (leader.expect("a leader") + at) % 3)
    }

    /// A base port of its block that no node has.
    pub fn spare_ports(&self) -> u16 {
        self.port_block.base_port() + 80
    }

    /// Starts every node that is down, and waits for all of them.
    pub fn start_all(&mut self) {
        self.nodes.iter_mut().for_each(Node::start);
        self.await_ready();
    }

    pub fn await_ready(&mut self) {
        self.nodes.iter_mut().for_each(Node::await_ready);
    }

    /// Stops every node cleanly, all at once.
    pub fn stop_all(&mut self) {
        std::thread::scope(|scope| {
            for node in &mut self.nodes {
                scope.spawn(|| node.stop());
            }
        });
    }

    /// kill -9 of every node, before any of them can notice that another is gone.
    pub fn kill_all(&mut self) {
        for node in &self.nodes {
            node.signal(rustix::process::Signal::KILL);
        }
        self.nodes.iter_mut().for_each(Node::kill);
    }
}

impl Index<usize> for Cluster {
    type Output = Node;
    fn index(&self, at: usize) -> &Node {
        &self.nodes[at]
    }
}

impl IndexMut<usize> for Cluster {
    fn index_mut(&mut self, at: usize) -> &mut Node {
        &mut self.nodes[at]
    }
}
