//! A directory that has a cluster joins no other. So a node that has founded one alone stays alone, whatever `join` says later.

use std::net::{SocketAddr, ToSocketAddrs};

use super::{Config, PEER_PORT, peer_address};

/// The file in the data directory that names the other members. It is there, and empty, if the cluster has none.
pub const PEERS_FILE: &str = "peers";

impl Config {
    /// What the only member of a cluster has to say if `join` names others. It may wait for names to be resolved.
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
                "this node is a cluster of its own, although `join` names {others}: a directory that has a cluster joins no other. \
                 If it is to be in their cluster, save what was written here with `torc export --all`, stop it, empty its \
                 directory and start it again. If not, take them out of `join`"
            ))
        } else {
            // New nodes with the same list come to this one, so its data may well be the cluster's.
            Some(format!(
                "this node is the only member of its cluster: {others} of `join` have yet to join it. If they run and do not \
                 join, they may be in another cluster: see \"Founding and joining\" in docs/reference/configuration.md"
            ))
        }
    }

    /// The same by what the directory says, which may be asked while a node runs on it.
    pub fn directory_warning(&self) -> Option<String> {
        let peers = std::fs::read(self.dir.join(PEERS_FILE)).ok()?;
        peers.is_empty().then(|| self.join_warning())?
    }
}

fn resolved(address: &str) -> impl Iterator<Item = SocketAddr> {
    address.to_socket_addrs().into_iter().flatten()
}
