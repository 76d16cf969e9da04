//! What nodes say of the cluster group's decisions, to its prost form and back.

use crate::protocol::metadata::ClusterTalk;
use crate::protocol::wire::raft::{entries, push_entries};
use crate::protocol::wire::{WireError, counted, v1};

const ASK: u32 = 1;
const LED: u32 = 2;
const ENTRIES: u32 = 3;
const SNAPSHOT: u32 = 4;
const PROPOSE: u32 = 5;
const NOT_LED: u32 = 6;

/// The prost form.
pub(super) fn pack(talk: &ClusterTalk) -> v1::Cluster {
    let mut packed = v1::Cluster::default();
    match talk {
        ClusterTalk::Ask { after } => {
            packed.talk_code = ASK;
            packed.after = *after;
        }
        ClusterTalk::Level { is_led } => packed.talk_code = if *is_led { LED } else { NOT_LED },
        ClusterTalk::Entries { after, entries } => {
            packed.talk_code = ENTRIES;
            packed.after = *after;
            packed.entry_list = push_entries(entries);
        }
        ClusterTalk::Snapshot(snapshot) => {
            packed.talk_code = SNAPSHOT;
            packed.data = snapshot.clone();
        }
        ClusterTalk::Propose(command) => {
            packed.talk_code = PROPOSE;
            packed.data = command.clone();
        }
    }
    packed
}

/// Reads the prost form.
pub(super) fn unpack(packed: v1::Cluster) -> Result<ClusterTalk, WireError> {
    let after = counted(packed.after)?;
    Ok(match packed.talk_code {
        ASK => ClusterTalk::Ask { after },
        LED => ClusterTalk::Level { is_led: true },
        NOT_LED => ClusterTalk::Level { is_led: false },
        ENTRIES => {
            let entries = entries(&packed.entry_list)?;
            ClusterTalk::Entries { after, entries }
        }
        SNAPSHOT => ClusterTalk::Snapshot(packed.data),
        PROPOSE => ClusterTalk::Propose(packed.data),
        _ => return Err(WireError::Malformed),
    })
}
