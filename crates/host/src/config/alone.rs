//! The warning for a node that founded a cluster alone. A directory that has a cluster joins no other, so the node
//! stays alone whatever `join` says later.

use std::net::{SocketAddr, ToSocketAddrs};

use super::{Config, PEER_PORT, peer_address};

/// The file in the data directory that names the other members. It is there, and empty, if the cluster has none.
pub const PEERS_FILE: &str = "peers";

impl Config {
    /// The warning for a cluster's only member if `join` names others. It may block on name resolution.
    pub fn join_warning(&self) -> Option<String> {
        let own = Vec::from_iter(
            peer_address(&self.hello(0).member)
                .into_iter()
                .chain([self.address(PEER_PORT)]),
        );
        let is_own = |entry: &&str| {
            own.iter().any(|own| own == entry)
                || resolved(entry).any(|address| own.iter().flat_map(|own| resolved(own)).any(|own| own == address))
        };
        let (itself, others): (Vec<&str>, Vec<&str>) = self.join.iter().map(String::as_str).partition(is_own);
        let others = others.join(", ");
        if others.is_empty() {
            None
        } else if itself.is_empty() {
            Some(format!(
                "this node is a cluster of its own, although `join` names {others}: a directory that has a cluster \
                 joins no other, and stops once they answer for one. If it is to be in their cluster, save what was \
                 written here with `torc export --all`, stop it, empty its directory and start it again. If not, take \
                 them out of `join`"
            ))
        } else {
            // New nodes with the same `join` list will join this one, so its data may well be the cluster's.
            Some(format!(
                "this node is the only member of its cluster: {others} of `join` have yet to join it. If they run and \
                 do not join, they may be in another cluster: see \"Founding and joining\" in \
                 docs/reference/configuration.md"
            ))
        }
    }

    /// The same warning, based on the data directory. Safe to call while a node runs on it.
    pub fn directory_warning(&self) -> Option<String> {
        let peers = std::fs::read(self.dir.join(PEERS_FILE)).ok()?;
        peers.is_empty().then(|| self.join_warning())?
    }
}

fn resolved(address: &str) -> impl Iterator<Item = SocketAddr> {
    address.to_socket_addrs().into_iter().flatten()
}
