//! Gossip messages: a push-pull exchange of digests and deltas, and direct and indirect probes.

use crate::base::id::NodeId;
use crate::gossip::member::{Freshness, MemberState};

/// The messages of gossip. All may be lost, repeated or late.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GossipMessage {
    /// The sender's own state, and the versions that it has of some other members.
    Digest {
        /// The sender's own state.
        own: MemberState,
        /// The versions of other members, at most `DIGEST_MEMBERS_MAX`.
        members: Vec<(NodeId, Freshness)>,
    },
    /// States that are newer than the receiver's.
    Delta {
        /// The sender first, if this answers a digest.
        states: Vec<MemberState>,
        /// Members of which the receiver has newer states, which it is to send.
        wanted: Vec<NodeId>,
    },
    /// A direct probe.
    Probe {
        /// Echoed in the reply.
        nonce: u64,
    },
    ProbeReply {
        /// The nonce of the probe.
        nonce: u64,
        /// The sender's own state.
        own: MemberState,
    },
    /// An indirect probe: the sender can't reach this member, and asks the receiver to try.
    ProbeFor {
        node: NodeId,
        /// Echoed in the report.
        nonce: u64,
    },
    /// The result of an indirect probe: the sender's own probe was answered, or failed.
    ProbeReport {
        node: NodeId,
        /// The nonce of the request.
        nonce: u64,
        /// True if the probed member answered.
        is_reached: bool,
    },
}
