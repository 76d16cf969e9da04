//! Whether costs stay level as the data outgrow memory: one node at a tenth of the keys and at all of them, then a
//! cluster through the events of its life, then an etcd bucket. Every node has a cgroup, which bounds its page cache
//! too.

mod alone;
mod cluster;
mod etcd;
mod keys;
mod node;
mod records;

use serde::Serialize;

use crate::bench::context::Bench;
use crate::bench::measuring::load::Disk;

/// What was measured.
#[derive(Debug, Serialize)]
pub struct Size {
    memory_mib: u64,
    /// One node, at a tenth of its keys and at all.
    stages: Vec<alone::Stage>,
    /// Three nodes, likewise.
    lives: Vec<cluster::Life>,
    etcd: Vec<etcd::Stage>,
}

/// Each result is kept as soon as it is there, since a run takes hours.
pub fn measure(bench: &Bench, disks: &mut Vec<Disk>, result: &mut Option<Size>) -> anyhow::Result<()> {
    let options = &bench.options.size;
    disks.push(bench.disk()?);
    let size = result.insert(Size {
        memory_mib: options.node_memory,
        stages: Vec::new(),
        lives: Vec::new(),
        etcd: Vec::new(),
    });
    if options.node_keys > 0 {
        alone::measure(bench, options.node_keys, &mut size.stages)?;
    }
    if options.cluster_keys > 0 {
        cluster::measure(bench, options.cluster_keys, &mut size.lives)?;
    }
    if options.etcd_megabytes > 0 {
        etcd::measure(bench, options.etcd_megabytes, &mut size.etcd)?;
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
        etcd::append(text, &self.etcd);
    }
}
