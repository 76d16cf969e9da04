//! Which replicas a quorum read asks at first. The others are *spares*: they are asked if those fail or take long.

use smallvec::SmallVec;

use crate::base::id::NodeId;
use crate::base::limits::HOLD_BACK_MS_MAX;
use crate::model::outcome::Answered;
use crate::model::quorum::{QuorumSize, Replica, Replicas, Tally, Verdict};
use crate::site::Site;

/// Peers whose usual latencies differ by less than this are equally near, so that they share the reads.
const LATENCY_STEP_US: u64 = 5_000;

/// Whom a read asks. None asks a slow replica that the quorum can do without.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Breadth {
    /// The fewest replicas that make the quorum.
    Quorum,
    /// Those and all in this data centre, so that read repair finds the stale ones.
    Near,
    /// All replicas. This is for reads that look for what a single replica may hold, or that must bring their result to
    /// more replicas than they count.
    All,
}

/// The replicas that a read does not ask, because the others are enough.
#[derive(Debug, Default)]
pub(crate) struct Spares {
    pub nodes: SmallVec<NodeId, 4>,
    /// Those among them that are slow.
    pub slow: SmallVec<NodeId, 4>,
    /// After how many microseconds without a quorum they are asked.
    pub after_us: u64,
}

/// The peers that [compare](super::comparison) the reads of a set of replicas at a quorum.
#[derive(Debug)]
pub(crate) struct Confirmers {
    pub replicas: Replicas,
    pub r: QuorumSize,
    /// False if the quorum can't be met, or if the peers know no comparisons.
    pub is_possible: bool,
    pub peers: SmallVec<NodeId, 2>,
    /// The peer that sends its answers, if this node is no replica.
    pub supplier: Option<NodeId>,
    /// How long the peers may take before the spares are needed.
    pub wait_us: u64,
    pub answered: Answered,
    /// A wide read would ask further peers.
    pub has_near_spares: bool,
    pub lacks_replica: bool,
    pub avoids_slow_peer: bool,
}

impl Confirmers {
    pub(crate) fn choose(replicas: Replicas, r: QuorumSize, site: &mut Site) -> Self {
        let own_dc = site.routing.own_dc();
        let mut tally = Tally::of_read(&replicas, r, own_dc);
        let mut asked = reachable(&replicas, &mut tally, site);
        let lacks_replica = asked.len() < replicas.len();
        let turn = site.read_rotation();
        let spares = take_spares(&mut asked, &tally, Breadth::Quorum, turn, site);
        let others = asked.iter().map(|replica| replica.node).filter(|node| *node != site.id);
        let mut peers = SmallVec::from_iter(others);
        peers.sort_unstable();
        let cost_of = |replica: &&Replica| (replica.dc != own_dc, rotation_of(replica.node, &asked, turn, site.id));
        let nearest = asked.iter().min_by_key(cost_of).map(|replica| replica.node);
        let is_near = |node: &NodeId| site.routing.dc_of(*node) == own_dc && !spares.slow.contains(node);
        Self {
            is_possible: r.need(&replicas, own_dc).is_ok() && tally.verdict() != Verdict::Unreachable,
            supplier: if peers.len() == asked.len() { nearest } else { None },
            peers,
            wait_us: spares.nodes.first().map_or(u64::MAX, |_| spares.after_us),
            answered: Answered {
                answered: asked.len() as u8,
                n: replicas.len() as u8,
                sloppy: false,
            },
            has_near_spares: spares.nodes.iter().any(is_near),
            lacks_replica,
            avoids_slow_peer: !spares.slow.is_empty(),
            replicas,
            r,
        }
    }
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

/// The replicas that can be asked. The others have failed in `tally`.
pub(crate) fn reachable(replicas: &[Replica], tally: &mut Tally, site: &Site) -> SmallVec<Replica, 3> {
    let is_reachable = |replica: &Replica| site.is_reachable(replica.node);
    let (reachable, away): (_, SmallVec<_, 3>) = replicas.iter().copied().partition(is_reachable);
    away.iter().for_each(|replica| tally.fail(replica.node));
    reachable
}

/// Takes the spares out of the reachable replicas in `ask`. This node is always asked if it is a replica. `turn`
/// decides among equally good peers.
pub(crate) fn take_spares(
    ask: &mut SmallVec<Replica, 3>,
    tally: &Tally,
    breadth: Breadth,
    turn: usize,
    site: &mut Site,
) -> Spares {
    let mut candidates = candidates(ask, turn, site);
    let mut spares = Spares::default();
    while let Some(worst) = candidates.pop() {
        spares.nodes.push(worst.node);
        let is_needed = tally.verdict_without(&spares.nodes) == Verdict::Unreachable;
        let is_wanted = match breadth {
            _ if is_needed || worst.is_slow => is_needed,
            Breadth::All => true,
            Breadth::Near => !worst.is_far,
            Breadth::Quorum => false,
        };
        if is_wanted {
            spares.nodes.pop();
        } else if worst.is_slow {
            spares.slow.push(worst.node);
        }
        // If no peer is asked, the read waits for this node as long as it would for the best of them.
        if is_wanted || (candidates.is_empty() && spares.after_us == 0) {
            spares.after_us = spares.after_us.max(worst.hedge_after_us);
        }
    }
    ask.retain(|replica| !spares.nodes.contains(&replica.node));
    if breadth == Breadth::All {
        spares.after_us = HOLD_BACK_MS_MAX * 1_000;
    }
    spares
}

/// The peers among the replicas, the best first.
fn candidates(replicas: &[Replica], turn: usize, site: &mut Site) -> SmallVec<Candidate, 5> {
    let own = site.id;
    let mut candidates = SmallVec::<_, 5>::new();
    for peer in replicas.iter().filter(|replica| replica.node != own) {
        let standing = site.circuits.standing(peer.node, site.now.time);
        candidates.push(Candidate {
            is_slow: standing.is_avoided,
            is_far: peer.dc != site.routing.own_dc(),
            latency_class: (standing.p95_us / LATENCY_STEP_US + 1).ilog2(),
            rotation: rotation_of(peer.node, replicas, turn, own),
            node: peer.node,
            hedge_after_us: standing.hedge_after_us,
        });
    }
    candidates.sort_unstable();
    candidates
}

/// A peer's turn among the others, 0 for the first. It goes by their ids, because partitions order their replicas
/// differently and the reads of a burst should choose the same peer.
fn rotation_of(peer: NodeId, replicas: &[Replica], turn: usize, own: NodeId) -> usize {
    let peers = replicas.iter().filter(|replica| replica.node != own);
    let rank = peers.clone().filter(|other| other.node < peer).count();
    (rank + turn) % peers.count().max(1)
}
