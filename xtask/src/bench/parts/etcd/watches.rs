//! How soon one change reaches many watchers, against etcd, and what the change feed costs writers.

use std::fmt::Write as _;
use std::process::Command;

use anyhow::{Context, ensure};
use serde::Serialize;
use torc_testkit::client::Client;

use super::{RUN_TIME_MAX, build};
use crate::bench::context::Bench;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Run, Runs};
use crate::children;
use crate::server::{Durability, Kind, Server};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 4.0,
};
const WATCHERS: usize = 1_000;
/// A rate that both servers sustain on two cores, beside the watchers.
const CHANGES_PER_SECOND: u64 = 10;

#[derive(Debug, Serialize)]
pub struct Watches {
    pace: Pace,
    /// An operation is one change at one watcher.
    deliveries: Vec<Runs>,
    writes: Vec<Runs>,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Watches>) -> anyhow::Result<()> {
    let pace = bench.options.pace(PACE);
    let built = build(&bench.root)?;
    disks.push(bench.disk()?);
    let start = |kind, program, name| Server::start(kind, program, &bench.fresh(name)?, Durability::Always);
    let program = built.join("etcd");
    let output = bench.data.join("load.txt");
    let etcd = start(Kind::ThreeEtcd, &program, "etcd")?;
    let torc = start(Kind::TorcDevAsRedis, &bench.program, "watches")?;
    let run = |server: &Server, words: String| {
        let words = format!(
            "{words} -addresses {} -seconds {}",
            server.addresses.join(","),
            pace.seconds
        );
        Run::observe(server, || {
            children::run_aside(
                Command::new(built.join("load")).args(words.split(' ')),
                &output,
                RUN_TIME_MAX,
            )?;
            let said = std::fs::read_to_string(&output)?;
            serde_json::from_str(said.lines().last().unwrap_or_default()).context(said)
        })
    };
    let deliveries = pace.alternate(&["etcd", "Torc"], |at| {
        let (server, store, nodes) = [(&etcd, "etcd", &etcd.addresses), (&torc, "torc", &torc.http)][at];
        let rate = bench.options.rate.unwrap_or(CHANGES_PER_SECOND);
        let nodes = nodes.join(",");
        run(
            server,
            format!(
                "-store {store} -database 1 -operation watch -clients {WATCHERS} -rate {rate} -watch-addresses {nodes}"
            ),
        )
    })?;
    drop(etcd);
    // A watch that is refused has turned the feed on, too.
    let refused = Client::new().get(&format!("http://{}/v1/watch/db.3?from={}", torc.http[0], i64::MAX));
    ensure!(
        refused.is_ok_and(|answer| answer.status == 410),
        "the feed could not be turned on"
    );
    let writes = pace.alternate(&["feed off", "feed on"], |at| {
        run(
            &torc,
            format!("-store torc -database {} -operation set -clients 64", 2 + at),
        )
    })?;
    *result = Some(Watches {
        pace,
        deliveries,
        writes,
    });
    Ok(())
}

impl Watches {
    /// Appends this part's section to the report.
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Watches\n\nThree nodes. {}\n\n| case | side | a second | p50, ms | p99, ms | CPU of each, µs |\n\
             |---|---|--:|--:|--:|--:|",
            self.pace.sentence()
        );
        let watchers = format!("events at {WATCHERS} watchers");
        for (case, sides) in [(&*watchers, &self.deliveries), ("writes of 64 clients", &self.writes)] {
            for Runs { server, median, .. } in sides {
                let rate = grouped(median.operations_per_second);
                let p50 = median.p50_us / 1e3;
                let p99 = median.p99_us / 1e3;
                let _ = writeln!(
                    text,
                    "| {case} | {server} | {rate} | {p50:.1} | {p99:.1} | {:.1} |",
                    median.cpu_us
                );
            }
        }
    }
}
