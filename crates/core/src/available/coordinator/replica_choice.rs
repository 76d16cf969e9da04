//! Which replicas a quorum read asks at first. The others are *spares*: they are asked if those fail or take long.

use smallvec::SmallVec;

use crate::available::coordinator::lifecycle::Meta;
use crate::base::id::NodeId;
use crate::base::limits::HOLD_BACK_MS_MAX;
use crate::base::time::Time;
use crate::model::quorum::{Replica, Tally, Verdict};
use crate::site::Site;

/// Peers whose usual latencies differ by less than this are equally near, so that they share the reads.
const LATENCY_STEP_US: u64 = 5_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Breadth {
    /// The fewest replicas that make the quorum.
    Quorum,
    /// All replicas but slow ones that the quorum can do without. This is for reads that look for what a single replica
    /// may hold, or that must bring their result to more replicas than they count.
    All,
}

/// The replicas that a read has not asked, because the others are enough.
#[derive(Debug)]
pub(crate) struct Spares {
    pub nodes: SmallVec<[NodeId; 4]>,
    /// When they are asked after all.
    pub until: Time,
    /// Those among them that are slow.
    pub slow: SmallVec<[NodeId; 4]>,
}

/// A peer that could be asked. The order of the fields is the order of preference.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Candidate {
    is_slow: bool,
    is_far: bool,
    latency_class: u32,
    rotation: usize,
    node: NodeId,
    hedge_after_us: u64,
}

/// Takes the spares out of the reachable replicas in `ask`. This node is always asked if it is a replica.
pub(crate) fn take_spares(
    ask: &mut SmallVec<[Replica; 3]>,
    tally: &Tally,
    breadth: Breadth,
    meta: Meta,
    site: &mut Site,
) -> Option<Spares> {
    let mut candidates = candidates(ask, site);
    let now = site.now.time;
    let mut asks_near = None;
    let mut nodes = SmallVec::new();
    let mut slow = SmallVec::new();
    let mut hedge_after_us = 0;
    while let Some(worst) = candidates.pop() {
        nodes.push(worst.node);
        let is_needed = tally.verdict_without(&nodes) == Verdict::Unreachable;
        let is_wanted = match breadth {
            _ if is_needed || worst.is_slow => is_needed,
            Breadth::All => true,
            Breadth::Quorum => !worst.is_far && *asks_near.get_or_insert_with(|| site.wide_reads.take(now)),
        };
        if is_wanted {
            nodes.pop();
        } else if worst.is_slow {
            slow.push(worst.node);
        }
        // If no peer is asked, the read waits for this node as long as it would for the best of them.
        if is_wanted || (candidates.is_empty() && hedge_after_us == 0) {
            hedge_after_us = hedge_after_us.max(worst.hedge_after_us);
        }
    }
    ask.retain(|replica| !nodes.contains(&replica.node));
    site.stats.remote_reads += u64::from(ask.iter().any(|replica| replica.node != site.id));
    if nodes.is_empty() {
        return None;
    }
    site.stats.reads_held_back += u64::from(!slow.is_empty());
    let until = match breadth {
        Breadth::Quorum => Time(now.0 + hedge_after_us),
        Breadth::All => now.plus_ms(HOLD_BACK_MS_MAX),
    };
    site.looks.insert(until, meta.id);
    Some(Spares { nodes, until, slow })
}

/// The peers among the replicas, the best first.
fn candidates(replicas: &[Replica], site: &mut Site) -> SmallVec<[Candidate; 5]> {
    let rotation = site.read_rotation();
    let own = site.id;
    let peers = replicas.iter().filter(|replica| replica.node != own);
    let count = peers.clone().count();
    let mut candidates = SmallVec::<[_; 5]>::new();
    for (at, peer) in peers.enumerate() {
        let standing = site.circuits.standing(peer.node, site.now.time);
        candidates.push(Candidate {
            is_slow: standing.is_avoided,
            is_far: peer.dc != site.routing.own_dc(),
            latency_class: (standing.p95_us / LATENCY_STEP_US + 1).ilog2(),
            rotation: (at + rotation) % count,
            node: peer.node,
            hedge_after_us: standing.hedge_after_us,
        });
    }
    candidates.sort_unstable();
    candidates
}
