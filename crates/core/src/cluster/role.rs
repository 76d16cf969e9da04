//! A node's role for a partition during a move, in which one replica hands its data over to another node.

use crate::base::id::NodeId;
use crate::cluster::{Part, Stage};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Role {
    /// The node is to become a replica. It copies the data, and takes no part in requests yet.
    Target,
    /// The node takes writes like a replica, but reads don't ask it yet.
    Joining,
    /// A replica.
    Replica,
    /// The node takes writes like a replica, but reads don't ask it any more.
    Leaving,
    /// The node may hold obsolete records, and has yet to clean up.
    Former,
    /// It has no role.
    Nobody,
}

#[must_use]
pub(crate) fn role_of(node: NodeId, part: &Part) -> Role {
    let is_named = |named: Option<NodeId>| named == Some(node);
    match part.change {
        Some(change) if is_named(change.target) && change.stage == Stage::Joining => Role::Joining,
        Some(change) if is_named(change.target) => Role::Replica,
        Some(change) if is_named(change.source) && change.stage == Stage::Leaving => Role::Leaving,
        Some(_) | None if part.replicas.contains(&node) => Role::Replica,
        Some(_) | None if part.former.contains(&node) => Role::Former,
        Some(_) | None if part.goal.iter().flatten().any(|replica| *replica == node) => Role::Target,
        Some(_) | None => Role::Nobody,
    }
}
