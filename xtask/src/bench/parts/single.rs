//! The common commands on one node, against Valkey, Redis and Kvrocks at the same durability.
//!
//! Each command gets new servers, so a row does not depend on which others are chosen. Rows that differ only in Torc's
//! mode share the rivals' runs.

use std::fmt::Write as _;

use anyhow::Context;
use clap::ValueEnum;
use serde::Serialize;

use crate::bench::context::{Bench, KEYS};
use crate::bench::entrants::{Entrant, Mode, Role};
use crate::bench::measuring::load::Disk;
use crate::bench::measuring::numbers::grouped;
use crate::bench::measuring::run::Pace;
use crate::bench::options::Row;
use crate::bench::rival::Rival;
use crate::bench::standing::{self, Standing};
use crate::bench::valkey_benchmark::{CONNECTIONS, VALUE_BYTES, ValkeyBenchmark};
use crate::bench::workload::Workload;
use crate::server::{Durability, Kind};

const PACE: Pace = Pace {
    rounds: 3,
    seconds: 1.0,
};

#[derive(Debug, Serialize)]
pub struct Single {
    pace: Pace,
    keys: u64,
    versions: Vec<String>,
    /// The server whose rate is the denominator of the ratios.
    reference: String,
    standings: Vec<Standing>,
}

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

pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Single>) -> anyhow::Result<()> {
    let options = &bench.options;
    let pace = options.pace(PACE);
    let keys = options.scaled(KEYS);
    let rivals = options.rivals();
    let generator = ValkeyBenchmark::install(bench, keys)?;
    disks.push(bench.disk()?);
    let single = result.insert(Single {
        pace,
        keys,
        versions: bench.versions(&rivals)?,
        reference: reference(bench, &rivals),
        standings: Vec::new(),
    });
    let mut left = Row::value_variants().to_vec();
    left.retain(|row| options.rows.is_empty() || options.rows.contains(row));
    let order = Vec::from_iter(left.iter().map(|row| row.name()));
    while let Some(load @ (workload, durability)) = left.first().map(|row| row.load()) {
        let rows: Vec<Row>;
        (rows, left) = left.iter().partition(|row| row.load() == load);
        let roles = Role::all(bench, &Vec::from_iter(rows.iter().map(|row| row.mode())), &rivals);
        let mut entrants = Vec::new();
        let mut commands = Vec::new();
        for &role in &roles {
            let entrant = Entrant::start(bench, role, durability, Kind::Torc, "")?;
            commands.push(workload.prepare(&entrant, keys, VALUE_BYTES)?);
            entrants.push(entrant);
        }
        for &pipeline in &options.pipelines {
            let runs = generator.compare(&entrants, &commands, pipeline, pace);
            let runs = runs.with_context(|| workload.name())?;
            for row in &rows {
                let standing = Standing::of(row.name(), pipeline, row.mode(), &roles, &runs);
                println!("{}", standing.progress());
                single.standings.push(standing);
            }
        }
        let place = |standing: &Standing| order.iter().position(|name| *name == standing.case);
        single.standings.sort_by_key(place);
    }
    Ok(())
}

/// Describes in words the reference that [`Standing::of`] chooses.
fn reference(bench: &Bench, rivals: &[Rival]) -> String {
    let has = |rival| rivals.contains(&rival);
    let words = match (has(Rival::Valkey), has(Rival::Redis)) {
        _ if bench.before.is_some() => "the older Torc",
        (true, true) => "the faster of Valkey and Redis",
        (true, false) => "Valkey",
        (false, true) => "Redis",
        (false, false) if has(Rival::Kvrocks) => "Kvrocks",
        (false, false) => "no other server",
    };
    words.to_owned()
}

impl Single {
    pub fn append(&self, text: &mut String) {
        let _ = writeln!(
            text,
            "\n## One node\n\n{}. `valkey-benchmark`, {CONNECTIONS} connections, {} keys or elements, values of \
             {VALUE_BYTES} bytes. Writes are synced (`appendfsync always`) unless buffered (`everysec`). CPU time is \
             taken until the server is at rest, and includes the rewriting of an append-only file. {} Ratios are over \
             {}.",
            self.versions.join(", "),
            grouped(self.keys as f64),
            self.pace.sentence(),
            self.reference
        );
        standing::append(text, &self.standings);
    }
}
