//! The common commands on one node, against Valkey and Redis at the same durability.
//!
//! Each command gets new servers, so a row does not depend on which others are chosen. Rows that differ only in Torc's
//! mode share the rivals' runs.

use anyhow::Context;
use clap::ValueEnum;

use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::{Entrant, Mode, Role};
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::Pace;
use crate::bench::options::Row;
use crate::bench::standing;
use crate::bench::valkey_benchmark::{CONNECTIONS, VALUE_BYTES, ValkeyBenchmark};
use crate::bench::workload::Workload;
use crate::server::{Durability, Kind};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 1.0,
};

impl Row {
    fn mode(self) -> Mode {
        match self {
            Self::AvailableGet | Self::AvailableSet | Self::BufferedSet | Self::AvailableHset => Mode::Available,
            _ => Mode::Consistent,
        }
    }

    /// The workload and the durability, which are all that matters to a rival.
    fn load(self) -> (Workload, Durability) {
        let workload = match self {
            Self::BufferedSet => return (Workload::Set, Durability::EverySecond),
            Self::AvailableGet | Self::ConsistentGet => Workload::Get,
            Self::AvailableSet | Self::ConsistentSet => Workload::Set,
            Self::AvailableHset => Workload::Hset,
            Self::ConsistentIncr => Workload::Incr,
            Self::ConsistentLpush => Workload::Lpush,
            Self::ConsistentZadd => Workload::Zadd,
            Self::ConsistentLimiter => Workload::Limiter,
        };
        (workload, Durability::Always)
    }

    fn name(self) -> String {
        let buffered = if self == Self::BufferedSet { ", buffered" } else { "" };
        format!("{}: {}{buffered}", self.mode().name(), self.load().0.name())
    }
}

pub fn measure(bench: &Bench) -> anyhow::Result<()> {
    let options = &bench.options;
    let pace = options.pace(PACE);
    let keys = options.scaled(KEYS);
    let generator = ValkeyBenchmark::install(bench, keys)?;
    println!(
        "\n## One node\n\n{}. `valkey-benchmark`, {CONNECTIONS} connections, {} keys or elements, values of \
         {VALUE_BYTES} bytes. Writes are synced (`appendfsync always`) unless buffered (`everysec`). CPU time is taken \
         until the server is at rest, and includes the rewriting of an append-only file. {pace}",
        bench.versions(&options.against)?,
        grouped(keys as f64),
    );
    standing::print_head(&options.against);
    let mut left = Row::value_variants().to_vec();
    left.retain(|row| options.rows.is_empty() || options.rows.contains(row));
    while let Some(load @ (workload, durability)) = left.first().map(|row| row.load()) {
        let rows: Vec<Row>;
        (rows, left) = left.iter().partition(|row| row.load() == load);
        let mut entrants = Vec::new();
        let mut commands = Vec::new();
        for role in Role::all(&Vec::from_iter(rows.iter().map(|row| row.mode())), &options.against) {
            let entrant = Entrant::start(bench, role, durability, Kind::Torc, "")?;
            commands.push(workload.prepare(&entrant, keys, VALUE_BYTES)?);
            entrants.push(entrant);
        }
        for &pipeline in &options.pipelines {
            let runs = generator.compare(&entrants, &commands, pipeline, pace);
            let runs = runs.with_context(|| workload.name())?;
            let (of_torc, of_rivals) = runs.split_at(rows.len());
            for (row, torc) in rows.iter().zip(of_torc) {
                println!("{}", standing::row(&row.name(), pipeline, torc, of_rivals));
            }
        }
    }
    Ok(())
}
