//! What `INCR` and `SADD` cost in a merging bucket, against `HSET` in an `lww` bucket. All three read a key and then
//! write it. Each has servers of its own, and their runs alternate.

use std::fmt::Write as _;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;

use crate::base::retry::retry_for;
use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::Entrant;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Runs};
use crate::bench::valkey_benchmark::{CONNECTIONS, ValkeyBenchmark};
use crate::server::{Durability, Kind, Server};

const PACE: Pace = Pace {
    rounds: 5,
    seconds: 1.0,
};
/// Each command, with the `conflict` of its bucket. Ratios are over the first.
const COMMANDS: [(&str, &str); 3] = [("HSET", "lww"), ("INCR", "merge"), ("SADD", "merge")];
/// What follows each command. A field's value has one byte, so that `HSET` has no more to copy than the others.
const SHAPES: [(&str, [&str; 3]); 2] = [
    (
        "many",
        [
            "hash:__rand_int__ field 1",
            "counter:__rand_int__",
            "set:__rand_int__ member",
        ],
    ),
    (
        "one",
        ["hash element:__rand_int__ 1", "counter", "set element:__rand_int__"],
    ),
];
const FILL_PIPELINE: u64 = 16;
const BUCKET_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Serialize)]
pub struct Merging {
    pace: Pace,
    keys: u64,
    rows: Vec<Row>,
}

#[derive(Debug, Serialize)]
struct Row {
    nodes: usize,
    keys: &'static str,
    pipeline: u64,
    /// In the order of [`COMMANDS`].
    runs: Vec<Runs>,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Merging>) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    let keys = bench.options.scaled(KEYS);
    let generator = ValkeyBenchmark::install(bench, keys)?;
    disks.push(bench.disk()?);
    let rows = Vec::new();
    let merging = result.insert(Merging { pace, keys, rows });
    for kind in [Kind::Torc, Kind::TorcDev] {
        for (shape, arguments) in SHAPES {
            let mut entrants = Vec::new();
            let mut commands = Vec::new();
            for ((name, conflict), arguments) in COMMANDS.into_iter().zip(arguments) {
                let entrant = start(bench, kind, name, conflict)?;
                let command = format!("{name} {arguments}");
                let count = keys.next_multiple_of(FILL_PIPELINE);
                generator.run(&entrant, &format!("--sequential {command}"), FILL_PIPELINE, count)?;
                Reading::at_rest(&entrant.server.pids)?;
                entrants.push(entrant);
                commands.push(command);
            }
            for &pipeline in &bench.options.pipelines {
                let row = Row {
                    nodes: entrants[0].server.pids.len(),
                    keys: shape,
                    pipeline,
                    runs: generator.compare(&entrants, &commands, pipeline, pace)?,
                };
                println!("{}", row.markdown());
                merging.rows.push(row);
            }
        }
    }
    Ok(())
}

fn start(bench: &Bench, kind: Kind, name: &str, conflict: &str) -> anyhow::Result<Entrant> {
    let folder = bench.fresh(&name.to_lowercase())?;
    let server = Server::start(kind, &bench.program, &folder, Durability::Always)?;
    server.make_bucket_anew(&json!({"conflict": conflict}))?;
    let entrant = Entrant {
        name: name.to_owned(),
        server,
        database: 0,
    };
    retry_for(BUCKET_TIME_MAX, || entrant.connect()?.ask(&["EXISTS", "key"]))?;
    Ok(entrant)
}

impl Merging {
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Counters and sets that merge\n\n`valkey-benchmark`, {CONNECTIONS} connections to one node, {} keys \
             or elements. Writes are synced. {} Cells give operations a second, the mean CPU time of all nodes for \
             one, and that time over `HSET`'s in an `lww` bucket.\n\n\
             | nodes | keys | pipeline | `HSET` | `INCR` | `SADD` | spread of the rates, % |\n|--:|---|{}",
            grouped(self.keys as f64),
            self.pace.sentence(),
            "--:|".repeat(5)
        );
        for row in &self.rows {
            let _ = writeln!(text, "{}", row.markdown());
        }
    }
}

impl Row {
    fn markdown(&self) -> String {
        let mut line = format!("| {} | {} | {} |", self.nodes, self.keys, self.pipeline);
        for (at, runs) in self.runs.iter().enumerate() {
            let _ = write!(line, " {}; {:.1} µs", grouped(runs.rate()), runs.median.cpu_us);
            if at > 0 {
                let _ = write!(line, "; **{:.2}**", runs.median.cpu_us / self.runs[0].median.cpu_us);
            }
            line.push_str(" |");
        }
        let spreads = Vec::from_iter(self.runs.iter().map(|runs| format!("{:.0}", runs.spread * 100.0)));
        format!("{line} {} |", spreads.join(", "))
    }
}
