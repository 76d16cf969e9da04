//! What it costs to change the number of nodes: latency, failed requests, bytes moved, and the balance afterwards.

use std::collections::BTreeMap;
use std::sync::Mutex;

use anyhow::{Context, ensure};

use super::cluster::Cluster;
use super::node::Node;
use super::writer::{Totals, Writer};
use super::{all_at_once, under_load};
use crate::client::Client;

/// Of the nodes in the order in which they join. The last ones leave first.
pub const CAPACITIES: [u64; 9] = [4, 4, 1, 4, 4, 1, 4, 4, 1];
const COPIED: &str = "torc_copied_bytes_total";

/// What clients saw for a while.
struct Phase {
    p99_ms: f64,
    /// Requests that failed, but for those whose connection did.
    failed: u64,
    broken: u64,
}

/// A change of the number of nodes.
struct Step {
    from: usize,
    to: usize,
    before: Phase,
    during: Phase,
    copied: u64,
}

/// See the module.
pub struct Meter<'a> {
    cluster: &'a Cluster,
    writers: &'a mut [Writer],
    tally: &'a Mutex<Totals>,
    steps: Vec<Step>,
    /// Of all copies together, when the nodes were weighed last.
    bytes: f64,
}

impl<'a> Meter<'a> {
    pub fn new(cluster: &'a Cluster, writers: &'a mut [Writer], tally: &'a Mutex<Totals>) -> Self {
        Self {
            cluster,
            writers,
            tally,
            steps: Vec::new(),
            bytes: 0.0,
        }
    }

    /// Clients work while `rest` lasts, and then from the beginning of `change` until the cluster is at rest again.
    pub fn step(
        &mut self,
        rest: impl FnOnce() -> anyhow::Result<()>,
        change: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let cluster = self.cluster;
        let (earlier, began_s) = (copied(cluster)?, cluster.seconds());
        under_load(self.writers, |_| {}, rest)?;
        let (from, rested_s) = (earlier.len(), cluster.seconds());
        let before = Phase::take(&format!("{from} nodes at rest"), rested_s - began_s, self.tally);
        under_load(self.writers, |_| {}, || change().and_then(|()| cluster.await_rest()))?;
        let to = cluster.members().len();
        let during = Phase::take(
            &format!("{from} to {to} nodes"),
            cluster.seconds() - rested_s,
            self.tally,
        );
        let copied = copied(cluster)?.iter().sum::<u64>() - earlier.iter().take(to).sum::<u64>();
        self.steps.push(Step {
            from,
            to,
            before,
            during,
            copied,
        });
        Ok(())
    }

    /// Prints each node's bytes against its share.
    pub fn weigh(&mut self) -> anyhow::Result<()> {
        let keys: Vec<String> = self.writers.iter().flat_map(Writer::names).collect();
        let (held, members) = (census(self.cluster, &keys)?, self.cluster.members());
        self.bytes = held.values().sum::<u64>() as f64;
        for (at, node) in members.iter().enumerate() {
            let (bytes, count) = (held.get(&node.name).copied().unwrap_or(0), members.len());
            let percent = (bytes as f64 / (self.bytes * share(at, count)) - 1.0) * 100.0;
            println!(
                "{} of {count}, capacity {}: {bytes} bytes, {percent:+.1} % off its share (goal: within 10)",
                node.name, CAPACITIES[at]
            );
        }
        Ok(())
    }

    /// Prints each measure beside its goal. Fails if a request has failed or a promise is broken: speed is not judged.
    pub fn finish(self) -> anyhow::Result<()> {
        for Step {
            from,
            to,
            before,
            during,
            copied,
        } in &self.steps
        {
            let gained: f64 = (0..*to).map(|at| (share(at, *to) - share(at, *from)).max(0.0)).sum();
            let (slower, more) = (during.p99_ms / before.p99_ms, *copied as f64 / (gained * self.bytes));
            println!("{from} to {to}: p99 is {slower:.2} times that at rest before (goal: at most 2)");
            println!("{from} to {to}: {copied} bytes moved, {more:.2} times the least (goal: at most 1.1)");
        }
        all_at_once(self.writers, Writer::check_everything);
        let mut phases = self.steps.iter().flat_map(|step| [&step.before, &step.during]);
        let is_clean = phases.all(|phase| phase.failed + phase.broken == 0);
        let is_all_there = self.tally.lock().expect("no holder panics").broken_count == 0;
        ensure!(is_clean && is_all_there, "requests failed, or promises were broken");
        println!("no request has failed, and no promise was broken");
        Ok(())
    }
}

/// What a node is to hold of all bytes, among so many nodes. Each of three holds a whole copy.
fn share(at: usize, count: usize) -> f64 {
    match count {
        _ if at >= count => 0.0,
        3 => 1.0 / 3.0,
        _ => CAPACITIES[at] as f64 / CAPACITIES[..count].iter().sum::<u64>() as f64,
    }
}

impl Phase {
    /// Empties the tally, and prints it.
    fn take(name: &str, seconds: f64, tally: &Mutex<Totals>) -> Self {
        let mut tally = std::mem::take(&mut *tally.lock().expect("no holder panics"));
        tally.times_us.sort_unstable();
        let count = tally.times_us.len();
        let [p50_ms, p99_ms, most_ms] = [50, 99, 100].map(|percent| {
            let us = tally.times_us.get(count.saturating_sub(1) * percent / 100);
            f64::from(us.copied().unwrap_or(0)) / 1_000.0
        });
        println!("{name}: {seconds:.1} s, {count} requests; p50 {p50_ms:.1}, p99 {p99_ms:.1}, slowest {most_ms:.0} ms");
        for (kind, count) in &tally.errors {
            println!("  {count:>7} {kind}");
        }
        // Clients ask a node that leaves until its process has ended.
        let failed = tally.errors.iter().filter(|error| !error.0.contains("connection:"));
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
fn census(cluster: &Cluster, keys: &[String]) -> anyhow::Result<BTreeMap<String, u64>> {
    let (client, mut held) = (Client::new(), BTreeMap::new());
    for key in keys {
        for home in cluster.homes(&client, key)? {
            let node = home["node"].as_str().context("a home has a name")?;
            let bytes = home["record"]["stored_bytes"]
                .as_u64()
                .map_or(0, |bytes| bytes + key.len() as u64);
            *held.entry(node.to_owned()).or_default() += bytes;
        }
    }
    Ok(held)
}
