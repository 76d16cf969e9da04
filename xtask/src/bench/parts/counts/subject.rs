//! What is counted: one, three or six nodes of Torc, on one held clock.
//!
//! Load comes in rounds. The servers are stopped while a round is sent, and several nodes then run in turn. So each
//! finds the same requests and messages waiting in every run, whatever else the machine does.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::json;
use torc_testkit::client::Client;
use torc_testkit::process;

use super::callgrind::{Callgrind, WAIT_TIME_MAX};
use super::clock::Clock;
use super::figures::Figures;
use super::items;
use super::load::{Caller, Data, Load, Protocol, RequestBatch, Setup};
use super::logs::LogEnd;
use crate::base::retry::retry_for;
use crate::bench::context::Bench;
use crate::bench::entrants::Mode;
use crate::bench::measuring::connection::Connection;
use crate::bench::options::Case;
use crate::leader::Leader;
use crate::server;
use crate::server::{DYNAMODB_PORT, HTTP_PORT, PEER_PORT, RESP_PORT};

const CONNECTIONS: usize = 25;
/// About what a round takes without callgrind.
const ROUND_TIME: Duration = Duration::from_millis(2);
/// A consistent bucket applies its last entries this long after their replies, at the latest.
const APPLY_TIME: Duration = Duration::from_millis(60);
/// This long passes before a count, so that rare timers run then and not within it. Tombstone GC's estimate alone
/// takes a million instructions, which is 5 % of the count of a `GET`.
const TIMERS_TIME: Duration = Duration::from_secs(5);
/// So many steps of `APPLY_TIME` pass after a fill, in which leaders move to their preferred nodes.
const SETTLING_STEPS: usize = 50;
/// A node's messages, their bytes, and its commits. A node without peers lacks the first two.
const TRAFFIC_METRICS: [&str; 3] = [
    "torc_peer_messages_total",
    "torc_peer_bytes_total",
    "torc_commits_total",
];
/// While metrics are awaited, the held clock is moved on after each such pause.
const SCRAPE_PAUSE: Duration = Duration::from_millis(100);
/// The consistent bucket of a new cluster.
const CONSISTENT_BUCKET: &str = "strong";

pub struct Subject<'a> {
    bench: &'a Bench,
    setup: Setup,
    protocol: Protocol,
    clock: Clock,
    /// The first one gets the requests.
    nodes: Vec<Node>,
}

struct Node {
    name: String,
    base_port: u16,
    process: Callgrind,
}

impl<'a> Subject<'a> {
    /// Starts and fills the nodes.
    pub fn start(bench: &'a Bench, setup: Setup) -> anyhow::Result<Self> {
        let protocol = match (setup.data, setup.mode.database()) {
            (Data::Items, _) => Protocol::Dynamodb,
            (_, database) => Protocol::Resp { database },
        };
        let folder = std::path::absolute(bench.fresh("counts")?)?;
        let mut subject = Self {
            bench,
            setup,
            protocol,
            clock: Clock::new(&folder)?,
            nodes: Vec::new(),
        };
        let first_port = server::free_base_port()?;
        let base_ports = Vec::from_iter((0..setup.nodes).map(|index| first_port + 10 * index));
        let mut settings = String::from("shards = 1\n");
        if setup.nodes > 1 {
            let peers = Vec::from_iter(base_ports.iter().map(|base_port| address(base_port + PEER_PORT)));
            settings += &format!("join = {peers:?}");
        }
        for (number, base_port) in (1..).zip(base_ports) {
            let node = Node::start(bench, &folder, format!("n{number}"), base_port, &settings)?;
            subject.nodes.push(node);
        }
        let prepared = subject.prepare();
        prepared.with_context(|| format!("Torc, whose logs are in {}", folder.display()))?;
        Ok(subject)
    }

    fn prepare(&mut self) -> anyhow::Result<()> {
        let client = Client::new();
        for node in &mut self.nodes {
            node.await_answer(Mode::Consistent.database())?;
        }
        for node in &self.nodes {
            let url = format!("http://{}", node.address(HTTP_PORT));
            retry_for(WAIT_TIME_MAX, || client.json("GET", &format!("{url}/readyz"), None))?;
            // These walk through all records, partly on the node's own thread.
            for work in ["anti_entropy", "scrub", "reaping"] {
                let url = format!("{url}/v1/admin/{work}");
                let order = json!({"paused": true});
                retry_for(WAIT_TIME_MAX, || client.json("POST", &url, Some(&order)))?;
            }
        }
        if self.setup.data.is_merging() {
            server::make_bucket_anew(&self.nodes[0].address(HTTP_PORT), &json!({"conflict": "merge"}))?;
            self.nodes[0].await_answer(Mode::Available.database())?;
        }
        if self.protocol == Protocol::Dynamodb {
            create_table(&client, &self.nodes[0].address(DYNAMODB_PORT))?;
        }
        // No group could finish its founding on a held clock.
        if self.nodes.len() > 3 {
            self.await_groups(&client)?;
        } else {
            self.leader()?;
        }
        self.fill()
    }

    /// Waits until every node says that all groups serve, whether it is their member or not.
    fn await_groups(&self, client: &Client) -> anyhow::Result<()> {
        for node in &self.nodes {
            let url = format!("http://{}/v1/status", node.address(HTTP_PORT));
            retry_for(WAIT_TIME_MAX, || {
                let status = client.json("GET", &url, None)?;
                let groups = status["groups"].as_array().context("the status has no groups")?;
                let serves = |group: &serde_json::Value| group["state"] == "serving";
                ensure!(
                    !groups.is_empty() && groups.iter().all(serves),
                    "not all groups serve: {groups:?}"
                );
                Ok(())
            })?;
        }
        Ok(())
    }

    /// The place in `nodes` of the consistent bucket's leader, once all of them agree on it.
    fn leader(&self) -> anyhow::Result<usize> {
        if self.nodes.len() == 1 {
            return Ok(0);
        }
        let addresses = Vec::from_iter(self.nodes.iter().map(|node| node.address(HTTP_PORT)));
        let name = format!("n{}", Leader::settled_at(&addresses, CONSISTENT_BUCKET)?.node + 1);
        let place = self.nodes.iter().position(|node| node.name == name);
        place.context("the leader is none of the nodes")
    }

    fn fill(&mut self) -> anyhow::Result<()> {
        self.run_uncounted(&self.nodes[0].address(self.client_port()), &self.load(0).fill())?;
        if self.setup.data == Data::ManyHashes && self.nodes.len() > 1 {
            self.warm_hashes()?;
        }
        self.pass_time(SETTLING_STEPS)?;
        if self.setup.mode == Mode::Consistent {
            let leader = self.leader()?;
            self.nodes.swap(0, leader);
        }
        self.order("instrumentation on")
    }

    /// Reads each hash through each node, so that every replica has it whole in its cache.
    fn warm_hashes(&mut self) -> anyhow::Result<()> {
        let batches = self.load(0).warming();
        let addresses = Vec::from_iter(self.nodes.iter().map(|node| node.address(RESP_PORT)));
        addresses
            .iter()
            .try_for_each(|address| self.run_uncounted(address, &batches))
    }

    fn run_uncounted(&mut self, address: &str, batches: &[RequestBatch]) -> anyhow::Result<()> {
        let mut callers = [Caller::connect(address, self.protocol)?];
        for batch in batches {
            self.send(&mut callers, std::slice::from_ref(batch))?;
            self.resume()?;
            callers[0].receive(batch)?;
        }
        Ok(())
    }

    /// The figures of each node. The first is the coordinator or the leader.
    pub fn count(&mut self, case: Case) -> anyhow::Result<Vec<Figures>> {
        let mut traffic_before = self.traffic()?;
        // Several nodes would hold an election after such a step.
        if self.nodes.len() == 1 {
            self.stop_and_step(TIMERS_TIME)?;
            self.resume()?;
            self.await_rest()?;
        }
        let mut load = self.load(1 + u64::from(case.writes()));
        let mut callers = (0..CONNECTIONS)
            .map(|_| self.connect())
            .collect::<Result<Vec<_>, _>>()?;
        let mut logged = self.attempt(case, &mut load, &mut callers)?;
        if logged.is_none() {
            traffic_before = self.traffic()?;
            logged = self.attempt(case, &mut load, &mut callers)?;
        }
        let logged = logged.context("the count does not fit into one segment of the log")?;

        let operations = self.setup.data.rounds() * CONNECTIONS * self.setup.data.pipeline();
        let mut figures = Vec::new();
        for (node, logged_bytes) in self.nodes.iter().zip(logged) {
            figures.push(self.figures(node, case, operations, logged_bytes)?);
        }
        // Metrics are read outside the count, so they also cover the round that warms it up.
        let with_warming = (operations + CONNECTIONS * self.setup.data.pipeline()) as f64;
        for ((figures, before), after) in figures.iter_mut().zip(traffic_before).zip(self.traffic()?) {
            [figures.messages, figures.peer_bytes, figures.commits] =
                std::array::from_fn(|at| (after[at] - before[at]) / with_warming);
        }
        let has_kept_leader = self.setup.mode == Mode::Available || self.leader()? == 0;
        ensure!(has_kept_leader, "the leader has changed during the count");
        Ok(figures)
    }

    /// Runs the counted rounds, and gives the bytes that each node has logged. `None` if a segment of the WAL ended
    /// meanwhile, which spoils the count: its flush empties the simulated cache, and Raft entries are logged again.
    fn attempt(&mut self, case: Case, load: &mut Load, callers: &mut [Caller]) -> anyhow::Result<Option<Vec<u64>>> {
        // The first round makes the connections' buffers, and warms the simulated caches.
        self.run(case, load, callers, 1)?;
        let before = self.log_ends()?;
        self.order("zero")?;
        self.run(case, load, callers, self.setup.data.rounds())?;
        let ends = self.log_ends()?.into_iter().zip(&before);
        Ok(ends.map(|(after, before)| after.bytes_since(before)).collect())
    }

    /// Each node's [`TRAFFIC_METRICS`] so far.
    fn traffic(&mut self) -> anyhow::Result<Vec<[f64; 3]>> {
        let addresses = Vec::from_iter(self.nodes.iter().map(|node| node.address(HTTP_PORT)));
        let scrapes = std::thread::spawn(move || addresses.iter().map(|address| traffic_at(address)).collect());
        // Before a node gives its metrics, it may wait a moment for the status of the Raft groups.
        while !scrapes.is_finished() {
            std::thread::sleep(SCRAPE_PAUSE);
            self.pass_time(1)?;
        }
        scrapes.join().expect("a scrape does not panic")
    }

    fn log_ends(&self) -> anyhow::Result<Vec<LogEnd>> {
        let nodes = self.nodes.iter();
        nodes.map(|node| LogEnd::find(&node.data())).collect()
    }

    fn figures(&self, node: &Node, case: Case, operations: usize, logged_bytes: u64) -> anyhow::Result<Figures> {
        let options = &self.bench.options.counts;
        let mut instructions = 0;
        let mut data_misses = 0;
        let mut allocations = 0;
        for dump in node.process.dump()? {
            instructions += dump.profile.instructions;
            data_misses += dump.profile.data_misses;
            allocations += dump.profile.allocations;
            if let Some(folder) = &options.profiles
                && dump.profile.instructions > 0
            {
                let name = format!("{case}.{operations}.{}.{}", node.name, dump.thread);
                std::fs::copy(&dump.file, folder.join(name))?;
            }
        }
        let each = |count: u64| count as f64 / operations as f64;
        Ok(Figures {
            instructions: each(instructions),
            data_misses: each(data_misses),
            allocations: each(allocations),
            logged_bytes: each(logged_bytes),
            ..Figures::default()
        })
    }

    fn run(&mut self, case: Case, load: &mut Load, callers: &mut [Caller], rounds: usize) -> anyhow::Result<()> {
        for _ in 0..rounds {
            let batches = Vec::from_iter(callers.iter().map(|_| load.pipeline(case)));
            self.send(callers, &batches)?;
            self.serve(callers, &batches)?;
        }
        if self.setup.mode == Mode::Consistent {
            // The last entries are applied after their replies. Followers first have to learn of their commit, from a
            // heartbeat that comes every 250 ms.
            self.pass_time(if self.nodes.len() == 1 { 2 } else { 7 })?;
        }
        Ok(())
    }

    /// Begins a round, and leaves the nodes stopped.
    fn send(&mut self, callers: &mut [Caller], batches: &[RequestBatch]) -> anyhow::Result<()> {
        self.stop_and_step(ROUND_TIME)?;
        let mut pairs = callers.iter_mut().zip(batches);
        pairs.try_for_each(|(caller, batch)| caller.send(batch))
    }

    /// Lets the stopped nodes run until all replies have come and nothing is left to do.
    fn serve(&self, callers: &mut [Caller], batches: &[RequestBatch]) -> anyhow::Result<()> {
        std::thread::scope(|scope| {
            let mut pairs = callers.iter_mut().zip(batches);
            let replies = scope.spawn(move || pairs.try_for_each(|(caller, batch)| caller.receive(batch)));
            let turns = self.take_turns(|| replies.is_finished());
            // Also after a failed turn, or the reader would wait for a stopped node.
            self.resume()?;
            turns.and(replies.join().expect("reading replies does not panic"))
        })?;
        self.await_rest()
    }

    /// Runs one node at a time, each until it is at rest. A single node needs no turns.
    fn take_turns(&self, is_done: impl Fn() -> bool) -> anyhow::Result<()> {
        while self.nodes.len() > 1 && !is_done() {
            for node in &self.nodes {
                node.process.resume()?;
                node.process.await_rest()?;
                node.process.stop()?;
            }
        }
        Ok(())
    }

    fn pass_time(&mut self, steps: usize) -> anyhow::Result<()> {
        for _ in 0..steps {
            self.stop_and_step(APPLY_TIME)?;
            // The signal interrupts a node's wait for its sockets, so it sees the new time at once.
            self.resume()?;
            self.await_rest()?;
        }
        Ok(())
    }

    fn stop_and_step(&mut self, time: Duration) -> anyhow::Result<()> {
        self.nodes.iter().try_for_each(|node| node.process.stop())?;
        self.clock.step(time)
    }

    fn resume(&self) -> anyhow::Result<()> {
        self.nodes.iter().try_for_each(|node| node.process.resume())
    }

    /// A node that is at rest may be woken by a later one, so there is a pass for each.
    fn await_rest(&self) -> anyhow::Result<()> {
        let mut passes = self.nodes.iter().cycle().take(self.nodes.len().pow(2));
        passes.try_for_each(|node| node.process.await_rest())
    }

    fn order(&self, words: &str) -> anyhow::Result<()> {
        let mut nodes = self.nodes.iter();
        nodes.try_for_each(|node| node.process.order(words).map(drop))
    }

    fn load(&self, stream: u64) -> Load {
        let data = self.setup.data;
        Load::new(data, self.bench.options.scaled(data.keys()), self.protocol, stream)
    }

    fn connect(&self) -> anyhow::Result<Caller> {
        Caller::connect(&self.nodes[0].address(self.client_port()), self.protocol)
    }

    fn client_port(&self) -> u16 {
        match self.protocol {
            Protocol::Resp { .. } => RESP_PORT,
            Protocol::Dynamodb => DYNAMODB_PORT,
        }
    }
}

impl Node {
    fn start(bench: &Bench, parent: &Path, name: String, base_port: u16, settings: &str) -> anyhow::Result<Self> {
        let folder = server::emptied(parent.join(&name))?;
        let config = folder.join("torc.toml");
        std::fs::write(&config, server::torc_config(&folder.join(&name), base_port, settings))?;
        let command = Callgrind::command(&folder, &bench.program);
        let process = Callgrind::start(&mut process::serve(command, &config)?, folder)?;
        Ok(Self {
            name,
            base_port,
            process,
        })
    }

    fn data(&self) -> PathBuf {
        self.process.folder.join(&self.name)
    }

    fn address(&self, port: u16) -> String {
        address(self.base_port + port)
    }

    fn await_answer(&mut self, database: u8) -> anyhow::Result<()> {
        let address = self.address(RESP_PORT);
        let started = Instant::now();
        while let Err(error) = Connection::open(&address, database).and_then(|mut open| open.ask(&["EXISTS", "key"])) {
            ensure!(!self.process.has_ended(), "{} has ended", self.name);
            ensure!(started.elapsed() < WAIT_TIME_MAX, "{}: {error:#}", self.name);
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}

fn traffic_at(address: &str) -> anyhow::Result<[f64; 3]> {
    let metrics = Client::new().metrics(&format!("http://{address}/metrics"));
    ensure!(!metrics.is_empty(), "{address} has given no metrics");
    Ok(TRAFFIC_METRICS.map(|name| metrics.get(name).copied().unwrap_or(0.0)))
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn create_table(client: &Client, address: &str) -> anyhow::Result<()> {
    retry_for(WAIT_TIME_MAX, || {
        // An attempt that has timed out may have made the table.
        let created = client.dynamodb(address, "CreateTable", &items::table());
        let described = client.dynamodb(address, "DescribeTable", &json!({"TableName": items::TABLE}));
        let is_active = described.is_ok_and(|answer| answer["Table"]["TableStatus"] == "ACTIVE");
        ensure!(is_active, "the table is not active: {created:?}");
        Ok(())
    })
}
