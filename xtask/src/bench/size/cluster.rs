//! Three nodes through a wiped disk, a join, a backup and a restore. After each, every key is read from all of its
//! replicas.

use std::fmt::Write as _;
use std::time::Instant;

use anyhow::{Context, ensure};
use serde::Serialize;

use super::keys::{self, Version};
use super::node::{Node, WAIT_MAX, bytes_in};
use crate::bench::Bench;
use crate::bench::table::grouped;
use crate::chaos::patiently;
use crate::client::Client;
use crate::server;

const FOUNDERS: usize = 3;
/// One key in this many is overwritten between the backup and the restore.
const OVERWRITTEN_PART: u64 = 100;

/// Something that happened to the cluster.
#[derive(Debug, Serialize)]
pub struct Event {
    name: &'static str,
    seconds: f64,
    /// Of all nodes, afterwards.
    table_bytes: u64,
    backup_bytes: u64,
    /// Of the node that had most.
    peak_memory_bytes: u64,
}

pub fn measure(bench: &Bench, count: u64, events: &mut Vec<Event>) -> anyhow::Result<()> {
    let (folder, base_port) = (bench.fresh("size")?, server::free_base_port()?);
    let backups = server::emptied(folder.join("backups"))?;
    let port = |index: usize| base_port + 10 * index as u16;
    let join = Vec::from_iter((0..FOUNDERS).map(|index| format!("127.0.0.1:{}", port(index) + 1)));
    let to = toml::Value::String(backups.display().to_string());
    let more = format!("join = {join:?}\n[backup]\nto = {to}");
    let node = |index: usize| Node::new(bench, folder.join(format!("n{}", index + 1)), port(index), &more);
    let mut nodes = (0..FOUNDERS).map(node).collect::<anyhow::Result<Vec<_>>>()?;
    nodes.iter_mut().try_for_each(Node::start)?;
    settle(&mut nodes)?;
    let addresses = Vec::from_iter(nodes.iter().map(Node::address));

    let mut note = |name, begun: Instant, nodes: &[Node]| {
        let peaks = nodes
            .iter()
            .map(Node::peak_memory_bytes)
            .collect::<anyhow::Result<Vec<_>>>()?;
        let event = Event {
            name,
            seconds: begun.elapsed().as_secs_f64(),
            table_bytes: nodes.iter().map(Node::table_bytes).sum(),
            backup_bytes: bytes_in(&backups),
            peak_memory_bytes: peaks.into_iter().max().unwrap_or(0),
        };
        println!("{event:.1?}");
        events.push(event);
        anyhow::Ok(())
    };

    let begun = Instant::now();
    keys::write(&addresses, 0..count, Version::First)?;
    settle(&mut nodes)?;
    note("load", begun, &nodes)?;
    // The check also brings the writes that a quorum has done without to the third replica.
    let begun = Instant::now();
    keys::check_all(&addresses, count)?;
    note("reading every key from all replicas", begun, &nodes)?;

    nodes[1].wipe()?;
    let begun = Instant::now();
    nodes[1].start()?;
    settle(&mut nodes)?;
    note("rebuild of a wiped node", begun, &nodes)?;
    check_copies(&nodes, count).context("after the rebuild")?;

    let (mut fourth, begun) = (node(FOUNDERS)?, Instant::now());
    fourth.start()?;
    nodes.push(fourth);
    settle(&mut nodes)?;
    note("join of a fourth node", begun, &nodes)?;
    let copied = metric(&nodes[FOUNDERS], "torc_copied_bytes_total")?;
    let half_of_all = (count * keys::VALUE_BYTES as u64 / 2) as f64;
    ensure!(copied > half_of_all, "the new node has copied only {copied} bytes");
    check_copies(&nodes, count).context("after the join")?;

    let begun = Instant::now();
    nodes[0].order("backup now")?;
    note("backup", begun, &nodes)?;
    keys::write(&addresses, 0..count.div_ceil(OVERWRITTEN_PART), Version::Second)?;
    let begun = Instant::now();
    nodes[0].order("restore latest --all --replace --yes")?;
    settle(&mut nodes)?;
    note("restore", begun, &nodes)?;
    // A restore, like any write, may be ahead at a quorum.
    keys::check_all(&addresses, count).context("after the restore")?;

    drop(nodes);
    Ok(std::fs::remove_dir_all(&folder)?)
}

/// Waits until all are ready and members, and nothing moves.
fn settle(nodes: &mut [Node]) -> anyhow::Result<()> {
    nodes.iter_mut().try_for_each(Node::await_ready)?;
    patiently(WAIT_MAX, || {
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
    keys::check_all(&Vec::from_iter(nodes.iter().map(Node::address)), count)?;
    let repaired = repairs()? - before;
    ensure!(repaired == 0.0, "{repaired} keys were missing or old at a replica");
    Ok(())
}

fn metric(node: &Node, name: &str) -> anyhow::Result<f64> {
    let metrics = Client::new().metrics(&node.url("/metrics"));
    metrics
        .get(name)
        .copied()
        .with_context(|| format!("a node has no {name}"))
}

pub fn append(text: &mut String, count: u64, events: &[Event]) {
    if events.is_empty() {
        return;
    }
    let _ = writeln!(
        text,
        "\n| three nodes, {} keys | s | keys/s | all tables, MiB | backups, MiB | peak memory of a node, MiB \
         |\n|---|--:|--:|--:|--:|--:|",
        grouped(count as f64)
    );
    for event in events {
        let bytes = [event.table_bytes, event.backup_bytes, event.peak_memory_bytes];
        let [tables, backups, memory] = bytes.map(|bytes| grouped((bytes >> 20) as f64));
        let (name, seconds, rate) = (event.name, event.seconds, grouped(count as f64 / event.seconds));
        let _ = writeln!(
            text,
            "| {name} | {seconds:.1} | {rate} | {tables} | {backups} | {memory} |"
        );
    }
}
