//! Tombstone GC checker: only *dead* records (deleted, expired or hidden by FLUSHDB) are *collected* (removed from the
//! store), and nothing is left anywhere that could resurrect what they replaced.

use std::sync::Arc;

use torc_core::base::time::{Hlc, Wall};
use torc_core::model::causality::{LwwRecord, Payload, Record, Timestamp, Writes};
use torc_core::model::key::RecordKey;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::contexts::covers;
use crate::history::keys::{KeyHistory, includes};
use crate::world::World;
use crate::world::clock::EPOCH_MS;

/// How far a healthy clock may be off, including the error of the median that it is compared with, in milliseconds.
const SKEW_MS_MAX: u64 = 30_000;

/// Checks a host that has collected a record.
pub(crate) fn check_removed(
    history: &History,
    host: usize,
    name: &RecordKey,
    record: &Arc<Record>,
    world: &World,
) -> Result<(), Violation> {
    let Some(key) = history.key_of(name) else {
        return Ok(());
    };
    let key = &history.keys[key];
    let partitions = world.ring.partitions();
    let head = partitions.head(partitions.place_of(name));
    let clear_at = |host| Some(world.current(host, &head)?.as_lww()?.cleared_at);
    // A node keeps the clear in memory, so it still knows it when the record on its disk is damaged.
    let cleared_at = if world.hosts[host].disk.is_damaged(&head) {
        world.coverage.excuse(Excuse::DamagedClear);
        key.replicas.iter().copied().filter_map(clear_at).max()
    } else {
        clear_at(host)
    };
    let cleared_at = cleared_at.unwrap_or(Hlc::ZERO);
    let is_live = match &**record {
        Record::Lww(lww) => has_live_write(name, lww, cleared_at, world),
        Record::Siblings(siblings) => (siblings.siblings.iter())
            .any(|(_, version)| version.payload != Payload::Tombstone && lasts(version.expires_at, world.now_us)),
    };
    if is_live {
        return Violation::new(
            "tombstone GC",
            format!("host {host} forgets {name:?}, which is not dead: {record:?}"),
        );
    }
    // All hosts count, since one may be copying the partition, or have yet to clean it up.
    for replica in (0..world.hosts.len()).filter(|other| !world.is_removed(*other)) {
        if let Some(held) = world.current(replica, name)
            && would_revive(held, record)
            && !may_hold_replaced(key, replica, held, world)
        {
            if is_restored_at_former_replica(replica, name, world) {
                world.coverage.excuse(Excuse::FormerReplicaRestored);
                continue;
            }
            return Violation::new(
                "reaping",
                format!("host {host} forgets {name:?}, of which host {replica} still holds {held:?}"),
            );
        }
    }
    for &keeper in &key.fallbacks {
        if let Some(kept) = world.kept(keeper, name).find(|kept| would_revive(kept, record))
            && !may_keep_replaced(key, keeper, world)
        {
            if is_restored_at_former_fallback(keeper, name, world) {
                world.coverage.excuse(Excuse::FormerFallbackRestored);
                continue;
            }
            return Violation::new(
                "reaping",
                format!("host {host} forgets {name:?}, of which host {keeper} still keeps {kept:?} for a replica"),
            );
        }
    }
    Ok(())
}

/// True if something excuses that a host's record has a value whose replacement all replicas have confirmed.
pub(super) fn may_hold_replaced(key: &KeyHistory, host: usize, held: &Record, world: &World) -> bool {
    let this = &world.hosts[host];
    let is_behind = key.lost_by(host).any(|lost| !includes(held, lost));
    let is_revived = key.lost_at_us.is_some() && this.revived.contains(&key.name);
    let coverage = &world.coverage;
    coverage.grants(Excuse::DamagedCopy, this.disk.is_damaged(&key.name))
        || coverage.grants(Excuse::ContextPruned, key.is_pruned())
        || coverage.grants(Excuse::LostCopyNotRegained, is_behind)
        || coverage.grants(Excuse::OldDiskHoldsReplaced, is_revived)
}

/// As [`may_hold_replaced`], for a hint.
pub(super) fn may_keep_replaced(key: &KeyHistory, host: usize, world: &World) -> bool {
    let is_revived = key.lost_at_us.is_some() && world.hosts[host].has_old_disk;
    let coverage = &world.coverage;
    coverage.grants(Excuse::ContextPruned, key.is_pruned()) || coverage.grants(Excuse::OldDiskHoldsReplaced, is_revived)
}

/// True if a host that has left the partition holds this record only because its old disk was restored, and has yet
/// to settle. No peer can know of that copy. The checkers of resurrection and convergence demand its removal.
fn is_restored_at_former_replica(host: usize, name: &RecordKey, world: &World) -> bool {
    let this = &world.hosts[host];
    // A node learns only from a peer that its disk is old, and begins to settle then.
    let is_starting = !this.has_heard_peer || this.node.as_ref().is_none_or(|node| node.is_settling());
    let part = world.ring.part(world.ring.partitions().place_of(name));
    let has_left = part.is_some_and(|part| !part.former.contains(&this.id)) && !world.takes_writes(host, name);
    has_left && is_starting && this.revived.contains(name)
}

/// True if a host that has no role in the partition keeps this hint only because its old disk was restored. No peer can
/// know of that hint. The checker of resurrection demands that it is never delivered.
fn is_restored_at_former_fallback(host: usize, name: &RecordKey, world: &World) -> bool {
    let this = &world.hosts[host];
    let part = world.ring.part(world.ring.partitions().place_of(name));
    part.is_some_and(|part| !part.names(this.id)) && this.revived_hints.contains(name)
}

/// True if a write in the record may be visible somewhere. That of a field is not if the head at some host hides it.
fn has_live_write(name: &RecordKey, record: &LwwRecord, cleared_at: Hlc, world: &World) -> bool {
    let head = name.with_sort_key(&[]);
    let heads = (0..world.hosts.len()).filter_map(|host| world.current(host, &head)?.as_lww());
    let heads = if name.is_field() {
        Vec::from_iter(heads)
    } else {
        Vec::new()
    };
    let latest = Wall(EPOCH_MS + world.now_us / 1_000 + SKEW_MS_MAX);
    let shows_by_time = |clock: Hlc| {
        let hides = |head: &&LwwRecord| clock <= head.cleared_at || !lasts(head.expires_at(), world.now_us);
        clock > cleared_at && lasts(record.expires_at(), world.now_us) && !heads.iter().any(hides)
    };
    let shows_as_observed = |began: Timestamp, clock: Hlc| {
        let has_taken = |head: &LwwRecord| {
            let writes = head.writer(began.dot.actor.node);
            writes.is_some_and(|writes| clock <= writes.gone(latest).clock)
        };
        began.hlc > cleared_at && !heads.iter().any(|head| began.hlc <= head.floor() || has_taken(head))
    };
    let value_shows = if name.is_field() && record.has_observed_value() {
        shows_as_observed(record.timestamp, record.timestamp.hlc)
    } else {
        has_value(record) && shows_by_time(record.timestamp.hlc)
    };
    let mut observed = (record.observed_shares().iter()).filter(|(_, writes)| writes.gone(latest) < writes.written);
    value_shows
        || (record.shares.as_slice().iter()).any(|share| shows_by_time(share.began.hlc))
        || observed.any(|(began, writes)| shows_as_observed(*began, writes.written.clock))
}

/// True if an expiry has come by no healthy clock.
fn lasts(at: Option<Wall>, now_us: u64) -> bool {
    at.is_none_or(|at| at.0 > EPOCH_MS + now_us / 1_000 + SKEW_MS_MAX)
}

fn has_value(record: &LwwRecord) -> bool {
    matches!(record.payload, Payload::Value(_) | Payload::Member)
}

/// True if `old` holds a value that the collected record had replaced.
fn would_revive(old: &Record, forgotten: &Record) -> bool {
    match (old, forgotten) {
        (Record::Siblings(old), Record::Siblings(forgotten)) => old.siblings.iter().any(|(dot, version)| {
            let is_replaced = covers(&forgotten.seen, *dot) && !forgotten.siblings.iter().any(|kept| kept.0 == *dot);
            is_replaced && matches!(version.payload, Payload::Value(_))
        }),
        (Record::Lww(old), Record::Lww(forgotten)) => {
            let mut shares = old.shares.as_slice().iter();
            let is_taken = |(began, writes): &(Timestamp, Writes)| {
                let takes = |(other, its): &(Timestamp, Writes)| other == began && its.taken > writes.taken;
                !writes.is_all_taken()
                    && (began.hlc <= forgotten.floor() || forgotten.observed_shares().iter().any(takes))
            };
            (old.timestamp < forgotten.timestamp && has_value(old))
                || shares.any(|share| share.began <= forgotten.timestamp)
                || old.observed_shares().iter().any(is_taken)
        }
        (Record::Siblings(_), Record::Lww(_)) | (Record::Lww(_), Record::Siblings(_)) => false,
    }
}
