//! Whether disk and memory level off while clients write short-lived keys, at a quarter of the highest rate at which
//! three nodes take the same commands.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use serde_json::json;
use torc_testkit::client::Client;

use crate::base::draw::Draw;
use crate::bench::context::Bench;
use crate::bench::measuring::connection::Connection;
use crate::bench::measuring::numbers::grouped;
use crate::bench::options::Life;
use crate::children;
use crate::server::{Durability, Kind, Server};

const CONNECTIONS: u64 = 48;
/// The keys that a connection writes at once.
const PIPELINE: u64 = 16;
const TTL_SECONDS: &str = "10";
const SPLIT_GROUPS: u16 = 6;
/// The highest rate is measured for this long.
const PROBE_TIME: Duration = Duration::from_secs(15);
const SAMPLE_EVERY: Duration = Duration::from_secs(5);
/// The share of the highest rate that is written.
const SHARE: f64 = 0.25;
/// A run counts only if the nodes took this share of the rate that was asked for.
const TAKEN_MIN: f64 = 0.95;
/// Compactions give the curves a sawtooth shape. A curve is level if its peak in the second half is at most this many
/// times its peak in the first.
const GROWTH_MAX: f64 = 1.15;

impl Life {
    /// How long garbage may rightly grow. The fields of a hash wait before their head does, and ten minutes longer if
    /// it has expired. An expired counter waits twice: it first becomes a tombstone.
    fn rising_time(self) -> Duration {
        Duration::from_secs(match self {
            Self::Consistent | Self::Split => 120,
            Self::Strings | Self::Deletes | Self::Counters | Self::Siblings => 420,
            Self::Hashes | Self::ExpiringCounters => 900,
            Self::ExpiringHashes => 1_500,
        })
    }

    fn start(self, bench: &Bench) -> anyhow::Result<Server> {
        let kind = match self {
            Self::Consistent => Kind::TorcDevAsRedis,
            _ => Kind::TorcDev,
        };
        let server = Server::start(kind, &bench.program, &bench.fresh("level")?, Durability::Always)?;
        if self == Self::Split {
            server.split("redis", SPLIT_GROUPS)?;
            // Otherwise each key of a pipeline would wait for the one before it.
            server.order("bucket set redis --pipeline-order key")?;
        }
        if matches!(self, Self::Counters | Self::ExpiringCounters) {
            server.make_bucket_anew(&json!({"conflict": "merge"}))?;
        }
        Ok(server)
    }

    /// The command that writes a key, and the one that dooms it if that takes another.
    fn commands<'a>(self, key: &'a str, value: &'a str) -> (Vec<&'a str>, Option<Vec<&'a str>>) {
        let hash = || vec!["HSET", key, "data", value, "user", "someone", "visits", "1"];
        match self {
            Self::Deletes => (vec!["SET", key, value], Some(vec!["DEL", key])),
            Self::Hashes => (hash(), Some(vec!["DEL", key])),
            Self::ExpiringHashes => (hash(), Some(vec!["EXPIRE", key, TTL_SECONDS])),
            Self::Counters => (vec!["INCR", key], Some(vec!["DEL", key])),
            Self::ExpiringCounters => (vec!["INCR", key], Some(vec!["EXPIRE", key, TTL_SECONDS])),
            Self::Strings | Self::Siblings | Self::Consistent | Self::Split => {
                (vec!["SET", key, value, "EX", TTL_SECONDS], None)
            }
        }
    }
}

struct Run {
    life: Life,
    asked_keys_per_second: f64,
    keys_per_second: f64,
    samples: Vec<Sample>,
}

/// Sums over the nodes.
struct Sample {
    second: f64,
    disk_bytes: f64,
    memory_bytes: f64,
}

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    println!(
        "\n## Short-lived keys, three nodes\n\nDisk and memory are sums over the nodes: their peaks in the first and \
         the second half of the time after their rise.\n\n\
         | keys | asked for, keys/s | written, keys/s | disk, MB | memory, MB | verdict |\n|---|--:|--:|--:|--:|---|"
    );
    for &life in &bench.options.lives {
        let highest = write_beside(&life.start(bench)?, life, f64::INFINITY, || {
            std::thread::sleep(PROBE_TIME)
        })?;
        let length = life.rising_time() + Duration::from_secs_f64(60.0 * bench.options.level_minutes);
        let asked = SHARE * highest;
        eprintln!("{life:?}: {asked:.0} keys a second for {length:?}");
        let server = life.start(bench)?;
        let mut samples = Vec::new();
        let keys_per_second = write_beside(&server, life, asked, || samples = sample(&server, length))?;
        let run = Run {
            life,
            asked_keys_per_second: asked,
            keys_per_second,
            samples,
        };
        run.print();
    }
    Ok(())
}

fn sample(server: &Server, length: Duration) -> Vec<Sample> {
    let client = Client::new();
    let started = Instant::now();
    let mut samples = Vec::new();
    while started.elapsed() < length {
        std::thread::sleep(SAMPLE_EVERY);
        let disk_of = |node| {
            let metrics = client.metrics(&format!("http://{node}/metrics"));
            metrics.get("torc_store_disk_bytes").copied()
        };
        // A node that does not answer would pass for an empty one.
        let Some(disk_bytes) = server.http.iter().map(disk_of).sum() else {
            continue;
        };
        let memory_of = |&pid| children::memory_bytes(pid, "VmRSS:") as f64;
        let sample = Sample {
            second: started.elapsed().as_secs_f64(),
            disk_bytes,
            memory_bytes: server.pids.iter().map(memory_of).sum(),
        };
        if samples.len().is_multiple_of(12) {
            let [disk, memory] = [disk_bytes, sample.memory_bytes].map(|bytes| bytes / 1e6);
            eprintln!("{:.0} s: {disk:.0} MB on disk, {memory:.0} MB of memory", sample.second);
        }
        samples.push(sample);
    }
    samples
}

/// Writes at most `keys_per_second` new keys a second until `wait` returns, and says how many a second the nodes took.
fn write_beside(server: &Server, life: Life, keys_per_second: f64, wait: impl FnOnce()) -> anyhow::Result<f64> {
    let writers = Writers {
        life,
        gap: Duration::from_secs_f64(PIPELINE as f64 / keys_per_second),
        started: Instant::now(),
        is_over: AtomicBool::new(false),
        taken: AtomicU64::new(0),
    };
    std::thread::scope(|scope| {
        let writers = &writers;
        let addresses = server.addresses.iter().cycle();
        let spawn = |(number, address): (u64, &String)| {
            let address = address.clone();
            scope.spawn(move || writers.write(number, &address))
        };
        let threads = Vec::from_iter((0..CONNECTIONS).zip(addresses).map(spawn));
        wait();
        let rate = writers.taken.load(Relaxed) as f64 / writers.started.elapsed().as_secs_f64();
        writers.is_over.store(true, Relaxed);
        for thread in threads {
            thread.join().map_err(|_| anyhow!("a writer panicked"))??;
        }
        Ok(rate)
    })
}

struct Writers {
    life: Life,
    /// The time between two pipelines, of whichever connections.
    gap: Duration,
    started: Instant,
    is_over: AtomicBool,
    /// Keys whose commands all succeeded.
    taken: AtomicU64,
}

impl Writers {
    fn write(&self, number: u64, address: &str) -> anyhow::Result<()> {
        let mut connection = Connection::open(address, 0)?;
        if self.life == Life::Siblings {
            connection.ask(&["TORC.USE", "default"])?;
        }
        let mut turn = number;
        while !self.is_over.load(Relaxed) {
            std::thread::sleep(self.gap.mul_f64(turn as f64).saturating_sub(self.started.elapsed()));
            let numbers = turn * PIPELINE..(turn + 1) * PIPELINE;
            let items = Vec::from_iter(numbers.map(|key| (format!("session:{key}"), noise(key))));
            let commands = items.iter().map(|(key, value)| self.life.commands(key, value));
            let (writes, dooms): (Vec<_>, Vec<_>) = commands.unzip();
            let dooms = Vec::from_iter(dooms.into_iter().flatten());
            let failed = connection.ask_all(&writes)? + connection.ask_all(&dooms)?;
            self.taken.fetch_add(PIPELINE.saturating_sub(failed), Relaxed);
            turn += CONNECTIONS;
        }
        Ok(())
    }
}

/// A value of 100 bytes that the tables can't compress much.
fn noise(key: u64) -> String {
    let mut draw = Draw::new(key, 0);
    (0..100).map(|_| char::from(b'0' + draw.below(64) as u8)).collect()
}

impl Run {
    /// The peaks of a curve in the two halves of the time after its rise.
    fn peaks(&self, curve: fn(&Sample) -> f64) -> [f64; 2] {
        let rising_seconds = self.life.rising_time().as_secs_f64();
        let risen = self.samples.partition_point(|sample| sample.second < rising_seconds);
        let judged = &self.samples[risen..];
        let halves: [&[Sample]; 2] = judged.split_at(judged.len() / 2).into();
        halves.map(|half| half.iter().map(curve).fold(0.0, f64::max))
    }

    fn verdict(&self) -> &'static str {
        let is_level = |[first, second]: [f64; 2]| first > 0.0 && second <= GROWTH_MAX * first;
        if self.keys_per_second < TAKEN_MIN * self.asked_keys_per_second {
            "writes fell behind"
        } else if !is_level(self.peaks(|sample| sample.disk_bytes)) {
            "the disk grows"
        } else if !is_level(self.peaks(|sample| sample.memory_bytes)) {
            "memory grows"
        } else {
            "level"
        }
    }

    fn print(&self) {
        let megabytes = |curve| self.peaks(curve).map(|bytes| grouped(bytes / 1e6)).join("; ");
        println!(
            "| {:?} | {} | {} | {} | {} | **{}** |",
            self.life,
            grouped(self.asked_keys_per_second),
            grouped(self.keys_per_second),
            megabytes(|sample| sample.disk_bytes),
            megabytes(|sample| sample.memory_bytes),
            self.verdict()
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(keys_per_second: f64, disk_bytes: fn(f64) -> f64) -> &'static str {
        let samples = (0..2_220).map(f64::from).map(|second| Sample {
            second,
            disk_bytes: disk_bytes(second),
            memory_bytes: 1.0,
        });
        let run = Run {
            life: Life::Strings,
            asked_keys_per_second: 100.0,
            keys_per_second,
            samples: samples.collect(),
        };
        run.verdict()
    }

    #[test]
    fn saw_teeth_are_level_and_a_slope_is_not() {
        let teeth: fn(f64) -> f64 = |second| second.min(300.0) + second % 200.0;
        assert_eq!(verdict(100.0, teeth), "level");
        assert_eq!(verdict(90.0, teeth), "writes fell behind");
        assert_eq!(verdict(100.0, |second| 300.0 + second / 5.0), "the disk grows");
    }
}
