//! Three nodes of Torc against three of etcd: synced writes and linearizable reads, in alternating runs.
//!
//! Clients are spread over all nodes. etcd is measured twice: each client has a connection, as Torc's have; and the
//! clients of a node share one, which gRPC allows and which costs etcd less.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde::Serialize;

use super::case::{Case, Operation};
use super::comparison::Side;
use super::grpc::Channel;
use super::load::{Generator, Measurement};
use super::{Bench, Results};
use crate::chaos::Draw;
use crate::children::{self, cpu_us};
use crate::packages::{self, Program};
use crate::server::{Durability, Kind, Server};

const SIDES: [&str; 4] = [
    "etcd",
    "Torc, consistent",
    "etcd, 3 shared connections",
    "Torc, available at quorum",
];

/// What was measured.
#[derive(Debug, Serialize)]
pub struct AgainstEtcd {
    version: String,
    sides: [&'static str; 4],
    rows: Vec<(Case, [Side; 4])>,
}

pub fn measure(bench: &Bench, results: &mut Results) -> anyhow::Result<()> {
    packages::ensure(&[Program {
        command: "etcd",
        package: "etcd-server",
    }])?;
    let start = |kind, name| Server::start(kind, &bench.program, &bench.fresh(name)?, Durability::Always);
    let (etcd, torc) = (start(Kind::ThreeEtcd, "etcd")?, start(Kind::TorcDev, "consistent")?);
    let available = &bench.generator;
    let consistent = Generator {
        bucket: Some("strong"),
        ..available.clone()
    };
    results.disks.push(consistent.fill(&torc)?);
    available.fill(&torc)?;
    Channel::open(&etcd.addresses[0], true, available.value_bytes)?.run(256, 0..available.keys)?;
    let version = children::ask("etcd", &["--version"]).unwrap_or_default();
    let version = version.lines().next().unwrap_or_default().to_owned();
    let measured = results.etcd.insert(AgainstEtcd {
        version,
        sides: SIDES,
        rows: Vec::new(),
    });
    for case in Case::of_cluster() {
        println!("against etcd: {}", case.name());
        let mut runs: [Vec<Measurement>; 4] = Default::default();
        for _ in 0..bench.pairs {
            runs[0].push(load(available, &etcd, &case, case.connections)?);
            runs[1].push(consistent.measure(&torc, &case)?);
            runs[2].push(load(available, &etcd, &case, etcd.addresses.len())?);
            runs[3].push(available.measure(&torc, &case)?);
        }
        measured.rows.push((case, runs.map(Side::of)));
    }
    Ok(())
}

/// Loads etcd as the generator would load Torc.
fn load(like: &Generator, etcd: &Server, case: &Case, channels: usize) -> anyhow::Result<Measurement> {
    let is_over = AtomicBool::new(false);
    let work = |number: usize| {
        let (address, mut draw) = (
            &etcd.addresses[number % etcd.addresses.len()],
            Draw::new(number as u64, 0),
        );
        let keys = std::iter::from_fn(|| (!is_over.load(Ordering::Relaxed)).then(|| draw.below(like.keys)));
        let channel = Channel::open(address, case.operation == Operation::Set, like.value_bytes)?;
        channel.run((case.connections + number) / channels, keys)
    };
    let cpu_after = |seconds| {
        std::thread::sleep(Duration::from_secs_f64(seconds));
        anyhow::Ok((Instant::now(), cpu_us(&etcd.pids)?, cpu_us(&[std::process::id()])?))
    };
    let mut times = Vec::new();
    let (first, last) = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..channels).map(|number| scope.spawn(move || work(number))).collect();
        let (first, last) = (cpu_after(like.seconds / 3.0), cpu_after(like.seconds));
        is_over.store(true, Ordering::Relaxed);
        let (first, last) = (first?, last?);
        for thread in threads {
            let calls = thread.join().expect("no client panics")?.into_iter();
            times.extend(
                calls
                    .filter(|call| (first.0..last.0).contains(&call.1))
                    .map(|call| call.1 - call.0),
            );
        }
        anyhow::Ok((first, last))
    })?;
    ensure!(!times.is_empty(), "etcd has answered nothing");
    times.sort_unstable();
    let [p50_us, p99_us, p99_9_us] = [500, 990, 999].map(|rank| times[times.len() * rank / 1_000].as_micros() as f64);
    let count = times.len() as f64;
    Ok(Measurement {
        operations_per_second: count / (last.0 - first.0).as_secs_f64(),
        server_cpu_us: (last.1 - first.1) / count,
        client_cpu_us: (last.2 - first.2) / count,
        p50_us,
        p99_us,
        p99_9_us,
        peak_memory_bytes: etcd.pids.iter().map(|pid| children::memory_bytes(*pid, "VmHWM:")).sum(),
    })
}

impl AgainstEtcd {
    /// Its table.
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Three nodes against etcd\n\n{}, over gRPC. Ratios are over the first row of each case.\n\n| case | \
             server | operations/s | ratio | spread | server CPU, µs/op | ratio | client CPU, µs/op | p50 µs | p99 µs \
             |\n|---|---|--:|--:|--:|--:|--:|--:|--:|--:|",
            self.version
        );
        for (case, sides) in &self.rows {
            let etcd = &sides[0].median;
            for (name, Side { median, spread, .. }) in self.sides.iter().zip(sides) {
                let _ = writeln!(
                    text,
                    "| {} c={} | {name} | {:.0} | **{:.2}** | {:.0} % | {:.1} | **{:.2}** | {:.1} | {:.0} | {:.0} |",
                    case.operation.mix(),
                    case.connections,
                    median.operations_per_second,
                    median.operations_per_second / etcd.operations_per_second,
                    spread * 100.0,
                    median.server_cpu_us,
                    median.server_cpu_us / etcd.server_cpu_us,
                    median.client_cpu_us,
                    median.p50_us,
                    median.p99_us,
                );
            }
        }
    }
}
