//! The results of all parts, and their Markdown.

use std::fmt::Write as _;

use serde::Serialize;

use super::measuring::load::Disk;
use super::parts::{counts, etcd, level, merging, overwrites, security, shapes, single, size, upkeep, ycsb};

/// All that was measured, as written to the JSON file.
#[derive(Debug, Default, Serialize)]
pub struct Results {
    /// Redis stood on both sides.
    pub self_check: bool,
    /// Why some results are missing.
    pub ended_early: Option<String>,
    /// Pairs of runs of each case, in the parts that name no pace of their own.
    pub pairs: usize,
    /// Measured seconds of each run.
    pub seconds: f64,
    /// Processors of the machine.
    pub processors: usize,
    /// The disk, once before each part.
    pub disks: Vec<Disk>,
    /// The common commands on one node.
    pub single: Option<single::Single>,
    /// Many command shapes against Valkey.
    pub shapes: Option<shapes::Shapes>,
    /// One node with more data than memory.
    pub ycsb: Option<ycsb::Ycsb>,
    /// Background work against the rate of clients.
    pub upkeep: Option<upkeep::Upkeep>,
    /// Disk and memory under short-lived keys.
    pub level: Option<level::Level>,
    /// The CPU time of counters and sets that merge.
    pub merging: Option<merging::Merging>,
    /// Three nodes against etcd.
    pub etcd: Option<etcd::AgainstEtcd>,
    /// Many watchers, and the cost of the change feed.
    pub watches: Option<etcd::watches::Watches>,
    /// The cost of keys and TLS.
    pub security: Option<security::Costs>,
    /// Far more keys than memory holds.
    pub size: Option<size::Size>,
    /// Long values under overwrites.
    pub overwrites: Option<overwrites::Overwrites>,
    /// Instructions, cache misses, allocations and logged bytes.
    pub counts: Option<counts::Counts>,
}

/// All tables, with what they stand on.
pub fn markdown(results: &Results) -> String {
    let mut text = String::from("# Benchmarks\n\n");
    if results.self_check {
        text.push_str("**A check of the harness: Redis stands on both sides. No number here is Torc's.**\n\n");
    }
    if let Some(reason) = &results.ended_early {
        let _ = writeln!(text, "**Incomplete: {reason}**\n");
    }
    let _ = writeln!(
        text,
        "Servers and load generators share {} processors.\n",
        results.processors
    );
    for disk in &results.disks {
        let _ = writeln!(
            text,
            "Disk: {}, {:.0} fdatasync/s of one thread (p50 {:.0} µs, p99 {:.0} µs).",
            disk.file_system, disk.fdatasync_per_second, disk.fdatasync_p50_us, disk.fdatasync_p99_us
        );
    }
    if let Some(single) = &results.single {
        single.append(&mut text);
    }
    if let Some(shapes) = &results.shapes {
        shapes.append(&mut text);
    }
    if let Some(ycsb) = &results.ycsb {
        ycsb.append(&mut text);
    }
    if let Some(level) = &results.level {
        level.append(&mut text);
    }
    if let Some(merging) = &results.merging {
        merging.append(&mut text);
    }
    if let Some(etcd) = &results.etcd {
        etcd.append(&mut text);
    }
    if let Some(watches) = &results.watches {
        watches.append(&mut text);
    }
    if let Some(upkeep) = &results.upkeep {
        upkeep.append(&mut text);
    }
    if let Some(security) = &results.security {
        security.append(&mut text);
    }
    if let Some(size) = &results.size {
        size.append(&mut text);
    }
    if let Some(overwrites) = &results.overwrites {
        overwrites.append(&mut text);
    }
    if let Some(counts) = &results.counts {
        counts.append(&mut text);
    }
    text
}
