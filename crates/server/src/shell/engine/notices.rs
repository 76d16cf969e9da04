//! Log messages for the node's events. Each says what happened and, where something can be done, what to do.

use torc_core::base::id::{GroupId, NodeId};
use torc_core::base::short_key::ShortKey;
use torc_core::cluster::ring::Ring;
use torc_core::gossip::failure_detector::Reason;
use torc_core::gossip::liveness::Liveness;
use torc_core::model::storage::{DiskSpace, StoreHealth};
use torc_core::protocol::effect::Notice;

use crate::shell::engine::decisions;

/// Logs an event of the core. `ring` is the cluster's current state. `before` is its state before the event, which
/// still has the names of the members and buckets that a decision removes.
pub fn log(notice: &Notice, ring: &Ring, before: &Ring) {
    let name_of = |bucket| ring.catalog().bucket(bucket).map(|bucket| &*bucket.name);
    match notice {
        Notice::Decided { index, command, result } => match result {
            Ok(_) => decisions::log(*index, command, before),
            Err(why) => tracing::debug!(entry = index, %why, "the cluster group refuses a command"),
        },
        Notice::RingConflict { node } => tracing::error!(
            peer = name(ring, *node),
            "the peer belongs to another cluster: its messages are refused"
        ),
        Notice::NewActorEpoch { reason } => tracing::info!(reason, "this node stamps under a new actor"),
        Notice::Regressed => {
            tracing::warn!("a peer remembers more of this node than its disk does: it rebuilds from the other nodes");
        }
        Notice::Diverged { bucket: None } => tracing::error!(
            "the nodes disagree on the cluster's state, since a disk has gone back in time: check the members, \
             buckets and users"
        ),
        Notice::Diverged { bucket: Some(bucket) } => tracing::error!(
            bucket = name_of(*bucket),
            "the leader lacks acknowledged writes that this node has, since a disk has gone back in time: they are \
             lost, and this node copies the leader's records"
        ),
        Notice::SourcesIncomplete { bucket } => tracing::error!(
            bucket = name_of(*bucket),
            "too few complete replicas were left to fill this node's copy: it has all that they could read, but \
             acknowledged writes may be missing; check the bucket, and restore what it lacks from a backup"
        ),
        Notice::DoubtfulRepair { key } => tracing::error!(
            bucket = name_of(key.bucket()),
            key = ?key,
            "a damaged record is replaced with what other replicas hold, but the damaged copies may have been all \
             that had its last write: check the key, and write it again or restore it from a backup"
        ),
        // Every new node begins with a rebuild (it copies its records from the other replicas), so this is no warning.
        // If data were lost, another line says so.
        Notice::Rebuilding { bucket } => tracing::info!(
            bucket = name_of(*bucket),
            "this node asks the other replicas for their records"
        ),
        Notice::Rebuilt { bucket } => tracing::info!(bucket = name_of(*bucket), "this node's copy is complete"),
        Notice::DamagedRecord { key } => tracing::error!(
            bucket = name_of(key.bucket()),
            key = ShortKey(&key.partition_key()).to_string(),
            "a record is damaged on disk: it counts as unknown until another replica repairs it"
        ),
        Notice::TrimUnswept { bucket } => {
            tracing::error!(
                bucket = name_of(*bucket),
                "the sweep could not read what was trimmed from a collection: \
                some of that may take space until the key is deleted"
            );
        }
        Notice::LostRecord { key } => {
            // The records of a split bucket lie under the ids of its groups.
            let bucket = ring.cluster().bucket_of(GroupId::of(key.bucket()));
            tracing::error!(
                bucket = name_of(bucket.unwrap_or(key.bucket())),
                key = ?key,
                "a record is damaged, and no replica has a good copy: what it held is lost"
            );
        }
        Notice::LostRange { bucket } => tracing::error!(
            bucket = name_of(*bucket),
            "no replica has all records of a range of keys: records with unknown keys are lost"
        ),
        Notice::Corruption {
            file,
            can_rebuild: true,
        } => tracing::error!(
            file,
            "a file of the store is damaged: its damaged blocks are given up, and fetched from the other nodes"
        ),
        Notice::Corruption {
            file,
            can_rebuild: false,
        } => tracing::error!(
            file,
            "a file of the store is damaged, and no other node has copies: what can't be read stays unknown, listings \
             may fail, and in time writes are refused; `torc admin scrub --drop-lost` gives up the damaged \
             blocks, and so does the start of a single node with `--rebuild=salvage`"
        ),
        Notice::ScrubEnded { records, damaged } => {
            tracing::info!(records, damaged, "everything on disk was read and verified");
        }
        Notice::Contradiction { key } => tracing::error!(
            key = ?key,
            "two replicas hold different values under the same dots, and neither follows from the other: both are left \
             as they are; GET /v1/inspect shows them, and a write of the key settles it"
        ),
        Notice::ContextPruned { key, dropped } => tracing::warn!(
            key = ?key,
            entries = dropped.len(),
            "a context grew too long and lost its oldest entries: what they had replaced may come back"
        ),
        Notice::StoreOutOfService => {
            tracing::error!(
                "the store failed and is out of service: see the errors before this one, then restart the node"
            );
        }
        Notice::Liveness { node, from, to, reason } => liveness(*node, *from, *to, *reason, ring),
        Notice::Reachable {
            node,
            is_reachable: false,
        } => tracing::warn!(
            peer = name(ring, *node),
            "the peer answers none of this node's probes, although others may hear it: it is asked for nothing until \
             it does"
        ),
        Notice::Reachable {
            node,
            is_reachable: true,
        } => {
            tracing::info!(peer = name(ring, *node), "the peer answers this node again");
        }
        Notice::SteppedAside { is_aside: true } => tracing::warn!(
            "this node's round trips take far longer than those of the others in its data centre: other replicas run \
             its updates until that ends; look at its network and its processor"
        ),
        Notice::SteppedAside { is_aside: false } => tracing::info!("this node runs its updates again"),
        Notice::ClockSkew { ms } => tracing::error!(
            skew_ms = ms,
            "this node's clock is off its peers': it stamps no writes until the clock is right"
        ),
    }
}

/// Logs a change in a peer's liveness.
fn liveness(node: NodeId, from: Liveness, to: Liveness, reason: Reason, ring: &Ring) {
    let peer = name(ring, node);
    let reason = match reason {
        Reason::Unheard => "it was not heard of yet".to_owned(),
        // The peer was never suspected, so there is no change to explain.
        Reason::Heard => return tracing::info!(peer, "a peer is alive"),
        Reason::HeardAgain => "it is heard again".to_owned(),
        Reason::Returned => "it has started anew, or says that it is not dead".to_owned(),
        Reason::Silent {
            silence_ms,
            failed_probes,
        } => format!("nothing was heard of it for {silence_ms} ms, and {failed_probes} probes failed"),
        Reason::Witnessed(witnesses) => format!(
            "'{}' and '{}' failed to reach it",
            name(ring, witnesses.first),
            name(ring, witnesses.second)
        ),
        Reason::Alone { silence_ms } => format!(
            "nothing was heard of it for {silence_ms} ms on fresh connections either, and there is nobody else to ask"
        ),
    };
    let from = from.name();
    let to_name = to.name();
    match to {
        Liveness::Alive => tracing::info!(peer, from, to = to_name, reason, "a peer is alive"),
        Liveness::Suspect => tracing::warn!(peer, from, to = to_name, reason, "a peer is suspect"),
        Liveness::Dead => tracing::warn!(peer, from, to = to_name, reason, "a peer is dead"),
    }
}

/// Logs a change of the store's health.
pub fn store_health(before: StoreHealth, after: StoreHealth) {
    if before.space != after.space {
        match after.space {
            DiskSpace::Enough => tracing::info!("there is space on the disk again: all writes are taken"),
            DiskSpace::Scarce => tracing::error!(
                "space on the disk is scarce: clients' values are refused, deletes and repair pass; /v1/status says \
                 how much must be free"
            ),
            DiskSpace::Gone => {
                tracing::error!("there is no space left on the disk: nothing is written until space is freed")
            }
        }
    }
    match (before.slow, after.slow) {
        (false, true) => tracing::warn!("syncs take long: writes are stamped by other replicas while they can"),
        (true, false) => tracing::info!("syncs are fast again"),
        (true, true) | (false, false) => {}
    }
}

/// A member's name, or its id in hex if it is not in the ring.
pub fn name(ring: &Ring, node: NodeId) -> String {
    ring.member(node)
        .map_or_else(|| format!("{:08x}", node.0), |member| member.name.to_string())
}
