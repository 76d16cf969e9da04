//! Write quorum checker: when a put is acknowledged, w replicas have confirmed that they hold it durably (in buffered
//! and memory buckets: that they applied it), and that is true as far as their disks can be believed.
//!
//! A fallback's durable hint counts for its replica, unless the put was strict or another node of its machine counts.
//! Where a quorum counts by data centre, so does this check.
//!
//! The copy of a removed node that still runs counts too, since nodes that have not heard of the removal can't tell it
//! from one that is removed just after the put. The durability checker demands that the put survives without that copy.

use std::collections::BTreeSet;

use torc_core::cluster::ring::Ring;

use crate::checkers::Violation;
use crate::excuses::Excuse;
use crate::history::History;
use crate::history::puts::PutId;
use crate::world::World;
use crate::world::data_centres::{self, QuorumShare};

/// A put in a batch. A batch is answered when its last part ends, so the ring (the assignment of replicas to nodes) may
/// have changed since this put ended.
#[derive(Clone, Copy)]
pub(crate) struct BatchPart<'a> {
    /// The number of replicas that the put's answer reports.
    pub n: u8,
    /// The ring on which the asked host acted when the batch came.
    pub first_ring: &'a Ring,
}

/// Checks a put that the host `asked` has just acknowledged.
pub(crate) fn check(
    history: &History,
    id: PutId,
    asked: usize,
    part: Option<BatchPart<'_>>,
    world: &World,
) -> Result<(), Violation> {
    let put = &history.puts[id];
    let has_loss = history.keys[put.key].has_loss_since(put.started_us);
    match check_copies(history, id, asked, part, world) {
        Err(_) if world.coverage.grants(Excuse::LossSinceWrite, has_loss) => Ok(()),
        // A put that was replaced, and whose dot (version id) was pruned from the record's causal context before its
        // client got the answer, can't be found any more.
        Err(_) if world.coverage.grants(Excuse::ContextPruned, history.was_pruned(id)) => Ok(()),
        verdict => verdict,
    }
}

fn check_copies(
    history: &History,
    id: PutId,
    asked: usize,
    part: Option<BatchPart<'_>>,
    world: &World,
) -> Result<(), Violation> {
    let put = &history.puts[id];
    let key = &history.keys[put.key];
    let held = |replica: usize| {
        let disk = &world.hosts[replica].disk;
        // A removed replica may confirm a put, and be destroyed before the client has its answer.
        let mut destroyed = key.destroyed.iter().filter(|copy| copy.host == replica);
        if destroyed.any(|copy| history.holds(id, Some(&copy.record))) {
            world.coverage.excuse(Excuse::RemovedReplicaDestroyed);
            return true;
        }
        history.holds(id, world.vouched_for(replica, &key.name).map(AsRef::as_ref))
            || world.coverage.grants(Excuse::DamagedCopy, disk.is_damaged(&key.name))
    };
    let dcs = world.setup.dcs;
    // Any replica that took part would have refused an old ring. If only fallbacks did, nobody could tell the node that
    // the key has more replicas now.
    let is_without_replicas = !put.strict && !key.replicas.iter().any(|replica| held(*replica));
    let known_first = part.and_then(|part| {
        let replicas = key.replicas_in(part.first_ring, world)?;
        (replicas.len() == usize::from(part.n)).then_some(replicas)
    });
    let known = known_first
        .or_else(|| key.replicas_in(world.hosts[asked].node.as_ref()?.ring(), world))
        .filter(|known| is_without_replicas && known.len() < key.replicas.len());
    // A part of a batch may have ended before the key got more replicas.
    let mut grown = key.grown.iter().filter(|grown| grown.at_us >= put.started_us);
    let then = grown
        .find(|grown| Some(grown.replicas_before.len() as u8) == part.map(|part| part.n))
        .map(|grown| &grown.replicas_before);
    if known.is_some() {
        world.coverage.excuse(Excuse::FallbacksOnOldRing);
    }
    if then.is_some() {
        world.coverage.excuse(Excuse::BatchOutlastsGrowth);
    }
    let asks = data_centres::asks(put.size, then.or(known.as_ref()).unwrap_or(&key.replicas), asked, dcs);
    if asks.is_empty() {
        let what = format!(
            "put {id} of {:?} was acknowledged by host {asked}, where no copy is",
            key.name
        );
        return Violation::new("acknowledged", what);
    }
    for QuorumShare { dc, count } in asks {
        let is_there = |host: &usize| dc.is_none_or(|dc| data_centres::dc_of(*host, dcs) == dc);
        // By the end of such a batch the key may have fewer replicas than the part needed. Then each of them must hold
        // it.
        let left = key.replicas.iter().filter(|replica| is_there(replica)).count() as u8;
        let count = if then.is_some() && left < count {
            world.coverage.excuse(Excuse::BatchOutlastsShrinking);
            left
        } else {
            count
        };
        let mut holders = key.replicas.clone();
        holders.retain(|replica| is_there(replica) && held(*replica));
        // By data centre, a fallback counts only for a replica of its own data centre.
        let fallbacks = history.keepers_for(id, world, |replica| is_there(&replica));
        // By the end of a batch a fallback for a removed replica may have handed the put to the others.
        let earlier = key
            .handed_over
            .iter()
            .filter(|hint| !key.replicas.contains(&hint.host) && history.holds(id, Some(&hint.record)));
        if earlier.clone().next().is_some() {
            world.coverage.excuse(Excuse::HintHandedOver);
        }
        let fallbacks = BTreeSet::from_iter(fallbacks.chain(earlier.map(|hint| hint.host)));
        if fallbacks.iter().any(|host| world.is_removed(*host)) {
            world.coverage.excuse(Excuse::RemovedFallback);
        }
        // A removed node that has heard of nothing writes to itself, although the others have replaced it by now.
        let is_removed_replica = is_without_replicas && world.is_removed(asked) && !key.replicas.contains(&asked);
        let has_own_copy = is_removed_replica && is_there(&asked) && held(asked);
        if has_own_copy {
            world.coverage.excuse(Excuse::RemovedCoordinator);
            holders.push(asked);
        }
        for fallback in fallbacks.into_iter().filter(|host| !put.strict && is_there(host)) {
            let is_beside = |holder: &usize| *holder != fallback && world.hosts_beside(fallback).contains(holder);
            if !holders.iter().any(is_beside) {
                holders.push(fallback);
            }
        }
        let holders = holders.len();
        if holders < usize::from(count) {
            return Violation::new(
                "acknowledged",
                format!(
                    "put {id} of {:?} was acknowledged by host {asked} at w={} but {holders} nodes hold it, of {dc:?} \
                     where {count} should",
                    key.name,
                    put.size.as_text()
                ),
            );
        }
    }
    Ok(())
}
