//! The boots of this node that its peers may remember. The store keeps the nonces of only the last `LINEAGE_MAX` boots,
//! and a crash loop uses those up within minutes. A peer that has missed them all would take the disk for a restored
//! one, and if most nodes were taken so, every Raft group would lose its majority.
//!
//! The nonces are stored as this node's memory of a peer with its own id and no nonce.

use crate::base::id::NodeId;
use crate::model::storage::{BootState, HEARD_MAX, Meta, PeerMemory, StoreOp};
use crate::site::Site;

/// The nonce of the last boot that all peers have accepted, and those of later boots that have greeted some peer. 0
/// marks an empty slot.
#[derive(Debug)]
pub(super) struct AnnouncedBoots([u64; HEARD_MAX]);

impl AnnouncedBoots {
    pub(super) fn new(state: &BootState, own: NodeId) -> Self {
        let stored = state.peers.iter().find(|(node, _)| *node == own);
        Self(stored.map(|(_, memory)| memory.heard).unwrap_or_default())
    }

    /// The store's lineage, after the announced boots that have dropped out of it.
    pub(super) fn before(&self, lineage: &[u64]) -> Vec<u64> {
        let older = self.0.iter().filter(|nonce| **nonce != 0 && !lineage.contains(nonce));
        older.chain(lineage).copied().collect()
    }

    /// This boot greets a peer. Without a free slot it replaces the latest boot: peers that are away know early ones.
    pub(super) fn on_greeting(&mut self, nonce: u64, site: &mut Site) {
        let mut nonces = self.0;
        let slot = nonces.iter().position(|known| [0, nonce].contains(known));
        nonces[slot.unwrap_or(HEARD_MAX - 1)] = nonce;
        self.store(nonces, site);
    }

    /// Every peer has durably replaced its memory of earlier boots by this one.
    pub(super) fn on_accepted_by_all(&mut self, nonce: u64, site: &mut Site) {
        self.store([nonce, 0, 0, 0], site);
    }

    fn store(&mut self, heard: [u64; HEARD_MAX], site: &mut Site) {
        if self.0 == heard {
            return;
        }
        self.0 = heard;
        let memory = PeerMemory {
            heard,
            ..PeerMemory::default()
        };
        // Nobody waits for this write. A forgotten nonce can cause a needless rebuild, but hides no restored disk.
        site.ask_store(StoreOp::PutMeta(Meta::Peer(site.id, memory)));
    }
}
