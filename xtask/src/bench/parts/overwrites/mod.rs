//! One node in a cgroup is loaded with long JSON values, which are then overwritten twice at random, as fast as it
//! takes them. Its disk must level off, and every key must have its latest version in the end. Kvrocks does the same.

mod clients;
mod documents;

use std::fmt::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use serde::Serialize;

use self::clients::{CLIENTS, Client};
use self::documents::Documents;
use crate::bench::context::Bench;
use crate::bench::entrants::{Entrant, Mode, Role};
use crate::bench::measuring::cgroup::Cgroup;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::rival::Rival;
use crate::children;
use crate::server::{Durability, Kind};

const BYTES: u64 = 20_000_000_000;
const ROUNDS: usize = 2;
/// Each round of overwrites is measured in so many parts.
const PARTS: usize = 4;
const SAMPLE_EVERY: Duration = Duration::from_millis(250);
/// Kvrocks gets Torc's compression. With a lower cutoff, its blob files keep most of their garbage.
const KVROCKS: &str = "--workers 1 --rocksdb.write_buffer_size 64 --rocksdb.wal_ttl_seconds 0 \
    --rocksdb.wal_size_limit_mb 0 --rocksdb.enable_blob_files yes --rocksdb.compression zstd \
    --rocksdb.compression_level 1 --rocksdb.compression_start_level 0 --rocksdb.blob_garbage_collection_age_cutoff 100";

#[derive(Debug, Serialize)]
pub struct Overwrites {
    keys: u64,
    value_bytes: u64,
    cgroup_mib: u64,
    versions: Vec<String>,
    runs: Vec<Run>,
}

#[derive(Debug, Serialize)]
struct Run {
    name: String,
    phases: Vec<Phase>,
    refused_writes: u64,
    peak_memory_bytes: u64,
}

#[derive(Debug, Serialize)]
struct Phase {
    name: String,
    keys_per_second: f64,
    cpu_us_per_key: f64,
    /// The server's whole folder, with its log.
    peak_disk_bytes: u64,
    last_disk_bytes: u64,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Overwrites>) -> anyhow::Result<()> {
    let options = &bench.options;
    let documents = Documents::new();
    let rivals = options.rival(Rival::Kvrocks);
    disks.push(bench.disk()?);
    let overwrites = result.insert(Overwrites {
        keys: options.scaled(BYTES / documents.mean_bytes()),
        value_bytes: documents.mean_bytes(),
        cgroup_mib: options.size.node_memory,
        versions: bench.versions(&rivals)?,
        runs: Vec::new(),
    });
    for role in Role::all(bench, &[Mode::Available], &rivals) {
        let run = run(bench, role, overwrites.keys, &documents)?;
        overwrites.runs.push(run);
    }
    Ok(())
}

fn run(bench: &Bench, role: Role, keys: u64, documents: &Documents) -> anyhow::Result<Run> {
    let cgroup_mib = bench.options.size.node_memory;
    // Declared before the server, and so dropped after it.
    let cgroup = Cgroup::make(bench.options.cgroup.as_deref(), "overwrites", cgroup_mib << 20)?;
    let cache_mib = cgroup_mib / 4;
    let kvrocks = format!("{KVROCKS} --rocksdb.block_cache_size {cache_mib}");
    let entrant = Entrant::start(bench, role, Durability::Always, Kind::TorcWithin(cache_mib), &kvrocks)?;
    cgroup.add(entrant.server.pids[0])?;
    let client = |number| Client::new(number, keys, &entrant, matches!(role, Role::Rival(_)), documents);
    let mut clients = (0..CLIENTS).map(client).collect::<anyhow::Result<Vec<_>>>()?;
    let mut phases = vec![phase("load", keys, &entrant, &mut clients, Client::load)?];
    for part in 1..=ROUNDS * PARTS {
        let name = format!("overwritten {:.2} times", part as f64 / PARTS as f64);
        let count = keys / PARTS as u64;
        phases.push(phase(&name, count, &entrant, &mut clients, |it| it.overwrite(PARTS))?);
    }
    phases.push(phase("reading all", keys, &entrant, &mut clients, Client::check)?);
    let run = Run {
        name: entrant.name.clone(),
        phases,
        refused_writes: clients.iter().map(|client| client.refused).sum(),
        peak_memory_bytes: children::memory_bytes(entrant.server.pids[0], "VmHWM:"),
    };
    let folder = entrant.server.folder().to_owned();
    drop(entrant);
    std::fs::remove_dir_all(folder)?;
    Ok(run)
}

fn phase<'a>(
    name: &str,
    keys: u64,
    entrant: &Entrant,
    clients: &mut [Client<'a>],
    work: fn(&mut Client<'a>) -> anyhow::Result<()>,
) -> anyhow::Result<Phase> {
    let server = &entrant.server;
    let began = Instant::now();
    let cpu_before_us = children::cpu_us(&server.pids)?;
    let mut peak_disk_bytes = 0;
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(clients.iter_mut().map(|client| scope.spawn(move || work(client))));
        while !threads.iter().all(|thread| thread.is_finished()) {
            std::thread::sleep(SAMPLE_EVERY);
            peak_disk_bytes = peak_disk_bytes.max(bytes_below(server.folder()));
        }
        (threads.into_iter()).try_for_each(|thread| thread.join().map_err(|_| anyhow!("a client panicked"))?)
    })?;
    let phase = Phase {
        name: name.to_owned(),
        keys_per_second: keys as f64 / began.elapsed().as_secs_f64(),
        cpu_us_per_key: (children::cpu_us(&server.pids)? - cpu_before_us) / keys as f64,
        peak_disk_bytes,
        last_disk_bytes: bytes_below(server.folder()),
    };
    println!("{}: {phase:.0?}", entrant.name);
    Ok(phase)
}

/// Files may go meanwhile.
fn bytes_below(folder: &Path) -> u64 {
    let bytes_of = |entry: std::fs::DirEntry| match entry.metadata() {
        Ok(found) if found.is_dir() => bytes_below(&entry.path()),
        found => found.map_or(0, |found| found.len()),
    };
    std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(bytes_of)
        .sum()
}

impl Overwrites {
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Long values under overwrites, one node\n\n\
             {} values of {} bytes on average, in a cgroup of {} MiB. {}.",
            grouped(self.keys as f64),
            grouped(self.value_bytes as f64),
            self.cgroup_mib,
            self.versions.join("; ")
        );
        for run in &self.runs {
            let _ = writeln!(
                text,
                "\n{}: at most {} MiB of memory; {} writes were refused and sent again.\n\n\
                 | phase | keys a second | µs of CPU a key | disk at its peak, MB | relative to the load's end |\n\
                 |---|--:|--:|--:|--:|",
                run.name,
                run.peak_memory_bytes >> 20,
                run.refused_writes
            );
            for phase in &run.phases {
                let _ = writeln!(
                    text,
                    "| {} | {} | {:.0} | {} | {:.2} |",
                    phase.name,
                    grouped(phase.keys_per_second),
                    phase.cpu_us_per_key,
                    grouped(phase.peak_disk_bytes as f64 / 1e6),
                    phase.peak_disk_bytes as f64 / run.phases[0].last_disk_bytes as f64
                );
            }
        }
    }
}
