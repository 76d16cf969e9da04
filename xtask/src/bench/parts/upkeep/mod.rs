//! Whether a cluster's upkeep keeps up with its clients. Three nodes are loaded as fast as they take small writes. Each
//! kind of work is then timed beside a light load, and its rate is compared with that of the load.

mod groups;
mod keys;
mod moves;
mod repair;
mod restore;
mod trim;

use std::fmt::Write as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use clap::ValueEnum;
use serde::Serialize;
use serde_json::Value;
use torc_testkit::client::Client;

use crate::bench::context::Bench;
use crate::bench::measuring::connection::Connection;
use crate::bench::measuring::load::{Disk, Generator};
use crate::bench::measuring::numbers::grouped;
use crate::bench::options::Work;
use crate::children;
use crate::server::{Durability, Kind, Server};

/// Where the cluster keeps its data, below that of the benchmarks.
const FOLDER: &str = "upkeep";
/// The keys of a cluster, before `--scale`.
const KEYS: u64 = 1_000_000;
/// The light load begins a request this often.
const REQUEST_EVERY: Duration = Duration::from_millis(5);
/// The light load's clients, which take turns. With requests that take 5 ms, a single one would measure its own queue.
const LIGHT_CLIENTS: u32 = 10;
/// The light load runs alone for this long, for comparison.
const QUIET_TIME: Duration = Duration::from_secs(5);
/// The timeout of every wait.
const WAIT_MAX: Duration = Duration::from_secs(1_800);

/// What was measured.
#[derive(Debug, Serialize)]
pub struct Upkeep {
    pub rows: Vec<Row>,
}

/// One kind of work.
#[derive(Debug, Serialize)]
pub struct Row {
    pub work: String,
    /// The records that it went through.
    pub records: u64,
    pub seconds: f64,
    /// The rate at which clients loaded the same cluster.
    pub written_per_second: f64,
    /// The CPU time of all nodes for one of its records.
    pub cpu_us: f64,
    /// The same for one of the clients' writes.
    pub write_cpu_us: f64,
    /// The target for the ratio of the work's rate to `written_per_second`.
    pub aim: f64,
    /// The light load's p99 without the work.
    pub quiet_p99_us: f64,
    /// The same beside the work, unless that ran alone.
    pub p99_us: Option<f64>,
}

/// Measures the kinds of work that are asked for.
pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Upkeep>) -> anyhow::Result<()> {
    disks.push(bench.disk()?);
    let upkeep = result.insert(Upkeep { rows: Vec::new() });
    let asked = &bench.options.works;
    for work in if asked.is_empty() {
        Work::value_variants()
    } else {
        asked
    } {
        upkeep.rows.extend(match work {
            Work::Moves => moves::measure(bench),
            Work::Groups => groups::measure(bench),
            Work::Keys => keys::measure(bench),
            Work::Repair => repair::measure(bench),
            Work::Restore => restore::of_available(bench),
            Work::ConsistentRestore => restore::of_consistent(bench),
            Work::Trim => trim::measure(bench),
        }?);
    }
    Ok(())
}

/// Three nodes that clients have loaded.
struct Loaded {
    server: Server,
    /// The generator that has written its `keys` keys, with values of 100 bytes.
    generator: Generator,
    client: Client,
    written_per_second: f64,
    write_cpu_us: f64,
    quiet_p99_us: f64,
    /// Work is timed without the light load.
    is_alone: bool,
}

impl Loaded {
    /// Starts a kind of `torc dev` in a fresh folder, and loads its database 0.
    fn new(bench: &Bench, kind: Kind) -> anyhow::Result<Self> {
        Self::on(bench, start(bench, kind)?)
    }

    /// Replaces the cluster with an empty one, and keeps what was measured of the clients. The data move `aside`, since
    /// for seconds the syncs would feel a deletion.
    fn emptied(self, bench: &Bench, kind: Kind, aside: &Path) -> anyhow::Result<Self> {
        drop(self.server);
        std::fs::rename(bench.data.join(FOLDER), aside)?;
        let server = start(bench, kind)?;
        Ok(Self { server, ..self })
    }

    /// Loads a cluster that runs already.
    fn on(bench: &Bench, server: Server) -> anyhow::Result<Self> {
        let generator = Generator {
            keys: bench.options.scaled(KEYS),
            ..bench.generator.clone()
        };
        let started = Instant::now();
        let cpu_us_before = children::cpu_us(&server.pids)?;
        generator.write_beside(&server.addresses, "key:", generator.keys)?;
        let written_per_second = generator.keys as f64 / started.elapsed().as_secs_f64();
        let write_cpu_us = (children::cpu_us(&server.pids)? - cpu_us_before) / generator.keys as f64;
        let ((), quiet_p99_us) = beside_light_load(&server.addresses[0], || {
            std::thread::sleep(QUIET_TIME);
            Ok(())
        })?;
        Ok(Self {
            server,
            generator,
            client: Client::new(),
            written_per_second,
            write_cpu_us,
            quiet_p99_us,
            is_alone: bench.options.alone,
        })
    }

    /// Times work beside the light load, which speaks to the first node. `run` returns the records that it went
    /// through.
    fn time(
        &mut self,
        work: &str,
        aim: f64,
        run: impl FnOnce(&mut Self) -> anyhow::Result<u64>,
    ) -> anyhow::Result<Row> {
        let address = self.server.addresses[0].clone();
        let started = Instant::now();
        let cpu_us_before = children::cpu_us(&self.server.pids)?;
        let (records, p99_us) = if self.is_alone {
            (run(self)?, None)
        } else {
            beside_light_load(&address, || run(self)).map(|(records, p99_us)| (records, Some(p99_us)))?
        };
        let row = Row {
            work: work.to_owned(),
            records,
            seconds: started.elapsed().as_secs_f64(),
            written_per_second: self.written_per_second,
            cpu_us: (children::cpu_us(&self.server.pids)? - cpu_us_before) / records as f64,
            write_cpu_us: self.write_cpu_us,
            aim,
            quiet_p99_us: self.quiet_p99_us,
            p99_us,
        };
        println!("{}", row.line());
        Ok(row)
    }

    /// A document of the node with this index, such as `/v1/status`.
    fn get(&self, node: usize, path: &str) -> anyhow::Result<Value> {
        let url = format!("http://{}{path}", self.server.http[node]);
        self.client.json("GET", &url, None)
    }

    /// A metric of the node with this index, summed over its labels; 0 if the node does not answer.
    fn metric(&self, node: usize, name: &str) -> f64 {
        let url = format!("http://{}/metrics", self.server.http[node]);
        self.client.metrics(&url).get(name).copied().unwrap_or(0.0)
    }

    /// Waits until something holds.
    fn until(&self, what: &str, mut holds: impl FnMut(&Self) -> bool) -> anyhow::Result<()> {
        let started = Instant::now();
        while !holds(self) {
            ensure!(started.elapsed() < WAIT_MAX, "not within {WAIT_MAX:?}: {what}");
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}

fn start(bench: &Bench, kind: Kind) -> anyhow::Result<Server> {
    Server::start(kind, &bench.program, &bench.fresh(FOLDER)?, Durability::Always)
}

/// Runs `work` beside clients that read and write in turn. Returns its result and their p99 in microseconds.
fn beside_light_load<T>(address: &str, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<(T, f64)> {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let is_over = &is_over;
        let started = Instant::now();
        let spawn = |number| scope.spawn(move || light_client(address, number, started, is_over));
        let clients = Vec::from_iter((0..LIGHT_CLIENTS).map(spawn));
        let result = work();
        is_over.store(true, Ordering::Relaxed);
        let result = result?;
        let mut latencies = Vec::new();
        for client in clients {
            latencies.extend(client.join().map_err(|_| anyhow!("a light client panicked"))??);
        }
        latencies.sort_unstable();
        Ok((result, latencies[latencies.len() * 99 / 100].as_secs_f64() * 1e6))
    })
}

fn light_client(address: &str, number: u32, started: Instant, is_over: &AtomicBool) -> anyhow::Result<Vec<Duration>> {
    let mut connection = Connection::open(address, 0)?;
    let mut latencies = Vec::new();
    let mut due = started + REQUEST_EVERY * number;
    while latencies.is_empty() || !is_over.load(Ordering::Relaxed) {
        // A request that had to wait for the one before it counts from when it was due.
        let wait = due.saturating_duration_since(Instant::now());
        std::thread::sleep(wait);
        let began = if wait.is_zero() { due } else { Instant::now() };
        let key = format!("light{number}{}", latencies.len() / 2 % 10);
        match latencies.len() % 2 {
            0 => connection.ask(&["SET", &key, "value"])?,
            _ => connection.ask(&["GET", &key])?,
        };
        latencies.push(began.elapsed());
        due += REQUEST_EVERY * LIGHT_CLIENTS;
    }
    Ok(latencies)
}

impl Row {
    fn line(&self) -> String {
        let rate = self.records as f64 / self.seconds;
        format!(
            "| {} | {} | {:.1} | {} | {} | **{:.2}** | {} | {:.1}, {:.1} | {:.1}, {} |",
            self.work,
            grouped(self.records as f64),
            self.seconds,
            grouped(rate),
            grouped(self.written_per_second),
            rate / self.written_per_second,
            self.aim,
            self.cpu_us,
            self.write_cpu_us,
            self.quiet_p99_us / 1e3,
            self.p99_us
                .map_or("no load".to_owned(), |us| format!("{:.1}", us / 1e3))
        )
    }
}

impl Upkeep {
    pub fn append(&self, text: &mut String) {
        text.push_str(
            "\n## Upkeep, three nodes beside 200 requests a second\n\n| work | records | s | records/s | clients \
             wrote, keys/s | ratio | aim | µs of CPU a record, a write | p99 ms alone, beside it |\n\
             |---|--:|--:|--:|--:|--:|--:|--:|--:|\n",
        );
        for row in &self.rows {
            let _ = writeln!(text, "{}", row.line());
        }
    }
}
