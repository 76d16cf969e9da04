//! One node takes eight times more data than `memory_max`, as fast as it can, while other clients read.

use std::fmt::Write;
use std::time::Duration;

use serde::Serialize;

use crate::bench::context::Bench;
use crate::bench::measuring::load::{Generator, Measurement};
use crate::children;
use crate::server::{Durability, Kind, Server};

const KEYS: u64 = 2_000_000;
const VALUE_BYTES: u64 = 1_000;
const MEMORY_MAX_MIB: u64 = 256;
/// The readers are measured in windows of this many seconds, for as long as the load lasts.
const WINDOW_SECONDS: f64 = 5.0;
/// Merges have ended if the directory keeps its size for this long.
const SETTLED_AFTER: Duration = Duration::from_secs(3);

/// What one load cost.
#[derive(Debug, Serialize)]
pub struct Loading {
    writes: Measurement,
    /// One for each window.
    reads: Vec<Measurement>,
    disk_bytes: u64,
}

/// Loads a fresh node.
pub fn measure(bench: &Bench, result: &mut Option<Loading>) -> anyhow::Result<()> {
    let generator = Generator {
        keys: KEYS,
        value_bytes: VALUE_BYTES,
        seconds: WINDOW_SECONDS,
        ..bench.generator.clone()
    };
    let (kind, folder) = (Kind::TorcWithin(MEMORY_MAX_MIB), bench.fresh("loading")?);
    let server = Server::start(kind, &bench.program, &folder, Durability::Always)?;
    let mut reads = Vec::new();
    let writes = std::thread::scope(|scope| {
        let writes = scope.spawn(|| generator.load_documents(&server));
        while !writes.is_finished() {
            reads.push(generator.read_beside(&server, reads.len())?);
        }
        // The last window has outlasted the load.
        reads.pop();
        writes.join().expect("it returns its errors")
    })?;
    let size = || {
        let said = children::ask("du", &["-sB1", &folder.to_string_lossy()])?;
        said.split_whitespace().next()?.parse::<u64>().ok()
    };
    let disk_bytes = loop {
        let before = size();
        std::thread::sleep(SETTLED_AFTER);
        if before == size() {
            break before.ok_or_else(|| anyhow::anyhow!("`du` can't measure {}", folder.display()))?;
        }
    };
    *result = Some(Loading {
        writes,
        reads,
        disk_bytes,
    });
    Ok(())
}

impl Loading {
    /// Appends this part's section to the report.
    pub fn append(&self, text: &mut String) {
        let p99s = Vec::from_iter(self.reads.iter().map(|reads| format!("{:.1}", reads.p99_us / 1e3)));
        let _ = writeln!(
            text,
            "\n## Loading {KEYS} documents of about {VALUE_BYTES} bytes with {MEMORY_MAX_MIB} MiB of memory\n\n\
             | records/s | CPU µs/record | peak MiB | disk MB after merges | GET p99 in each {WINDOW_SECONDS} s, ms |\n\
             |--:|--:|--:|--:|---|\n| {:.0} | {:.1} | {} | {} | {} |",
            self.writes.operations_per_second,
            self.writes.server_cpu_us,
            self.writes.peak_memory_bytes >> 20,
            self.disk_bytes / 1_000_000,
            p99s.join(", "),
        );
    }
}
