//! The messages that replicate the client registry, and their encoding. In the registry each node has a *table* of its
//! clients' subscriptions and connections, and a [`Status`]; every peer keeps a copy of both in memory.
//!
//! The *primary* is the one node to which Sentinel and Cluster clients are sent. *Bulk* requests bring data in, as a
//! restore's do, and get only the capacity (the *room*) that other clients leave.

use std::sync::Arc;

use bytes::Bytes;
use torc_txn::slots::SlotRange;

use crate::base::cursor::{Cursor, Malformed};
use crate::base::id::NodeId;
use crate::base::packed::{Packed, enums, structs};

/// A key of a node's table, and its new value. `None` removes the key.
pub type Change = (Bytes, Option<Bytes>);

/// One state of a node's table and status, or one of the messages that it has published.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Version {
    /// A random number, drawn when the node starts.
    pub run: u64,
    /// How many `RegistryMessage::Changes`, or published messages, the node has sent since it started.
    pub number: u64,
}

/// The status that a node publishes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// `host:base_port` under which clients find it.
    pub address: Arc<str>,
    /// Clients may be sent to it.
    pub is_ready: bool,
    /// Set if the node leads the Raft group whose leader is preferred as the primary: the group's era, which rises when
    /// it is founded anew, and the term.
    pub leads: Option<(u64, u64)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RegistryMessage {
    /// The changes that lead to this version from the one before it.
    Changes(Version, Status, Vec<Change>),
    /// The sender's latest version, from which a peer learns if it has missed the last changes.
    Heartbeat(Version),
    /// Asks for a page of the receiver's table after this key, or from its beginning.
    Ask(Option<Bytes>),
    /// The reply to `Ask`.
    Page(Page),
    /// Asks for the receiver's [`Room`], because the sender has bulk requests to pace.
    AskRoom,
    /// The reply to `AskRoom`.
    Room(Room),
}

/// The capacity that a node's clients leave for bulk requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Room {
    /// The node's own clients have made a request just now. Bulk requests and those of peers don't count.
    pub has_clients: bool,
    /// The rate that the node's controller allows for background work.
    pub bytes_per_second: u64,
}

/// A part of a node's table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Page {
    /// The version of the table when the page was read.
    pub version: Version,
    /// The node's status in that version.
    pub status: Status,
    /// The key after which the page begins, as in the request.
    pub after: Option<Bytes>,
    /// The page's entries, in the order of their keys.
    pub entries: Vec<Change>,
    /// No key follows.
    pub is_last: bool,
}

structs! {
    Version { run number }
    Status { address is_ready leads }
    Page { version status after entries is_last }
    Room { has_clients bytes_per_second }
}

enums! {
    RegistryMessage {
        1 Changes { 0 version 1 status 2 changes }
        2 Heartbeat { 0 version }
        3 Ask { 0 after }
        4 Page { 0 page }
        5 AskRoom {}
        6 Room { 0 room }
    }
}

/// A node that clients can use.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    pub id: NodeId,
    /// `host:base_port`, as clients are told.
    pub address: Arc<str>,
    /// Clients may be sent to it.
    pub is_ready: bool,
}

/// What a node tells its clients about the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Topology {
    /// `None` while no node in reach is ready.
    pub primary: Option<NodeId>,
    /// This node, and then the others in reach.
    pub endpoints: Vec<Endpoint>,
    /// The endpoint for each group of database 0, in order and for all slots. It is empty unless that bucket is split
    /// and orders pipelines by key.
    pub owners: Arc<[(SlotRange, NodeId)]>,
    /// Why this node is not ready.
    pub waits_for: Option<String>,
}

impl Topology {
    /// The endpoint of the primary.
    #[must_use]
    pub fn primary(&self) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| Some(endpoint.id) == self.primary)
    }
}

/// News of a peer's table, for the driver (the server or the simulator).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Update {
    pub node: NodeId,
    /// The driver must drop its copy of the node's table before it applies the changes.
    pub is_reset: bool,
    /// New values of keys, and removals.
    pub changes: Vec<Change>,
}

/// A message takes no further change once it has this many bytes.
pub(crate) const MESSAGE_BYTES: usize = 64 << 10;

/// No message is longer, since keys and values are short.
pub(crate) const MESSAGE_BYTES_MAX: usize = 4 * MESSAGE_BYTES;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::packed::{from_bytes, to_bytes};

    #[test]
    fn the_messages_about_room_have_these_bytes_for_ever() {
        let room = RegistryMessage::Room(Room {
            has_clients: true,
            bytes_per_second: 9,
        });
        for (message, bytes) in [
            (RegistryMessage::AskRoom, &b"\x01\x05"[..]),
            (room, b"\x01\x06\x01\x09"),
        ] {
            assert_eq!(to_bytes(1, &message)[..], *bytes);
            assert_eq!(from_bytes(1, bytes), Some(message));
        }
    }

    #[test]
    fn changes_have_these_bytes_for_ever_and_no_damage_panics() {
        let status = Status {
            address: "h:1".into(),
            is_ready: true,
            leads: Some((3, 4)),
        };
        let changes = vec![("a".into(), Some("v".into())), ("b".into(), None)];
        let message = RegistryMessage::Changes(Version { run: 7, number: 2 }, status, changes);
        let bytes = to_bytes(1, &message);
        assert_eq!(
            bytes[..],
            b"\x01\x01\x07\x02\x03h:1\x01\x01\x03\x04\x02\x01a\x01\x01v\x01b\0"[..]
        );
        assert_eq!(from_bytes(1, &bytes), Some(message));
        for at in 0..bytes.len() {
            assert_eq!(from_bytes::<RegistryMessage>(1, &bytes[..at]), None);
            for byte in 0..=u8::MAX {
                from_bytes::<RegistryMessage>(1, &[&bytes[..at], &[byte], &bytes[at + 1..]].concat());
            }
        }
    }
}
