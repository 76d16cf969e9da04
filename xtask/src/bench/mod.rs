//! `cargo xtask bench`: Torc against Valkey, Redis, Kvrocks and etcd at the same durability, and what its own
//! mechanisms cost. [`options::Part`] lists the parts; each has a file or folder in `parts/`.
//!
//! Runs alternate between the servers, so that a machine that slows down slows all; what is compared are medians. Every
//! result stands beside the disk's fdatasync rate; directories in memory are refused.

mod context;
mod entrants;
mod measuring;
mod options;
mod parts;
mod results;
mod rival;
mod standing;
mod valkey_benchmark;
mod workload;

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::{Parser, ValueEnum};

use self::context::{Bench, KEYS};
use self::measuring::load::Generator;
pub use self::options::Options;
use self::options::Part;
pub use self::parts::etcd::build as build_etcd;
use self::parts::{counts, etcd, level, merging, overwrites, security, shapes, single, size, upkeep, ycsb};
use self::results::Results;
use crate::server;

const FOLDER: &str = "target/bench";
const NOW_TESTS: &str = "the parts restarts and data-centres are tests: run \
    `cargo test -p torc --test it -- --ignored merging::restarts nothing_crosses_the_link`";

/// Builds, measures, prints, and writes `bench.json` and `bench.md` into `target/bench`.
pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    ensure!(!options.wants(Part::Restarts) && options.restarts.is_none(), NOW_TESTS);
    let bench = prepare(root, options)?;
    let folder = root.join(FOLDER);
    let pace = options.common_pace();
    let mut results = Results {
        self_check: options.self_check,
        pairs: pace.rounds,
        seconds: pace.seconds,
        processors: std::thread::available_parallelism().map_or(1, usize::from),
        ..Results::default()
    };
    // What was measured before a failure is still written.
    let measured = measure(&bench, &mut results);
    results.ended_early = measured.as_ref().err().map(|error| format!("{error:#}"));
    std::fs::create_dir_all(&folder)?;
    let text = results::markdown(&results);
    println!("\n{text}");
    let json = serde_json::to_string_pretty(&results)?;
    for (name, content) in [("bench.json", json), ("bench.md", text)] {
        std::fs::write(folder.join(name), content)?;
        println!("written: {}", folder.join(name).display());
    }
    measured
}

/// The step `counts` of `cargo xtask ci`. It leaves the results of the last benchmark as they are.
pub fn counts_step(root: &Path) -> anyhow::Result<String> {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }
    let line = Line::try_parse_from("bench --only counts --against --ceilings check".split(' '))?;
    let mut result = None;
    let mut table = String::new();
    let checked = counts::measure(&prepare(root, &line.options)?, &mut result);
    if let Some(counts) = result {
        counts.append(&mut table);
    }
    println!("{table}");
    checked.map(|()| String::new())
}

/// Finds or builds the programs, and makes the folder for data.
fn prepare(root: &Path, options: &Options) -> anyhow::Result<Bench> {
    if options.wants(Part::Counts) {
        counts::provide_tools()?;
    } else {
        ensure!(options.counts.ceilings.is_none(), "--ceilings needs --only counts");
    }
    let found = |program: &PathBuf| program.canonicalize().with_context(|| program.display().to_string());
    let before = options.before.as_ref().map(found).transpose()?;
    let program = match &options.program {
        Some(program) => found(program)?,
        None => server::build(root)?,
    };

    let data = options.dir.clone().unwrap_or_else(|| root.join(FOLDER).join("data"));
    std::fs::create_dir_all(&data).with_context(|| format!("cannot make {}", data.display()))?;
    let pace = options.common_pace();
    let generator = Generator {
        program: program.clone(),
        seconds: pace.seconds,
        keys: KEYS,
        value_bytes: 100,
        directory: data.clone(),
    };
    Ok(Bench {
        root: root.to_owned(),
        options: options.clone(),
        program,
        before,
        data,
        generator,
        pairs: pace.rounds,
    })
}

fn measure(bench: &Bench, results: &mut Results) -> anyhow::Result<()> {
    let root = &bench.root;
    let options = &bench.options;
    let disks = &mut results.disks;
    for &part in Part::value_variants().iter().filter(|part| options.wants(**part)) {
        match part {
            Part::Single => single::measure(bench, disks, &mut results.single)?,
            Part::Shapes => shapes::measure(bench, disks, &mut results.shapes)?,
            Part::Ycsb => ycsb::measure(bench, disks, &mut results.ycsb)?,
            Part::Upkeep => upkeep::measure(bench, disks, &mut results.upkeep)?,
            Part::Level => level::measure(bench, disks, &mut results.level)?,
            Part::Merging => merging::measure(bench, disks, &mut results.merging)?,
            Part::Restarts => unreachable!("`run` refuses it"),
            Part::Etcd => etcd::measure(bench, disks, &mut results.etcd)?,
            Part::Watches => etcd::watches::measure(bench, disks, &mut results.watches)?,
            Part::Security => results.security = Some(security::measure(root, bench, bench.before.as_deref())?),
            Part::Size => size::measure(bench, disks, &mut results.size)?,
            Part::Overwrites => overwrites::measure(bench, disks, &mut results.overwrites)?,
            Part::Counts => counts::measure(bench, &mut results.counts)?,
        }
    }
    Ok(())
}
