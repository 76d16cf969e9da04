//! Wire format of [`GossipMessage`]: heartbeats and probes. Lists are single fields, of a `version` ([`Freshness`]) or
//! a `state` ([`MemberState`]) each. Untyped numbers are LEB128, since digests are most of an idle node's traffic:
//!
//! ```text
//! version:  node u32 | boot | refutation × 2 + dead | heartbeat
//! state:    version | operations | full + slow × 2 + measured × 4, u8 | usage if measured | if dead: two nodes, u32
//! usage:    busy u8 | disk u8 | ready + timed × 2, u8 | data bytes | free bytes | copy rate | seconds left if timed
//! ```

use bytes::Bytes;

use crate::base::cursor::{Cursor, Malformed, push_varint};
use crate::base::id::NodeId;
use crate::gossip::member::{Freshness, Incarnation, Load, MemberState, Usage, Witnesses};
use crate::gossip::message::GossipMessage;
use crate::protocol::wire::{WireError, counted, v1};

// Values of `kind`, one for each variant of `GossipMessage`.
const DIGEST: u32 = 1;
const DELTA: u32 = 2;
const PROBE: u32 = 3;
const PROBE_REPLY: u32 = 4;
const PROBE_FOR: u32 = 5;
const PROBE_REPORT: u32 = 6;

// Flags of a usage: the node is ready; the seconds that its transfers still need follow.
const READY: u8 = 1;
const TIMED: u8 = 2;

// Flags of a state: the node's disk is full; its syncs are slow; a usage follows.
const FULL: u8 = 1;
const SLOW: u8 = 2;
const MEASURED: u8 = 4;

pub(super) fn pack(message: &GossipMessage) -> v1::Gossip {
    let mut packed = v1::Gossip::default();
    match message {
        GossipMessage::Digest { own, members } => {
            packed.kind = DIGEST;
            packed.state_list = push_states(std::slice::from_ref(own));
            packed.version_list = push_versions(members);
        }
        GossipMessage::Delta { states, wanted } => {
            packed.kind = DELTA;
            packed.state_list = push_states(states);
            packed.node_list = wanted.iter().flat_map(|node| node.0.to_le_bytes()).collect();
        }
        GossipMessage::Probe { nonce } => {
            packed.kind = PROBE;
            packed.nonce = *nonce;
        }
        GossipMessage::ProbeReply { nonce, own } => {
            packed.kind = PROBE_REPLY;
            packed.nonce = *nonce;
            packed.state_list = push_states(std::slice::from_ref(own));
        }
        GossipMessage::ProbeFor { node, nonce } => {
            packed.kind = PROBE_FOR;
            packed.nonce = *nonce;
            packed.node = node.0;
        }
        GossipMessage::ProbeReport {
            node,
            nonce,
            is_reached,
        } => {
            packed.kind = PROBE_REPORT;
            packed.nonce = *nonce;
            packed.node = node.0;
            packed.is_reached = *is_reached;
        }
    }
    packed
}

pub(super) fn unpack(packed: &v1::Gossip) -> Result<GossipMessage, WireError> {
    let nonce = packed.nonce;
    let node = NodeId(packed.node);
    Ok(match packed.kind {
        DIGEST => GossipMessage::Digest {
            own: one_state(&packed.state_list)?,
            members: versions(&packed.version_list)?,
        },
        DELTA => GossipMessage::Delta {
            states: states(&packed.state_list)?,
            wanted: nodes(&packed.node_list)?,
        },
        PROBE => GossipMessage::Probe { nonce },
        PROBE_REPLY => GossipMessage::ProbeReply {
            nonce,
            own: one_state(&packed.state_list)?,
        },
        PROBE_FOR => GossipMessage::ProbeFor { node, nonce },
        PROBE_REPORT => GossipMessage::ProbeReport {
            node,
            nonce,
            is_reached: packed.is_reached,
        },
        _ => return Err(WireError::UnknownMessage),
    })
}

fn push_versions(members: &[(NodeId, Freshness)]) -> Bytes {
    let mut out = Vec::with_capacity(members.len() * 12);
    for (node, version) in members {
        push_version(*node, *version, &mut out);
    }
    Bytes::from(out)
}

fn push_version(node: NodeId, version: Freshness, out: &mut Vec<u8>) {
    out.extend_from_slice(&node.0.to_le_bytes());
    push_varint(out, version.incarnation.boot);
    let refutation = u64::from(version.incarnation.refutation);
    push_varint(out, refutation << 1 | u64::from(version.is_dead));
    push_varint(out, version.heartbeat);
}

fn versions(list: &Bytes) -> Result<Vec<(NodeId, Freshness)>, WireError> {
    let mut cursor = Cursor::new(list);
    let mut versions = Vec::new();
    while cursor.left() > 0 {
        versions.push(version(&mut cursor)?);
    }
    Ok(versions)
}

fn version(cursor: &mut Cursor<'_>) -> Result<(NodeId, Freshness), WireError> {
    let node = NodeId(cursor.u32()?);
    let boot = counted(cursor.varint()?)?;
    let refutation = cursor.varint()?;
    let version = Freshness {
        incarnation: Incarnation {
            boot,
            refutation: u32::try_from(refutation >> 1).map_err(|_| Malformed)?,
        },
        is_dead: refutation & 1 == 1,
        heartbeat: cursor.varint()?,
    };
    Ok((node, version))
}

fn push_states(states: &[MemberState]) -> Bytes {
    let mut out = Vec::with_capacity(states.len() * 20);
    for state in states {
        push_version(state.node, state.version(), &mut out);
        push_varint(&mut out, u64::from(state.load.operations));
        let full = if state.load.full { FULL } else { 0 };
        let slow = if state.load.slow { SLOW } else { 0 };
        out.push(full | slow | state.load.usage.map_or(0, |_| MEASURED));
        if let Some(usage) = state.load.usage {
            let ready = if usage.is_ready { READY } else { 0 };
            let timed = usage.transfers_seconds_left.map_or(0, |_| TIMED);
            out.extend([usage.busy_percent, usage.disk_percent, ready | timed]);
            let numbers = [usage.data_bytes, usage.free_bytes, usage.copied_bytes_per_second];
            for number in numbers.into_iter().chain(usage.transfers_seconds_left) {
                push_varint(&mut out, number);
            }
        }
        if let Some(Witnesses { first, second }) = state.death {
            out.extend_from_slice(&first.0.to_le_bytes());
            out.extend_from_slice(&second.0.to_le_bytes());
        }
    }
    Bytes::from(out)
}

fn states(list: &Bytes) -> Result<Vec<MemberState>, WireError> {
    let mut cursor = Cursor::new(list);
    let mut states = Vec::new();
    while cursor.left() > 0 {
        states.push(state(&mut cursor)?);
    }
    Ok(states)
}

fn one_state(list: &Bytes) -> Result<MemberState, WireError> {
    let mut cursor = Cursor::new(list);
    let state = state(&mut cursor)?;
    if cursor.left() > 0 {
        return Err(WireError::Malformed);
    }
    Ok(state)
}

fn state(cursor: &mut Cursor<'_>) -> Result<MemberState, WireError> {
    let (node, version) = version(cursor)?;
    let operations = u32::try_from(cursor.varint()?).map_err(|_| Malformed)?;
    let flags = cursor.u8()?;
    if flags & !(FULL | SLOW | MEASURED) != 0 {
        return Err(WireError::Malformed);
    }
    let usage = (flags & MEASURED != 0).then(|| usage(cursor)).transpose()?;
    let death = if version.is_dead {
        Some(Witnesses {
            first: NodeId(cursor.u32()?),
            second: NodeId(cursor.u32()?),
        })
    } else {
        None
    };
    Ok(MemberState {
        node,
        incarnation: version.incarnation,
        heartbeat: version.heartbeat,
        load: Load {
            operations,
            full: flags & FULL != 0,
            slow: flags & SLOW != 0,
            usage,
        },
        death,
    })
}

fn usage(cursor: &mut Cursor<'_>) -> Result<Usage, Malformed> {
    let busy_percent = cursor.u8()?;
    let disk_percent = cursor.u8()?;
    let flags = cursor.u8()?;
    if busy_percent.max(disk_percent) > 100 || flags & !(READY | TIMED) != 0 {
        return Err(Malformed);
    }
    Ok(Usage {
        busy_percent,
        disk_percent,
        is_ready: flags & READY != 0,
        data_bytes: cursor.varint()?,
        free_bytes: cursor.varint()?,
        copied_bytes_per_second: cursor.varint()?,
        transfers_seconds_left: (flags & TIMED != 0).then(|| cursor.varint()).transpose()?,
    })
}

fn nodes(list: &Bytes) -> Result<Vec<NodeId>, Malformed> {
    let mut cursor = Cursor::new(list);
    let mut nodes = Vec::with_capacity(list.len() / 4);
    while cursor.left() > 0 {
        nodes.push(NodeId(cursor.u32()?));
    }
    Ok(nodes)
}
