//! This node's description of itself to the cluster, derived from its configuration.

use std::net::IpAddr;

use torc_core::base::features;
use torc_core::cluster::Member;
use torc_core::cluster::handshake::{Hello, PROTOCOL};

use super::{Config, PEER_PORT, join_host, split_address};

impl Config {
    /// `host:base_port` under which the other nodes find this one.
    pub fn advertised(&self) -> String {
        if split_address(&self.advertise).is_some() {
            return self.advertise.clone();
        }
        let host = match self.advertise.as_str() {
            // A node that stays alone needs no better address. Nodes that join from other machines are told what is
            // missing.
            "" if is_unspecified(&self.host) => "localhost",
            "" => &self.host,
            host => host,
        };
        join_host(host, self.base_port)
    }

    /// `host:base_port` under which clients find this node.
    pub fn advertised_to_clients(&self) -> String {
        match self.client_advertise.as_str() {
            "" => self.advertised(),
            address if split_address(address).is_some() => address.to_owned(),
            host => join_host(host, self.base_port),
        }
    }

    /// The name of this node's machine.
    pub fn machine(&self) -> &str {
        if self.machine.is_empty() {
            &self.name
        } else {
            &self.machine
        }
    }

    /// The hello, this node's description of itself in handshakes, for as long as it has no cluster. `process` is a
    /// random number that tells two processes of the same name apart.
    pub fn hello(&self, process: u64) -> Hello {
        Hello {
            cluster: self.cluster.clone(),
            member: Member {
                name: self.name.as_str().into(),
                address: self.advertised().into(),
                dc: self.dc.as_str().into(),
                rack: self.rack.as_str().into(),
                machine: (self.machine() != self.name).then(|| self.machine().into()),
                capacity: self.capacity,
                features: features::ALL,
                is_gone: false,
            },
            version: PROTOCOL,
            seals: self.seals().fingerprint(),
            is_tls_only: self.is_tls_only(),
            process,
            standing: None,
            to: None,
        }
    }
}

/// True for a host that stands for all addresses of a machine.
pub(super) fn is_unspecified(host: &str) -> bool {
    host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

/// `host:port` where a member serves its peers; `None` if it advertises no address.
pub fn peer_address(member: &Member) -> Option<String> {
    let (host, base_port) = split_address(&member.address)?;
    Some(join_host(host, base_port.checked_add(PEER_PORT)?))
}
