//! One node with one, two and three shards, beside Valkey with as many I/O threads: which threads take the CPU. More
//! processors don't make more of Torc's core thread or of Valkey's main thread, so their CPU time for an operation
//! bounds a server on any machine.

use std::fmt::Write as _;

use serde::Serialize;

use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::{Entrant, Mode, Role};
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Runs};
use crate::bench::rival::Rival;
use crate::bench::valkey_benchmark::{CONNECTIONS, VALUE_BYTES, ValkeyBenchmark};
use crate::bench::workload::Workload;
use crate::server::{Durability, Kind};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 1.0,
};
/// In both servers the count includes the main thread.
const THREADS_MAX: u16 = 3;

#[derive(Debug, Serialize)]
pub struct Shards {
    pace: Pace,
    versions: Vec<String>,
    cases: Vec<Case>,
}

#[derive(Debug, Serialize)]
struct Case {
    command: String,
    pipeline: u64,
    servers: Vec<Runs>,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Shards>) -> anyhow::Result<()> {
    let (pace, keys) = (bench.options.pace(PACE), bench.options.scaled(KEYS));
    let rivals = bench.options.rival(Rival::Valkey);
    let generator = ValkeyBenchmark::install(bench, keys)?;
    disks.push(bench.disk()?);
    let shards = result.insert(Shards {
        pace,
        versions: bench.versions(&rivals)?,
        cases: Vec::new(),
    });
    let mut entrants = Vec::new();
    for role in Role::all(bench, &[Mode::Available], &rivals) {
        for threads in 1..=THREADS_MAX {
            let setting = if matches!(role, Role::Rival(_)) {
                "io-threads"
            } else {
                "shards"
            };
            let name = format!("{}, {setting} {threads}", role.heading());
            let (torc, more) = (Kind::TorcOfShards(threads), format!("--io-threads {threads}"));
            let entrant = Entrant::start_as(bench, name, role, Durability::Always, torc, &more)?;
            Workload::Set.prepare(&entrant, keys, VALUE_BYTES)?;
            entrants.push(entrant);
        }
    }
    for workload in [Workload::Get, Workload::Set] {
        let commands = vec![workload.test(); entrants.len()];
        for &pipeline in &bench.options.pipelines {
            println!("shards: {}, pipeline {pipeline}", workload.name());
            shards.cases.push(Case {
                command: workload.name(),
                pipeline,
                servers: generator.compare(&entrants, &commands, pipeline, pace)?,
            });
        }
    }
    Ok(())
}

impl Shards {
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## One node with more threads\n\n{}. `valkey-benchmark`, {CONNECTIONS} connections, an available \
             bucket, synced writes. {} Times are CPU time for an operation. With fewer processors than threads, \
             threads that poll for each other's work are charged for the wait. Valkey wakes its I/O threads only \
             while its main thread is busy: the other threads' time shows whether it did.\n\n\
             | case | pipeline | server | operations/s | core or main thread, µs | WAL writer, µs | other threads, µs \
             | p99, µs |\n|---|--:|---|--:|--:|--:|--:|--:|",
            self.versions.join(", "),
            self.pace.sentence()
        );
        for case in &self.cases {
            for Runs {
                server, median, runs, ..
            } in &case.servers
            {
                let others = runs.iter().map(|run| run.cpu_us - run.main_us - run.writer_us);
                let _ = writeln!(
                    text,
                    "| {} | {} | {server} | {} | **{:.2}** | {:.2} | {:.2} | {:.0} |",
                    case.command,
                    case.pipeline,
                    grouped(median.operations_per_second),
                    median.main_us,
                    median.writer_us,
                    crate::bench::measuring::comparison::median(others.collect()).max(0.0),
                    median.p99_us,
                );
            }
        }
    }
}
