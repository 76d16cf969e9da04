//! Random reads of ten times more data than memory, against Kvrocks with the same memory.
//!
//! Each server has a cgroup of its own, or else the page cache would hold all of the data. Where there can be none the
//! part still runs, and says so.

use crate::bench::context::Bench;
use crate::bench::entrants::{self, Entrant, Mode, Role};
use crate::bench::measuring::cgroup::Cgroup;
use crate::bench::measuring::load::Generator;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::{Pace, Run};
use crate::bench::rival::Rival;
use crate::bench::standing;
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
const RIVALS: [Rival; 1] = [Rival::Kvrocks];

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let options = &bench.options;
    let pace = options.pace(PACE);
    let keys = options.scaled(KEYS);
    println!(
        "\n## More data than memory\n\n{}. `torc bench` reads {} values of {VALUE_BYTES} bytes at random, on 50 \
         connections. `memory_max` and Kvrocks's block cache have {MEMORY_MAX_MIB} MiB. {pace}",
        bench.versions(&RIVALS)?,
        grouped(keys as f64),
    );
    let roles = Role::all(&MODES, &RIVALS);
    let make = |at: usize| Cgroup::make(options.cgroup.as_deref(), &at.to_string(), CGROUP_MIB << 20);
    // Declared before the servers, and so dropped after them.
    let cgroups: anyhow::Result<Vec<Cgroup>> = (0..roles.len()).map(make).collect();
    match &cgroups {
        Ok(_) => println!("A cgroup limits each server, with its page cache, to {CGROUP_MIB} MiB."),
        Err(error) => println!("**The page cache is not limited**: {error:#}. `--cgroup` names another place."),
    }

    // Kvrocks's write buffers come on top of its cache, as Torc's do; with the default of 64 MiB each they don't fit.
    let kvrocks = format!("--rocksdb.block_cache_size {MEMORY_MAX_MIB} --rocksdb.write_buffer_size 16");
    let torc = Kind::TorcWithin(MEMORY_MAX_MIB);
    let mut entrants = Vec::new();
    for (at, &role) in roles.iter().enumerate() {
        let entrant = Entrant::start(bench, role, Durability::Always, torc, &kvrocks)?;
        if let Ok(cgroups) = &cgroups {
            cgroups[at].add(entrant.server.pids[0])?;
        }
        eprintln!("writing {keys} keys to {}", entrant.name);
        Workload::Set.prepare(&entrant, keys, VALUE_BYTES as usize)?;
        entrants.push(entrant);
    }

    let generator = Generator {
        value_bytes: VALUE_BYTES,
        ..bench.generator(keys)
    };
    // A seed that came again would ask for the very keys that its last run has brought into the caches.
    let mut seeds = vec![0; entrants.len()];
    let mut run = |at: usize, pipeline| {
        seeds[at] += 1;
        let Entrant { server, database, .. } = &entrants[at];
        Run::observe(server, || {
            generator.read(server, *database, pipeline, pace.seconds, seeds[at])
        })
    };
    let names = entrants::names(&entrants);
    let warm_up = Pace { rounds: 1, ..pace };
    warm_up.alternate(&names, |at| run(at, 16))?;
    standing::print_head(&RIVALS);
    for &pipeline in &options.pipelines {
        let runs = pace.alternate(&names, |at| run(at, pipeline))?;
        let (of_torc, of_rivals) = runs.split_at(MODES.len());
        for (mode, torc) in MODES.into_iter().zip(of_torc) {
            println!("{}", standing::row(mode.name(), pipeline, torc, of_rivals));
        }
    }
    println!("\n| server | peak memory, MiB |\n|---|--:|");
    for Entrant { name, server, .. } in &entrants {
        println!(
            "| {name} | {} |",
            children::memory_bytes(server.pids[0], "VmHWM:") >> 20
        );
    }
    Ok(())
}
