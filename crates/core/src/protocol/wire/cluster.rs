//! Wire format of metadata log messages.

use crate::protocol::metadata::ClusterMessage;
use crate::protocol::wire::raft::{entries, push_entries};
use crate::protocol::wire::{WireError, counted, v1};

const ASK: u32 = 1;
const LED: u32 = 2;
const ENTRIES: u32 = 3;
const SNAPSHOT: u32 = 4;
const PROPOSE: u32 = 5;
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
