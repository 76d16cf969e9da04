//! Messages that spread the metadata log to all nodes and forward proposals, apart from the Raft RPCs between its
//! voters.

use bytes::Bytes;

use crate::raft::Entry;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClusterMessage {
    /// Asks for the committed entries after this one.
    Ask {
        /// The last entry that is known here, durably.
        after: u64,
        /// A digest of the cluster state as of that entry. Release 0.3.0 neither sends nor reads one.
        digest: Option<u64>,
    },
    /// These entries follow; all of them are committed.
    Entries {
        /// After which entry.
        after: u64,
        /// In order.
        entries: Vec<Entry>,
    },
    /// The entries are not here any more: this is the snapshot that they have led to.
    Snapshot(Bytes),
    /// Whoever leads is to write this command.
    Propose(Bytes),
    /// The sender has no later entries.
    Level {
        /// This node knows of a leader. The one that asks may have no vote, and hear none itself.
        is_led: bool,
    },
}
