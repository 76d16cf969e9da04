//! The latency of updates at `local_quorum` in two data centres with three replicas each, for keys whose primary
//! replica is in the other one. A write at `each_quorum` shows what one crossing of the link costs.

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde::Serialize;
use serde_json::json;
use torc_testkit::wan::Wan;

use crate::bench::context::Bench;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::statistics::median;
use crate::bench::nodes::{self, Nodes};
use crate::client::Client;

const NODES: u16 = 6;
const ROUND_TRIP: Duration = Duration::from_millis(80);
/// Each command is timed once for each of so many keys, before `--scale`.
const KEYS: u64 = 100;

#[derive(Debug, Serialize)]
pub struct DataCentres {
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    server: &'static str,
    conflict: &'static str,
    quorum: &'static str,
    command: &'static str,
    times_ms: Vec<f64>,
}

/// Commands that are sent for each key in this order, each with what follows the key.
struct Series {
    conflict: &'static str,
    quorum: &'static str,
    commands: &'static [(&'static str, &'static [&'static str])],
}

/// An older `torc` may have no merging buckets, and runs only these.
const OF_LWW: [Series; 2] = [
    Series {
        conflict: "lww",
        quorum: "each_quorum",
        commands: &[("SET", &["value"])],
    },
    Series {
        conflict: "lww",
        quorum: "local_quorum",
        commands: &[("HSET", &["field", "value"]), ("EXPIRE", &["3600"]), ("DEL", &[])],
    },
];
const OF_MERGE: Series = Series {
    conflict: "merge",
    quorum: "local_quorum",
    commands: &[
        ("INCR", &[]),
        ("EXPIRE", &["3600"]),
        ("DEL", &[]),
        ("SADD", &["member"]),
    ],
};

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<DataCentres>) -> anyhow::Result<()> {
    disks.push(bench.disk()?);
    let measured = result.insert(DataCentres { rows: Vec::new() });
    if let Some(before) = &bench.before {
        measured.add(bench, "Torc before", before, &OF_LWW.each_ref())?;
    }
    measured.add(bench, "Torc", &bench.program, &[&OF_LWW[0], &OF_LWW[1], &OF_MERGE])
}

impl DataCentres {
    fn add(&mut self, bench: &Bench, server: &'static str, program: &Path, all: &[&Series]) -> anyhow::Result<()> {
        let base_ports = nodes::base_ports(NODES)?;
        let wan = Wan::start(base_ports.clone(), ROUND_TRIP)?;
        let nodes = Nodes::start(program, &bench.fresh("data-centres")?, base_ports, |at| {
            wan.settings(at)
        })?;
        for series in all {
            let Series { conflict, quorum, .. } = **series;
            let bucket = format!("{conflict}-{quorum}");
            let placement = json!({"east": 3, "west": 3});
            let settings = json!({"conflict": conflict, "placement": placement, "r": quorum, "w": quorum});
            nodes.make_bucket(&bucket, &settings)?;
            let keys = remote_keys(&nodes, &bucket, bench.options.scaled(KEYS))?;
            for &(command, arguments) in series.commands {
                let row = Row {
                    server,
                    conflict,
                    quorum,
                    command,
                    times_ms: time(&nodes, &bucket, &keys, command, arguments)?,
                };
                println!("{}", row.markdown());
                self.rows.push(row);
            }
        }
        Ok(())
    }

    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Two data centres\n\nThree replicas in each, and {} ms for a round trip between them. One request \
             at a time, for keys whose primary replica is in the other data centre.\n\n\
             | | conflict | r and w | command | median, ms | longest, ms | round trips |\n\
             |---|---|---|---|--:|--:|--:|",
            ROUND_TRIP.as_millis()
        );
        for row in &self.rows {
            let _ = writeln!(text, "{}", row.markdown());
        }
    }
}

/// Keys whose primary replica is in the second data centre.
fn remote_keys(nodes: &Nodes, bucket: &str, count: u64) -> anyhow::Result<Vec<String>> {
    let remote = Vec::from_iter((usize::from(NODES / 2)..usize::from(NODES)).map(Nodes::name));
    let client = Client::new();
    let mut keys = Vec::new();
    for key in (0..1_000 * count).map(|number| format!("key-{number}")) {
        let ring = client.json(
            "GET",
            &nodes.url(0, &format!("/v1/ring?bucket={bucket}&key={key}")),
            None,
        )?;
        if remote.iter().any(|name| ring["homes"][0] == *name) {
            keys.push(key);
        }
        if keys.len() as u64 == count {
            return Ok(keys);
        }
    }
    bail!("the second data centre has too few primary replicas")
}

/// Sends the command for each key, to the nodes of the first data centre in turn.
fn time(nodes: &Nodes, bucket: &str, keys: &[String], command: &str, arguments: &[&str]) -> anyhow::Result<Vec<f64>> {
    let connections = (0..usize::from(NODES / 2)).map(|node| nodes.connect(node, bucket));
    let mut connections = connections.collect::<anyhow::Result<Vec<_>>>()?;
    let mut times_ms = Vec::new();
    for (key, at) in keys.iter().zip((0..connections.len()).cycle()) {
        let words = [&[command, key], arguments].concat();
        let began = Instant::now();
        let reply = connections[at].ask(&words).with_context(|| key.clone())?;
        times_ms.push(began.elapsed().as_secs_f64() * 1e3);
        // A command that finds nothing to change writes nothing, and would seem quick.
        ensure!(reply != "0", "{command} {key} has changed nothing");
    }
    Ok(times_ms)
}

impl Row {
    fn markdown(&self) -> String {
        let median_ms = median(self.times_ms.clone());
        format!(
            "| {} | {} | {} | `{}` | {median_ms:.1} | {:.1} | {:.1} |",
            self.server,
            self.conflict,
            self.quorum,
            self.command,
            self.times_ms.iter().copied().fold(0.0, f64::max),
            median_ms / ROUND_TRIP.as_millis() as f64
        )
    }
}
