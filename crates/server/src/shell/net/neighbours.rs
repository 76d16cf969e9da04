//! Other nodes on this machine. Base ports may be only three apart, and then a node's DynamoDB port is the next one's
//! peer port. That node must find it free, even if it starts later.

use std::net::{ToSocketAddrs, UdpSocket};

use torc_core::cluster::Cluster;
use torc_host::config::{Config, PEER_PORT, RESP_PORT, split_address};

/// The name or address of a member, or of a node in `join`, that needs this port of this machine.
pub fn owner_of(port: u16, config: &Config, cluster: &Cluster) -> Option<String> {
    let members = cluster.members().filter(|(_, member)| !member.is_gone);
    let members = members.filter_map(|(_, member)| Some((&*member.name, split_address(&member.address)?)));
    let joined = config.join.iter().filter_map(|address| {
        let (host, peer_port) = split_address(address)?;
        Some((&**address, (host, peer_port.checked_sub(PEER_PORT)?)))
    });
    let needs_it = |base_port| (port.checked_sub(base_port)).is_some_and(|at| (PEER_PORT..=RESP_PORT).contains(&at));
    let mut others = members.chain(joined).filter(|(name, _)| *name != config.name);
    let (name, _) = others.find(|&(_, (host, base_port))| needs_it(base_port) && is_of_this_machine(host))?;
    Some(name.to_owned())
}

/// True if a host is this machine. Only a machine's own addresses can be bound.
fn is_of_this_machine(host: &str) -> bool {
    let found = (host, 0).to_socket_addrs();
    found.is_ok_and(|mut addresses| addresses.any(|address| UdpSocket::bind(address).is_ok()))
}
