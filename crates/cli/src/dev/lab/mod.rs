//! `torc dev --lab`: the web console, with routes that kill, pause, cut off and wipe nodes of the development cluster.
//! Only `torc dev` has them. They lie behind a gateway, a local web server whose URL holds a secret, and signal only
//! the children of `torc dev`. What concerns a process is an *order* to the supervisor, which owns the processes.
//! Faults of the network and the disk are set at the node, by `POST /v1/faults`.

mod load;
mod orders;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use anyhow::Context;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode};
use serde_json::{Value, json};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use torc_console::gateway::{Backend, Gateway};
use torc_console::pages::Host;
use torc_console::upstream::{Call, Upstream};
use torc_frontends::http::{Code, FaultSet, FsyncFault, HttpReply, Problem};
use torc_host::http_client::Endpoint;

use super::cluster_file::Entry;
use super::process::Process;
use super::ready;
pub(crate) use orders::{Act, Order};

/// The lab's port, as an offset from the cluster's base port.
const LAB_PORT: u16 = 9;
const ORDERS_WAITING_MAX: usize = 16;

/// The supervisor's end of the lab's channel: each order comes with a sender for its result.
pub(crate) type Orders = mpsc::Receiver<(Order, oneshot::Sender<anyhow::Result<()>>)>;

pub(crate) struct Lab {
    pub url: String,
    orders: mpsc::Sender<(Order, oneshot::Sender<anyhow::Result<()>>)>,
    machines: Arc<Machines>,
    /// Dropping the tasks ends the load.
    load: Mutex<Option<JoinSet<()>>>,
    /// Held during a change, so that two can't undo each other's faults.
    turn: tokio::sync::Mutex<()>,
}

/// The nodes, and the way to them.
#[derive(Default)]
struct Machines {
    nodes: Mutex<Vec<Node>>,
    upstream: Upstream,
}

#[derive(Clone)]
struct Node {
    entry: Entry,
    is_running: bool,
    is_paused: bool,
    /// The faults that are set at the node. They end with its process.
    faults: FaultSet,
}

impl Node {
    fn answers(&self) -> bool {
        self.is_running && !self.is_paused
    }

    fn view(&self, all: &[Self]) -> Value {
        let state = match (self.is_running, self.is_paused) {
            (false, _) => "stopped",
            (true, true) => "paused",
            (true, false) => "running",
        };
        let cut = !self.faults.cut.is_empty();
        let slow = self.faults.fsync == FsyncFault::Slow;
        let name = &self.entry.name;
        let dc = self.entry.dc();
        let is_reached = |other: &Self| other.entry.name != *name && !self.faults.cut.contains(&other.entry.name);
        // It is cut off together with the rest of its data centre.
        let apart = cut && all.iter().any(is_reached);
        json!({ "name": name, "dc": dc, "state": state, "cut": cut, "apart": apart, "slow": slow })
    }
}

impl Machines {
    fn nodes(&self) -> MutexGuard<'_, Vec<Node>> {
        lock(&self.nodes)
    }

    /// The nodes that clients would use: those that are not cut off, if any answers.
    fn endpoints(&self) -> Vec<Endpoint> {
        let nodes = self.nodes();
        let answering = || nodes.iter().filter(|node| node.answers());
        let all_are_cut = answering().all(|node| !node.faults.cut.is_empty());
        let usable = answering().filter(|node| all_are_cut || node.faults.cut.is_empty());
        usable.map(|node| node.entry.endpoint()).collect()
    }

    /// The node of this name, or an error if it is unknown, stopped or paused.
    fn answering(&self, name: &str) -> Result<Node, Problem> {
        match self.nodes().iter().find(|node| node.entry.name == name) {
            Some(node) if node.answers() => Ok(node.clone()),
            Some(node) if node.is_paused => Err(Problem::new(Code::Unavailable, format!("{name} is paused"))),
            Some(_) => Err(Problem::new(Code::Unavailable, format!("{name} is not running"))),
            None => Err(Problem::new(Code::NotFound, "the lab has no node of this name")),
        }
    }

    async fn ask(&self, nodes: &[Endpoint], method: Method, target: &str, body: String) -> HttpReply {
        let method = &method;
        let headers = &HeaderMap::new();
        let body = body.into();
        self.upstream
            .relay(
                nodes,
                &Call {
                    method,
                    target,
                    headers,
                    body,
                },
            )
            .await
    }
}

impl Lab {
    /// Begins to serve.
    ///
    /// # Errors
    /// Its port is taken.
    pub(crate) async fn open(base_port: u16) -> anyhow::Result<(Arc<Self>, Orders)> {
        let port = base_port + LAB_PORT;
        let gateway = Gateway::bind(port).await;
        let gateway =
            gateway.with_context(|| format!("cannot bind the lab's port {port}; choose another --base-port"))?;
        let (orders, received) = mpsc::channel(ORDERS_WAITING_MAX);
        let lab = Arc::new(Self {
            url: gateway.url.clone(),
            orders,
            machines: Arc::default(),
            load: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        });
        tokio::spawn(gateway.serve(Arc::clone(&lab)));
        Ok((lab, received))
    }

    /// Updates the lab's list of nodes from the supervisor's processes.
    pub(crate) fn follow(&self, processes: &[Process]) {
        let mut nodes = self.machines.nodes();
        let mut faults = BTreeMap::from_iter(nodes.drain(..).map(|node| (node.entry.pid, node.faults)));
        nodes.extend(processes.iter().map(|process| Node {
            entry: process.entry(),
            is_running: process.is_running(),
            is_paused: process.is_paused,
            faults: match faults.remove(&process.pid) {
                Some(faults) if process.is_running() => faults,
                _ => Default::default(),
            },
        }));
    }

    fn view(&self) -> HttpReply {
        let all = self.machines.nodes().clone();
        let nodes = Vec::from_iter(all.iter().map(|node| node.view(&all)));
        HttpReply::document(&json!({ "nodes": nodes, "load": lock(&self.load).is_some() }))
    }

    async fn change(&self, words: &[&str]) -> Result<(), Problem> {
        let _turn = self.turn.lock().await;
        match *words {
            ["load", "start"] => {
                let tasks = load::start(&self.machines).await?;
                *lock(&self.load) = Some(tasks);
            }
            ["load", "stop"] => *lock(&self.load) = None,
            ["nodes"] => {
                // A node that is cut off would not hear of the new one, and so could not be cut off from it.
                if self.machines.nodes().iter().any(|node| !node.faults.cut.is_empty()) {
                    return Err(Problem::new(
                        Code::ChangeRefused,
                        "a node is cut off; reconnect it first",
                    ));
                }
                self.order(Order::Add).await?;
            }
            ["nodes", name, "cut"] => {
                let members = ready::members(&self.machines.answering(name)?.entry).await;
                let members = members.map_err(|why| Problem::new(Code::Unavailable, why))?;
                let others = Vec::from_iter(members.into_iter().map(|row| row.name).filter(|other| other != name));
                self.set_faults(name, |faults| faults.cut = others).await?;
            }
            ["nodes", name, "reconnect"] => self.set_faults(name, |faults| faults.cut.clear()).await?,
            ["nodes", name, "slow"] => self.set_faults(name, |faults| faults.fsync = FsyncFault::Slow).await?,
            ["nodes", name, "fast"] => self.set_faults(name, |faults| faults.fsync = FsyncFault::Ok).await?,
            ["nodes", name, word] => {
                let act = Act::of(word).ok_or_else(Problem::no_such_path)?;
                self.order(Order::Node(name.to_owned(), act)).await?;
            }
            ["dcs", dc, "cut"] => self.cut_off(dc).await?,
            _ => return Err(Problem::no_such_path()),
        }
        Ok(())
    }

    /// Cuts the nodes of a data centre off from all other members, but not from one another.
    async fn cut_off(&self, dc: &str) -> Result<(), Problem> {
        let nodes = self.machines.nodes().clone();
        let inside = nodes.iter().filter(|node| node.entry.dc() == dc);
        // A node that does not answer can't be given the fault, and would later link the two sides.
        let inside = inside.map(|node| self.machines.answering(&node.entry.name));
        let inside: Vec<Node> = inside.collect::<Result<_, _>>()?;
        let first = inside.first();
        let first = first.ok_or_else(|| Problem::new(Code::NotFound, "the lab has no data centre of this name"))?;
        let members = ready::members(&first.entry).await;
        let members = members.map_err(|why| Problem::new(Code::Unavailable, why))?;
        let outside = Vec::from_iter(members.into_iter().filter(|row| row.dc != dc).map(|row| row.name));
        for node in &inside {
            self.set_faults(&node.entry.name, |faults| faults.cut.clone_from(&outside))
                .await?;
        }
        Ok(())
    }

    async fn order(&self, order: Order) -> Result<(), Problem> {
        let (sender, result) = oneshot::channel();
        // If the supervisor is gone, the sender is dropped here.
        let _ = self.orders.send((order, sender)).await;
        let result = result.await.context("torc dev is stopping").and_then(|result| result);
        result.map_err(|error| Problem::new(Code::ChangeRefused, format!("{error:#}")))
    }

    async fn set_faults(&self, name: &str, change: impl FnOnce(&mut FaultSet)) -> Result<(), Problem> {
        let Node { entry, mut faults, .. } = self.machines.answering(name)?;
        change(&mut faults);
        let nodes = [entry.endpoint()];
        let body = json!(faults).to_string();
        succeeded(&self.machines.ask(&nodes, Method::POST, "/v1/faults", body).await)?;
        if let Some(node) = self
            .machines
            .nodes()
            .iter_mut()
            .find(|node| node.entry.pid == entry.pid)
        {
            node.faults = faults;
        }
        Ok(())
    }
}

impl Backend for Lab {
    const HOST: Host = Host::Lab;

    async fn answer(&self, head: &Parts, body: Bytes) -> HttpReply {
        let method = &head.method;
        let whole = head.uri.path_and_query().map_or("", |target| target.as_str());
        let at_node = whole
            .strip_prefix("/lab/nodes/")
            .and_then(|rest| Some(rest.split_at(rest.find('/')?)));
        let (nodes, target) = match (at_node, whole.strip_prefix("/lab/")) {
            (Some((name, target)), _) if target.starts_with("/v1/") => match self.machines.answering(name) {
                Ok(node) => (vec![node.entry.endpoint()], target),
                Err(problem) => return problem.reply(),
            },
            (_, Some("state")) if method == Method::GET => return self.view(),
            (_, Some(change)) if method == Method::POST => {
                let changed = self.change(&Vec::from_iter(change.split('/'))).await;
                return changed.map_or_else(HttpReply::from, |()| self.view());
            }
            _ if whole.starts_with("/v1/") => (self.machines.endpoints(), whole),
            _ => return Problem::no_such_path().reply(),
        };
        self.machines
            .upstream
            .relay(&nodes, &Call::of(head, target, body))
            .await
    }
}

fn succeeded(reply: &HttpReply) -> Result<(), Problem> {
    if matches!(reply.status, StatusCode::OK | StatusCode::CREATED) {
        return Ok(());
    }
    let error: Value = serde_json::from_slice(&reply.body).unwrap_or_default();
    Err(Problem::new(
        Code::Unavailable,
        error["message"].as_str().unwrap_or("the node refuses"),
    ))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
