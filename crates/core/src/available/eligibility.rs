//! Coordinator selection: whether this node may coordinate a write, and whether another replica would do it better. The
//! coordinator *stamps* the write: gives it its dot or timestamp. It can't with a full disk, a failed store, a skewed
//! clock, a damaged copy of the record, or a restored disk that is still being checked.

use crate::available::full_disk;
use crate::base::id::NodeId;
use crate::base::time::Time;
use crate::model::command::{Command, PutAction};
use crate::model::quorum::Replica;
use crate::protocol::message::Refusal;
use crate::site::Site;
use crate::site::local::Origin;

/// What may keep a command waiting at a node that could run it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Drawback {
    /// No known drawback.
    Nothing,
    /// The node reports slow syncs, or has stepped aside because it is late.
    Slow,
    /// The node has stopped answering.
    Silent,
}

#[must_use]
pub(crate) fn drawback_of(node: NodeId, site: &Site) -> Drawback {
    let is_slow = if node == site.id {
        site.health.slow || site.step_aside.is_aside()
    } else {
        site.circuits.says_slow(node) || site.step_aside.is_peer_aside(node, site.now.time)
    };
    match (site.peers.is_silent(node), is_slow) {
        (true, _) => Drawback::Silent,
        (false, true) => Drawback::Slow,
        (false, false) => Drawback::Nothing,
    }
}

/// Orders the replicas that could run a write; the lowest is tried first, and of equals the first in the ring.
///
/// A put prefers this data centre. So does an update with a local w, which would otherwise cross to another one three
/// times: to get there, to read and to write. Other updates of a key meet at one replica, whichever node received them.
#[must_use]
pub(crate) fn rank(command: &Command, replica: &Replica, site: &Site) -> impl Ord + use<> {
    rank_with(command, replica, drawback_of(replica.node, site), site)
}

/// True if another of these replicas runs the command while this node stands aside.
#[must_use]
pub(crate) fn has_successor(command: &Command, replicas: &[Replica], site: &Site) -> bool {
    let rank_aside = |replica: &&Replica| {
        let drawback = if replica.node == site.id {
            Drawback::Slow
        } else {
            drawback_of(replica.node, site)
        };
        rank_with(command, replica, drawback, site)
    };
    let reachable = replicas.iter().filter(|replica| site.is_reachable(replica.node));
    reachable
        .min_by_key(rank_aside)
        .is_some_and(|first| first.node != site.id)
}

fn rank_with(command: &Command, replica: &Replica, drawback: Drawback, site: &Site) -> (bool, Drawback, bool) {
    let is_remote = replica.dc != site.routing.own_dc();
    let Command::Update(update) = command else {
        return (false, drawback, is_remote);
    };
    let of_bucket = || Some(site.catalog.bucket(update.target.bucket)?.w);
    let is_local = update.options.write.or_else(of_bucket).is_some_and(|w| w.is_local());
    (
        is_remote && is_local && !update.update.needs_one_replica(),
        drawback,
        false,
    )
}

/// True if this node may stamp what the command writes: its store takes it and its clock is near its peers'. On a full
/// disk deletes pass.
#[must_use]
pub(crate) fn can_stamp_promptly(command: &Command, site: &Site) -> bool {
    !site.health.slow && is_able_to_stamp(command, site)
}

/// True if this node, one of these replicas, may stamp the command. A node with slow syncs stamps if no other replica
/// is known to be better: a write is refused only if too few can take it.
#[must_use]
pub(crate) fn can_stamp(command: &Command, replicas: &[Replica], site: &Site) -> bool {
    is_able_to_stamp(command, site) && is_fast_enough(replicas, site)
}

/// True unless this node's syncs are slow, and another of these replicas is known to be better.
#[must_use]
pub(crate) fn is_fast_enough(replicas: &[Replica], site: &Site) -> bool {
    let is_better = |replica: &Replica| {
        replica.node != site.id
            && site.peers.is_up(replica.node)
            && drawback_of(replica.node, site) == Drawback::Nothing
    };
    !site.health.slow || !replicas.iter().any(is_better)
}

/// True if nothing but slow syncs keeps this node from stamping.
#[must_use]
pub(crate) fn is_merely_slow(command: &Command, site: &Site) -> bool {
    site.health.slow && is_able_to_stamp(command, site)
}

/// True if this node may stamp what the command writes, be its syncs slow or not.
#[must_use]
pub(crate) fn is_able_to_stamp(command: &Command, site: &Site) -> bool {
    !full_disk::refuses_command(command, site)
        && !site.out_of_service
        && !site.is_unsettled
        && site.is_clock_healthy()
        && !is_unreadable_here(command, site)
}

/// True if what the command changes is outdated or known to be damaged on this node, and other replicas have copies.
#[must_use]
pub(crate) fn is_unreadable_here(command: &Command, site: &Site) -> bool {
    if site.damage.is_empty() && !site.replica_states.has_outdated() {
        return false;
    }
    let is_clear = matches!(command, Command::Put(put) if put.action == PutAction::ClearPartition);
    let Some((target, _)) = command.write() else {
        return false;
    };
    let Some(bucket) = site.catalog.bucket(target.bucket) else {
        return false;
    };
    let key = site.record_key(bucket, &target.key, &target.sort);
    if site.replica_states.is_outdated(site.routing.place_of(&key)) {
        return true;
    }
    // No other replica could take over: the write replaces the lost record here, or is refused.
    if is_clear || site.is_beyond_repair(&key) {
        return false;
    }
    // An update writes a Redis key's main record and its hash fields together, so damage to any of them counts.
    let is_update = matches!(command, Command::Update(_));
    if is_update {
        site.damage.is_known_under(&key)
    } else {
        site.damage.is_known(&key)
    }
}

/// Hands a command that has had no effect here to another replica. False if none is known to be better.
pub(crate) fn hand_over(origin: Origin, command: Command, deadline: Time, site: &mut Site) -> bool {
    let is_better_elsewhere = !site.is_clock_healthy() || is_unreadable_here(&command, site);
    if is_better_elsewhere {
        site.plan_anew(Refusal::CannotStamp, origin, command, deadline);
    }
    is_better_elsewhere
}

/// True if this node may coordinate a put in place of replicas that are down: slow syncs are better than no write.
#[must_use]
pub(crate) fn can_be_fallback(command: &Command, site: &Site) -> bool {
    is_able_to_stamp(command, site)
}
