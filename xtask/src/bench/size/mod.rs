//! Whether costs stay level as the data outgrow memory: one node at a tenth of the keys and at all of them, then a
//! cluster through the events of its life. Every node has a cgroup, which bounds its page cache too.

mod alone;
mod cluster;
mod keys;
mod node;
mod records;

use clap::{Args, value_parser};
use serde::Serialize;

use super::{Bench, Results};

/// Options of the part `size`.
#[derive(Debug, Clone, Args)]
pub struct SizeOptions {
    /// Keys of the single node in the part `size`, which need 200 bytes of disk each; 0 leaves it out.
    #[arg(long, default_value_t = 100_000_000)]
    node_keys: u64,
    /// Keys of the cluster in the part `size`, which need 1,300 bytes of disk each; 0 leaves it out.
    #[arg(long, default_value_t = 20_000_000)]
    cluster_keys: u64,
    /// The memory of each node in the part `size`, with its page cache.
    #[arg(long, value_name = "MIB", default_value_t = 1_024, value_parser = value_parser!(u64).range(128..1 << 30))]
    node_memory: u64,
}

/// What was measured.
#[derive(Debug, Serialize)]
pub struct Size {
    memory_mib: u64,
    /// One node, at a tenth of its keys and at all.
    stages: Vec<alone::Stage>,
    /// Three nodes, likewise.
    lives: Vec<cluster::Life>,
}

/// Each result is kept as soon as it is there, since a run takes hours.
pub fn measure(bench: &Bench, results: &mut Results) -> anyhow::Result<()> {
    let options = &bench.options.size;
    results.disks.push(bench.disk()?);
    let size = results.size.insert(Size {
        memory_mib: options.node_memory,
        stages: Vec::new(),
        lives: Vec::new(),
    });
    if options.node_keys > 0 {
        alone::measure(bench, options.node_keys, &mut size.stages)?;
    }
    if options.cluster_keys > 0 {
        cluster::measure(bench, options.cluster_keys, &mut size.lives)?;
    }
    Ok(())
}

impl Size {
    pub fn append(&self, text: &mut String) {
        text.push_str(&format!(
            "\n## At size\n\nValues of {} bytes in an available bucket, with synced writes. A cgroup limits each node, \
             with its page cache, to {} MiB. The scrub is paused.\n",
            keys::VALUE_BYTES,
            self.memory_mib
        ));
        alone::append(text, &self.stages);
        cluster::append(text, &self.lives);
    }
}
