//! One node: what a record costs at a tenth of the keys, and at all of them.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde::Serialize;

use super::keys::{self, Version};
use super::node::Node;
use crate::bench::context::Bench;
use crate::bench::measuring::numbers::grouped;
use crate::server;

/// Random reads run for this many times `--seconds`, after as long a warm-up.
const READ_FACTOR: f64 = 5.0;

/// The node's measurements at one number of keys.
#[derive(Debug, Serialize)]
pub struct Stage {
    keys: u64,
    /// The cost of loading the keys since the stage before, with the compactions that they cause.
    load: Cost,
    random_read: Cost,
    scan: Cost,
    /// From the start after a clean stop until it is ready.
    restart_seconds: f64,
    table_bytes: u64,
    peak_memory_bytes: u64,
}

/// The cost of one record.
#[derive(Debug, Serialize)]
struct Cost {
    us: f64,
    cpu_us: f64,
    read_bytes: f64,
    written_bytes: f64,
}

pub fn measure(bench: &Bench, count: u64, stages: &mut Vec<Stage>) -> anyhow::Result<()> {
    let folder = bench.fresh("size")?;
    let mut node = Node::new(bench, &folder, "n1", server::free_base_port()?, "")?;
    node.start()?;
    node.await_ready()?;
    let read_time = Duration::from_secs_f64(READ_FACTOR * bench.generator.seconds);
    let mut written = 0;
    for count in [count.div_ceil(10), count] {
        let stage = grow(&mut node, written, count, read_time)?;
        println!("{stage:.1?}");
        stages.push(stage);
        written = count;
    }
    drop(node);
    Ok(std::fs::remove_dir_all(folder)?)
}

fn grow(node: &mut Node, written: u64, count: u64, read_time: Duration) -> anyhow::Result<Stage> {
    let addresses = [node.resp_address()];
    let load = Cost::of(node, || {
        keys::write(&addresses, written..count, Version::First)?;
        Ok(count - written)
    })?;
    keys::read_at_random(&addresses, count, count, read_time)?;
    let random_read = Cost::of(node, || keys::read_at_random(&addresses, count, !count, read_time))?;
    let scan = Cost::of(node, || {
        let listed = keys::scan(&addresses[0])?;
        ensure!(listed == count, "SCAN has listed {listed} of {count} keys");
        Ok(listed)
    })?;
    let peak_memory_bytes = node.peak_memory_bytes()?;
    node.stop()?;
    let begun = Instant::now();
    node.start()?;
    node.await_ready()?;
    let restart_seconds = begun.elapsed().as_secs_f64();
    // A start flushes what was only in the log.
    node.await_rest()?;
    Ok(Stage {
        keys: count,
        load,
        random_read,
        scan,
        restart_seconds,
        table_bytes: node.table_bytes(),
        peak_memory_bytes,
    })
}

impl Cost {
    /// `work` returns how many records it went through.
    fn of(node: &Node, work: impl FnOnce() -> anyhow::Result<u64>) -> anyhow::Result<Self> {
        let before = node.used()?;
        let begun = Instant::now();
        let records = work()?.max(1) as f64;
        let us = begun.elapsed().as_micros() as f64 / records;
        node.await_rest()?;
        let after = node.used()?;
        Ok(Self {
            us,
            cpu_us: (after.cpu_us - before.cpu_us) / records,
            read_bytes: (after.read_bytes - before.read_bytes) as f64 / records,
            written_bytes: (after.written_bytes - before.written_bytes) as f64 / records,
        })
    }
}

impl Stage {
    fn rows(&self) -> [(&'static str, f64); 12] {
        [
            ("load, µs a record", self.load.us),
            ("load, µs of CPU a record", self.load.cpu_us),
            ("load, bytes written a record", self.load.written_bytes),
            ("random read, µs", self.random_read.us),
            ("random read, µs of CPU", self.random_read.cpu_us),
            ("random read, bytes from the disk", self.random_read.read_bytes),
            ("`SCAN`, µs a record", self.scan.us),
            ("`SCAN`, µs of CPU a record", self.scan.cpu_us),
            ("restart, s", self.restart_seconds),
            ("restart, ns a record", self.restart_seconds * 1e9 / self.keys as f64),
            ("tables, bytes a record", self.table_bytes as f64 / self.keys as f64),
            ("peak memory, MiB", (self.peak_memory_bytes >> 20) as f64),
        ]
    }
}

pub fn append(text: &mut String, stages: &[Stage]) {
    let [tenth, all] = stages else { return };
    let [few, many] = [tenth, all].map(|stage| grouped(stage.keys as f64));
    let _ = writeln!(
        text,
        "\n| one node | {few} keys | {many} keys | ratio |\n|---|--:|--:|--:|"
    );
    for ((name, before), (_, after)) in tenth.rows().into_iter().zip(all.rows()) {
        let ratio = if before > 0.0 {
            format!("{:.2}", after / before)
        } else {
            String::new()
        };
        let _ = writeln!(text, "| {name} | {before:.2} | {after:.2} | {ratio} |");
    }
}
