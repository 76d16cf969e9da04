//! The topology for Sentinel and Cluster clients: the reachable nodes, the primary, and who has which slots. Any Torc
//! node takes any command, but these clients expect one *primary*, so one ready node is reported as that.

use std::collections::BTreeMap;
use std::sync::Arc;

use torc_core::base::id::NodeId;
use torc_core::cluster::handshake::split_address;
use torc_core::protocol::client_registry::{Endpoint, Topology};
use torc_txn::slots::SlotRange;

use crate::resp::pubsub::channels::Channels;

/// The cluster's topology, as this node reports it to clients.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Discovery {
    /// The names under which the node answers as a Sentinel.
    pub(crate) sentinel_names: Arc<[String]>,
    /// True if the node answers CLUSTER.
    pub(crate) is_cluster: bool,
    /// True if READONLY has no effect. Some Cluster clients send it on every connection, and expect fresh reads from
    /// the node that they take for the primary. A node can't know which one that is, because it serves clients
    /// whatever they take it for.
    pub(crate) ignores_readonly: bool,
    /// True if each leader of a split database 0 is announced as a primary. A node can't tell a Cluster client's
    /// connection from another, so each answers for all keys, and a client that adds up the primaries counts too many.
    announces_leaders: bool,
    waits_for: Option<String>,
    /// The primary comes first. Nodes behind one address are one node here.
    pub(crate) nodes: Vec<RedisNode>,
    /// All slots in order, each range with the index of its node. It is empty while there is no primary.
    pub(crate) owners: Vec<(SlotRange, usize)>,
    has_primary: bool,
    endpoints: Vec<Endpoint>,
}

/// A node under the address of its Redis port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RedisNode {
    /// Forty hexadecimal digits, the same for as long as the node is a member.
    pub id: String,
    /// A name, or an IP address without brackets.
    pub host: String,
    /// Its Redis port.
    pub port: u16,
    /// Clients may be sent to it.
    pub is_ready: bool,
    /// True if this is the address of the local node.
    pub is_own: bool,
}

impl Discovery {
    /// The state of a node with these settings, before it knows any topology.
    #[must_use]
    pub fn new(sentinel_names: Vec<String>, is_cluster: bool, cluster_reads_stale: bool) -> Self {
        Self {
            sentinel_names: sentinel_names.into(),
            is_cluster,
            ignores_readonly: is_cluster && !cluster_reads_stale,
            ..Self::default()
        }
    }

    /// This state, with the setting `redis_cluster_leaders`.
    #[must_use]
    pub fn announcing_leaders(self, announces_leaders: bool) -> Self {
        Self {
            announces_leaders,
            ..self
        }
    }

    /// Applies a new topology of the cluster with this id, given the Redis port's offset from a node's base port.
    pub fn follow(&mut self, topology: &Topology, cluster: u64, port_offset: u16) {
        let own = topology.endpoints.first().map(|own| &own.address);
        let node_of = |endpoint: &Endpoint| {
            let (host, base_port) = split_address(&endpoint.address)?;
            Some(RedisNode {
                id: format!("{cluster:016x}{:024x}", endpoint.id.0),
                host: host.to_owned(),
                port: base_port.checked_add(port_offset)?,
                is_ready: endpoint.is_ready,
                is_own: Some(&endpoint.address) == own,
            })
        };
        let primary = topology.primary().and_then(node_of);
        self.has_primary = primary.is_some();
        self.waits_for.clone_from(&topology.waits_for);
        self.endpoints.clone_from(&topology.endpoints);
        self.nodes = Vec::from_iter(primary);
        let mut indexes = BTreeMap::new();
        for endpoint in &topology.endpoints {
            let Some(node) = node_of(endpoint) else { continue };
            let known = self.nodes.iter().position(|known| known.is_at(&node));
            indexes.insert(endpoint.id, known.unwrap_or(self.nodes.len()));
            if known.is_none() {
                self.nodes.push(node);
            }
        }
        self.owners.clear();
        if !self.has_primary {
            return;
        }
        let owners = if self.announces_leaders {
            &topology.owners[..]
        } else {
            &[]
        };
        for (slots, node) in owners {
            let index = indexes.get(node).copied().unwrap_or(0);
            match self.owners.last_mut() {
                Some((before, owner)) if *owner == index => before.end = slots.end,
                Some(_) | None => self.owners.push((*slots, index)),
            }
        }
        if self.owners.is_empty() {
            self.owners.push((SlotRange::ALL, 0));
        }
    }

    /// True if this node is the primary, or has slots for Cluster clients.
    #[must_use]
    pub fn sends_clients_here(&self) -> bool {
        let has_slots = || self.owners.iter().any(|(_, index)| self.nodes[*index].is_own);
        self.primary().is_some_and(|primary| primary.is_own) || (self.is_cluster && has_slots())
    }

    /// Why this node can't serve.
    #[must_use]
    pub fn waits_for(&self) -> Option<&str> {
        self.waits_for.as_deref()
    }

    /// The host and base port at which clients reach a node; `None` while this one does not hear from it.
    #[must_use]
    pub fn address_of(&self, node: NodeId) -> Option<&str> {
        let endpoint = self.endpoints.iter().find(|endpoint| endpoint.id == node)?;
        Some(&endpoint.address)
    }

    /// `None` while no node in reach is ready.
    #[must_use]
    pub fn primary(&self) -> Option<&RedisNode> {
        if self.has_primary { self.nodes.first() } else { None }
    }

    /// The node that Cluster clients are given for a slot.
    pub(crate) fn owner(&self, slot: u16) -> Option<&RedisNode> {
        let (_, index) = self
            .owners
            .get(self.owners.partition_point(|(slots, _)| slots.end <= slot))?;
        self.nodes.get(*index)
    }

    pub(crate) fn replicas(&self) -> &[RedisNode] {
        &self.nodes[usize::from(self.has_primary)..]
    }

    pub(crate) fn own(&self) -> Option<&RedisNode> {
        self.nodes.iter().find(|node| node.is_own)
    }

    /// Publishes `+switch-master` at this node, if the primary's address differs from that of `before`, the primary
    /// that was announced last.
    pub fn announce(&self, before: &RedisNode, channels: &Channels) {
        let Some(now) = self.primary().filter(|now| !now.is_at(before)) else {
            return;
        };
        for name in self.sentinel_names.iter() {
            let text = format!("{name} {} {} {} {}", before.host, before.port, now.host, now.port);
            channels.deliver_event(b"+switch-master", text.as_bytes());
        }
    }
}

impl RedisNode {
    fn is_at(&self, other: &Self) -> bool {
        self.port == other.port && self.host == other.host
    }
}
