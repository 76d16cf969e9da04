//! `cargo xtask redis-suite`: units of Redis's own test suite against a Torc cluster, or any server that speaks RESP.
//!
//! The suite comes from Debian's source package when it is run: a copy here would age, and bring a second licence.
//! `driver.tcl` replaces the suite's runner, which abandons a unit after a hang or a failed preparation. A test passes,
//! or `xtask/redis-suite.toml` says why it can't; anything else fails the run.

mod drive;
mod expectations;
mod report;
mod table;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};

use crate::packages;
use crate::redis_suite::expectations::{Expectations, Judgement};
use crate::redis_suite::report::TestResult;
use crate::server::{self, Durability, Kind, Server};

/// The consistent bucket in which the units run.
const BUCKET: &str = "strong";
const SPLIT_PAUSE: Duration = Duration::from_millis(300);

/// What to run, against what.
#[derive(Debug, Default, clap::Args)]
pub struct Options {
    /// Host of a running server.
    #[arg(long, default_value = "127.0.0.1")]
    host: String,
    /// Redis port of a running server, which will be emptied; without it a cluster of three nodes is started. The units
    /// `merging/…` need a merging bucket as database 15.
    #[arg(long)]
    port: Option<u16>,
    /// Units to run instead of all that the expectations name.
    #[arg(long = "unit")]
    units: Vec<String>,
    /// Leave the totals in docs/reference/redis.md as they are (for servers other than Torc).
    #[arg(long)]
    no_page: bool,
    /// Give each unit a whole bucket, and split that while the unit runs.
    #[arg(long, conflicts_with = "port")]
    split_midway: bool,
    /// A `torc` to use in place of this tree's.
    #[arg(long, value_name = "BIN")]
    torc: Option<PathBuf>,
}

/// Runs all of the suite on three nodes, and writes no page.
pub fn check(root: &Path, split_midway: bool) -> anyhow::Result<()> {
    run(
        root,
        &Options {
            no_page: true,
            split_midway,
            ..Options::default()
        },
    )
}

/// Runs the suite.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let expectations = Expectations::read(&root.join("xtask/redis-suite.toml"))?;
    let all_units: Vec<String> = expectations.tests_minimum.keys().cloned().collect();
    let units = if options.units.is_empty() {
        &all_units
    } else {
        &options.units
    };
    packages::ensure_all(&[("tclsh", "tcl")])?;
    let folder = root.join("target/redis-suite");
    std::fs::create_dir_all(&folder)?;
    let source = packages::unpack_source("redis", &folder)?;
    let redis = format!("Redis {}", version(&source)?);

    let (cluster, address) = match options.port {
        Some(port) => (None, format!("{}:{port}", options.host)),
        None => {
            let data = folder.join("nodes");
            // What an earlier run has left.
            let _ = std::fs::remove_dir_all(&data);
            std::fs::create_dir_all(&data)?;
            let torc = options.torc.clone().map_or_else(|| server::build(root), Ok)?;
            let cluster = Server::start(Kind::TorcDev, &torc, &data, Durability::Always)?;
            cluster.add_merging_database()?;
            let address = cluster.addresses[0].clone();
            (Some(cluster), address)
        }
    };
    let mut judged: Vec<(TestResult, Judgement)> = Vec::new();
    let mut complaints = Vec::new();
    for unit in units {
        let run = || drive::unit(&source, &folder, unit, &address, &expectations.skipped(unit));
        let report = match &cluster {
            Some(cluster) if options.split_midway => {
                cluster.make_whole(BUCKET)?;
                cluster.split_during(BUCKET, SPLIT_PAUSE, run)?
            }
            _ => run()?,
        };
        for failure in &report.setup_failures {
            println!("  {unit}: preparation failed: {failure}");
        }
        let minimum = expectations.tests_minimum.get(unit).copied().unwrap_or(1);
        if report.results.len() < minimum {
            complaints.push(format!(
                "{unit}: {} tests judged, {minimum} are expected",
                report.results.len()
            ));
        }
        if !report.done {
            complaints.push(format!("{unit}: stopped before its end"));
        }
        println!("{unit}: {} tests judged", report.results.len());
        judged.extend(report.results.into_iter().map(|result| {
            let judgement = expectations.judge(&result);
            (result, judgement)
        }));
    }
    drop(cluster);
    for (result, judgement) in &judged {
        match judgement {
            Judgement::Broken(message) => {
                complaints.push(format!("{}: `{}` failed: {message}", result.unit, result.name));
                println!("{}", expectations.propose(result, message));
            }
            Judgement::PassedAfterAll => {
                println!("note: {}: `{}` passes; its exception can go", result.unit, result.name);
            }
            Judgement::Passed | Judgement::Cannot(..) | Judgement::NotRun(_) => {}
        }
    }
    let results: Vec<TestResult> = judged.iter().map(|(result, _)| result.clone()).collect();
    for (unit, test) in expectations.unknown(&results, units) {
        complaints.push(format!("{unit}: there is no test `{test}`; correct its exception"));
    }
    if !options.no_page && !options.split_midway {
        if *units == all_units {
            let summary = root.join("docs/reference/redis.md");
            let page = std::fs::read_to_string(&summary)?;
            std::fs::write(&summary, table::with_summary(&page, &judged, units)?)?;
        } else {
            println!("the totals in docs/ stay as they are: they are written when all units are run");
        }
    }
    let count = |wanted: fn(&Judgement) -> bool| judged.iter().filter(|(_, judgement)| wanted(judgement)).count();
    println!(
        "redis-suite: {redis}: {} tests, {} passed, {} can't, {} not run, {} complaints",
        judged.len(),
        count(|judgement| matches!(judgement, Judgement::Passed | Judgement::PassedAfterAll)),
        count(|judgement| matches!(judgement, Judgement::Cannot(..))),
        count(|judgement| matches!(judgement, Judgement::NotRun(_))),
        complaints.len()
    );
    if !complaints.is_empty() {
        bail!(
            "the suite and xtask/redis-suite.toml disagree:\n  {}",
            complaints.join("\n  ")
        );
    }
    Ok(())
}

/// The version of the unpacked Redis.
fn version(source: &Path) -> anyhow::Result<String> {
    let header = std::fs::read_to_string(source.join("src/version.h")).context("the source has no src/version.h")?;
    let define = header
        .lines()
        .find_map(|line| line.strip_prefix("#define REDIS_VERSION "));
    Ok(define
        .context("src/version.h names no version")?
        .trim()
        .trim_matches('"')
        .to_owned())
}
