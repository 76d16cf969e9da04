//! How soon one change reaches many watchers, against etcd, and what the change feed costs writers.

use anyhow::ensure;
use torc_testkit::client::Client;

use super::{build, observe, run_load};
use crate::bench::context::Bench;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Run};
use crate::server::{Durability, Kind, Server};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 4.0,
};
const WATCHERS: usize = 1_000;
/// A rate that both servers sustain on two cores, beside the watchers.
const CHANGES_PER_SECOND: u64 = 10;

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    let built = build(&bench.root)?;
    let start = |kind, program, name| Server::start(kind, program, &bench.fresh(name)?, Durability::Always);
    let program = built.join("etcd");
    let etcd = start(Kind::ThreeEtcd, &program, "etcd")?;
    let torc = start(Kind::TorcDevAsRedis, &bench.program, "watches")?;
    println!(
        "\n## Watches\n\nThree nodes. {pace}\n\n| case | side | a second | p50, ms | p99, ms | CPU of each, µs |\n\
         |---|---|--:|--:|--:|--:|"
    );
    let run = |server: &Server, words: String| observe(server, || run_load(&built, &server.addresses, pace, &words));

    let watching = format!("-database 1 -operation watch -clients {WATCHERS} -rate {CHANGES_PER_SECOND}");
    compare(
        &format!("events at {WATCHERS} watchers"),
        ["etcd", "Torc"],
        pace,
        |at| {
            let (server, store, nodes) = [(&etcd, "etcd", &etcd.addresses), (&torc, "torc", &torc.http)][at];
            let nodes = nodes.join(",");
            run(server, format!("-store {store} {watching} -watch-addresses {nodes}"))
        },
    )?;
    drop(etcd);
    // A watch that is refused has turned the feed on, too.
    let refused = Client::new().get(&format!("http://{}/v1/watch/db.3?from={}", torc.http[0], i64::MAX));
    ensure!(
        refused.is_ok_and(|answer| answer.status == 410),
        "the feed could not be turned on"
    );
    compare("writes of 64 clients", ["feed off", "feed on"], pace, |at| {
        let database = 2 + at;
        run(
            &torc,
            format!("-store torc -database {database} -operation set -clients 64"),
        )
    })
}

/// Prints a row for each side.
fn compare(
    case: &str,
    sides: [&str; 2],
    pace: Pace,
    run: impl FnMut(usize) -> anyhow::Result<Run>,
) -> anyhow::Result<()> {
    for (side, runs) in sides.iter().zip(pace.alternate(&sides, run)?) {
        let rate = grouped(runs.rate);
        let [p50, p99] = [runs.p50_us, runs.p99_us].map(|us| us / 1e3);
        println!(
            "| {case} | {side} | {rate} | {p50:.1} | {p99:.1} | {:.1} |",
            runs.cpu_us
        );
    }
    Ok(())
}
