//! What the run was like, as JSON and in a few lines.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;

use serde::Serialize;

use super::mark::Mark;
use crate::chaos::clients::writer::Totals;
use crate::chaos::clients::{strong, tables};
use crate::chaos::nodes::cluster::Cluster;
use crate::chaos::nodes::node::MEMORY_MAX_MIB;

/// The most memory that a node's process is promised to take.
const MEMORY_BYTES_MAX: u64 = (MEMORY_MAX_MIB + 150) << 20;

#[derive(Debug, Serialize)]
pub struct Report {
    pub seed: u64,
    pub seconds: f64,
    pub reads: u64,
    pub writes: u64,
    pub sloppy_writes: u64,
    pub reads_with_siblings: u64,
    pub slowest_ms: u64,
    pub errors: BTreeMap<String, u64>,
    pub broken_promises: u64,
    pub broken: Vec<String>,
    /// Keys whose replicas differed at the end; none were compared if the nodes did not become whole.
    pub unequal_keys: Option<u64>,
    pub memory_bytes_max_of_a_node: u64,
    pub strong: strong::Notes,
    pub tables: Option<tables::Notes>,
    pub faults: Vec<Mark>,
}

impl Report {
    pub fn new(
        seed: u64,
        cluster: &Cluster,
        tally: &Mutex<Totals>,
        faults: Vec<Mark>,
        unequal_keys: Option<u64>,
        strong: strong::Notes,
    ) -> Self {
        let tally = tally.lock().expect("no holder panics");
        let (largest, peak_bytes) = cluster.peak();
        let mut broken = tally.broken.clone();
        let is_too_large = peak_bytes > MEMORY_BYTES_MAX;
        if is_too_large {
            let name = &largest.name;
            let took = peak_bytes >> 20;
            let may = MEMORY_BYTES_MAX >> 20;
            let words = format!("{name} took {took} MiB of memory, and may take {may} MiB");
            cluster.note(format!("BROKEN: {words}"));
            broken.push(words);
        }
        Self {
            seed,
            seconds: cluster.seconds(),
            reads: tally.reads,
            writes: tally.writes,
            sloppy_writes: tally.sloppy,
            reads_with_siblings: tally.siblings,
            slowest_ms: tally.times_us.iter().max().map_or(0, |us| u64::from(us / 1_000)),
            errors: tally.errors.clone(),
            broken_promises: tally.broken_count + u64::from(is_too_large),
            broken,
            unequal_keys,
            memory_bytes_max_of_a_node: peak_bytes,
            strong,
            tables: None,
            faults,
        }
    }

    /// True if every promise was kept.
    pub fn is_clean(&self) -> bool {
        self.broken_promises == 0
            && self.strong.history.is_linearizable
            && self.tables.iter().all(tables::Notes::is_clean)
            && self.unequal_keys == Some(0)
    }

    /// Writes `chaos.json` into a folder.
    pub fn write(&self, folder: &Path) -> anyhow::Result<()> {
        let mut text = serde_json::to_string_pretty(self)?;
        text.push('\n');
        std::fs::write(folder.join("chaos.json"), text)?;
        Ok(())
    }

    /// A summary of a few lines.
    pub fn summary(&self) -> String {
        let errors: u64 = self.errors.values().sum();
        let mut text = format!(
            "chaos: {:.0} s, {} reads, {} writes ({} by fallbacks), {errors} errors, {} faults; slowest {} ms, at most \
             {} MiB a node\n",
            self.seconds,
            self.reads,
            self.writes,
            self.sloppy_writes,
            self.faults.len(),
            self.slowest_ms,
            self.memory_bytes_max_of_a_node >> 20
        );
        for (kind, count) in &self.errors {
            text.push_str(&format!("chaos:   {count:>7} {kind}\n"));
        }
        text.push_str(&format!(
            "chaos: {} broken promises; keys that differ between replicas: {}\n",
            self.broken_promises,
            self.unequal_keys
                .map_or("not compared".to_owned(), |count| count.to_string())
        ));
        text.extend(self.tables.iter().map(tables::Notes::summary));
        text + &self.strong.summary()
    }
}
