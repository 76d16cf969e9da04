//! The handshake on a connection between nodes. The caller sends a [`Hello`], and the other node sends one [`Reply`].
//! Only after [`Reply::Linked`] does the connection stay open for messages.
//!
//! `join_gate.rs` decides what a member replies, and what a member believes of a reply. `bootstrap.rs` decides for a
//! node that has no cluster yet. A caller never brings a snapshot of the cluster state, so a node learns of its own
//! removal only from a node that it has called.

mod bootstrap;
mod join_gate;
#[cfg(test)]
pub(crate) mod tests;

use std::net::IpAddr;

pub use self::bootstrap::{Bootstrap, Next};
pub use self::join_gate::{JoinDecision, JoinGate, Lesson};
use crate::base::features;
use crate::base::id::NodeId;
use crate::base::limits::MEMBER_TEXT_BYTES_MAX;
use crate::cluster::{Cluster, Member, Snapshot};
use crate::model::seal::Seals;

/// The version of the protocol between nodes. It rises when commands of the cluster group are applied by other rules.
pub const PROTOCOL: u32 = 6;
/// The oldest version that this release works with.
const PROTOCOL_MIN: u32 = 6;

/// Why a node that this one has called can't serve beside it.
pub const PEER_TOO_OLD: &str = "its release of Torc is too old to serve beside this one; start it on this release";

/// A node's description of itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Hello {
    /// The name of its cluster, as configured.
    pub cluster: String,
    /// Its name, address, location and features, as configured.
    pub member: Member,
    /// Its [`PROTOCOL`].
    pub version: u32,
    /// The fingerprint of its `secret`, the key with which it signs the tokens that clients hold.
    pub seals: u64,
    /// It accepts and opens only links with TLS.
    pub is_tls_only: bool,
    /// A random number, drawn when its process starts. By it a node recognises that it has called itself under another
    /// address.
    pub process: u64,
    /// The node's membership; `None` if it has no cluster, and asks to join.
    pub standing: Option<Standing>,
    /// The member that the caller means to reach; `None` if it asks any member for a newer cluster state.
    pub to: Option<NodeId>,
}

/// A member's identity, and the version of its cluster state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Standing {
    /// The id that its cluster got when it was founded.
    pub cluster: u64,
    /// The member's id.
    pub node: NodeId,
    /// The epoch of the member's cluster state.
    pub ring: u64,
}

/// The called node's reply to a [`Hello`].
#[derive(Clone, PartialEq, Debug)]
pub enum Reply {
    /// The connection stays open as the link between the two nodes.
    Linked(Hello),
    /// The called node is a member of the caller's cluster, and the connection ends here.
    Noted(Hello),
    /// The called node's cluster state, for a caller that has joined, is behind, or was removed.
    Snapshot(Hello, Box<Snapshot>),
    /// The caller was removed. It gets no snapshot, because the cluster is secured or the caller is too old to decode
    /// one.
    Removed(Hello),
    /// The called node has no cluster either. The number is the [`Hello::process`] of the node that it follows, which
    /// may found a cluster for it; `None` until that node has answered.
    NoCluster(Hello, Option<u64>),
    /// The caller may ask again. The text is for its operator.
    Wait(String),
    /// Asking again won't help. The text is for the caller's operator.
    Refused(String),
}

impl Hello {
    /// True if its sender's release may not serve in this cluster beside this one. Until the upgrade to the previous
    /// release is final, nodes of that release use forms that this one has dropped.
    #[must_use]
    pub fn is_too_old_for(&self, cluster: &Cluster) -> bool {
        let needed = if cluster.allows_rolling_upgrade() {
            cluster.features()
        } else {
            features::ALL
        };
        needed & !self.member.features != 0
    }

    /// True if its sender's release is older than the previous one.
    fn is_below_floor(&self) -> bool {
        self.version < PROTOCOL_MIN || features::PREVIOUS & !self.member.features != 0
    }
}

impl Reply {
    /// Turns the reply of a node whose release is too old into `Wait`. An older node can't know that it is too old, so
    /// the caller must check.
    #[must_use]
    pub fn checked(self) -> Self {
        let is_too_old = match &self {
            Self::Snapshot(its, snapshot) => its.is_below_floor() || its.is_too_old_for(&snapshot.cluster),
            Self::Linked(its) | Self::Noted(its) | Self::NoCluster(its, _) => its.is_below_floor(),
            Self::Removed(_) | Self::Wait(_) | Self::Refused(_) => false,
        };
        if is_too_old {
            Self::Wait(PEER_TOO_OLD.into())
        } else {
            self
        }
    }
}

/// Where a connection comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// From a loopback address.
    ThisMachine,
    /// From any other address.
    Network,
}

/// Why a caller is turned away. Nothing has changed. The message is shown at both nodes.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Rejection {
    /// The cluster has this name, and the caller has named another.
    #[error("the cluster is called '{0}', and the caller names another; correct its `cluster` or its `join`")]
    OtherName(String),
    /// The two clusters have the same name, but different ids.
    #[error(
        "the two nodes belong to different clusters of the same name; to move a node, start it with an empty directory \
         and --join"
    )]
    OtherCluster,
    /// A joining node lacks the secret.
    #[error("the two nodes have different secrets; give every node the same `secret`")]
    OtherSecret,
    /// A member has this name, at this address.
    #[error(
        "the name '{0}' is taken by the member with the base address {1}; choose another --name (a lost member's name \
         is free after `torc cluster remove`)"
    )]
    NameTaken(String, String),
    /// The caller lacks a protocol or a feature that is in use.
    #[error(
        "the caller's release of Torc is older than what the cluster uses; install the release that the members run"
    )]
    TooOld,
    /// The caller takes plain links, and would pass on the cluster's secrets.
    #[error("the cluster is secured, and the caller still takes plain links; remove `plain_peers` from its `allow`")]
    TakesPlain,
    /// The node of this name advertises this loopback address, but the connection comes over the network.
    #[error(
        "node '{0}' advertises {1}, which other machines can't reach; start it with a --host or --advertise that they \
         can reach"
    )]
    Loopback(String, String),
    /// The cluster group would refuse the joining node.
    #[error(
        "the cluster can't take the node: it has as many members as it may, or the node's name, address, dc, rack or \
         machine is not valid"
    )]
    Invalid,
    /// The caller has an id that is not its own.
    #[error("the caller's id belongs to another member; start it with an empty directory and --join")]
    OtherMember,
}

/// The host and the port of `host:port`. An IPv6 address loses its brackets.
#[must_use]
pub fn split_address(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']')?,
        None if host.contains(':') => return None,
        None => host,
    };
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:%".contains(&byte);
    (!host.is_empty() && host.bytes().all(is_plain)).then_some((host, port.parse().ok()?))
}

/// True for 1 to 64 letters, digits, dots, hyphens or underscores. A node's name goes into file names, metrics and dots
/// (the version stamps of writes).
#[must_use]
pub fn is_node_name(name: &str) -> bool {
    name.len() <= 64 && is_machine_name(name)
}

/// Like [`is_node_name`], but up to the length of a host name. Other characters are refused, since two spellings that
/// look alike would be two machines.
#[must_use]
pub fn is_machine_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=MEMBER_TEXT_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_plain)
}

/// The highest base port. A node may use the five ports above it.
pub const BASE_PORT_MAX: u16 = 65_530;

fn is_valid(member: &Member) -> bool {
    let has_ports = split_address(&member.address).is_some_and(|(_, port)| port <= BASE_PORT_MAX);
    let has_place = !member.dc.is_empty() && !member.rack.is_empty() && is_machine_name(member.machine());
    is_node_name(&member.name) && has_ports && has_place && member.capacity > 0
}

fn is_loopback(address: &str) -> bool {
    let is_local = |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    split_address(address).is_some_and(|(host, _)| is_local(host))
}

/// Checks what must hold between any two nodes: cluster name, protocol, a joiner's secret, and valid addresses.
fn check(own: &Hello, caller: &Hello, seals: &Seals, origin: Origin) -> Result<(), Rejection> {
    if caller.cluster != own.cluster {
        return Err(Rejection::OtherName(own.cluster.clone()));
    }
    if caller.is_below_floor() {
        return Err(Rejection::TooOld);
    }
    // Only a joiner's secret is checked. Members may differ for a while, as a cluster gets its first secret node by
    // node.
    if caller.standing.is_none() && !seals.takes(caller.seals) {
        return Err(Rejection::OtherSecret);
    }
    if !is_valid(&caller.member) {
        return Err(Rejection::Invalid);
    }
    for member in [&caller.member, &own.member] {
        if origin == Origin::Network && is_loopback(&member.address) {
            return Err(Rejection::Loopback(member.name.to_string(), member.address.to_string()));
        }
    }
    Ok(())
}
