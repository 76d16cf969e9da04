//! The tables in the shape of a terabyte: all sizes are divided by 1,024, so a gigabyte has its levels and its number
//! of files. Upkeep runs to its end after each flush, so the figures that tests check are counts.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use lsm_tree::AbstractTree;
use tempfile::TempDir;
use torc_core::base::random::Random;

use super::long_values::{name, read, stored};
use super::new;
use crate::tables::trees::Tables;
use crate::values::choice::Urgency;

const SCALE: u64 = 1_024;
/// The long values of a flush at full scale: 32 MiB on disk.
const FLUSHED_VALUES: u64 = 8_192;

/// Counts what upkeep writes to tables.
struct Scaled {
    _dir: TempDir,
    tables: Tables,
    scale: u64,
    /// The ids of the tables that were counted are below this.
    next_table: u64,
    merged_bytes: u64,
}

/// What overwrites of long values have cost.
#[derive(Debug)]
struct Costs {
    files: usize,
    peak_per_live: f64,
    /// By the cleaner.
    read_per_freed: f64,
    table_bytes_per_overwrite: u64,
}

/// The CPU time of this process so far; 0 without Linux's `/proc`.
fn cpu_ms() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let ticks = stat.rsplit(')').next().unwrap_or_default().split(' ').skip(12).take(2);
    10 * ticks.filter_map(|ticks| ticks.parse::<u64>().ok()).sum::<u64>()
}

fn scattered(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Scaled {
    fn new() -> Self {
        Self::by(SCALE)
    }

    fn by(scale: u64) -> Self {
        let (_dir, mut tables) = new(&[]);
        tables.records.table_sizes.usual_bytes /= scale;
        tables.values.file_bytes.update(Relaxed, Relaxed, |bytes| bytes / scale);
        Self {
            _dir,
            tables,
            scale,
            next_table: 0,
            merged_bytes: 0,
        }
    }

    /// Flushes and merges, and returns the bytes of the flush's tables.
    fn flush(&mut self, items: impl Iterator<Item = (Bytes, Bytes)>) -> u64 {
        let items = std::collections::BTreeMap::from_iter(items).into_iter();
        self.tables
            .flush(items.map(|(name, stored)| Ok((name, Some(stored)))))
            .expect("flushed");
        let flushed_bytes = self.new_table_bytes();
        while self.tables.merge().expect("merged") {
            self.merged_bytes += self.new_table_bytes();
        }
        flushed_bytes
    }

    fn new_table_bytes(&mut self) -> u64 {
        let current = self.tables.records.read();
        let first = std::mem::replace(&mut self.next_table, current.tree.next_table_id());
        let new = current.tables().filter(|table| table.id() >= first);
        new.map(|table| table.metadata.file_size).sum()
    }

    /// Loads so many megabytes of long values, and overwrites random ones until as many are written `rounds` times.
    fn overwrite(mut self, megabytes: u64, rounds: u64) -> Costs {
        let count = megabytes * 1_000_000 / 4_230;
        let flushed = FLUSHED_VALUES / self.scale;
        let mut versions = vec![0; count as usize];
        let item = |number: u64, version: u64| (name(scattered(number)), stored(number, version));
        for numbers in Vec::from_iter(0..count).chunks(flushed as usize) {
            self.flush(numbers.iter().map(|number| item(*number, 0)));
        }
        let live_bytes = self.tables.disk_bytes();
        let mut random = Random::new(1);
        let mut peak_bytes = 0;
        let mut read_bytes = 0;
        let mut freed_bytes = 0;
        self.merged_bytes = 0;
        let flushes = rounds * count / flushed;
        let cpu_ms_before = cpu_ms();
        for _ in 0..flushes {
            let numbers = Vec::from_iter((0..flushed).map(|_| random.next_u64() % count));
            numbers.iter().for_each(|number| versions[*number as usize] += 1);
            self.flush(
                numbers
                    .into_iter()
                    .map(|number| item(number, versions[number as usize])),
            );
            peak_bytes = peak_bytes.max(self.tables.disk_bytes());
            while let Some(cleaned) = self.tables.clean(Urgency::WhileWriting).expect("cleaned") {
                read_bytes += cleaned.read_bytes;
                freed_bytes += cleaned.read_bytes - cleaned.written_bytes;
                assert_eq!(self.new_table_bytes(), 0);
            }
            self.tables.values.delete_retired(|| false).expect("deleted");
        }
        let cpu_ms_per_flush = (cpu_ms() - cpu_ms_before) as f64 / flushes as f64;
        println!("{cpu_ms_per_flush:.1} ms of CPU time for a flush and its upkeep");
        for (number, version) in (0..).zip(versions) {
            assert!(read(&self.tables, scattered(number)) == Ok(Some(stored(number, version))));
        }
        Costs {
            files: self.tables.values.files().0.len(),
            peak_per_live: peak_bytes as f64 / live_bytes as f64,
            read_per_freed: read_bytes as f64 / freed_bytes.max(1) as f64,
            table_bytes_per_overwrite: self.merged_bytes / (rounds * count),
        }
    }

    /// Loads so many megabytes of short values, and returns how often merges have rewritten them.
    fn rewrites(mut self, megabytes: u64, flush_bytes: u64) -> f64 {
        let mut random = Random::new(1);
        let mut flushed_bytes = 0;
        while flushed_bytes < megabytes * 1_000_000 {
            let item = |_| {
                let words = [(); 13].map(|()| random.next_u64().to_le_bytes());
                (name(random.next_u64()), Bytes::copy_from_slice(words.as_flattened()))
            };
            flushed_bytes += self.flush((0..flush_bytes / 130).map(item));
        }
        self.merged_bytes as f64 / flushed_bytes as f64
    }
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn under_overwrites_a_thousand_value_files_stay_within_half_more_than_their_live_size() {
    let costs = Scaled::new().overwrite(32, 2);
    assert!((1_000..2_500).contains(&costs.files), "{costs:?}");
    assert!(costs.peak_per_live < 1.5 && costs.read_per_freed < 10.0, "{costs:?}");
    assert!(costs.table_bytes_per_overwrite < 4_230, "{costs:?}");
}

#[test]
#[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
fn small_flushes_get_a_small_first_level() {
    let rewrites = Scaled::new().rewrites(3, 4 << 10);
    assert!(rewrites < 10.5, "{rewrites}");
}

fn megabytes() -> u64 {
    std::env::var("MEGABYTES").map_or(1_000, |text| text.parse().expect("a number"))
}

#[test]
#[ignore = "no test: a measurement; MEGABYTES sets its size"]
fn costs_of_long_values() {
    println!("{:.2?}", Scaled::new().overwrite(megabytes(), 1));
}

#[test]
#[ignore = "no test: a measurement; MEGABYTES sets its size"]
fn costs_of_long_values_at_full_scale() {
    println!("{:.2?}", Scaled::by(1).overwrite(megabytes(), 1));
}
