//! Three nodes of Torc against three of etcd, each through its usual Go client: synced writes and linearizable reads
//! as fast as they go, a paged list, and the latency of writes at one rate that all sustain.
//!
//! The program in `load/` makes the load. Its module also pins the etcd that is built for the comparison.

pub mod watches;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;

use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::Mode;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Run, Runs};
use crate::bench::valkey_benchmark::VALUE_BYTES;
use crate::server::{Durability, Kind, Server};
use crate::{children, go};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 2.0,
};
const SIDES: [&str; 4] = [
    "etcd",
    "Torc, etcd's API",
    "Torc, consistent",
    "Torc, available at quorum",
];
/// The first sides speak etcd's API.
const OF_ETCD: usize = 2;
const CLIENTS: [usize; 2] = [64, 256];
/// The fixed rate is this share of what the slowest side reaches with the fewer clients.
const FIXED_SHARE: f64 = 0.5;
/// A side that answers less than this share of the fixed rate has not sustained it.
const SUSTAINED_SHARE: f64 = 0.95;
const RUN_TIME_MAX: Duration = Duration::from_secs(10 * 60);

/// What was measured. Runs are in the order of [`SIDES`].
#[derive(Debug, Serialize)]
pub struct AgainstEtcd {
    pace: Pace,
    keys: u64,
    version: String,
    saturated: Vec<(String, Vec<Runs>)>,
    /// The runs at the fixed rate, with that rate in writes a second.
    fixed: Option<(u64, Vec<Runs>)>,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<AgainstEtcd>) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    let keys = bench.options.scaled(KEYS);
    let built = build(&bench.root)?;
    let version = children::said(Command::new(built.join("etcd")).arg("--version"))?;
    disks.push(bench.disk()?);
    let measured = result.insert(AgainstEtcd {
        pace,
        keys,
        version: version.lines().next().unwrap_or_default().replace(" Version:", ""),
        saturated: Vec::new(),
        fixed: None,
    });

    let start = |kind, program: &Path, name| Server::start(kind, program, &bench.fresh(name)?, Durability::Always);
    let etcd = start(Kind::ThreeEtcd, &built.join("etcd"), "etcd")?;
    let torc = start(Kind::TorcDevWithEtcd, &bench.program, "against-etcd")?;
    let in_mode = |mode: Mode| {
        (
            &torc,
            format!("torc -database {}", mode.database()),
            torc.addresses.clone(),
        )
    };
    let sides = [
        (&etcd, "etcd".to_owned(), etcd.addresses.clone()),
        (&torc, "etcd".to_owned(), torc.at_offset(6)),
        in_mode(Mode::Consistent),
        in_mode(Mode::Available),
    ];
    let output = bench.data.join("load.txt");
    let load = |at: usize, words: &str| {
        let (_, store, addresses) = &sides[at];
        let seconds = pace.seconds;
        let words = format!(
            "-store {store} -addresses {} -keys {keys} -value-bytes {VALUE_BYTES} -seconds {seconds} {words}",
            addresses.join(",")
        );
        let time_max = RUN_TIME_MAX + Duration::from_secs_f64(2.0 * seconds);
        children::run_aside(
            Command::new(built.join("load")).args(words.split(' ')),
            &output,
            time_max,
        )?;
        anyhow::Ok(std::fs::read_to_string(&output)?)
    };
    let compare = |names: &[&str], words: String| {
        println!("against etcd: {words}");
        pace.alternate(names, |at| {
            Run::observe(sides[at].0, || {
                let said = load(at, &words)?;
                serde_json::from_str(said.lines().last().unwrap_or_default()).context(said)
            })
        })
    };

    for (at, (server, ..)) in sides.iter().enumerate() {
        load(at, "-operation fill -clients 6")?;
        Reading::at_rest(&server.pids)?;
    }
    for (name, operation) in [("writes", "set"), ("reads", "get")] {
        for clients in CLIENTS {
            let runs = compare(&SIDES, format!("-operation {operation} -clients {clients}"))?;
            measured.saturated.push((format!("{name}, {clients} clients"), runs));
        }
    }
    let runs = compare(&SIDES[..OF_ETCD], "-operation list".into())?;
    measured.saturated.push(("keys of a list in pages of 500".into(), runs));
    let slowest = measured.saturated[0].1.iter().map(Runs::rate).fold(f64::MAX, f64::min);
    let rate = bench
        .options
        .rate
        .unwrap_or(((slowest * FIXED_SHARE) as u64).next_multiple_of(100));
    let runs = compare(&SIDES, format!("-operation set -clients {} -rate {rate}", CLIENTS[1]))?;
    measured.fixed = Some((rate, runs));
    Ok(())
}

/// Lints and builds the program in Go, and builds etcd. Says in which folder `load` and `etcd` are.
pub fn build(root: &Path) -> anyhow::Result<PathBuf> {
    let sources = root.join("xtask/src/bench/parts/etcd/load");
    let built = root.join("target/tools/etcd-load");
    println!("building etcd and its load, which takes minutes the first time");
    for (name, package) in [("load", "."), ("etcd", "go.etcd.io/etcd/server/v3")] {
        go::build(&sources, package, &built.join(name))?;
    }
    Ok(built)
}

impl AgainstEtcd {
    /// Appends the tables of these results to the report.
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Three nodes against etcd\n\n{} and Torc's etcd bucket through etcd's Go client, and Torc's \
             other buckets through go-redis; clients are spread \
             over all nodes. {} keys, values of {VALUE_BYTES} bytes. CPU time is that of all three nodes. {} Ratios \
             are over etcd.\n\n| case | server | operations/s | ratio | spread | CPU, µs/op | ratio | \
             client's CPU, µs/op | p99, ms |\n|---|---|--:|--:|--:|--:|--:|--:|--:|",
            self.version,
            grouped(self.keys as f64),
            self.pace.sentence()
        );
        for (case, sides) in &self.saturated {
            for side in sides {
                let _ = writeln!(
                    text,
                    "| {case} | {} | {} | **{:.2}** | {:.0} % | {:.1} | **{:.3}** | {:.1} | {:.1} |",
                    side.server,
                    grouped(side.rate()),
                    side.rate() / sides[0].rate(),
                    side.spread * 100.0,
                    side.median.cpu_us,
                    side.median.cpu_us / sides[0].median.cpu_us,
                    side.median.generator_us,
                    side.median.p99_us / 1e3,
                );
            }
        }
        if let Some((rate, sides)) = &self.fixed {
            append_fixed(text, *rate as f64, sides);
        }
    }
}

fn append_fixed(text: &mut String, rate: f64, sides: &[Runs]) {
    let _ = writeln!(
        text,
        "\nAt {} writes a second. A latency counts from when the write was due.\n\n\
         | server | writes/s | p50, ms | p99, ms | ratio | p99 of each run | CPU, µs/op |\n\
         |---|--:|--:|--:|--:|--:|--:|",
        grouped(rate)
    );
    for side in sides {
        let is_sustained = side.rate() >= rate * SUSTAINED_SHARE;
        let each = side.runs.iter().map(|run| format!("{:.1}", run.p99_us / 1e3));
        let _ = writeln!(
            text,
            "| {} | {}{} | {:.2} | {:.2} | **{:.2}** | {} | {:.1} |",
            side.server,
            grouped(side.rate()),
            if is_sustained { "" } else { ", **not sustained**" },
            side.median.p50_us / 1e3,
            side.median.p99_us / 1e3,
            side.median.p99_us / sides[0].median.p99_us,
            Vec::from_iter(each).join(", "),
            side.median.cpu_us,
        );
    }
}
