//! `cargo xtask bench`: Torc against Valkey, Redis, Kvrocks, etcd and dynalite at the same durability, and what its own
//! mechanisms cost. [`options::Part`] lists the parts; each has a file or folder.
//!
//! Runs alternate between the servers, so that a machine that slows down slows all; what is compared are medians. Every
//! result stands beside the disk's fdatasync rate; directories in memory are refused.

mod cgroup;
mod chart;
mod comparison;
mod connection;
mod cpu;
mod dynamodb;
mod entrants;
mod etcd;
mod expiry;
mod failover;
mod level;
mod load;
mod loading;
mod options;
mod picture;
mod repair;
mod run;
mod security;
mod shards;
mod single;
mod size;
mod standing;
mod table;
mod upkeep;
mod valkey_benchmark;
mod workload;
mod ycsb;

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use clap::ValueEnum;
use serde::Serialize;

use crate::children;
use crate::server::{self, Durability, Kind, Server};
use entrants::Rival;
use failover::Failover;
use load::{Disk, Generator};
pub use options::Options;
use options::Part;
use repair::Repair;

/// How many keys both sides hold.
const KEYS: u64 = 100_000;

/// All that was measured, as written to the JSON file.
#[derive(Debug, Default, Serialize)]
pub struct Results {
    /// Redis stood on both sides.
    pub self_check: bool,
    /// Why some results are missing.
    pub ended_early: Option<String>,
    /// Pairs of runs of each case, in the parts that name no pace of their own.
    pub pairs: usize,
    /// Measured seconds of each run.
    pub seconds: f64,
    /// Processors of the machine.
    pub processors: usize,
    /// The disk, once before each part.
    pub disks: Vec<Disk>,
    /// The common commands on one node.
    pub single: Option<single::Single>,
    /// One node with more data than memory.
    pub ycsb: Option<ycsb::Ycsb>,
    /// One node that is loaded while clients read.
    pub loading: Option<loading::Loading>,
    /// Three nodes that repair their differences.
    pub repair: Option<Repair>,
    /// Background work against the rate of clients.
    pub upkeep: Option<upkeep::Upkeep>,
    /// One node with one, two and three shards.
    pub shards: Option<shards::Shards>,
    /// Keys that are written with a ttl, and expire.
    pub expiry: Option<expiry::Expiry>,
    /// Disk and memory under short-lived keys.
    pub level: Option<level::Level>,
    /// A minute in which a node is killed and returns.
    pub failover: Option<Failover>,
    /// Three nodes against etcd.
    pub etcd: Option<etcd::AgainstEtcd>,
    /// Many watchers, and the cost of the change feed.
    pub watches: Option<etcd::watches::Watches>,
    /// The cost of keys and TLS.
    pub security: Option<security::Costs>,
    /// The DynamoDB port.
    pub dynamodb: Option<dynamodb::Port>,
    /// Far more keys than memory holds.
    pub size: Option<size::Size>,
}

/// Builds, measures, prints, and writes `bench.json`, `bench.md` and the pictures into `target/bench`.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let found = |program: &PathBuf| program.canonicalize().with_context(|| program.display().to_string());
    let before = options.before.as_ref().map(found).transpose()?;
    let program = match &options.program {
        Some(program) => found(program)?,
        None => server::build_as_shipped(root)?,
    };

    let folder = root.join("target/bench");
    let data = options.dir.clone().unwrap_or_else(|| folder.join("data"));
    std::fs::create_dir_all(&data).with_context(|| format!("cannot make {}", data.display()))?;
    let pace = options.common_pace();
    let generator = Generator {
        program: program.clone(),
        seconds: pace.seconds,
        keys: KEYS,
        value_bytes: 100,
        directory: data.clone(),
    };
    let bench = Bench {
        root: root.to_owned(),
        options: options.clone(),
        program,
        before,
        data,
        generator,
        pairs: pace.rounds,
    };

    let mut results = Results {
        self_check: options.self_check,
        pairs: pace.rounds,
        seconds: pace.seconds,
        processors: std::thread::available_parallelism().map_or(1, usize::from),
        ..Results::default()
    };
    // What was measured before a failure is still written.
    let measured = bench.measure(&mut results);
    results.ended_early = measured.as_ref().err().map(|error| format!("{error:#}"));
    std::fs::create_dir_all(&folder)?;
    let text = table::markdown(&results);
    println!("\n{text}");
    let files = [
        ("bench.json", Some(serde_json::to_string_pretty(&results)?)),
        ("bench.md", Some(text)),
        ("single.svg", results.single.as_ref().and_then(single::Single::chart)),
        ("failover.svg", results.failover.as_ref().map(picture::draw)),
    ];
    for (name, content) in files {
        if let Some(content) = content {
            std::fs::write(folder.join(name), content)?;
            println!("written: {}", folder.join(name).display());
        }
    }
    measured
}

struct Bench {
    root: PathBuf,
    options: Options,
    program: PathBuf,
    /// An older `torc`.
    before: Option<PathBuf>,
    data: PathBuf,
    generator: Generator,
    pairs: usize,
}

impl Bench {
    fn measure(&self, results: &mut Results) -> anyhow::Result<()> {
        let (root, options) = (&self.root, &self.options);
        for &part in Part::value_variants().iter().filter(|part| options.wants(**part)) {
            match part {
                Part::Single => single::measure(self, results)?,

                Part::Ycsb => ycsb::measure(self, results)?,
                Part::Loading => loading::measure(self, results)?,
                Part::Repair => repair::measure(self, options.repair_keys, results)?,
                Part::Upkeep => upkeep::measure(self, results)?,
                Part::Shards => shards::measure(self, results)?,
                Part::Expiry => expiry::measure(self, results)?,
                Part::Level => level::measure(self, results)?,
                Part::Failover => failover::measure(self, results)?,
                Part::Etcd => etcd::measure(self, results)?,
                Part::Watches => etcd::watches::measure(self, results)?,
                Part::Security => results.security = Some(security::measure(root, self, self.before.as_deref())?),
                Part::Dynamodb => dynamodb::measure(root, self, options.table_items, results)?,
                Part::Size => size::measure(self, results)?,
            }
        }
        Ok(())
    }

    /// The disk's rate, for a part whose servers `torc bench` does not fill.
    fn disk(&self) -> anyhow::Result<Disk> {
        let server = Server::start(Kind::Torc, &self.program, &self.fresh("disk")?, Durability::Always)?;
        let generator = Generator {
            keys: 1,
            ..self.generator.clone()
        };
        generator.fill(&server)
    }

    /// Torc's and those of the rivals, which are installed if need be.
    fn versions(&self, rivals: &[Rival]) -> anyhow::Result<Vec<String>> {
        let torc = children::said(Command::new(&self.program).arg("--version"));
        let rivals = rivals.iter().map(|rival| rival.version(&self.root));
        std::iter::once(torc).chain(rivals).collect()
    }

    fn fresh(&self, name: &str) -> anyhow::Result<PathBuf> {
        server::emptied(self.data.join(name))
    }
}
