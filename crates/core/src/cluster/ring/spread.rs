//! Failure-domain constraints: replicas are spread evenly over data centres, then racks, as far as these have nodes.
//! The remainder goes one each to those with a node to spare. A set is admitted if this flow can route it.
//!
//! ```text
//! copies ─┬─ base of each rack ───────────────────────────→ rack ─→ nodes
//!         ├─ extras of each data centre ── one each ─────→ rack ─→ nodes
//!         └─ extras of the partition ──── one each → data centre ── one → rack ─→ nodes
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::base::id::NodeId;
use crate::cluster::ring::{RingNode, Wanted};

/// A member, with its location as indices.
pub struct Located {
    pub id: NodeId,
    pub dc: usize,
    pub rack: usize,
    pub capacity: u32,
}

/// The members and where they are. Racks of one name in different data centres are different racks.
pub struct Topology {
    /// By id.
    pub nodes: Vec<Located>,
    /// The names of the data centres.
    pub dcs: Vec<Arc<str>>,
    /// For each data centre its racks.
    pub racks_of: Vec<Vec<usize>>,
    /// For each rack its nodes.
    pub nodes_of: Vec<Vec<usize>>,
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
            capacity: member.capacity.max(1),
        };
        let mut nodes: Vec<Located> = sorted.iter().map(place).collect();
        let dcs = tree.keys().map(|dc| Arc::clone(dc)).collect();
        let (mut racks_of, mut nodes_of) = (Vec::new(), Vec::new());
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
        Self {
            nodes,
            dcs,
            racks_of,
            nodes_of,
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
}

/// `copies` spread over failure domains: every one takes `level` if it has the nodes, and `extras` of those with nodes
/// to spare take one more.
#[derive(Clone, Debug)]
pub struct Layer {
    /// Replicas that each domain takes in any case.
    pub base: Vec<usize>,
    /// Whether the domain can take one more.
    pub has_room: Vec<bool>,
    /// How many of those that can do take one more: fewer than there are, unless none can.
    pub extras: usize,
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
        }
    }

    /// Exactly so many in each domain, with no remainder.
    fn exactly(base: Vec<usize>) -> Self {
        Self {
            has_room: vec![false; base.len()],
            base,
            extras: 0,
        }
    }

    /// How many domains can take one more.
    pub fn room(&self) -> usize {
        self.has_room.iter().filter(|&&has_room| has_room).count()
    }
}

/// What the spread of one partition must be.
pub struct Balance {
    /// Replicas of each partition.
    pub copies: usize,
    /// Over data centres.
    pub dcs: Layer,
    /// Of each data centre's base over its racks.
    pub racks: Vec<Layer>,
    /// For each rack of the cluster, its base and whether it can take one more.
    by_rack: Vec<(usize, bool)>,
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
        let mut by_rack = vec![(0, false); topology.nodes_of.len()];
        let mut racks = Vec::new();
        for (dc, in_dc) in topology.racks_of.iter().enumerate() {
            let sizes: Vec<usize> = in_dc.iter().map(|&rack| topology.nodes_of[rack].len()).collect();
            let layer = Layer::new(dcs.base[dc], &sizes);
            for (at, &rack) in in_dc.iter().enumerate() {
                by_rack[rack] = (layer.base[at], layer.has_room[at]);
            }
            racks.push(layer);
        }
        Self {
            copies: dcs.base.iter().sum::<usize>() + dcs.extras,
            dcs,
            racks,
            by_rack,
        }
    }

    /// Whether any replicas are to be in a data centre.
    pub fn uses(&self, dc: usize) -> bool {
        self.dcs.base[dc] > 0 || self.dcs.has_room[dc]
    }

    /// True if the flow can route the replicas counted in `tally` and this node, which is not among them.
    pub fn admits(&self, topology: &Topology, tally: &ReplicaCounts, node: usize) -> bool {
        let place = &topology.nodes[node];
        let (base, has_room) = self.by_rack[place.rack];
        let held = usize::from(tally.in_rack[place.rack]);
        if held < base {
            return true;
        }
        if held > base || !has_room {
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
    /// Replicas in each rack.
    in_rack: smallvec::SmallVec<[u8; 64]>,
    /// Replicas above their rack's base, by data centre.
    extras_in_dc: smallvec::SmallVec<[u8; 16]>,
    /// Data centres that take one of the partition's extras.
    extras: u8,
}

impl ReplicaCounts {
    pub fn new(topology: &Topology) -> Self {
        Self {
            in_rack: smallvec::smallvec![0; topology.nodes_of.len()],
            extras_in_dc: smallvec::smallvec![0; topology.racks_of.len()],
            extras: 0,
        }
    }

    pub fn add(&mut self, topology: &Topology, spread: &Balance, node: usize) {
        let place = &topology.nodes[node];
        if usize::from(self.in_rack[place.rack]) >= spread.by_rack[place.rack].0 {
            if usize::from(self.extras_in_dc[place.dc]) >= spread.racks[place.dc].extras {
                self.extras += 1;
            }
            self.extras_in_dc[place.dc] += 1;
        }
        self.in_rack[place.rack] += 1;
    }

    pub fn remove(&mut self, topology: &Topology, spread: &Balance, node: usize) {
        let place = &topology.nodes[node];
        self.in_rack[place.rack] -= 1;
        if usize::from(self.in_rack[place.rack]) >= spread.by_rack[place.rack].0 {
            self.extras_in_dc[place.dc] -= 1;
            if usize::from(self.extras_in_dc[place.dc]) >= spread.racks[place.dc].extras {
                self.extras -= 1;
            }
        }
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
