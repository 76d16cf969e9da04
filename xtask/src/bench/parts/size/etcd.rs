//! One etcd bucket on three nodes that is far larger than their memory, through etcd's Go client. Its values have the
//! size of Kubernetes's objects, and don't compress.

use std::fmt::Write as _;
use std::process::Command;
use std::time::Instant;

use anyhow::Context;
use serde::Serialize;

use super::cluster::{cpu_us, settle};
use super::node::{Node, WAIT_MAX};
use crate::bench::context::Bench;
use crate::bench::measuring::numbers::grouped;
use crate::bench::parts::etcd::build;
use crate::{children, server};

const VALUE_BYTES: u64 = 4_000;
const NODES: u16 = 3;
/// The stages in their order, with the words for the load. The list checks every value, but would not see a
/// lost overwrite, since a key always gets the same one.
const STAGES: [(&str, &str); 4] = [
    ("load in key order, 100 keys in a `Txn`", "fill -clients 6"),
    ("random reads, 64 clients", "get -seconds 20"),
    ("random writes, 64 clients", "set -seconds 20"),
    ("a list of all keys, in pages of 500", "list"),
];

#[derive(Debug, Serialize)]
pub struct Stage {
    name: &'static str,
    keys: u64,
    operations: f64,
    seconds: f64,
    /// The CPU time of all nodes.
    cpu_us: f64,
    p99_us: Option<f64>,
    /// Of the node that has the most.
    table_bytes: u64,
    peak_memory_bytes: u64,
}

pub fn measure(bench: &Bench, megabytes: u64, stages: &mut Vec<Stage>) -> anyhow::Result<()> {
    let load = build(&bench.root)?.join("load");
    let keys = megabytes * 1_000_000 / VALUE_BYTES;
    let folder = bench.fresh("size")?;
    let base_port = server::free_base_port()?;
    let port = |index: u16| base_port + 10 * index;
    let addresses = |offset| Vec::from_iter((0..NODES).map(|index| format!("127.0.0.1:{}", port(index) + offset)));
    let node = |index: u16| {
        let more = format!(
            "join = {:?}\n[etcd]\nports = [\"{}=etcd\"]",
            addresses(1),
            port(index) + 6
        );
        Node::new(bench, &folder, &format!("n{}", index + 1), port(index), &more)
    };
    let mut nodes = (0..NODES).map(node).collect::<anyhow::Result<Vec<_>>>()?;
    nodes.iter_mut().try_for_each(Node::start)?;
    settle(&mut nodes)?;
    nodes[0].order("bucket create etcd --api etcd")?;
    settle(&mut nodes)?;

    let output = folder.join("load.txt");
    for (name, operation) in STAGES {
        let words = format!(
            "-store etcd -addresses {} -keys {keys} -value-bytes {VALUE_BYTES} -distinct -operation {operation}",
            addresses(6).join(",")
        );
        let begun = Instant::now();
        let cpu_us_before = cpu_us(&nodes)?;
        children::run_aside(Command::new(&load).args(words.split(' ')), &output, WAIT_MAX).context(name)?;
        let seconds = begun.elapsed().as_secs_f64();
        nodes.iter().try_for_each(Node::await_rest)?;
        // A load has no report.
        let report: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(&output)?).unwrap_or_default();
        let peaks = nodes.iter().map(Node::peak_memory_bytes);
        let stage = Stage {
            name,
            keys,
            operations: report["operations"].as_f64().unwrap_or(keys as f64),
            seconds,
            cpu_us: cpu_us(&nodes)? - cpu_us_before,
            p99_us: report["p99_us"].as_f64(),
            table_bytes: nodes.iter().map(Node::table_bytes).fold(0, u64::max),
            peak_memory_bytes: peaks.collect::<anyhow::Result<Vec<_>>>()?.into_iter().fold(0, u64::max),
        };
        println!("{stage:.1?}");
        stages.push(stage);
    }
    drop(nodes);
    Ok(std::fs::remove_dir_all(&folder)?)
}

pub fn append(text: &mut String, stages: &[Stage]) {
    let Some(first) = stages.first() else { return };
    let _ = writeln!(
        text,
        "\nAn etcd bucket on three nodes: {} keys with random values of {} bytes.\n\n\
         | stage | keys/s | µs of CPU a key | p99 of a request, ms | a node's tables, MiB | peak memory of a node, \
         MiB |\n|---|--:|--:|--:|--:|--:|",
        grouped(first.keys as f64),
        grouped(VALUE_BYTES as f64)
    );
    for stage in stages {
        let [tables, memory] = [stage.table_bytes, stage.peak_memory_bytes].map(|bytes| grouped((bytes >> 20) as f64));
        let _ = writeln!(
            text,
            "| {} | {} | {:.0} | {} | {tables} | {memory} |",
            stage.name,
            grouped(stage.operations / stage.seconds),
            stage.cpu_us / stage.operations,
            stage.p99_us.map_or_else(String::new, |us| format!("{:.0}", us / 1e3)),
        );
    }
}
