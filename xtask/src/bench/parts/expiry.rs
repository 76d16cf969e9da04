//! The CPU time to write a million keys with a ttl into a consistent bucket, against that to delete them as they
//! expire. The ttl is just long enough that the two don't overlap.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::ensure;
use serde::Serialize;

use crate::bench::context::Bench;
use crate::bench::entrants::{Entrant, Mode, Role};
use crate::bench::measuring::comparison::median;
use crate::bench::measuring::cpu::Reading;
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::Pace;
use crate::bench::valkey_benchmark::{CONNECTIONS, VALUE_BYTES, ValkeyBenchmark};
use crate::server::{Durability, Kind};

const KEYS: u64 = 1_000_000;
const PIPELINE: u64 = 16;
/// The ttl is this many times what a probe with a tenth of the keys predicts, since that meets no compactions.
const TTL_MARGIN: f64 = 2.0;
/// The CPU reading that separates the writing from the deleting is taken this long before the first key can expire.
const READING_MARGIN: Duration = Duration::from_millis(200);
const COUNT_EVERY: Duration = Duration::from_millis(200);
/// A sweep that has deleted nothing for this long has stopped.
const STALL_TIME_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Serialize)]
pub struct Expiry {
    keys: u64,
    /// The runs of each server, with the server's name.
    lives: Vec<(String, Vec<Life>)>,
}

/// All keys, from their writing to their deletion. CPU times are those of one key.
#[derive(Debug, Serialize)]
struct Life {
    ttl_seconds: f64,
    writes_per_second: f64,
    write_us: f64,
    write_core_us: f64,
    delete_us: f64,
    delete_core_us: f64,
    /// From the expiry of the last key until none is left.
    lag_seconds: f64,
}

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Expiry>) -> anyhow::Result<()> {
    let keys = bench.options.scaled(KEYS).next_multiple_of(PIPELINE);
    let rounds = bench
        .options
        .pace(Pace {
            rounds: 1,
            seconds: 0.0,
        })
        .rounds;
    let generator = ValkeyBenchmark::install(bench, keys)?;
    disks.push(bench.disk()?);
    let roles = Role::all(bench, &[Mode::Consistent], &[]);
    let lives = roles.iter().map(|role| (role.heading(), Vec::new())).collect();
    let expiry = result.insert(Expiry { keys, lives });
    for _ in 0..rounds {
        for (&role, (name, lives)) in roles.iter().zip(&mut expiry.lives) {
            let start = || Entrant::start(bench, role, Durability::Always, Kind::Torc, "");
            let probe_keys = (keys / 10).next_multiple_of(PIPELINE).max(PIPELINE);
            let rate = write(&generator, &start()?, probe_keys, Duration::from_secs(3_600))?;
            let ttl = Duration::from_secs((TTL_MARGIN * keys as f64 / rate).ceil() as u64 + 1);
            println!("{name}: {keys} keys with a ttl of {} s", ttl.as_secs());
            lives.push(live(&generator, &start()?, keys, ttl)?);
        }
    }
    Ok(())
}

/// Writes each key once, and says how many a second.
fn write(generator: &ValkeyBenchmark, entrant: &Entrant, keys: u64, ttl: Duration) -> anyhow::Result<f64> {
    let command = format!("--sequential SET key:__rand_int__ __data__ PX {}", ttl.as_millis());
    Ok(generator.run(entrant, &command, PIPELINE, keys)?.operations_per_second)
}

fn live(generator: &ValkeyBenchmark, entrant: &Entrant, keys: u64, ttl: Duration) -> anyhow::Result<Life> {
    let (pids, mut connection) = (&entrant.server.pids, entrant.connect()?);
    // `DBSIZE` reads one record, and counts a key that has expired until that is deleted.
    let mut count = || anyhow::Ok(connection.ask(&["DBSIZE"])?.parse::<u64>()?);
    let empty = Reading::at_rest(pids)?;
    let first_expiry = Instant::now() + ttl;
    let writes_per_second = write(generator, entrant, keys, ttl)?;
    let last_expiry = Instant::now() + ttl;

    std::thread::sleep((first_expiry - READING_MARGIN).saturating_duration_since(Instant::now()));
    let (full, mut left) = (Reading::now(pids)?, count()?);
    ensure!(
        Instant::now() < first_expiry,
        "keys expired before all were written: the node was far slower than in the probe"
    );
    ensure!(left == keys, "the bucket has {left} keys, though {keys} were written");
    let mut progressed = last_expiry;
    while left > 0 {
        std::thread::sleep(COUNT_EVERY);
        let before = std::mem::replace(&mut left, count()?);
        if left < before {
            progressed = progressed.max(Instant::now());
        }
        ensure!(progressed.elapsed() < STALL_TIME_MAX, "{left} expired keys stay");
    }
    let lag_seconds = last_expiry.elapsed().as_secs_f64();
    let (writing, deleting) = (full.since(&empty), Reading::at_rest(pids)?.since(&full));
    Ok(Life {
        ttl_seconds: ttl.as_secs_f64(),
        writes_per_second,
        write_us: writing.all_us / keys as f64,
        write_core_us: writing.main_us / keys as f64,
        delete_us: deleting.all_us / keys as f64,
        delete_core_us: deleting.main_us / keys as f64,
        lag_seconds,
    })
}

impl Expiry {
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## Expiry\n\n{} keys with values of {VALUE_BYTES} bytes and a ttl, written to a consistent bucket on \
             one node by {CONNECTIONS} connections in pipelines of {PIPELINE}. Times are CPU time for a key, of the \
             node and then of its core thread.\n\n\
             | server | runs | ttl, s | writes/s | writing, µs | deleting, µs | deleting over writing | \
             all gone after the last expiry, s |\n|---|--:|--:|--:|--:|--:|--:|--:|",
            grouped(self.keys as f64)
        );
        for (name, lives) in self.lives.iter().filter(|(_, lives)| !lives.is_empty()) {
            let of = |pick: fn(&Life) -> f64| median(lives.iter().map(pick).collect());
            let _ = writeln!(
                text,
                "| {name} | {} | {:.0} | {} | {:.2}; {:.2} | {:.2}; {:.2} | **{:.2}** | {:.1} |",
                lives.len(),
                of(|life| life.ttl_seconds),
                grouped(of(|life| life.writes_per_second)),
                of(|life| life.write_us),
                of(|life| life.write_core_us),
                of(|life| life.delete_us),
                of(|life| life.delete_core_us),
                of(|life| life.delete_us / life.write_us),
                of(|life| life.lag_seconds),
            );
        }
    }
}
