//! Wire format of [`ClusterMessage`], with which nodes fetch the metadata log (the Raft log that decides on members,
//! buckets and placements) and forward proposals to its leader. All variants share one prost message. Its `kind` is one
//! of the constants below, and says what the other fields hold.

use crate::protocol::metadata::ClusterMessage;
use crate::protocol::wire::raft::{entries, push_entries};
use crate::protocol::wire::{WireError, counted, v1};

/// Asks for the committed entries after the index `after`. `data` is a digest of the sender's cluster state, or empty.
const ASK: u32 = 1;
/// A reply to `ASK`: the sender has no later entries, and knows of a leader.
const LED: u32 = 2;
/// A reply to `ASK`: `entry_list` has the entries after the index `after`.
const ENTRIES: u32 = 3;
/// A reply to `ASK`: the entries were trimmed, and `data` is the snapshot that replaces them.
const SNAPSHOT: u32 = 4;
/// Asks the leader to propose the command in `data`.
const PROPOSE: u32 = 5;
/// Like `LED`, but the sender knows of no leader.
const NOT_LED: u32 = 6;

pub(super) fn pack(message: &ClusterMessage) -> v1::Cluster {
    let mut packed = v1::Cluster::default();
    match message {
        ClusterMessage::Ask { after, digest } => {
            packed.kind = ASK;
            packed.after = *after;
            packed.data = digest.iter().flat_map(|digest| digest.to_le_bytes()).collect();
        }
        ClusterMessage::Level { is_led } => packed.kind = if *is_led { LED } else { NOT_LED },
        ClusterMessage::Entries { after, entries } => {
            packed.kind = ENTRIES;
            packed.after = *after;
            packed.entry_list = push_entries(entries);
        }
        ClusterMessage::Snapshot(snapshot) => {
            packed.kind = SNAPSHOT;
            packed.data = snapshot.clone();
        }
        ClusterMessage::Propose(command) => {
            packed.kind = PROPOSE;
            packed.data = command.clone();
        }
    }
    packed
}

pub(super) fn unpack(packed: v1::Cluster) -> Result<ClusterMessage, WireError> {
    let after = counted(packed.after)?;
    Ok(match packed.kind {
        ASK => {
            let digest = packed.data.first_chunk().copied().map(u64::from_le_bytes);
            ClusterMessage::Ask { after, digest }
        }
        LED => ClusterMessage::Level { is_led: true },
        NOT_LED => ClusterMessage::Level { is_led: false },
        ENTRIES => {
            let entries = entries(&packed.entry_list)?;
            ClusterMessage::Entries { after, entries }
        }
        SNAPSHOT => ClusterMessage::Snapshot(packed.data),
        PROPOSE => ClusterMessage::Propose(packed.data),
        _ => return Err(WireError::Malformed),
    })
}
