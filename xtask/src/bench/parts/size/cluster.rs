//! Three nodes through a wiped disk, a join, a backup and a restore, with a tenth of the keys and with all. After each
//! event, every key is read from all of its replicas.

use std::fmt::Write as _;
use std::time::Instant;

use anyhow::{Context, ensure};
use serde::Serialize;
use torc_testkit::client::Client;

use super::keys::{self, Version};
use super::node::{Node, WAIT_MAX, bytes_in};
use super::records::check_all;
use crate::base::retry::retry_for;
use crate::bench::context::Bench;
use crate::bench::measuring::numbers::grouped;
use crate::server;

const FOUNDERS: usize = 3;
/// One key in this many is overwritten between the backup and the restore.
const OVERWRITTEN_PART: u64 = 100;

/// The measurements of a cluster at one number of keys.
#[derive(Debug, Serialize)]
pub struct Life {
    keys: u64,
    events: Vec<Event>,
}

#[derive(Debug, Serialize)]
struct Event {
    name: &'static str,
    /// The time until the cluster has settled.
    seconds: f64,
    /// The CPU time of all nodes.
    cpu_us: f64,
    /// The size of all nodes' tables after the event.
    table_bytes: u64,
    backup_bytes: u64,
    /// The peak memory of the node that had the most.
    peak_memory_bytes: u64,
}

pub fn measure(bench: &Bench, count: u64, lives: &mut Vec<Life>) -> anyhow::Result<()> {
    for keys in [count.div_ceil(10), count] {
        let mut events = Vec::new();
        let ended = live(bench, keys, &mut events);
        lives.push(Life { keys, events });
        ended?;
    }
    Ok(())
}

fn live(bench: &Bench, count: u64, events: &mut Vec<Event>) -> anyhow::Result<()> {
    let folder = bench.fresh("size")?;
    let base_port = server::free_base_port()?;
    let backups = server::emptied(folder.join("backups"))?;
    let port = |index: usize| base_port + 10 * index as u16;
    let join = Vec::from_iter((0..FOUNDERS).map(|index| format!("127.0.0.1:{}", port(index) + 1)));
    let to = toml::Value::String(backups.display().to_string());
    let more = format!("join = {join:?}\n[backup]\nto = {to}");
    let node = |index: usize| Node::new(bench, &folder, &format!("n{}", index + 1), port(index), &more);
    let mut nodes = (0..FOUNDERS).map(node).collect::<anyhow::Result<Vec<_>>>()?;
    nodes.iter_mut().try_for_each(Node::start)?;
    settle(&mut nodes)?;
    let addresses = Vec::from_iter(nodes.iter().map(|node| node.resp_address()));

    let mut time = |name, nodes: &mut Vec<Node>, work: &dyn Fn(&mut Vec<Node>) -> anyhow::Result<()>| {
        let begun = Instant::now();
        let cpu_us_before = cpu_us(nodes)?;
        work(nodes).and_then(|()| settle(nodes)).context(name)?;
        let peaks = nodes.iter().map(Node::peak_memory_bytes);
        let event = Event {
            name,
            seconds: begun.elapsed().as_secs_f64(),
            cpu_us: cpu_us(nodes)? - cpu_us_before,
            table_bytes: nodes.iter().map(Node::table_bytes).sum(),
            backup_bytes: bytes_in(&backups),
            peak_memory_bytes: peaks.collect::<anyhow::Result<Vec<_>>>()?.into_iter().fold(0, u64::max),
        };
        println!("{event:.1?}");
        events.push(event);
        anyhow::Ok(())
    };

    time("load", &mut nodes, &|_| {
        keys::write(&addresses, 0..count, Version::First)
    })?;
    // The check also brings the writes that a quorum has done without to the third replica.
    time("reading from all replicas", &mut nodes, &|nodes| {
        check_all(&nodes[0], count)
    })?;

    nodes[1].wipe()?;
    time("rebuild of a wiped node", &mut nodes, &|nodes| nodes[1].start())?;
    check_copies(&nodes, count).context("after the rebuild")?;

    time("join of a fourth node", &mut nodes, &|nodes| {
        nodes.push(node(FOUNDERS)?);
        nodes[FOUNDERS].start()
    })?;
    let copied = metric(&nodes[FOUNDERS], "torc_copied_bytes_total")?;
    let half_of_all = (count * keys::VALUE_BYTES as u64 / 2) as f64;
    ensure!(copied > half_of_all, "the new node has copied only {copied} bytes");
    check_copies(&nodes, count).context("after the join")?;

    time("backup", &mut nodes, &|nodes| nodes[0].order("backup now"))?;
    keys::write(&addresses, 0..count.div_ceil(OVERWRITTEN_PART), Version::Second)?;
    time("restore", &mut nodes, &|nodes| {
        nodes[0].order("restore latest --all --replace --yes")
    })?;
    // A restore, like any write, may be ahead at a quorum.
    check_all(&nodes[0], count).context("after the restore")?;

    drop(nodes);
    Ok(std::fs::remove_dir_all(&folder)?)
}

/// Waits until all are ready and members, and nothing moves.
pub fn settle(nodes: &mut [Node]) -> anyhow::Result<()> {
    nodes.iter_mut().try_for_each(Node::await_ready)?;
    retry_for(WAIT_MAX, || {
        let cluster = Client::new().json("GET", &nodes[0].url("/v1/cluster"), None)?;
        let members = cluster["nodes"].as_array().map_or(0, Vec::len);
        ensure!(
            cluster["state"] == "settled" && members == nodes.len(),
            "the cluster is {}",
            cluster["state"]
        );
        Ok(())
    })?;
    nodes[0].order(&format!("cluster wait --timeout {}", WAIT_MAX.as_secs()))
}

/// The other replicas would hide a key that a copy lacks, but the read would repair it.
fn check_copies(nodes: &[Node], count: u64) -> anyhow::Result<()> {
    let repairs = || {
        let of_each = nodes.iter().map(|node| metric(node, "torc_read_repairs_total"));
        of_each.sum::<anyhow::Result<f64>>()
    };
    let before = repairs()?;
    check_all(&nodes[0], count)?;
    let repaired = repairs()? - before;
    ensure!(
        repaired == 0.0,
        "{repaired} pages found keys missing or old at a replica"
    );
    Ok(())
}

fn metric(node: &Node, name: &str) -> anyhow::Result<f64> {
    let metrics = Client::new().metrics(&node.url("/metrics"));
    metrics
        .get(name)
        .copied()
        .with_context(|| format!("a node has no {name}"))
}

/// The CPU time of the nodes that run.
pub fn cpu_us(nodes: &[Node]) -> anyhow::Result<f64> {
    let running = nodes.iter().filter(|node| node.is_running());
    running.map(|node| Ok(node.used()?.cpu_us)).sum()
}

pub fn append(text: &mut String, lives: &[Life]) {
    let [tenth, all] = lives else { return };
    let _ = writeln!(
        text,
        "\nThree nodes. Pairs are of {} keys and of {}.\n\n\
         | event | µs a key | ratio | µs of CPU a key | ratio | all tables, MiB | backups, MiB | peak memory of a \
         node, MiB |\n|---|--:|--:|--:|--:|--:|--:|--:|",
        grouped(tenth.keys as f64),
        grouped(all.keys as f64)
    );
    for (few, many) in tenth.events.iter().zip(&all.events) {
        let of_a_key = |us: fn(&Event) -> f64| {
            let before = us(few) / tenth.keys as f64;
            let after = us(many) / all.keys as f64;
            format!("{before:.1}; {after:.1} | {:.2}", after / before)
        };
        let time = of_a_key(|event| event.seconds * 1e6);
        let cpu = of_a_key(|event| event.cpu_us);
        let bytes = [many.table_bytes, many.backup_bytes, many.peak_memory_bytes];
        let [tables, backups, memory] = bytes.map(|bytes| grouped((bytes >> 20) as f64));
        let _ = writeln!(
            text,
            "| {} | {time} | {cpu} | {tables} | {backups} | {memory} |",
            many.name
        );
    }
}
