//! Choice of fallbacks, the nodes that take hints for unreachable replicas. A weighted hash of partition and node
//! decides, as in rendezvous hashing: a node that comes or goes changes the fallbacks of few partitions, and a lost
//! node's share is spread over all.

use smallvec::SmallVec;

use crate::cluster::ring::placement::draw;
use crate::cluster::ring::spread::{Balance, Located, Topology};

/// A partition's fallbacks as indices of nodes, best first.
pub(super) type Fallbacks = SmallVec<u16, 3>;

/// Chooses as many fallbacks as there are replicas, if there are enough other nodes. Each goes to the data centre, then
/// the rack, then the machine with the fewest of the replicas and fallbacks chosen so far.
pub(super) fn fallbacks_of(topology: &Topology, spread: &Balance, partition: usize, replicas: &[u16]) -> Fallbacks {
    let mut chosen: SmallVec<u16, 8> = SmallVec::from(replicas);
    let place = |node: u16| &topology.nodes[usize::from(node)];
    // This hash differs from the one that broke ties between replicas, which is biased here: every node that is no
    // replica has lost by it.
    let lot = |node: &Located| draw(!partition, node.id) / f64::from(node.capacity);
    let lots: Vec<f64> = topology.nodes.iter().map(lot).collect();
    for _ in replicas {
        let rank = |&node: &u16| {
            let Located { dc, rack, machine, .. } = *place(node);
            let beside_in_dc = chosen.iter().filter(|&&other| place(other).dc == dc).count();
            let beside_in_rack = chosen.iter().filter(|&&other| place(other).rack == rack).count();
            let beside_on_machine = chosen.iter().filter(|&&other| place(other).machine == machine).count();
            (beside_in_dc, beside_in_rack, beside_on_machine)
        };
        let may_hold = |node: &u16| spread.uses(place(*node).dc) && !chosen.contains(node);
        let free = (0..topology.nodes.len() as u16).filter(may_hold);
        let ranked = free.map(|node| (rank(&node), lots[usize::from(node)], node));
        let next = ranked.min_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        chosen.extend(next.map(|(_, _, node)| node));
    }
    SmallVec::from(&chosen[replicas.len()..])
}
