//! One node in a cgroup is loaded with long JSON values, which are then overwritten twice at random, as fast as it
//! takes them. Its disk must level off, and every key must have its latest version in the end. Kvrocks does the same.

mod clients;
mod documents;

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::anyhow;

use self::clients::{CLIENTS, Client};
use self::documents::Documents;
use crate::bench::context::Bench;
use crate::bench::entrants::{Entrant, Mode, Role};
use crate::bench::measuring::cgroup::Cgroup;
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

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let documents = Documents::new();
    let keys = bench.options.scaled(BYTES / documents.mean_bytes());
    println!(
        "\n## Long values under overwrites, one node\n\n{}. {} values of {} bytes on average, in a cgroup of {} MiB. \
         Sizes on disk are those of the server's whole folder, with its log.",
        bench.versions(&[Rival::Kvrocks])?,
        grouped(keys as f64),
        grouped(documents.mean_bytes() as f64),
        bench.options.node_memory,
    );
    run(bench, Role::Torc(Mode::Available), keys, &documents)?;
    run(bench, Role::Rival(Rival::Kvrocks), keys, &documents)
}

fn run(bench: &Bench, role: Role, keys: u64, documents: &Documents) -> anyhow::Result<()> {
    let cgroup_mib = bench.options.node_memory;
    // Declared before the server, and so dropped after it.
    let cgroup = Cgroup::make(bench.options.cgroup.as_deref(), "overwrites", cgroup_mib << 20)?;
    let cache_mib = cgroup_mib / 4;
    let kvrocks = format!("{KVROCKS} --rocksdb.block_cache_size {cache_mib}");
    let entrant = Entrant::start(bench, role, Durability::Always, Kind::TorcWithin(cache_mib), &kvrocks)?;
    cgroup.add(entrant.server.pids[0])?;
    let client = |number| Client::new(number, keys, &entrant, matches!(role, Role::Rival(_)), documents);
    let mut clients = (0..CLIENTS).map(client).collect::<anyhow::Result<Vec<_>>>()?;
    println!(
        "\n| {} | keys a second | µs of CPU a key | disk at its peak, MB | at the end, MB |\n|---|--:|--:|--:|--:|",
        entrant.name
    );
    phase("load", keys, &entrant, &mut clients, Client::load)?;
    for part in 1..=ROUNDS * PARTS {
        let name = format!("overwritten {:.2} times", part as f64 / PARTS as f64);
        let count = keys / PARTS as u64;
        phase(&name, count, &entrant, &mut clients, |it| it.overwrite(PARTS))?;
    }
    phase("reading all", keys, &entrant, &mut clients, Client::check)?;
    println!(
        "\nThe server took at most {} MiB of memory. {} writes were refused and sent again.",
        children::memory_bytes(entrant.server.pids[0], "VmHWM:") >> 20,
        clients.iter().map(|client| client.refused).sum::<u64>()
    );
    let folder = entrant.server.folder().to_owned();
    drop(entrant);
    Ok(std::fs::remove_dir_all(folder)?)
}

/// Lets all clients work, and prints a row.
fn phase<'a>(
    name: &str,
    keys: u64,
    entrant: &Entrant,
    clients: &mut [Client<'a>],
    work: fn(&mut Client<'a>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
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
    println!(
        "| {name} | {} | {:.0} | {} | {} |",
        grouped(keys as f64 / began.elapsed().as_secs_f64()),
        (children::cpu_us(&server.pids)? - cpu_before_us) / keys as f64,
        grouped(peak_disk_bytes as f64 / 1e6),
        grouped(bytes_below(server.folder()) as f64 / 1e6),
    );
    Ok(())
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
