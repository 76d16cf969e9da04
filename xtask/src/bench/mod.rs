//! `cargo xtask bench`: Torc against Valkey, Redis, Kvrocks and etcd at the same durability, and what its own
//! mechanisms cost. [`options::Part`] lists the parts; each has a file or folder in `parts/`.
//!
//! Runs alternate between the servers, so that a machine that slows down slows all. A part prints its tables as
//! Markdown, each row as soon as it is measured. Notes on its progress go to stderr.

mod context;
mod entrants;
mod measuring;
mod options;
mod parts;
mod rival;
mod standing;
mod valkey_benchmark;
mod workload;

use std::path::Path;

use anyhow::ensure;
use clap::{Parser, ValueEnum};

use self::context::Bench;
pub use self::options::Options;
use self::options::Part;
pub use self::parts::etcd::build as build_etcd;
use self::parts::{counts, etcd, interfaces, level, memory, merging, overwrites, shapes, single, upkeep};

pub fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    if options.wants(Part::Counts) {
        // Before the long build, since the tools may not exist for this machine.
        counts::provide_tools()?;
    } else {
        ensure!(options.counts.ceilings.is_none(), "--ceilings needs --only counts");
    }
    let bench = &Bench::prepare(root, options)?;
    // Counts depend neither on the processors nor on the disk.
    if !options.wants(Part::Counts) {
        bench.print_machine()?;
    }
    for part in Part::value_variants().iter().filter(|part| options.wants(**part)) {
        match part {
            Part::Interfaces => interfaces::measure(bench),
            Part::Single => single::measure(bench),
            Part::Shapes => shapes::measure(bench),
            Part::Memory => memory::measure(bench),
            Part::Upkeep => upkeep::measure(bench),
            Part::Level => level::measure(bench),
            Part::Merging => merging::measure(bench),
            Part::Etcd => etcd::measure(bench),
            Part::Watches => etcd::watches::measure(bench),
            Part::Overwrites => overwrites::measure(bench),
            Part::Counts => counts::measure(bench),
        }?;
    }
    Ok(())
}

/// The step `counts` of `cargo xtask ci`.
pub fn counts_step(root: &Path) -> anyhow::Result<String> {
    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }
    let line = Line::try_parse_from("bench --only counts --ceilings check".split(' '))?;
    run(root, &line.options).map(|()| String::new())
}
