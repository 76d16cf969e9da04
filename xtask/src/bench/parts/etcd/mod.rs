//! Three nodes of Torc against three of etcd, each through its usual Go client: synced writes and linearizable reads
//! as fast as they go, a paged list, and the latency of writes at one rate that all sustain.
//!
//! The program in `load/` makes the load. Its module also pins the etcd that is built for the comparison.

pub mod watches;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Context;

use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::Mode;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Run};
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
const RUN_TIME_MAX: Duration = Duration::from_secs(10 * 60);

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    let keys = bench.options.scaled(KEYS);
    let built = build(&bench.root)?;
    let version = children::said(Command::new(built.join("etcd")).arg("--version"))?;
    println!(
        "\n## Three nodes against etcd\n\n{}. etcd's API is used through etcd's Go client, and Torc's other buckets \
         through go-redis. Clients are spread over all nodes. {} keys, values of {VALUE_BYTES} bytes. CPU time is \
         that of all three nodes. At a fixed rate, a latency counts from when the write was due. {pace}\n\n\
         | case | server | operations/s | over etcd's | spread | CPU, µs/op | p99, ms |\n|---|---|--:|--:|--:|--:|--:|",
        version.lines().next().unwrap_or_default(),
        grouped(keys as f64),
    );

    let start = |kind, program: &Path, name| Server::start(kind, program, &bench.fresh(name)?, Durability::Always);
    let etcd = start(Kind::ThreeEtcd, &built.join("etcd"), "etcd")?;
    let torc = start(Kind::TorcDevWithAllPorts, &bench.program, "against-etcd")?;
    let in_mode = |mode: Mode| {
        (
            &torc,
            format!("torc -database {}", mode.database()),
            torc.addresses.clone(),
        )
    };
    let sides = [
        (&etcd, "etcd".to_owned(), etcd.addresses.clone()),
        (&torc, "etcd".to_owned(), torc.at_offset(crate::server::ETCD_PORT)),
        in_mode(Mode::Consistent),
        in_mode(Mode::Available),
    ];
    let load = |at: usize, words: &str| {
        let (_, store, addresses) = &sides[at];
        let words = format!("-store {store} -keys {keys} -value-bytes {VALUE_BYTES} {words}");
        run_load(&built, addresses, pace, &words)
    };
    let compare = |case: &str, names: &[&str], words: &str| {
        let runs = pace.alternate(names, |at| observe(sides[at].0, || load(at, words)))?;
        for (name, side) in names.iter().zip(&runs) {
            println!(
                "| {case} | {name} | {} | **{:.2}** | {:.0} % | {:.1} | {:.1} |",
                grouped(side.rate),
                side.rate / runs[0].rate,
                side.spread * 100.0,
                side.cpu_us,
                side.p99_us / 1e3,
            );
        }
        anyhow::Ok(runs)
    };

    for (at, (server, ..)) in sides.iter().enumerate() {
        load(at, "-operation fill -clients 6")?;
        Reading::at_rest(&server.pids)?;
    }
    let mut saturated = Vec::new();
    for (name, operation) in [("writes", "set"), ("reads", "get")] {
        for clients in CLIENTS {
            let words = format!("-operation {operation} -clients {clients}");
            saturated.push(compare(&format!("{name}, {clients} clients"), &SIDES, &words)?);
        }
    }
    compare("keys of a list in pages of 500", &SIDES[..OF_ETCD], "-operation list")?;
    let slowest = saturated[0].iter().map(|side| side.rate).fold(f64::MAX, f64::min);
    let rate = ((slowest * FIXED_SHARE) as u64).next_multiple_of(100);
    let words = format!("-operation set -clients {} -rate {rate}", CLIENTS[1]);
    compare(&format!("{rate} writes a second"), &SIDES, &words).map(drop)
}

/// Runs the program in Go from the folder `built`, and returns what it printed.
fn run_load(built: &Path, addresses: &[String], pace: Pace, words: &str) -> anyhow::Result<String> {
    let mut load = Command::new(built.join("load"));
    load.args([
        "-addresses",
        &addresses.join(","),
        "-seconds",
        &pace.seconds.to_string(),
    ]);
    let output = built.join("output.txt");
    let time_max = RUN_TIME_MAX + Duration::from_secs_f64(2.0 * pace.seconds);
    children::run_aside(load.args(words.split(' ')), &output, time_max)?;
    Ok(std::fs::read_to_string(output)?)
}

/// Measures a server under [`run_load`], whose last line is its report.
fn observe(server: &Server, load: impl FnOnce() -> anyhow::Result<String>) -> anyhow::Result<Run> {
    Run::observe(server, || {
        let said = load()?;
        serde_json::from_str(said.lines().last().unwrap_or_default()).context(said)
    })
}

/// Lints and builds the program in Go, and builds etcd. Says in which folder `load` and `etcd` are.
pub fn build(root: &Path) -> anyhow::Result<PathBuf> {
    let sources = root.join("xtask/src/bench/parts/etcd/load");
    let built = root.join("target/tools/etcd-load");
    eprintln!("building etcd and its load, which takes minutes the first time");
    for (name, package) in [("load", "."), ("etcd", "go.etcd.io/etcd/server/v3")] {
        go::build(&sources, package, &built.join(name))?;
    }
    Ok(built)
}
