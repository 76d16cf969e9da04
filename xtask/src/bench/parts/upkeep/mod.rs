//! Whether a cluster's upkeep keeps up with its clients. Three nodes are loaded as fast as they take small writes. Each
//! kind of work is then timed beside a light load, and its rate is compared with that of the load.

mod groups;
mod keys;
mod moves;
mod repair;
mod restore;
mod trim;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{anyhow, ensure};
use clap::ValueEnum;
use serde_json::Value;
use torc_testkit::client::Client;

use crate::bench::context::Bench;
use crate::bench::measuring::connection::Connection;
use crate::bench::measuring::load::Generator;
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

/// Measures the kinds of work that are asked for.
pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    println!(
        "\n## Upkeep, three nodes beside 200 requests a second\n\n| work | s | records/s | clients wrote, keys/s | \
         ratio | µs of CPU a record | p99 without the work, ms | p99 with it, ms |\n|---|{}",
        "--:|".repeat(7)
    );
    let asked = &bench.options.works;
    let is_asked = |work: &&Work| asked.is_empty() || asked.contains(work);
    for work in Work::value_variants().iter().filter(is_asked) {
        match work {
            Work::Moves => moves::measure(bench),
            Work::Groups => groups::measure(bench),
            Work::Keys => keys::measure(bench),
            Work::Repair => repair::measure(bench),
            Work::Restore => restore::of_available(bench),
            Work::ConsistentRestore => restore::of_consistent(bench),
            Work::Trim => trim::measure(bench),
        }?;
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
    /// The light load's p99 without any work.
    quiet_p99_us: f64,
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
        let generator = bench.generator(bench.options.scaled(KEYS));
        let started = Instant::now();
        generator.write(&server.addresses, "key:")?;
        let written_per_second = generator.keys as f64 / started.elapsed().as_secs_f64();
        let ((), quiet_p99_us) = beside_light_load(&server.addresses[0], || {
            std::thread::sleep(QUIET_TIME);
            Ok(())
        })?;
        Ok(Self {
            server,
            generator,
            client: Client::new(),
            written_per_second,
            quiet_p99_us,
        })
    }

    /// Times work beside the light load, which speaks to the first node, and prints its row. `run` returns the records
    /// that it went through.
    fn time(&self, work: &str, run: impl FnOnce() -> anyhow::Result<u64>) -> anyhow::Result<()> {
        let started = Instant::now();
        let cpu_us_before = children::cpu_us(&self.server.pids)?;
        let (records, p99_us) = beside_light_load(&self.server.addresses[0], run)?;
        let seconds = started.elapsed().as_secs_f64();
        let rate = records as f64 / seconds;
        println!(
            "| {work} | {seconds:.1} | {} | {} | **{:.2}** | {:.1} | {:.1} | {:.1} |",
            grouped(rate),
            grouped(self.written_per_second),
            rate / self.written_per_second,
            (children::cpu_us(&self.server.pids)? - cpu_us_before) / records as f64,
            self.quiet_p99_us / 1e3,
            p99_us / 1e3
        );
        Ok(())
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
