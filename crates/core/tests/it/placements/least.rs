//! A minimum-cost flow oracle for the fewest copies that a change needs, independent of the placement's own algorithm.
//! Replicas flow from the partitions through the failure domains to the nodes (the picture in `spread.rs`) along the
//! cheapest paths (Ahuja, Magnanti, Orlin, "Network Flows", ch. 9.7).

use std::collections::VecDeque;

use torc_core::cluster::ring::spread::{Balance, Topology};
use torc_core::cluster::ring::{Before, Placement, RingNode, Wanted};

/// More than all copies together cost.
const MUCH: i64 = 1_000_000;

/// Each edge is followed by its reverse edge.
#[derive(Default)]
struct Network {
    pipes: Vec<Pipe>,
    /// For each vertex the edges that begin there.
    points: Vec<Vec<usize>>,
}

struct Pipe {
    to: usize,
    room: usize,
    cost: i64,
}

impl Network {
    fn point(&mut self) -> usize {
        self.points.push(Vec::new());
        self.points.len() - 1
    }

    fn pipe(&mut self, from: usize, to: usize, room: usize, cost: i64) {
        for (from, to, room, cost) in [(from, to, room, cost), (to, from, 0, -cost)] {
            self.points[from].push(self.pipes.len());
            self.pipes.push(Pipe { to, room, cost });
        }
    }

    /// Sends one unit along the cheapest path.
    fn flow(&mut self, from: usize, to: usize) -> Option<i64> {
        let mut costs = vec![i64::MAX; self.points.len()];
        let mut ways = vec![usize::MAX; self.points.len()];
        let mut open = VecDeque::from([from]);
        costs[from] = 0;
        while let Some(at) = open.pop_front() {
            for &pipe in &self.points[at] {
                let Pipe { to, room, cost } = self.pipes[pipe];
                if room > 0 && costs[at] + cost < costs[to] {
                    costs[to] = costs[at] + cost;
                    ways[to] = pipe;
                    open.push_back(to);
                }
            }
        }
        let mut at = to;
        while at != from {
            let pipe = *ways.get(at).filter(|&&pipe| pipe != usize::MAX)?;
            self.pipes[pipe].room -= 1;
            self.pipes[pipe ^ 1].room += 1;
            at = self.pipes[pipe ^ 1].to;
        }
        Some(costs[to])
    }
}

/// How many nodes must get a copy that they don't have, if every partition is to be spread and every node to have its
/// share, rounded up or down.
pub(super) fn least_moves(before: &[Before], members: &[RingNode], wanted: &Wanted) -> u32 {
    let topology = Topology::new(members);
    let spread = Balance::new(&topology, wanted);
    let mut network = Network::default();
    let source = network.point();
    let sink = network.point();
    let mut due = 0;
    let mut nodes = Vec::new();
    for share in Placement::shares(members, before.len() as u32, wanted) {
        let node = network.point();
        let least = (share + 1e-6).floor() as usize;
        let most = (share - 1e-6).ceil() as usize;
        // A node that lacks what it is due costs more than all copies.
        network.pipe(node, sink, least, -MUCH);
        network.pipe(node, sink, most.saturating_sub(least), 0);
        due += least as i64;
        nodes.push(node);
    }
    for before in before {
        let extras = network.point();
        network.pipe(source, extras, spread.dcs.extras, 0);
        for (dc, racks) in topology.racks_of.iter().enumerate() {
            let extras_in_dc = network.point();
            network.pipe(source, extras_in_dc, spread.racks[dc].extras, 0);
            network.pipe(extras, extras_in_dc, usize::from(spread.dcs.has_room[dc]), 0);
            for (at, &rack) in racks.iter().enumerate() {
                let in_rack = network.point();
                let layer = &spread.machines[rack];
                network.pipe(source, in_rack, layer.extras, 0);
                network.pipe(extras_in_dc, in_rack, usize::from(spread.racks[dc].has_room[at]), 0);
                for (at, &machine) in topology.machines_of[rack].iter().enumerate() {
                    let on_machine = network.point();
                    network.pipe(source, on_machine, layer.base[at], 0);
                    network.pipe(in_rack, on_machine, usize::from(layer.has_room[at]), 0);
                    for &node in &topology.nodes_on[machine] {
                        let is_new = !before.holders.contains(&topology.nodes[node].id);
                        network.pipe(on_machine, nodes[node], 1, i64::from(is_new));
                    }
                }
            }
        }
    }
    let costs: Vec<i64> = std::iter::from_fn(|| network.flow(source, sink)).collect();
    assert_eq!(costs.len(), before.len() * spread.copies, "every copy has a place");
    (costs.iter().sum::<i64>() + MUCH * due) as u32
}
