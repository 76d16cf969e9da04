//! Which hosts are a key's replicas over time: the history follows the newest ring (assignment of replicas to nodes)
//! that any node has applied.

use torc_core::cluster::ring::Ring;
use torc_core::model::quorum::QuorumSize;

use crate::history::History;
use crate::history::keys::{Growth, KeyHistory};
use crate::history::puts::KeyId;
use crate::world::World;
use crate::world::data_centres::{self, answers_of};

impl KeyHistory {
    /// How many of its n replicas a quorum asks for at a host; with `None`, at whichever host asks for the fewest.
    #[must_use]
    pub(crate) fn answers(&self, size: QuorumSize, asked: Option<usize>, dcs: usize) -> u8 {
        match asked {
            _ if dcs == 1 => answers_of(size, self.n),
            Some(host) => data_centres::asks(size, &self.replicas, host, dcs)
                .iter()
                .map(|ask| ask.count)
                .sum(),
            None => data_centres::least(size, &self.replicas, dcs),
        }
    }

    /// Its replicas by a ring, which need not be the newest.
    #[must_use]
    pub(crate) fn replicas_in(&self, ring: &Ring, world: &World) -> Option<Vec<usize>> {
        let part = ring.part(ring.partitions().place_of(&self.name))?;
        Some(part.readers().iter().map(|node| world.index_of(*node)).collect())
    }
}

impl History {
    /// Updates a key's replicas, which are the nodes that reads ask. True if they are other nodes than before.
    pub(crate) fn follow(&mut self, id: KeyId, world: &World) -> bool {
        let key = &mut self.keys[id];
        let Some(part) = world.ring.part(world.ring.partitions().place_of(&key.name)) else {
            return false;
        };
        let replicas = part.readers().iter().map(|node| world.index_of(*node)).collect();
        let before: Vec<usize> = std::mem::replace(&mut key.replicas, replicas);
        let has_changed =
            before.len() != key.replicas.len() || before.iter().any(|replica| !key.replicas.contains(replica));
        if before.len() < key.replicas.len() {
            key.grown.push(Growth {
                at_us: world.now_us,
                replicas_before: before,
            });
        }
        key.fallbacks = match world.setup.ring {
            Some(_) => (0..world.hosts.len()).collect(),
            None => part.fallbacks.iter().map(|node| world.index_of(*node)).collect(),
        };
        // A copy that was lost during the change may have been lost after the leaving replica was read. That counts as
        // a loss after the change.
        let is_harmed = key.changing_since_us.is_some_and(|since| key.lost_at_us >= Some(since));
        key.changing_since_us = part.change.map(|_| key.changing_since_us.unwrap_or(world.now_us));
        if has_changed && is_harmed {
            self.on_copy_gone(id, world);
        }
        has_changed
    }
}
