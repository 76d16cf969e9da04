//! The stored size of one counter while its three nodes restart in turn, with a client incrementing at each. A node
//! that has crashed begins a new share, so the record would grow without end if old shares were not folded.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Serialize;
use serde_json::{Value, json};

use crate::base::retry::retry_for;
use crate::bench::context::Bench;
use crate::bench::measuring::connection::Connection;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::nodes::{self, End, Nodes};
use crate::client::Client;

const NODES: usize = 3;
const BUCKET: &str = "counters";
const KEY: &str = "counter";
/// The pause between two increments of a client, and between two inspections.
const PAUSE: Duration = Duration::from_millis(10);
/// A node that is back acknowledges so many increments before the next one goes.
const INCREMENTS_BETWEEN: u64 = 10;
const WAIT_TIME_MAX: Duration = Duration::from_secs(120);

#[derive(Debug, Serialize)]
pub struct Restarts {
    runs: Vec<Run>,
}

#[derive(Debug, Serialize)]
struct Run {
    end: End,
    restarts: usize,
    seconds: f64,
    /// The largest record that any inspection found at any replica.
    peak_bytes: u64,
    final_bytes: u64,
    acknowledged: u64,
    /// Increments that got an error or no reply, and may have counted.
    failed: u64,
    total: u64,
}

#[derive(Default)]
struct Load {
    /// By node.
    acknowledged: [AtomicU64; NODES],
    failed: AtomicU64,
    peak_bytes: AtomicU64,
    is_over: AtomicBool,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Restarts>) -> anyhow::Result<()> {
    disks.push(bench.disk()?);
    let measured = result.insert(Restarts { runs: Vec::new() });
    for end in [End::Killed, End::Stopped] {
        let run = run(bench, end)?;
        let line = run.markdown();
        let is_right = run.has_right_total();
        println!("{line}");
        measured.runs.push(run);
        ensure!(is_right, "the counter's total is wrong: {line}");
    }
    Ok(())
}

fn run(bench: &Bench, end: End) -> anyhow::Result<Run> {
    let base_ports = nodes::base_ports(NODES as u16)?;
    let join = Vec::from_iter(base_ports.iter().map(|port| format!("127.0.0.1:{}", port + 1)));
    let folder = bench.fresh("restarts")?;
    let mut nodes = Nodes::start(&bench.program, &folder, base_ports, |_| format!("join = {join:?}"))?;
    nodes.make_bucket(BUCKET, &json!({"conflict": "merge"}))?;
    let urls = Vec::from_iter((0..NODES).map(|node| nodes.url(node, &format!("/v1/inspect/{BUCKET}/{KEY}"))));
    let load = Load::default();
    let restarts = bench.options.restarts;
    let began = Instant::now();
    std::thread::scope(|scope| {
        for node in 0..NODES {
            let load = &load;
            let address = nodes.resp_address(node);
            scope.spawn(move || load.increment(node, &address));
        }
        scope.spawn(|| load.watch(&urls));
        let restarted = (0..NODES).cycle().take(restarts).try_for_each(|node| {
            nodes.restart(node, end)?;
            load.await_increments(node)
        });
        load.is_over.store(true, Relaxed);
        restarted
    })?;
    let seconds = began.elapsed().as_secs_f64();
    let final_bytes = retry_for(WAIT_TIME_MAX, || agreed_bytes(&urls[0]))?;
    Ok(Run {
        end,
        restarts,
        seconds,
        peak_bytes: load.peak_bytes.load(Relaxed).max(final_bytes),
        final_bytes,
        acknowledged: load.acknowledged.iter().map(|count| count.load(Relaxed)).sum(),
        failed: load.failed.load(Relaxed),
        total: nodes.connect(0, BUCKET)?.ask(&["GET", KEY])?.parse()?,
    })
}

impl Load {
    fn increment(&self, node: usize, address: &str) {
        let mut kept = None;
        while !self.is_over.load(Relaxed) {
            std::thread::sleep(PAUSE);
            let Some(mut connection) = kept.take().or_else(|| Connection::open_in(address, BUCKET).ok()) else {
                continue;
            };
            if connection.ask(&["INCR", KEY]).is_ok() {
                self.acknowledged[node].fetch_add(1, Relaxed);
                kept = Some(connection);
            } else {
                self.failed.fetch_add(1, Relaxed);
            }
        }
    }

    /// Inspects the counter through each node in turn.
    fn watch(&self, urls: &[String]) {
        let client = Client::new();
        for url in urls.iter().cycle().take_while(|_| !self.is_over.load(Relaxed)) {
            std::thread::sleep(PAUSE);
            for record in records(&client, url).unwrap_or_default() {
                let bytes = record["stored_bytes"].as_u64().unwrap_or(0);
                self.peak_bytes.fetch_max(bytes, Relaxed);
            }
        }
    }

    fn await_increments(&self, node: usize) -> anyhow::Result<()> {
        let goal = self.acknowledged[node].load(Relaxed) + INCREMENTS_BETWEEN;
        retry_for(WAIT_TIME_MAX, || {
            let is_served = self.acknowledged[node].load(Relaxed) >= goal;
            ensure!(is_served, "{} takes no increments", Nodes::name(node));
            Ok(())
        })
    }
}

/// The record of each replica; null where it has none, or is silent.
fn records(client: &Client, url: &str) -> anyhow::Result<Vec<Value>> {
    let replicas: Vec<Value> = serde_json::from_value(client.json("GET", url, None)?["homes"].take())?;
    Ok(replicas.into_iter().map(|mut it| it["record"].take()).collect())
}

/// The size of the record, if all replicas hold the same.
fn agreed_bytes(url: &str) -> anyhow::Result<u64> {
    let records = records(&Client::new(), url)?;
    let are_equal = records.iter().all(|it| it["checksum"] == records[0]["checksum"]);
    ensure!(records.len() == NODES && are_equal, "the replicas differ: {records:?}");
    records[0]["stored_bytes"]
        .as_u64()
        .context("no replica has the counter")
}

impl Run {
    fn has_right_total(&self) -> bool {
        (self.acknowledged..=self.acknowledged + self.failed).contains(&self.total)
    }

    fn markdown(&self) -> String {
        let end = match self.end {
            End::Killed => "`kill -9`",
            End::Stopped => "SIGTERM",
        };
        let counts = [
            self.peak_bytes,
            self.final_bytes,
            self.acknowledged,
            self.failed,
            self.total,
        ];
        let counts = counts.map(|count| grouped(count as f64)).join(" | ");
        format!("| {end} | {} | {:.0} | {counts} |", self.restarts, self.seconds)
    }
}

impl Restarts {
    pub fn append(&self, text: &mut String) {
        text.push_str(
            "\n## A counter through restarts\n\nThree nodes restart in turn, with a client incrementing at each. A \
             failed increment may have counted.\n\n\
             | ended by | restarts | seconds | peak, bytes | final, bytes | acknowledged | failed | total |\n\
             |---|--:|--:|--:|--:|--:|--:|--:|\n",
        );
        for run in &self.runs {
            let _ = writeln!(text, "{}", run.markdown());
        }
    }
}
