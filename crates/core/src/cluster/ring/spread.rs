//! Failure-domain constraints: replicas are spread evenly over data centres, then racks, then machines, as far as these
//! have nodes. What a domain gets in any case is its *base*. The remainder, the *extras*, go one each to domains with a
//! node to spare, those with the emptiest machine first. A set of replicas is admitted if this flow can route it:
//!
//! ```text
//! extras of the partition ─→ data centre ─→ rack ─→ machine ─→ nodes
//!                              ↑ its extras  ↑ its extras  ↑ its base
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::base::mutants::{Mutant, active};
use crate::cluster::ring::{RingNode, Wanted};

/// A member, with its location as indices.
pub struct Located {
    pub id: NodeId,
    pub dc: usize,
    pub rack: usize,
    pub machine: usize,
    pub capacity: u32,
}

/// The members and where they are. Racks of one name in different data centres are different racks, and the
/// same holds for machines in different racks.
pub struct Topology {
    /// The members, sorted by id.
    pub nodes: Vec<Located>,
    /// The names of the data centres.
    pub dcs: Vec<Arc<str>>,
    /// For each data centre its racks.
    pub racks_of: Vec<Vec<usize>>,
    /// For each rack its nodes.
    pub nodes_of: Vec<Vec<usize>>,
    /// For each rack its machines.
    pub machines_of: Vec<Vec<usize>>,
    /// For each machine its nodes.
    pub nodes_on: Vec<Vec<usize>>,
}

impl Topology {
    pub fn new(members: &[RingNode]) -> Self {
        let mut sorted: Vec<&RingNode> = members.iter().collect();
        sorted.sort_by_key(|member| member.id);
        assert!(!sorted.is_empty(), "a ring has members");
        assert!(
            sorted.windows(2).all(|pair| pair[0].id != pair[1].id),
            "no two members have one id"
        );
        let mut tree: BTreeMap<&Arc<str>, BTreeMap<&str, Vec<usize>>> = BTreeMap::new();
        for (index, member) in sorted.iter().enumerate() {
            tree.entry(&member.dc)
                .or_default()
                .entry(&member.rack)
                .or_default()
                .push(index);
        }
        let place = |member: &&RingNode| Located {
            id: member.id,
            dc: 0,
            rack: 0,
            machine: 0,
            capacity: member.capacity.max(1),
        };
        let mut nodes: Vec<Located> = sorted.iter().map(place).collect();
        let dcs = tree.keys().map(|dc| Arc::clone(dc)).collect();
        let mut racks_of = Vec::new();
        let mut nodes_of = Vec::<Vec<usize>>::new();
        for (dc, racks) in tree.into_values().enumerate() {
            racks_of.push((nodes_of.len()..nodes_of.len() + racks.len()).collect());
            for members in racks.into_values() {
                for &index in &members {
                    nodes[index].dc = dc;
                    nodes[index].rack = nodes_of.len();
                }
                nodes_of.push(members);
            }
        }
        let mut machines_of = Vec::new();
        let mut nodes_on = Vec::<Vec<usize>>::new();
        for in_rack in &nodes_of {
            let mut machines: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
            for &index in in_rack {
                let RingNode { name, machine, .. } = sorted[index];
                let machine = if active(Mutant::ReplicasShareMachine) {
                    name
                } else {
                    machine
                };
                machines.entry(machine).or_default().push(index);
            }
            machines_of.push((nodes_on.len()..nodes_on.len() + machines.len()).collect());
            nodes_on.extend(machines.into_values());
        }
        for (machine, members) in nodes_on.iter().enumerate() {
            for &index in members {
                nodes[index].machine = machine;
            }
        }
        Self {
            nodes,
            dcs,
            racks_of,
            nodes_of,
            machines_of,
            nodes_on,
        }
    }

    /// The index of a node.
    pub fn index_of(&self, id: NodeId) -> Option<u16> {
        let index = self.nodes.binary_search_by_key(&id, |node| node.id).ok()?;
        Some(index as u16)
    }

    pub fn dc_size(&self, dc: usize) -> usize {
        self.racks_of[dc].iter().map(|&rack| self.nodes_of[rack].len()).sum()
    }

    /// Spreads `copies` replicas over the racks of a data centre.
    fn over_racks(&self, dc: usize, copies: usize) -> Layer {
        let racks = &self.racks_of[dc];
        let layer = Layer::new(
            copies,
            &Vec::from_iter(racks.iter().map(|&rack| self.nodes_of[rack].len())),
        );
        let crowding = racks.iter().zip(&layer.base);
        let crowding = Vec::from_iter(crowding.map(|(&rack, &base)| self.over_machines(rack, base).crowding));
        layer.least_crowded(&crowding)
    }

    /// Spreads `copies` replicas over the machines of a rack.
    fn over_machines(&self, rack: usize, copies: usize) -> Layer {
        let sizes = self.machines_of[rack]
            .iter()
            .map(|&machine| self.nodes_on[machine].len());
        let layer = Layer::new(copies, &Vec::from_iter(sizes));
        let crowding = layer.base.clone();
        layer.least_crowded(&crowding)
    }
}

/// Replicas spread over the failure domains of one level: each domain takes its `base`, and `extras` of those with
/// nodes to spare take one more.
#[derive(Clone, Debug)]
pub struct Layer {
    /// Replicas that each domain takes in any case.
    pub base: Vec<usize>,
    /// Whether the domain can take one more.
    pub has_room: Vec<bool>,
    /// How many of the domains with room take one more replica. It is less than their number, unless none has room.
    pub extras: usize,
    /// How many other replicas one further replica would find on its machine.
    crowding: usize,
}

impl Layer {
    fn new(copies: usize, sizes: &[usize]) -> Self {
        let taken_at = |level: usize| sizes.iter().map(|&size| size.min(level)).sum::<usize>();
        assert!(copies <= taken_at(usize::MAX), "no more copies than nodes");
        let mut level = 0;
        while taken_at(level + 1) <= copies && taken_at(level) < copies {
            level += 1;
        }
        Self {
            base: sizes.iter().map(|&size| size.min(level)).collect(),
            has_room: sizes.iter().map(|&size| size > level).collect(),
            extras: copies - taken_at(level),
            crowding: 0,
        }
    }

    /// A layer with exactly `base` replicas in each domain, and no extras.
    fn exactly(base: Vec<usize>) -> Self {
        Self {
            has_room: vec![false; base.len()],
            base,
            extras: 0,
            crowding: 0,
        }
    }

    /// Gives the extras to the domains in which one more replica finds the fewest others on its machine. `crowding`
    /// says how many, for each domain. Afterwards only equally crowded domains have room, for the remaining extras or
    /// for a further one.
    fn least_crowded(mut self, crowding: &[usize]) -> Self {
        let mut open = Vec::from_iter((0..self.base.len()).filter(|&at| self.has_room[at]));
        open.sort_by_key(|&at| crowding[at]);
        let Some(&next) = open.get(self.extras) else {
            return self;
        };
        self.crowding = crowding[next];
        for at in open {
            self.has_room[at] = crowding[at] == self.crowding;
            if crowding[at] < self.crowding {
                self.base[at] += 1;
                self.extras -= 1;
            }
        }
        self
    }

    /// How many domains can take one more.
    pub fn room(&self) -> usize {
        self.has_room.iter().filter(|&&has_room| has_room).count()
    }
}

/// How the replicas of one partition must be spread over data centres, racks and machines.
pub struct Balance {
    /// Replicas of each partition.
    pub copies: usize,
    /// The spread of the replicas over the data centres.
    pub dcs: Layer,
    /// For each data centre, the spread of its base over its racks.
    pub racks: Vec<Layer>,
    /// For each rack, the spread of its base over its machines.
    pub machines: Vec<Layer>,
    /// For each rack of the cluster, whether it can take one more than its base.
    rack_has_room: Vec<bool>,
    /// For each machine of the cluster, its base and whether it can take one more.
    by_machine: Vec<(usize, bool)>,
}

impl Balance {
    pub fn new(topology: &Topology, wanted: &Wanted) -> Self {
        let sizes: Vec<usize> = (0..topology.racks_of.len()).map(|dc| topology.dc_size(dc)).collect();
        let dcs = match wanted {
            Wanted::Copies(copies) => Layer::new(usize::from(*copies).min(topology.nodes.len()), &sizes),
            Wanted::ByDc(by_dc) => {
                let wanted = |dc: &Arc<str>| by_dc.get(dc).map_or(0, |copies| usize::from(*copies));
                let base = topology.dcs.iter().zip(sizes).map(|(dc, size)| wanted(dc).min(size));
                Layer::exactly(base.collect())
            }
        };
        let crowding = dcs.base.iter().enumerate();
        let crowding = Vec::from_iter(crowding.map(|(dc, &base)| topology.over_racks(dc, base).crowding));
        let dcs = dcs.least_crowded(&crowding);
        let racks = Vec::from_iter(
            dcs.base
                .iter()
                .enumerate()
                .map(|(dc, &base)| topology.over_racks(dc, base)),
        );
        // Racks are numbered in the order of their data centres, and machines in that of their racks.
        let rack_bases = racks.iter().flat_map(|layer| &layer.base).enumerate();
        let machines = Vec::from_iter(rack_bases.map(|(rack, &base)| topology.over_machines(rack, base)));
        let by_machine = machines.iter().flat_map(|layer| layer.base.iter().zip(&layer.has_room));
        Self {
            copies: dcs.base.iter().sum::<usize>() + dcs.extras,
            rack_has_room: racks.iter().flat_map(|layer| &layer.has_room).copied().collect(),
            by_machine: by_machine.map(|(&base, &has_room)| (base, has_room)).collect(),
            dcs,
            racks,
            machines,
        }
    }

    /// Whether any replicas are to be in a data centre.
    pub fn uses(&self, dc: usize) -> bool {
        self.dcs.base[dc] > 0 || self.dcs.has_room[dc]
    }

    /// True if the spread allows `node` as a further replica beside those counted in `tally`, which must not include
    /// it.
    pub fn admits(&self, topology: &Topology, tally: &ReplicaCounts, node: usize) -> bool {
        let place = &topology.nodes[node];
        let (base, has_room) = self.by_machine[place.machine];
        let held = tally.on_machine(place.machine);
        if held < base {
            return true;
        }
        if held > base || !has_room {
            return false;
        }
        let extras = usize::from(tally.extras_in_rack[place.rack]);
        if extras < self.machines[place.rack].extras {
            return true;
        }
        if extras > self.machines[place.rack].extras || !self.rack_has_room[place.rack] {
            return false;
        }
        let extras = usize::from(tally.extras_in_dc[place.dc]);
        if extras < self.racks[place.dc].extras {
            return true;
        }
        let takes_partition_extra = extras == self.racks[place.dc].extras && self.dcs.has_room[place.dc];
        takes_partition_extra && usize::from(tally.extras) < self.dcs.extras
    }
}

/// The replicas of one partition, counted by failure domain.
#[derive(Clone, Debug)]
pub struct ReplicaCounts {
    /// The machine of each replica.
    machines: smallvec::SmallVec<u16, 8>,
    /// Replicas above their machine's base, by rack.
    extras_in_rack: smallvec::SmallVec<u8, 64>,
    /// Replicas above their rack's base, by data centre.
    extras_in_dc: smallvec::SmallVec<u8, 16>,
    /// Data centres that take one of the partition's extras.
    extras: u8,
}

impl ReplicaCounts {
    pub fn new(topology: &Topology) -> Self {
        Self {
            machines: smallvec::SmallVec::new(),
            extras_in_rack: smallvec::SmallVec::from_elem(0, topology.nodes_of.len()),
            extras_in_dc: smallvec::SmallVec::from_elem(0, topology.racks_of.len()),
            extras: 0,
        }
    }

    pub fn add(&mut self, topology: &Topology, spread: &Balance, node: usize) {
        let Located { dc, rack, machine, .. } = topology.nodes[node];
        self.machines.push(machine as u16);
        if self.on_machine(machine) <= spread.by_machine[machine].0 {
            return;
        }
        self.extras_in_rack[rack] += 1;
        if usize::from(self.extras_in_rack[rack]) <= spread.machines[rack].extras {
            return;
        }
        self.extras_in_dc[dc] += 1;
        if usize::from(self.extras_in_dc[dc]) > spread.racks[dc].extras {
            self.extras += 1;
        }
    }

    pub fn remove(&mut self, topology: &Topology, spread: &Balance, node: usize) {
        let Located { dc, rack, machine, .. } = topology.nodes[node];
        let at = self.machines.iter().position(|&held| usize::from(held) == machine);
        self.machines.swap_remove(at.expect("only a replica is removed"));
        if self.on_machine(machine) < spread.by_machine[machine].0 {
            return;
        }
        self.extras_in_rack[rack] -= 1;
        if usize::from(self.extras_in_rack[rack]) < spread.machines[rack].extras {
            return;
        }
        self.extras_in_dc[dc] -= 1;
        if usize::from(self.extras_in_dc[dc]) >= spread.racks[dc].extras {
            self.extras -= 1;
        }
    }

    fn on_machine(&self, machine: usize) -> usize {
        self.machines
            .iter()
            .filter(|&&held| usize::from(held) == machine)
            .count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_fill_places_evenly_as_far_as_each_has_nodes() {
        let layer = Layer::new(7, &[1, 4, 4]);
        assert_eq!(
            (layer.base, layer.has_room, layer.extras),
            (vec![1, 3, 3], vec![false, true, true], 0)
        );
        let layer = Layer::new(4, &[5, 5, 5]);
        assert_eq!(
            (layer.base, layer.has_room, layer.extras),
            (vec![1, 1, 1], vec![true, true, true], 1)
        );
        let layer = Layer::new(2, &[5, 5, 5]);
        assert_eq!((layer.base, layer.extras), (vec![0, 0, 0], 2));
        let layer = Layer::new(0, &[5]);
        assert_eq!((layer.base, layer.extras), (vec![0], 0));
        let layer = Layer::new(3, &[1, 1, 1]);
        assert_eq!((layer.base, layer.extras), (vec![1, 1, 1], 0));
    }
}
