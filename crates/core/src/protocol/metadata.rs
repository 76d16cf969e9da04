//! Messages that spread the metadata log to all nodes, and forward proposals to its leader. The metadata log is the
//! Raft log of the cluster group, which decides on members, buckets and placements. Only a few nodes vote in that
//! group; the others ask for its committed entries with these messages.

use bytes::Bytes;

use crate::raft::Entry;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClusterMessage {
    /// Asks for the committed entries after this one.
    Ask {
        /// The last entry that is known here, durably.
        after: u64,
        /// A digest of the cluster state as of that entry.
        digest: Option<u64>,
    },
    /// A reply to `Ask`: these entries follow; all of them are committed.
    Entries {
        /// The index of the entry before the first one.
        after: u64,
        /// The entries, in order.
        entries: Vec<Entry>,
    },
    /// The requested entries were trimmed: this is the snapshot that they have led to.
    Snapshot(Bytes),
    /// Asks the leader to propose this command.
    Propose(Bytes),
    /// A reply to `Ask`: the sender has no later entries.
    Level {
        /// The sender knows of a leader. The asking node may have no vote, and hear no leader itself.
        is_led: bool,
    },
}
