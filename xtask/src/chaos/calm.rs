//! What a change of the ring costs when nothing goes wrong: three nodes become six and three again, under load.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{Context, ensure};

use super::cluster::Cluster;
use super::node::Node;
use super::writer::{Tally, Writer};
use super::{all_at_once, under_load};
use crate::client::Client;

/// The capacities of the first nodes.
pub const FIRST: [u64; 3] = [4, 4, 1];
/// Those of the nodes that join and leave. No node is owed more than one copy of everything.
const MORE: [u64; 3] = [4, 4, 1];
const REST: Duration = Duration::from_secs(20);
const COPIED: &str = "torc_copied_bytes_total";

/// What clients saw for a while.
struct Phase {
    p99_ms: f64,
    /// Requests that failed, but for those whose connection did.
    failed: u64,
    broken: u64,
}

/// Prints each measure beside its goal. Fails if a request fails or a promise is broken: speed is not judged.
pub fn measure(cluster: &Cluster, writers: &mut [Writer], tally: &Mutex<Tally>) -> anyhow::Result<()> {
    let keys: Vec<String> = writers.iter().flat_map(Writer::names).collect();
    let mut phase = |name: &str, task: &dyn Fn() -> anyhow::Result<()>| {
        let began_s = cluster.seconds();
        under_load(writers, |_| {}, || task().and_then(|()| cluster.await_rest()))?;
        anyhow::Ok(Phase::take(name, cluster.seconds() - began_s, tally))
    };
    let rest = || {
        std::thread::sleep(REST);
        Ok(())
    };
    let three = phase("3 nodes at rest", &rest)?;
    let first = cluster.members();
    let before = copied(&first)?;
    let growing = phase("3 to 6 nodes", &|| cluster.add(&MORE).map(drop))?;
    let all = cluster.members();
    let copied_out = copied(&all)? - before;
    let held = census(cluster, &keys)?;
    let six = phase("6 nodes at rest", &rest)?;
    let before = copied(&first)?;
    let shrinking = phase("6 to 3 nodes", &|| cluster.drain(&all[FIRST.len()..]))?;
    let copied_in = copied(&first)? - before;
    all_at_once(writers, Writer::check_everything);

    let capacities = [FIRST, MORE].concat();
    let bytes_per_capacity = held.values().sum::<u64>() as f64 / capacities.iter().sum::<u64>() as f64;
    let least = bytes_per_capacity * MORE.iter().sum::<u64>() as f64;
    for (name, phase, before, copied) in [
        ("3 to 6", &growing, &three, copied_out),
        ("6 to 3", &shrinking, &six, copied_in),
    ] {
        println!(
            "{name}: p99 is {:.2} times that at rest before (goal: at most 2)",
            phase.p99_ms / before.p99_ms
        );
        println!(
            "{name}: {copied} bytes moved, {:.2} times the least (goal: at most 1.1)",
            copied as f64 / least
        );
    }
    for (node, capacity) in all.iter().zip(capacities) {
        let bytes = held.get(&node.name).copied().unwrap_or(0);
        let percent = (bytes as f64 / (bytes_per_capacity * capacity as f64) - 1.0) * 100.0;
        println!(
            "{} of 6, capacity {capacity}: {bytes} bytes, {percent:+.1} % off its share (goal: within 10)",
            node.name
        );
    }
    let is_clean = [three, growing, six, shrinking]
        .iter()
        .all(|phase| phase.failed + phase.broken == 0);
    let is_all_there = tally.lock().expect("no holder panics").broken_count == 0;
    ensure!(is_clean && is_all_there, "requests failed, or promises were broken");
    Ok(())
}

impl Phase {
    /// Empties the tally, and prints it.
    fn take(name: &str, seconds: f64, tally: &Mutex<Tally>) -> Self {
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

/// The bytes that these have received for moves.
fn copied(nodes: &[&Node]) -> anyhow::Result<u64> {
    let of = |node: &&Node| {
        node.metrics()
            .remove(COPIED)
            .with_context(|| format!("{} has no {COPIED}", node.name))
    };
    nodes.iter().map(of).sum()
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
