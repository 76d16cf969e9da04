//! Hinted handoff checker. A *hint* is a write that a node keeps for a replica that could not take it. It is dropped
//! only when that replica holds the record, and a write quorum (w) of replicas do. When all nodes are back, no hint is
//! left.

use std::sync::Arc;

use torc_core::model::causality::Record;
use torc_core::model::storage::HintMemory;

use crate::checkers::Violation;
use crate::history::History;
use crate::world::World;
use crate::world::data_centres::answers_of;

/// Judges a host that has dropped a hint.
pub(crate) fn check_delivered(
    history: &History,
    host: usize,
    hint: &HintMemory,
    world: &World,
) -> Result<(), Violation> {
    let Some(key) = history.key_of(&hint.key) else {
        return Ok(());
    };
    let key = &history.keys[key];
    // A replica can't show what it has lost since it confirmed it, or what was pruned from its causal context. And a
    // host whose disk was replaced by an older copy rightly drops the hints that it finds there: they may long have
    // been delivered, deleted and collected.
    if key.lost_at_us.is_some() || key.is_pruned() || world.hosts[host].has_old_disk || world.is_removed(host) {
        return Ok(());
    }
    let holds = |replica: usize| {
        let is_damaged = world.hosts[replica].disk.is_damaged(&key.name);
        is_damaged
            || world
                .believed(replica, &key.name)
                .is_some_and(|held| covers(held, &hint.record))
    };
    let replica = world.index_of(hint.replica);
    let holders = key.replicas.iter().filter(|&&replica| holds(replica)).count();
    // A node that has stopped being a replica since the hint was stored need not hold the record.
    let is_served = holds(replica) || !key.replicas.contains(&replica) || world.is_removed(replica);
    let living = key
        .replicas
        .iter()
        .filter(|replica| !world.is_removed(**replica))
        .count();
    let w = answers_of(key.bucket.w, key.replicas.len() as u8).min(living as u8);
    if is_served && holders >= usize::from(w) {
        return Ok(());
    }
    Violation::new(
        "hints",
        format!(
            "host {host} dropped its hint of {:?} for host {replica}, which {} it; {holders} replicas do, w={w}",
            key.name,
            if holds(replica) { "holds" } else { "does not hold" }
        ),
    )
}

/// Judges a cluster that has come to rest.
pub(crate) fn check_rest(world: &World) -> Result<(), Violation> {
    for (index, host) in world.hosts.iter().enumerate() {
        let known = host.node.as_ref().map_or(0, |node| node.hints().pending());
        if host.disk.hints() > 0 || known > 0 {
            return Violation::new(
                "hints",
                format!(
                    "at rest host {index} has {} hints on disk and knows of {known}",
                    host.disk.hints()
                ),
            );
        }
    }
    Ok(())
}

/// True if a merge with the hint's record changes nothing.
fn covers(held: &Arc<Record>, hinted: &Arc<Record>) -> bool {
    let mut merged = (**held).clone();
    merged.merge(hinted).is_ok() && merged == **held
}
