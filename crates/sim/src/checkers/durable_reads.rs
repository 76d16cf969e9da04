//! Durable read checker: in a bucket that syncs its writes, what a read returns is on the disk of some replica, or of a
//! *fallback* (a node that keeps it for an unreachable replica). A disk that lies about a sync is taken at its word.

use torc_core::model::causality::Record;

use crate::checkers::Violation;
use crate::excuses::Excuse;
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
    if !key.is_synced() {
        return Ok(());
    }
    let coverage = &world.coverage;
    // The host that answered may no longer be a replica, so all hosts count.
    let durable = || {
        let stored = world.hosts.iter().filter_map(|host| host.disk.believed(&key.name));
        let kept = key.fallbacks.iter().flat_map(|&host| world.kept(host, &key.name));
        stored.map(AsRef::as_ref).chain(kept)
    };
    for &id in &shown.puts {
        if durable().any(|record| holds(history, id, record)) {
            continue;
        }
        let cleared_out = key.cleared_out.iter().filter(|copy| copy.at_us >= sent_us);
        let mut cleared_out = cleared_out.map(|copy| &*copy.record);
        let is_unranked = !key.keeps_siblings() && history.puts[id].clock().is_none() && key.puts.len() > 1;
        let may_be_replaced = is_unranked && durable().chain(cleared_out.clone()).next().is_some();
        let is_damaged = world.hosts.iter().any(|host| host.disk.is_damaged(&key.name));
        let is_excused = coverage.grants(Excuse::UnansweredPutRead, may_be_replaced)
            || coverage.grants(Excuse::LossSinceRead, key.has_loss_since(sent_us))
            || coverage.grants(Excuse::DamagedCopy, is_damaged)
            || coverage.grants(Excuse::ContextPruned, history.was_pruned(id))
            || coverage.grants(
                Excuse::CleanedUpDuringRead,
                cleared_out.any(|record| holds(history, id, record)),
            );
        if !is_excused {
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
fn holds(history: &History, id: usize, record: &Record) -> bool {
    match record {
        Record::Lww(lww) if history.puts[id].clock().is_none() => payload_of(&lww.payload) == Some(id),
        Record::Siblings(kept) if history.puts[id].dots.is_empty() => {
            let mut payloads = kept.siblings.iter().map(|sibling| &sibling.1.payload);
            payloads.any(|payload| payload_of(payload) == Some(id))
        }
        record => history.holds(id, Some(record)),
    }
}
