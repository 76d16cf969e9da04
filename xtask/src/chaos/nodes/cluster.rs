//! The cluster as its operator sees it: nodes that are members or spare, and a diary of what was done to them.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::Value;
use torc_testkit::client::Client;
use torc_testkit::wan::Wan;

use super::access::Access;
use super::node::{Node, Standing};
use super::view::View;
use crate::base::retry::retry_for;
use crate::server;

/// Members and spare nodes together.
const NODES: u16 = 9;
/// Nodes that share machines are put on these in turn. The number is even, so that a machine is in one data centre.
const MACHINES: u16 = 4;
/// How long a node may take to start, and the cluster to take an order.
const ORDER_TIME_MAX: Duration = Duration::from_secs(60);
/// How long the ring may take to come to rest, and anti-entropy to make all replicas equal.
pub const REST_TIME_MAX: Duration = Duration::from_secs(5 * 60);

pub struct Cluster {
    pub access: Arc<Access>,
    nodes: Vec<Node>,
    started: Instant,
    diary: Mutex<Vec<(f64, String)>>,
}

impl Cluster {
    /// Founds a cluster of nodes with these capacities, and waits until it is ready.
    pub fn start(
        program: &Path,
        dir: &Path,
        partitions: u32,
        capacities: &[u64],
        data_centres: u16,
        shares_machines: bool,
        is_secured: bool,
    ) -> anyhow::Result<Self> {
        let base = server::free_base_port()?;
        let access = Arc::default();
        let node = |number| {
            let name = format!("n{}", number + 1);
            let dc = format!("dc{}", number % data_centres + 1);
            let mut node = Node::new(name, dc, base + 8 * number, partitions, program, dir, &access);
            if shares_machines {
                node.machine = format!("m{}", number % MACHINES + 1);
            }
            node
        };
        let cluster = Self {
            nodes: (0..NODES).map(node).collect(),
            access,
            started: Instant::now(),
            diary: Mutex::default(),
        };
        if is_secured {
            let token = cluster.nodes[0].draw_token()?;
            for node in &cluster.nodes {
                node.hold_tokens(&[&token])?;
                node.secure(&[]);
            }
        }
        let founders = cluster.add(capacities)?;
        if is_secured {
            cluster.access.create_users(&founders)?;
        }
        cluster.await_rest()?;
        Ok(cluster)
    }

    /// Founds a cluster of three nodes in each of two data centres, and returns the link between those too.
    pub fn start_with_link(program: &Path, dir: &Path, partitions: u32) -> anyhow::Result<(Self, Wan)> {
        let base = server::free_base_port()?;
        let base_ports = Vec::from_iter((0..6).map(|number| base + 10 * number));
        let wan = Wan::start(base_ports.clone(), Duration::from_millis(80))?;
        let access = Arc::default();
        let node = |(at, base_port)| {
            let name = format!("n{}", at + 1);
            let mut node = Node::new(
                name,
                wan.data_centre(at).into(),
                base_port,
                partitions,
                program,
                dir,
                &access,
            );
            node.relayed = Some(wan.settings(at));
            node
        };
        let cluster = Self {
            nodes: base_ports.into_iter().enumerate().map(node).collect(),
            access,
            started: Instant::now(),
            diary: Mutex::default(),
        };
        cluster.add(&[1; 6])?;
        cluster.await_rest()?;
        Ok((cluster, wan))
    }

    /// The seconds since the cluster's start.
    pub fn seconds(&self) -> f64 {
        self.started.elapsed().as_secs_f64()
    }

    /// The microseconds since the cluster's start, for a history.
    pub fn now_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    /// Prints a line, and keeps it for the history of a broken promise.
    pub fn note(&self, line: String) {
        println!("chaos: {:>6.1} s  {line}", self.seconds());
        self.diary
            .lock()
            .expect("no holder panics")
            .push((self.seconds(), line));
    }

    /// The lines since then, and a few before: they tell what was under way.
    pub fn diary_since(&self, at_s: f64) -> Vec<(f64, String)> {
        let diary = self.diary.lock().expect("no holder panics");
        diary[diary.partition_point(|line| line.0 < at_s).saturating_sub(4)..].to_vec()
    }

    /// All nodes: members and spare ones.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// An HTTP client with the operator's key.
    pub fn client(&self) -> Client {
        self.contact().client()
    }

    /// The members, including those that are leaving.
    pub fn members(&self) -> Vec<&Node> {
        self.nodes
            .iter()
            .filter(|node| node.standing() != Standing::Spare)
            .collect()
    }

    /// The node that had the most memory at any moment, and how many bytes.
    pub fn peak(&self) -> (&Node, u64) {
        let peaks = self.nodes.iter().map(|node| (node, node.peak_bytes()));
        peaks.max_by_key(|peak| peak.1).expect("a cluster has nodes")
    }

    /// Starts spare nodes with these capacities. Clients ask them once they are ready.
    pub fn add(&self, capacities: &[u64]) -> anyhow::Result<Vec<&Node>> {
        let spare = self.nodes.iter().filter(|node| node.standing() == Standing::Spare);
        let new: Vec<_> = spare.take(capacities.len()).collect();
        let members = self.members();
        for (node, capacity) in new.iter().zip(capacities) {
            node.start_empty(if members.is_empty() { &new } else { &members }, *capacity)?;
        }
        for node in &new {
            node.ready_within(ORDER_TIME_MAX)?;
            node.set_standing(Standing::Member);
        }
        Ok(new)
    }

    /// Gives all nodes these further settings, and restarts the members.
    pub fn restart_with(&self, settings: &str) -> anyhow::Result<()> {
        for node in &self.nodes {
            settings.clone_into(&mut node.settings.lock().expect("no holder panics"));
        }
        let members = self.members();
        let view = self.view()?;
        for node in &members {
            node.stop()?;
            node.configure(&members, view.row(node).map_or(1, |row| row.capacity))?;
            node.start()?;
        }
        self.await_rest()
    }

    /// The first member that runs and is to stay.
    pub fn contact(&self) -> &Node {
        let staying = self
            .nodes
            .iter()
            .find(|node| node.standing() == Standing::Member && node.memory_bytes() > 0);
        staying.unwrap_or(&self.nodes[0])
    }

    pub fn view(&self) -> anyhow::Result<View> {
        self.contact().view()
    }

    /// Asks for a change until it is taken: the group may have no leader just now.
    pub fn order(&self, method: &str, path: &str, body: Option<&Value>) -> anyhow::Result<()> {
        retry_for(ORDER_TIME_MAX, || {
            self.client().json(method, &self.contact().url(path), body)
        })
        .map(drop)
    }

    /// Asks for a change of the members.
    pub fn change_request(&self, change_request: &Value) -> anyhow::Result<()> {
        self.order("POST", "/v1/cluster/changes", Some(change_request))
    }

    /// Lets these hand over their copies.
    pub fn drain(&self, nodes: &[&Node]) -> anyhow::Result<()> {
        nodes.iter().for_each(|node| node.set_standing(Standing::Leaving));
        let names: Vec<_> = nodes.iter().map(|node| &node.name).collect();
        self.change_request(&serde_json::json!({"leave": names}))
    }

    /// How many copies a bucket has.
    pub fn copies(&self, bucket: &str) -> anyhow::Result<u64> {
        self.contact().ask(&format!("/v1/buckets/{bucket}"))?["n"]
            .as_u64()
            .context("a bucket has an n")
    }

    /// Waits until all members are ready, keep no hints and say that nothing moves, and those that left have ended.
    pub fn await_rest(&self) -> anyhow::Result<()> {
        let (staying, leaving): (Vec<_>, Vec<_>) = self
            .members()
            .into_iter()
            .partition(|node| node.standing() == Standing::Member);
        let ended = retry_for(REST_TIME_MAX, || match staying.iter().find(|node| node.has_ended()) {
            Some(node) => Ok(Some(node)),
            None => staying
                .iter()
                .try_for_each(|node| is_at_rest(node, &staying))
                .map(|()| None),
        });
        if let Some(node) = ended.context("the cluster does not come to rest")? {
            anyhow::bail!("{} has ended: {}", node.name, node.last_words());
        }
        leaving.into_iter().try_for_each(Node::await_end)
    }

    /// What each replica holds of a key. Asking repairs nothing.
    pub fn replicas(&self, client: &Client, bucket: &str, key: &str) -> anyhow::Result<Vec<Value>> {
        let url = self.contact().url(&format!("/v1/inspect/{bucket}/{key}"));
        Ok(serde_json::from_value(client.json("GET", &url, None)?["homes"].take())?)
    }

    /// Waits until the replicas of these keys hold the same, without anybody reading them. Says how many do not in the
    /// end.
    pub fn await_equal(&self, bucket: &str, mut keys: Vec<String>) -> anyhow::Result<u64> {
        let client = self.client();
        let copies = self.copies(bucket)?;
        let are_equal = |replicas: Vec<Value>| {
            let is_as_first = |replica: &Value| {
                (replica["state"] == "record" || replica["state"] == "absent")
                    && replica["record"]["checksum"] == replicas[0]["record"]["checksum"]
            };
            replicas.len() as u64 == copies && replicas.iter().all(is_as_first)
        };
        let equal = retry_for(REST_TIME_MAX, || {
            keys.retain(|key| !self.replicas(&client, bucket, key).is_ok_and(are_equal));
            ensure!(keys.is_empty(), "the replicas of {} differ", keys[0]);
            Ok(())
        });
        if let Err(error) = equal {
            self.note(format!("{error:#}"));
        }
        Ok(keys.len() as u64)
    }

    /// Stops all nodes in order. Fails if one has ever panicked: a later kill would have hidden that.
    pub fn stop(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            node.stop()?;
            ensure!(
                !node.log().contains("panicked"),
                "{} has panicked: see its log",
                node.name
            );
        }
        Ok(())
    }
}

fn is_at_rest(node: &Node, members: &[&Node]) -> anyhow::Result<()> {
    let name = &node.name;
    let view = node.view()?;
    let state = &view.state;
    let moves = view.moves();
    ensure!(
        state == "settled",
        "{name} says {state}, with {moves} moves left; blocked: {}",
        view.blocked
    );
    let are_all = view.nodes.len() == members.len() && members.iter().all(|member| view.row(member).is_some());
    ensure!(are_all, "{name} knows other members: {:?}", view.nodes);
    node.ask("/readyz")?;
    let hints = node.ask("/v1/status")?["hints"].take();
    ensure!(hints["pending"] == 0, "{name} keeps hints: {hints}");
    Ok(())
}
