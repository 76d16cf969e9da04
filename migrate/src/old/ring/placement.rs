//! The replicas of each partition: distinct nodes, spread as `spread` demands, each with its share rounded up or down.

use super::balance::{Exchange, level};
use super::share::shares_of;
use super::spread::{Spread, Tally, Topology};

/// For each partition its replicas in order, as indices of the topology's nodes.
pub fn replicas(topology: &Topology, partitions: u32, copies: usize) -> Vec<Vec<usize>> {
    let spread = Spread::new(topology, copies);
    let shares = shares_of(topology, &spread, partitions);
    let mut draft = Draft {
        topology,
        spread,
        loads: vec![0; topology.nodes.len()],
        replicas: vec![Vec::new(); partitions as usize],
        tallies: vec![Tally::new(topology); partitions as usize],
        held: vec![Vec::new(); topology.nodes.len()],
    };
    for partition in 0..partitions as usize {
        for _ in 0..copies {
            draft.add(partition, draft.furthest_behind(partition, &shares));
        }
    }
    level(&mut draft, &shares);
    order(&mut draft.replicas, &draft.loads, topology);
    draft.replicas
}

struct Draft<'a> {
    topology: &'a Topology,
    spread: Spread,
    loads: Vec<u32>,
    replicas: Vec<Vec<usize>>,
    tallies: Vec<Tally>,
    /// For each node, the partitions of which it is a replica.
    held: Vec<Vec<usize>>,
}

impl Draft<'_> {
    fn candidates(&self, partition: usize, tally: &Tally) -> impl Iterator<Item = usize> {
        let is_free = move |node: &usize| !self.replicas[partition].contains(node);
        let free = (0..self.loads.len()).filter(is_free);
        free.filter(|&node| self.spread.admits(self.topology, tally, node))
    }

    fn furthest_behind(&self, partition: usize, shares: &[f64]) -> usize {
        let progress = |node: usize| {
            (f64::from(self.loads[node]) + draw(partition, self.topology.nodes[node].id)) / shares[node].max(1e-9)
        };
        let candidates = self.candidates(partition, &self.tallies[partition]);
        let best = candidates.min_by(|&a, &b| progress(a).total_cmp(&progress(b)));
        best.expect("a set of replicas that the spread admits can always be completed")
    }

    fn add(&mut self, partition: usize, node: usize) {
        self.replicas[partition].push(node);
        self.tallies[partition].add(self.topology, &self.spread, node);
        self.held[node].push(partition);
        self.loads[node] += 1;
    }
}

impl Exchange for Draft<'_> {
    fn loads(&self) -> &[u32] {
        &self.loads
    }

    fn each_exit(&self, from: usize, visit: &mut dyn FnMut(usize, usize)) {
        for &partition in &self.held[from] {
            let mut tally = self.tallies[partition].clone();
            tally.remove(self.topology, &self.spread, from);
            self.candidates(partition, &tally).for_each(|to| visit(to, partition));
        }
    }

    fn exchange(&mut self, partition: usize, from: usize, to: usize) {
        self.tallies[partition].remove(self.topology, &self.spread, from);
        self.replicas[partition].retain(|&replica| replica != from);
        self.held[from].retain(|&held| held != partition);
        self.loads[from] -= 1;
        self.add(partition, to);
    }
}

/// Orders the replicas of each partition, so that each position is shared out too.
fn order(replicas: &mut [Vec<usize>], held: &[u32], topology: &Topology) {
    let copies = replicas[0].len();
    let mut positions = vec![vec![0_u32; held.len()]; copies];
    let mut led = vec![Vec::new(); held.len()];
    for (partition, replicas) in replicas.iter_mut().enumerate() {
        let mut left = std::mem::take(replicas);
        for counts in &mut positions {
            let served = |node: usize| {
                (f64::from(counts[node]) + draw(partition, topology.nodes[node].id)) / f64::from(held[node])
            };
            let least = (0..left.len()).min_by(|&a, &b| served(left[a]).total_cmp(&served(left[b])));
            let node = left.swap_remove(least.expect("a replica is left"));
            counts[node] += 1;
            replicas.push(node);
        }
        led[replicas[0]].push(partition);
    }
    let shares: Vec<f64> = held.iter().map(|&load| f64::from(load) / copies as f64).collect();
    let loads = positions.swap_remove(0);
    level(&mut FirstReplicas { replicas, loads, led }, &shares);
}

struct FirstReplicas<'a> {
    replicas: &'a mut [Vec<usize>],
    loads: Vec<u32>,
    /// For each node, the partitions in which it comes first.
    led: Vec<Vec<usize>>,
}

impl Exchange for FirstReplicas<'_> {
    fn loads(&self) -> &[u32] {
        &self.loads
    }

    fn each_exit(&self, from: usize, visit: &mut dyn FnMut(usize, usize)) {
        for &partition in &self.led[from] {
            self.replicas[partition][1..]
                .iter()
                .for_each(|&to| visit(to, partition));
        }
    }

    fn exchange(&mut self, partition: usize, from: usize, to: usize) {
        let replicas = &mut self.replicas[partition];
        let at = replicas.iter().position(|&replica| replica == to);
        replicas.swap(0, at.expect("only a replica can come first"));
        self.led[from].retain(|&led| led != partition);
        self.led[to].push(partition);
        self.loads[from] -= 1;
        self.loads[to] += 1;
    }
}

/// A number in `0..1` for a partition and a node: SplitMix64's finaliser over both.
fn draw(partition: usize, node: u32) -> f64 {
    let mut z = ((partition as u64) << 32 | u64::from(node)).wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    ((z ^ (z >> 31)) >> 32) as f64 / 4_294_967_296.0
}
