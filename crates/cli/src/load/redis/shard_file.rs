//! The slots of the files that one shard of a Redis Cluster has saved.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use super::topology::Topology;

/// Where a node of a cluster keeps its `CLUSTER NODES`, beside its RDB file.
pub const NODES_FILE: &str = "nodes.conf";

/// The slots that the node's [`NODES_FILE`] gives to its shard. `None` without such a file, or if that is another
/// shard's, so that it lacks some of the `filled` slots.
pub fn owned_slots(snapshot: &Path, filled: &BTreeSet<u16>) -> Option<Vec<RangeInclusive<u16>>> {
    let text = std::fs::read_to_string(snapshot.with_file_name(NODES_FILE)).ok()?;
    let nodes = Vec::from_iter(text.lines().filter(|line| !line.starts_with("vars ")));
    let mut topology = Topology::parse(&nodes.join("\n"))?;
    let slots = topology.primaries.swap_remove(topology.own_shard()?).slots;
    let is_owned = |slot: &u16| slots.iter().any(|range| range.contains(slot));
    filled.iter().all(is_owned).then_some(slots)
}

/// True if a node of a cluster has its [`NODES_FILE`] in or above the append-only folder of this path.
pub fn is_in_a_node(log: &Path) -> bool {
    log.ancestors().take(3).any(|folder| folder.join(NODES_FILE).exists())
}

/// The same slots as ranges.
pub fn ranges_of(slots: &BTreeSet<u16>) -> Vec<RangeInclusive<u16>> {
    let slots = Vec::from_iter(slots.iter().copied());
    let runs = slots.chunk_by(|one, next| one + 1 == *next);
    runs.map(|run| run[0]..=run[run.len() - 1]).collect()
}
