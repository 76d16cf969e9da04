//! What it costs to change the number of nodes: latency, failed requests, bytes moved, and the balance afterwards.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};
use torc_testkit::client::Client;

use crate::chaos::clients::writer::{AT_LEAVER, Totals, Writer, all_at_once, under_load};
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::node::Node;

/// The capacities of the nodes in the order in which they join. The last ones leave first.
pub const CAPACITIES: [u64; 9] = [4, 4, 1, 4, 4, 1, 4, 4, 1];
const COPIED: &str = "torc_copied_bytes_total";
const AWAKE: &str = "/dev/cpu_dma_latency";
/// The goals: bytes moved against the least, and a node's bytes against its share.
const MOVED_MAX: f64 = 1.1;
const OFF_PERCENT_MAX: f64 = 10.0;
/// The length of a rest: long enough for a meaningful p99.
const REST: Duration = Duration::from_secs(15);

/// What clients saw for a while.
struct Phase {
    p99_ms: f64,
    /// Requests that failed, but for those whose connection to a leaver did.
    failed: u64,
    broken: u64,
}

/// A change of the number of nodes.
struct Step {
    from: usize,
    to: usize,
    /// The index of the phase in which the change ran. The phases beside it are rests under the same load.
    during: usize,
    copied: u64,
}

pub struct Meter<'a> {
    cluster: &'a Cluster,
    writers: &'a mut [Writer],
    tally: &'a Mutex<Totals>,
    phases: Vec<Phase>,
    steps: Vec<Step>,
    /// The bytes of all replicas together, when they were last measured.
    bytes: f64,
    /// The furthest that a node was off its share, in percent.
    off_percent: f64,
    _awake: Option<File>,
}

impl<'a> Meter<'a> {
    pub fn new(cluster: &'a Cluster, writers: &'a mut [Writer], tally: &'a Mutex<Totals>) -> Self {
        Self {
            cluster,
            writers,
            tally,
            phases: Vec::new(),
            steps: Vec::new(),
            bytes: 0.0,
            off_percent: 0.0,
            _awake: keep_awake()
                .inspect_err(|error| println!("processors may sleep, so latencies vary more: {AWAKE}: {error}"))
                .ok(),
        }
    }

    /// Clients work while `rest` lasts, and then from the beginning of `change` until the cluster is at rest again.
    pub fn step(
        &mut self,
        rest: impl FnOnce() -> anyhow::Result<()>,
        change: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let cluster = self.cluster;
        let earlier = copied(cluster)?;
        self.measure(rest)?;
        self.measure(|| change().and_then(|()| cluster.await_rest()))?;
        let to = cluster.members().len();
        self.steps.push(Step {
            from: earlier.len(),
            to,
            during: self.phases.len() - 1,
            copied: copied(cluster)?.iter().sum::<u64>() - earlier.iter().take(to).sum::<u64>(),
        });
        Ok(())
    }

    /// Clients work while nothing changes. It ends a row of steps under the same load.
    pub fn rest(&mut self) -> anyhow::Result<()> {
        self.measure(rest)
    }

    fn measure(&mut self, task: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
        let from = self.cluster.members().len();
        let began_s = self.cluster.seconds();
        let began = ticks()?;
        under_load(self.writers, |_| {}, task)?;
        let to = self.cluster.members().len();
        let seconds = self.cluster.seconds() - began_s;
        let ended = ticks()?;
        let name = match from == to {
            true => format!("{from} nodes at rest"),
            false => format!("{from} to {to} nodes"),
        };
        let stolen = 100 * (ended.stolen - began.stolen) / (ended.all - began.all).max(1);
        let name = format!("{name}: {seconds:.1} s, {stolen} % stolen");
        self.phases.push(Phase::take(&name, self.tally));
        Ok(())
    }

    /// Prints each node's bytes against its share.
    pub fn weigh(&mut self) -> anyhow::Result<()> {
        let keys: Vec<String> = self.writers.iter().flat_map(Writer::names).collect();
        let held = bytes_by_node(self.cluster, &keys)?;
        let members = self.cluster.members();
        self.bytes = held.values().sum::<u64>() as f64;
        for (at, node) in members.iter().enumerate() {
            let bytes = held.get(&node.name).copied().unwrap_or(0);
            let count = members.len();
            let percent = (bytes as f64 / (self.bytes * share(at, count)) - 1.0) * 100.0;
            self.off_percent = self.off_percent.max(percent.abs());
            println!(
                "{} of {count}, capacity {}: {bytes} bytes, {percent:+.1} % off its share (goal: within \
                 {OFF_PERCENT_MAX})",
                node.name, CAPACITIES[at]
            );
        }
        Ok(())
    }

    /// Prints each measure beside its goal. Fails if one is missed, except for latencies: they depend on the machine.
    pub fn finish(self) -> anyhow::Result<()> {
        let mut moved: f64 = 0.0;
        for Step {
            from,
            to,
            during,
            copied,
        } in &self.steps
        {
            let gained: f64 = (0..*to).map(|at| (share(at, *to) - share(at, *from)).max(0.0)).sum();
            let more = *copied as f64 / (gained * self.bytes);
            moved = moved.max(more);
            let [before, after] =
                [during - 1, during + 1].map(|rest| self.phases[*during].p99_ms / self.phases[rest].p99_ms);
            println!(
                "{from} to {to}: p99 is {before:.2} times that at rest before, {after:.2} times that after (goal: at \
                 most 3, or 10 ms)"
            );
            println!("{from} to {to}: {copied} bytes moved, {more:.2} times the least (goal: at most {MOVED_MAX})");
        }
        all_at_once(self.writers, Writer::check_everything);
        let is_clean = self.phases.iter().all(|phase| phase.failed + phase.broken == 0);
        let is_all_there = self.tally.lock().expect("no holder panics").broken_count == 0;
        ensure!(is_clean && is_all_there, "requests failed, or promises were broken");
        println!("no request has failed, and no promise was broken");
        ensure!(
            moved <= MOVED_MAX && self.off_percent <= OFF_PERCENT_MAX,
            "too many bytes moved, or a node is too far off its share; with few --keys that happens by chance"
        );
        Ok(())
    }
}

/// A task that only waits.
pub fn rest() -> anyhow::Result<()> {
    std::thread::sleep(REST);
    Ok(())
}

/// Idle processors poll while the file is open. A busy host takes milliseconds to wake a virtual one that sleeps, and
/// that would hide what the nodes do.
fn keep_awake() -> std::io::Result<File> {
    let mut file = File::options().write(true).open(AWAKE)?;
    file.write_all(&0_i32.to_ne_bytes())?;
    Ok(file)
}

/// The time of all processors since the machine started.
struct Ticks {
    all: u64,
    /// What the host of a virtual machine gave to others. Requests wait meanwhile, whatever the nodes do.
    stolen: u64,
}

fn ticks() -> anyhow::Result<Ticks> {
    let stat = std::fs::read_to_string("/proc/stat")?;
    let ticks: Vec<u64> = stat.split_whitespace().skip(1).take(8).flat_map(str::parse).collect();
    Ok(Ticks {
        all: ticks.iter().sum(),
        stolen: *ticks.get(7).context("/proc/stat has no stolen time")?,
    })
}

/// The share of all bytes that the node `at` is to hold among `count` nodes. Each of three nodes holds a whole copy.
fn share(at: usize, count: usize) -> f64 {
    match count {
        _ if at >= count => 0.0,
        3 => 1.0 / 3.0,
        _ => CAPACITIES[at] as f64 / CAPACITIES[..count].iter().sum::<u64>() as f64,
    }
}

impl Phase {
    /// Empties the tally, and prints it.
    fn take(name: &str, tally: &Mutex<Totals>) -> Self {
        let mut tally = std::mem::take(&mut *tally.lock().expect("no holder panics"));
        tally.times_us.sort_unstable();
        let count = tally.times_us.len();
        let [p50_ms, p99_ms, most_ms] = [50, 99, 100].map(|percent| {
            let us = tally.times_us.get(count.saturating_sub(1) * percent / 100);
            f64::from(us.copied().unwrap_or(0)) / 1_000.0
        });
        println!("{name}, {count} requests; p50 {p50_ms:.1}, p99 {p99_ms:.1}, slowest {most_ms:.0} ms");
        for (kind, count) in &tally.errors {
            println!("  {count:>7} {kind}");
        }
        // Clients ask a node that leaves until its process has ended.
        let failed = tally.errors.iter().filter(|error| !error.0.ends_with(AT_LEAVER));
        Self {
            p99_ms,
            failed: failed.map(|error| error.1).sum(),
            broken: tally.broken_count,
        }
    }
}

/// The bytes that each member has received for moves.
fn copied(cluster: &Cluster) -> anyhow::Result<Vec<u64>> {
    let of = |node: &&Node| {
        node.metrics()
            .remove(COPIED)
            .with_context(|| format!("{} has no {COPIED}", node.name))
    };
    cluster.members().iter().map(of).collect()
}

/// The bytes of keys and records at each node. The size of its files would count what no merge has removed yet.
fn bytes_by_node(cluster: &Cluster, keys: &[String]) -> anyhow::Result<BTreeMap<String, u64>> {
    let client = Client::new();
    let mut held = BTreeMap::new();
    for key in keys {
        for replica in cluster.replicas(&client, "default", key)? {
            let node = replica["node"].as_str().context("a replica has a name")?;
            let bytes = replica["record"]["stored_bytes"]
                .as_u64()
                .map_or(0, |bytes| bytes + key.len() as u64);
            *held.entry(node.to_owned()).or_default() += bytes;
        }
    }
    Ok(held)
}
