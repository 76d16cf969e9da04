//! Three nodes at quorum, synced, under `torc bench`.

use std::fmt::Write as _;

use serde::Serialize;

use super::comparison::Side;
use super::entrants::Rival;
use super::{Bench, Results};
use crate::server::{Durability, Kind, Server};

/// One case on three nodes.
#[derive(Debug, Serialize)]
pub struct Cluster {
    mix: &'static str,
    connections: usize,
    torc: Side,
}

pub fn measure(bench: &Bench, results: &mut Results) -> anyhow::Result<()> {
    let folder = bench.fresh("cluster")?;
    let (server, mixes): (_, &[_]) = if bench.options.self_check {
        let (program, settings) = (
            Rival::Redis.program(&bench.root)?,
            Rival::Redis.settings(Durability::Always),
        );
        // Three Redises share no keys: reads would miss.
        (
            Server::start_with(Kind::ThreeRedis, &program, &folder, settings)?,
            &["set"],
        )
    } else {
        let server = Server::start(Kind::TorcDev, &bench.program, &folder, Durability::Always)?;
        (server, &["set", "get"])
    };
    results.disks.push(bench.generator.fill(&server)?);
    for &mix in mixes {
        for connections in [64, 256] {
            let runs = (0..bench.pairs).map(|_| bench.generator.measure(&server, mix, connections));
            let torc = Side::of(runs.collect::<anyhow::Result<_>>()?);
            let rate = torc.median.operations_per_second;
            println!("three nodes, {mix}, {connections} connections: {rate:.0} operations/s");
            results.cluster.push(Cluster { mix, connections, torc });
        }
    }
    Ok(())
}

/// The table.
pub fn append(text: &mut String, rows: &[Cluster]) {
    text.push_str(
        "\n## Three nodes, quorum, synced\n\n\
         | case | operations/s | spread | server CPU, µs/op | client CPU, µs/op | p50 µs | p99 µs | p99.9 µs | \
         peak memory MiB |\n|---|--:|--:|--:|--:|--:|--:|--:|--:|\n",
    );
    for Cluster { mix, connections, torc } in rows {
        let median = &torc.median;
        let _ = writeln!(
            text,
            "| {mix} c={connections} | {:.0} | {:.0} % | {:.2} | {:.2} | {:.0} | {:.0} | {:.0} | {} |",
            median.operations_per_second,
            torc.spread * 100.0,
            median.server_cpu_us,
            median.client_cpu_us,
            median.p50_us,
            median.p99_us,
            median.p99_9_us,
            median.peak_memory_bytes >> 20,
        );
    }
}
