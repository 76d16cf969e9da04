//! Random reads and YCSB's mixes A, B and C on ten times more data than memory, against Kvrocks with the same
//! memory.
//!
//! Each server has a cgroup of its own, or else the page cache would hold all of the data. Where there can be none the
//! part still runs, and says so.

use std::fmt::Write as _;

use anyhow::Context;
use clap::ValueEnum;
use serde::Serialize;

use crate::bench::context::Bench;
use crate::bench::entrants::{self, Entrant, Mode, Role};
use crate::bench::measuring::cgroup::Cgroup;
use crate::bench::measuring::load::{Disk, Generator};
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Run};
use crate::bench::options::Mix;
use crate::bench::rival::Rival;
use crate::bench::standing::{self, Standing};
use crate::bench::workload::Workload;
use crate::children;
use crate::server::{Durability, Kind};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 2.0,
};
const MEMORY_MAX_MIB: u64 = 64;
/// The limit under which a node would choose that `memory_max` by itself.
const CGROUP_MIB: u64 = 256;
const VALUE_BYTES: u64 = 1_000;
/// The number of keys whose values add up to ten times `memory_max`.
const KEYS: u64 = 10 * (MEMORY_MAX_MIB << 20) / VALUE_BYTES;
const MODES: [Mode; 2] = [Mode::Available, Mode::Consistent];

#[derive(Debug, Serialize)]
pub struct Ycsb {
    pace: Pace,
    keys: u64,
    versions: Vec<String>,
    /// Why the page cache was not limited, if it was not.
    unlimited_because: Option<String>,
    standings: Vec<Standing>,
    /// The peak memory of each server.
    peak_memory_bytes: Vec<(String, u64)>,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Ycsb>) -> anyhow::Result<()> {
    let options = &bench.options;
    let pace = options.pace(PACE);
    let keys = options.scaled(KEYS);
    let rivals = options.rival(Rival::Kvrocks);
    let roles = Role::all(bench, &MODES, &rivals);
    disks.push(bench.disk()?);
    let make = |at: usize| Cgroup::make(options.cgroup.as_deref(), &at.to_string(), CGROUP_MIB << 20);
    // Declared before the servers, and so dropped after them.
    let cgroups: anyhow::Result<Vec<Cgroup>> = (0..roles.len()).map(make).collect();
    let ycsb = result.insert(Ycsb {
        pace,
        keys,
        versions: bench.versions(&rivals)?,
        unlimited_because: cgroups.as_ref().err().map(|error| format!("{error:#}")),
        standings: Vec::new(),
        peak_memory_bytes: Vec::new(),
    });
    println!("{}", ycsb.page_cache());

    // Kvrocks's write buffers come on top of its cache, as Torc's do; with the default of 64 MiB each they don't fit.
    let kvrocks = format!("--rocksdb.block_cache_size {MEMORY_MAX_MIB} --rocksdb.write_buffer_size 16");
    let mut entrants = Vec::new();
    for (at, &role) in roles.iter().enumerate() {
        let entrant = Entrant::start(
            bench,
            role,
            Durability::Always,
            Kind::TorcWithin(MEMORY_MAX_MIB),
            &kvrocks,
        )?;
        if let Ok(cgroups) = &cgroups {
            cgroups[at].add(entrant.server.pids[0])?;
        }
        println!("writing {keys} keys to {}", entrant.name);
        Workload::Set.prepare(&entrant, keys, VALUE_BYTES as usize)?;
        entrants.push(entrant);
    }

    let generator = Generator {
        keys,
        value_bytes: VALUE_BYTES,
        seconds: pace.seconds,
        ..bench.generator.clone()
    };
    // A seed that came again would ask for the very keys that its last run has brought into the caches.
    let mut seeds = vec![0; entrants.len()];
    let mut run = |at: usize, mix: Mix, pipeline| {
        seeds[at] += 1;
        let entrant = &entrants[at];
        let mix = match mix {
            Mix::Uniform => "get".to_owned(),
            Mix::A | Mix::B | Mix::C => format!("ycsb-{mix:?}").to_lowercase(),
        };
        Run::observe(&entrant.server, || {
            generator.run_mix(&entrant.server, entrant.database, &mix, pipeline, seeds[at])
        })
    };
    let is_wanted = |mix: &&Mix| options.mixes.is_empty() || options.mixes.contains(mix);
    for &mix in Mix::value_variants().iter().filter(is_wanted) {
        // What is popular comes into the caches.
        let warm_up = if mix == Mix::Uniform { mix } else { Mix::C };
        for (at, entrant) in entrants.iter().enumerate() {
            run(at, warm_up, 16).with_context(|| entrant.name.clone())?;
        }
        for &pipeline in &options.pipelines {
            let runs = pace.alternate(&entrants::names(&entrants), |at| run(at, mix, pipeline))?;
            for mode in MODES {
                let standing = Standing::of(format!("{}: {mix:?}", mode.name()), pipeline, mode, &roles, &runs);
                println!("{}", standing.progress());
                ycsb.standings.push(standing);
            }
        }
    }
    ycsb.standings.sort_by(|one, other| one.case.cmp(&other.case));
    for Entrant { name, server, .. } in &entrants {
        let peak_bytes = children::memory_bytes(server.pids[0], "VmHWM:");
        ycsb.peak_memory_bytes.push((name.clone(), peak_bytes));
    }
    Ok(())
}

impl Ycsb {
    fn page_cache(&self) -> String {
        match &self.unlimited_because {
            None => format!("A cgroup limits each server, with its page cache, to {CGROUP_MIB} MiB."),
            Some(reason) => format!(
                "**The page cache is not limited, so no read waits for the disk**: {reason}. `--cgroup` names another \
                 place."
            ),
        }
    }

    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## More data than memory\n\n{}. `torc bench`, 50 connections, synced writes. {} values of \
             {VALUE_BYTES} bytes are {:.1} times the {MEMORY_MAX_MIB} MiB of `memory_max` and of Kvrocks's block \
             cache. {} A is half updates, B 5 %, and C only reads, all by Zipf 0.99. Uniform reads all keys equally \
             often. {} Ratios are over the server beside Torc.",
            self.versions.join(", "),
            grouped(self.keys as f64),
            (self.keys * VALUE_BYTES) as f64 / (MEMORY_MAX_MIB << 20) as f64,
            self.page_cache(),
            self.pace.sentence(),
        );
        standing::append(text, &self.standings);
        text.push_str("\n| server | peak memory, MiB |\n|---|--:|\n");
        for (name, bytes) in &self.peak_memory_bytes {
            let _ = writeln!(text, "| {name} | {} |", bytes >> 20);
        }
    }
}
