//! Hinted handoff checker. A *hint* is a write that a node keeps for a replica that could not take it. It is dropped
//! only when that replica holds the record, and a write quorum (w) of replicas do. When all nodes are back, no hint is
//! left.

use torc_core::model::causality::Record;
use torc_core::model::storage::HintMemory;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::keys::includes;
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
    let has_hint = |record: &Record| includes(record, &hint.record);
    let holds = |host: usize| world.believed(host, &key.name).is_some_and(|held| has_hint(held));
    let replica = world.index_of(hint.replica);
    let living = key
        .replicas
        .iter()
        .filter(|replica| !world.is_removed(**replica))
        .count();
    let w = answers_of(key.bucket.w, key.replicas.len() as u8).min(living as u8);
    let suffice = |holders: &[usize]| {
        // A node that has stopped being a replica since the hint was stored need not hold the record.
        let is_served = holders.contains(&replica) || !key.replicas.contains(&replica) || world.is_removed(replica);
        is_served && holders.len() >= usize::from(w)
    };
    let holders = Vec::from_iter(key.replicas.iter().copied().filter(|host| holds(*host)));
    if suffice(&holders) {
        return Ok(());
    }
    let with = |counts: &dyn Fn(usize) -> bool| {
        Vec::from_iter((0..world.hosts.len()).filter(|host| holders.contains(host) || counts(*host)))
    };
    let is_damaged = |host: usize| key.replicas.contains(&host) && world.hosts[host].disk.is_damaged(&key.name);
    let has_lost = |host: usize| {
        let destroyed = key.destroyed.iter().filter(|copy| copy.host == host);
        let removed = if world.is_removed(host) {
            world.vouched_for(host, &key.name)
        } else {
            None
        };
        let removed = destroyed.map(|copy| &copy.record).chain(removed).map(AsRef::as_ref);
        key.lost_by(host).chain(removed).any(has_hint)
    };
    let coverage = &world.coverage;
    if coverage.grants(Excuse::DamagedCopy, suffice(&with(&is_damaged)))
        || coverage.grants(
            Excuse::ConfirmedHintLost,
            suffice(&with(&|host| is_damaged(host) || has_lost(host))),
        )
        || coverage.grants(Excuse::ContextPruned, key.is_pruned())
        || coverage.grants(Excuse::OldDiskDropsHint, world.hosts[host].has_old_disk)
        || coverage.grants(Excuse::RemovedHostDropsHint, world.is_removed(host))
    {
        return Ok(());
    }
    Violation::new(
        "hints",
        format!(
            "host {host} dropped its hint of {:?} for host {replica}, which {} it; the replicas {holders:?} do, w={w}",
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
