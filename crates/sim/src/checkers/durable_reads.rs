//! Durable read checker: in a bucket that syncs its writes, what a read returns is on the disk of some replica, or of a
//! *fallback* (a node that keeps it for an unreachable replica). A disk that lies about a sync is taken at its word.

use torc_core::model::causality::Record;

use crate::checkers::Violation;
use crate::history::History;
use crate::history::puts::KeyId;
use crate::history::reads::{Shown, payload_of};
use crate::world::World;

/// Judges a read that was just answered, sent at `sent_us`.
pub(crate) fn check(
    history: &History,
    key: KeyId,
    shown: &Shown,
    sent_us: u64,
    world: &World,
) -> Result<(), Violation> {
    let key = &history.keys[key];
    if !key.is_synced() || key.lost_at_us.is_some_and(|at| at >= sent_us) {
        return Ok(());
    }
    for &id in &shown.puts {
        // The host that answered may no longer be a replica, so all hosts count.
        let is_durable = (0..world.hosts.len()).any(|replica| {
            let disk = &world.hosts[replica].disk;
            let record = disk.believed(&key.name).map(AsRef::as_ref);
            disk.is_damaged(&key.name) || holds(history, id, record)
        });
        let is_kept = || {
            let mut fallbacks = key.fallbacks.iter();
            fallbacks.any(|&host| {
                world
                    .kept(host, &key.name)
                    .any(|record| holds(history, id, Some(record)))
            })
        };
        // The put may since have been replaced and dropped from the key's causal context, or its copy cleaned up while
        // the answer was in flight.
        let mut cleared = key.cleared_out.iter().filter(|copy| copy.at_us >= sent_us);
        let mut is_gone = || history.was_pruned(id) || cleared.any(|copy| holds(history, id, Some(&copy.record)));
        if !is_durable && !is_kept() && !is_gone() {
            return Violation::new(
                "durable reads",
                format!("a read of {:?} shows put {id}, which nobody has on disk", key.name),
            );
        }
    }
    Ok(())
}

/// As `History::holds`, but a put that was never answered is known by its value alone. Its dot (version id) is learned
/// only when a replica applies it, and a fallback may keep it durably before its slow replica does.
fn holds(history: &History, id: usize, record: Option<&Record>) -> bool {
    match record {
        Some(Record::Lww(lww)) if history.puts[id].clock().is_none() => {
            payload_of(&lww.payload) == Some(id) || history.keys[history.puts[id].key].puts.len() > 1
        }
        Some(Record::Siblings(kept)) if history.puts[id].dots.is_empty() => {
            let mut payloads = kept.siblings.iter().map(|sibling| &sibling.1.payload);
            payloads.any(|payload| payload_of(payload) == Some(id))
        }
        record => history.holds(id, record),
    }
}
