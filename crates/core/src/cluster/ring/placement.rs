//! Replica placement. For one replication factor, every partition gets replicas on distinct nodes, spread over data
//! centres, then racks, then machines, as evenly as their nodes allow (`spread.rs`). Each node's load is its fair share
//! rounded up or down (`share.rs`). Of all placements that do so, this is one that copies the least (`balance.rs`).
//!
//! Pure and deterministic: whole numbers and the four basic operations of IEEE 754, no transcendental function, so that
//! a plan is the same on whichever machine it is made.

use crate::base::id::{NodeId, PartitionId};
use crate::cluster::ring::balance::{Exchange, level, save};
use crate::cluster::ring::fallbacks::{Fallbacks, fallbacks_of};
use crate::cluster::ring::share::shares_of;
use crate::cluster::ring::spread::{Balance, ReplicaCounts, Topology};
use crate::cluster::ring::{RingNode, Wanted};

/// A partition's current state, from which a new placement starts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Before {
    /// The nodes that hold it, the primary replica first.
    pub holders: Vec<NodeId>,
    /// The nodes that can't receive it now.
    pub barred: Vec<NodeId>,
}

/// For each partition its replicas in order, and its fallbacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Placement {
    /// The members, by id; replicas and fallbacks are indices into this.
    nodes: Vec<NodeId>,
    /// Replicas of each partition: never more than there are members.
    copies: usize,
    /// The replicas of all partitions, one partition after another: `partitions × copies` indices.
    replicas: Vec<u16>,
    /// The fallbacks of each partition.
    fallbacks: Vec<Fallbacks>,
}

impl Placement {
    /// Places partitions that no node holds yet.
    ///
    /// # Panics
    /// As [`Placement::after`].
    #[must_use]
    pub fn new(members: &[RingNode], partitions: u32, wanted: &Wanted) -> Self {
        Self::after(&vec![Before::default(); partitions as usize], members, wanted)
    }

    /// The placement for these members that copies the least. Balance and spread are those of a new placement, except
    /// where nodes are barred. A barred node becomes a replica only if no other node can.
    ///
    /// # Panics
    /// If there are no members, or two with one id: the cluster refuses both.
    #[must_use]
    pub fn after(before: &[Before], members: &[RingNode], wanted: &Wanted) -> Self {
        let mut draft = Draft::new(before, members, wanted);
        draft.keep();
        draft.fill();
        draft.finish()
    }

    #[must_use]
    pub fn partitions(&self) -> u32 {
        self.fallbacks.len() as u32
    }

    /// The members, by id.
    #[must_use]
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The replicas of a partition in order, as indices into [`Placement::nodes`].
    #[must_use]
    pub fn replicas(&self, partition: PartitionId) -> &[u16] {
        let start = usize::from(partition.0) * self.copies;
        &self.replicas[start..start + self.copies]
    }

    /// The fallbacks of a partition, best first; indices as in [`Placement::replicas`].
    #[must_use]
    pub fn fallbacks(&self, partition: PartitionId) -> &[u16] {
        &self.fallbacks[usize::from(partition.0)]
    }

    /// How many replicas of partitions each node holds.
    #[must_use]
    pub fn loads(&self) -> Vec<u32> {
        let mut loads = vec![0; self.nodes.len()];
        for &replica in &self.replicas {
            loads[usize::from(replica)] += 1;
        }
        loads
    }

    /// The fair share of each member, in replicas: proportional to capacity as far as the spread over failure domains
    /// allows. Loads are this, rounded up or down.
    #[must_use]
    pub fn shares(members: &[RingNode], partitions: u32, wanted: &Wanted) -> Vec<f64> {
        let topology = Topology::new(members);
        let spread = Balance::new(&topology, wanted);
        shares_of(&topology, &spread, partitions)
    }
}

/// A placement in the making.
struct Draft {
    topology: Topology,
    spread: Balance,
    shares: Vec<f64>,
    loads: Vec<u32>,
    /// Replicas of each partition, unordered until `order` has run.
    replicas: Vec<Vec<u16>>,
    /// The nodes that hold each partition already.
    kept: Vec<Vec<u16>>,
    /// The nodes that can't receive each partition.
    barred: Vec<Vec<u16>>,
    tallies: Vec<ReplicaCounts>,
    /// For each member, the partitions that it is a replica of, in no order.
    held: Vec<Vec<u32>>,
}

impl Draft {
    fn new(before: &[Before], members: &[RingNode], wanted: &Wanted) -> Self {
        let topology = Topology::new(members);
        let spread = Balance::new(&topology, wanted);
        let shares = shares_of(&topology, &spread, before.len() as u32);
        let indices = |nodes: &[NodeId]| nodes.iter().filter_map(|id| topology.index_of(*id)).collect();
        Self {
            loads: vec![0; topology.nodes.len()],
            replicas: vec![Vec::with_capacity(spread.copies); before.len()],
            kept: before.iter().map(|before| indices(&before.holders)).collect(),
            barred: before.iter().map(|before| indices(&before.barred)).collect(),
            tallies: vec![ReplicaCounts::new(&topology); before.len()],
            held: vec![Vec::new(); topology.nodes.len()],
            topology,
            spread,
            shares,
        }
    }

    /// Keeps the members that already hold a partition as its replicas, as far as the spread and their shares allow:
    /// primary replicas first, so that no partition changes all of its replicas if it can keep one.
    fn keep(&mut self) {
        let holders = self.kept.iter().map(Vec::len).max().unwrap_or(0);
        for at in 0..holders {
            for partition in 0..self.replicas.len() {
                let Some(node) = self.kept[partition].get(at).map(|&node| usize::from(node)) else {
                    continue;
                };
                let has_room = f64::from(self.loads[node]) < self.shares[node];
                if has_room && self.may_take(partition, &self.tallies[partition], node) {
                    self.add(partition, node);
                }
            }
        }
    }

    fn may_take(&self, partition: usize, tally: &ReplicaCounts, node: usize) -> bool {
        let is_barred = self.barred[partition].contains(&(node as u16));
        !is_barred && self.spread.admits(&self.topology, tally, node)
    }

    /// Gives every partition its missing replicas: each time the node that is the furthest behind its share. A draw by
    /// partition and node decides between equals, so that no two nodes share all their partitions.
    fn fill(&mut self) {
        for partition in 0..self.replicas.len() {
            while self.replicas[partition].len() < self.spread.copies {
                let node = self.furthest_behind(partition);
                self.add(partition, node);
            }
        }
    }

    fn furthest_behind(&self, partition: usize) -> usize {
        let tally = &self.tallies[partition];
        let is_free = |&node: &usize| !self.replicas[partition].contains(&(node as u16));
        let progress = |node: usize| {
            let load = f64::from(self.loads[node]) + draw(partition, self.topology.nodes[node].id);
            load / self.shares[node].max(1e-9)
        };
        let best = |may_take: &dyn Fn(usize) -> bool| {
            let nodes = (0..self.loads.len()).filter(is_free).filter(|&node| may_take(node));
            let ranked = nodes.map(|node| (progress(node), node));
            ranked.min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, node)| node)
        };
        best(&|node| self.may_take(partition, tally, node))
            .or_else(|| best(&|node| self.spread.admits(&self.topology, tally, node)))
            .expect("a set of replicas that the spread admits can always be completed")
    }

    fn add(&mut self, partition: usize, node: usize) {
        self.replicas[partition].push(node as u16);
        self.tallies[partition].add(&self.topology, &self.spread, node);
        self.held[node].push(partition as u32);
        self.loads[node] += 1;
    }

    fn finish(mut self) -> Placement {
        let shares = std::mem::take(&mut self.shares);
        level(&mut self, &shares);
        save(&mut self, &shares);
        Primaries::order(&mut self.replicas, &self.kept, &self.loads, &self.topology);
        let fallbacks = self.replicas.iter().enumerate();
        let fallbacks =
            fallbacks.map(|(partition, replicas)| fallbacks_of(&self.topology, &self.spread, partition, replicas));
        Placement {
            fallbacks: fallbacks.collect(),
            nodes: self.topology.nodes.iter().map(|node| node.id).collect(),
            copies: self.spread.copies,
            replicas: self.replicas.concat(),
        }
    }
}

impl Exchange for Draft {
    fn loads(&self) -> &[u32] {
        &self.loads
    }

    fn each_exit(&self, from: usize, visit: &mut dyn FnMut(usize, usize, u8)) {
        for &partition in &self.held[from] {
            let partition = partition as usize;
            let replicas = &self.replicas[partition];
            let kept = &self.kept[partition];
            let leaving_is_free = !kept.contains(&(from as u16));
            let mut tally = self.tallies[partition].clone();
            tally.remove(&self.topology, &self.spread, from);
            for to in 0..self.loads.len() {
                if replicas.contains(&(to as u16)) || !self.may_take(partition, &tally, to) {
                    continue;
                }
                let returns = kept.contains(&(to as u16));
                visit(to, partition, u8::from(leaving_is_free) + u8::from(returns));
            }
        }
    }

    fn exchange(&mut self, partition: usize, from: usize, to: usize) {
        self.tallies[partition].remove(&self.topology, &self.spread, from);
        assert!(
            self.spread.admits(&self.topology, &self.tallies[partition], to),
            "a shortest chain of exchanges keeps every partition spread"
        );
        self.replicas[partition].retain(|&replica| usize::from(replica) != from);
        self.held[from].retain(|&held| held as usize != partition);
        self.loads[from] -= 1;
        self.add(partition, to);
    }
}

/// Chooses primary replicas. The primary coordinates its partition's writes and gives them their versions, so that role
/// is balanced too.
struct Primaries<'a> {
    replicas: &'a mut [Vec<u16>],
    loads: Vec<u32>,
    /// For each node, the partitions of which it is the primary replica.
    led: Vec<Vec<u32>>,
}

impl Primaries<'_> {
    /// Orders the replicas of every partition. Replicas that stay keep their order where balance allows.
    fn order(replicas: &mut [Vec<u16>], kept: &[Vec<u16>], held: &[u32], topology: &Topology) {
        let copies = replicas.first().map_or(1, Vec::len).max(1);
        let count = topology.nodes.len();
        let mut roles = vec![vec![0_u32; count]; copies];
        for (partition, replicas) in replicas.iter_mut().enumerate() {
            let mut left = std::mem::take(replicas);
            for role in roles.iter_mut() {
                let was = kept[partition].get(replicas.len()).copied();
                let next = match was.and_then(|node| left.iter().position(|&replica| replica == node)) {
                    Some(at) => at,
                    None => least_served(&left, role, held, partition, topology),
                };
                let node = left.swap_remove(next);
                role[usize::from(node)] += 1;
                replicas.push(node);
            }
        }
        let mut led = vec![Vec::new(); count];
        for (partition, replicas) in replicas.iter().enumerate() {
            led[usize::from(replicas[0])].push(partition as u32);
        }
        let shares: Vec<f64> = held.iter().map(|&load| f64::from(load) / copies as f64).collect();
        let loads = roles.swap_remove(0);
        level(&mut Primaries { replicas, loads, led }, &shares);
    }
}

/// The index in `left` of the replica that has this position (`role`) least often, relative to all that it holds.
fn least_served(left: &[u16], role: &[u32], held: &[u32], partition: usize, topology: &Topology) -> usize {
    let served = |replica: u16| {
        let node = usize::from(replica);
        (f64::from(role[node]) + draw(partition, topology.nodes[node].id)) / f64::from(held[node])
    };
    (0..left.len())
        .min_by(|&a, &b| served(left[a]).total_cmp(&served(left[b])))
        .expect("a replica is left")
}

impl Exchange for Primaries<'_> {
    fn loads(&self) -> &[u32] {
        &self.loads
    }

    fn each_exit(&self, from: usize, visit: &mut dyn FnMut(usize, usize, u8)) {
        for &partition in &self.led[from] {
            for &to in &self.replicas[partition as usize][1..] {
                visit(usize::from(to), partition as usize, 0);
            }
        }
    }

    fn exchange(&mut self, partition: usize, from: usize, to: usize) {
        let replicas = &mut self.replicas[partition];
        assert_eq!(
            usize::from(replicas[0]),
            from,
            "only the primary replica gives up the role"
        );
        let at = replicas
            .iter()
            .position(|&replica| usize::from(replica) == to)
            .expect("only a replica can come first");
        replicas.swap(0, at);
        self.led[from].retain(|&led| led as usize != partition);
        self.led[to].push(partition as u32);
        self.loads[from] -= 1;
        self.loads[to] += 1;
    }
}

/// A number in `0..1` for a partition and a node: SplitMix64's finaliser over both.
pub(super) fn draw(partition: usize, node: NodeId) -> f64 {
    let mut z = ((partition as u64) << 32 | u64::from(node.0)).wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((z ^ (z >> 31)) >> 32) as f64 / 4_294_967_296.0
}
