//! The slots of the files that one shard of a Redis Cluster has saved.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::Path;

use torc_txn::slots::SLOTS;

use super::topology::Topology;

/// Where a node of a cluster keeps its `CLUSTER NODES`, beside its RDB file.
pub(crate) const NODES_FILE: &str = "nodes.conf";

/// The slots that the node's [`NODES_FILE`] gives to its shard. `None` without such a file, or if that is another
/// shard's, so that it lacks some of the `filled` slots.
pub(crate) fn owned_slots(snapshot: &Path, filled: &BTreeSet<u16>) -> Option<Vec<RangeInclusive<u16>>> {
    let text = std::fs::read_to_string(snapshot.with_file_name(NODES_FILE)).ok()?;
    let nodes = Vec::from_iter(text.lines().filter(|line| !line.starts_with("vars ")));
    let mut topology = Topology::parse(&nodes.join("\n"))?;
    let slots = topology.primaries.swap_remove(topology.own_shard()?).slots;
    let is_owned = |slot: &u16| slots.iter().any(|range| range.contains(slot));
    filled.iter().all(is_owned).then_some(slots)
}

/// True if a node of a cluster has its [`NODES_FILE`] in or above the append-only folder of this path.
pub(crate) fn is_in_a_node(log: &Path) -> bool {
    log.ancestors().take(3).any(|folder| folder.join(NODES_FILE).exists())
}

/// True if these slots leave a gap that the keys of a whole server would leave less than once in 10,000 times. A file
/// from before Redis 7.4 or Valkey 8 shows in no other way that it is a shard's.
pub(crate) fn leave_a_shards_gap(filled: &BTreeSet<u16>) -> bool {
    let next = filled
        .iter()
        .skip(1)
        .copied()
        .chain(filled.first().map(|first| first + SLOTS));
    let longest = filled.iter().zip(next).map(|(slot, next)| next - slot).max();
    let count = filled.len() as f64;
    longest.is_some_and(|gap| count * (1.0 - f64::from(gap - 1) / f64::from(SLOTS)).powf(count - 1.0) < 1e-4)
}

/// The same slots as ranges.
pub(crate) fn ranges_of(slots: &BTreeSet<u16>) -> Vec<RangeInclusive<u16>> {
    let slots = Vec::from_iter(slots.iter().copied());
    let runs = slots.chunk_by(|one, next| one + 1 == *next);
    runs.map(|run| run[0]..=run[run.len() - 1]).collect()
}

#[cfg(test)]
mod tests {
    use torc_txn::slots::slot_of;

    use super::*;

    #[test]
    fn a_third_of_the_slots_is_a_shards_and_the_keys_of_a_whole_server_are_not() {
        for count in [0, 1, 2, 60, 1_000, 100_000, 1_000_000] {
            let all = BTreeSet::from_iter((0..count).map(|at| slot_of(format!("user:{at}").as_bytes())));
            assert!(!leave_a_shards_gap(&all), "{count}");
            for third in [0..5_461, 5_461..10_923, 10_923..SLOTS] {
                let of_shard = all.range(third).copied().collect();
                assert_eq!(leave_a_shards_gap(&of_shard), count >= 60, "{count}");
            }
        }
    }
}
