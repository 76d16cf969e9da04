//! Which messages carry secrets of the cluster: the key of the clients' CA, and users' keys or their hashes. A driver
//! sends those only over links that are secure enough (`LinkSecurity::is_fit_for_secrets`), and drops them otherwise.

use bytes::Bytes;

use crate::base::id::CLUSTER_GROUP;
use crate::cluster::{Cluster, Command, Snapshot};
use crate::protocol::message::Message;
use crate::protocol::metadata::ClusterMessage;
use crate::raft::{Content, Entry, Rpc};

impl Message {
    /// True if it carries a secret of the cluster. `cluster` is any state that the sender has applied.
    #[must_use]
    pub fn has_secrets(&self, cluster: &Cluster) -> bool {
        let is_secret = |data: &Bytes| Command::from_bytes(data).is_some_and(|command| cluster.is_secret(&command));
        let is_secret_entry = |entry: &Entry| matches!(&entry.content, Content::Data(data) if is_secret(data));
        match self {
            Self::Raft(CLUSTER_GROUP, message) => {
                matches!(&message.rpc, Rpc::Append(append) if append.entries.iter().any(is_secret_entry))
            }
            Self::Cluster(message) => match message {
                ClusterMessage::Propose(command) => is_secret(command),
                ClusterMessage::Entries { entries, .. } => entries.iter().any(is_secret_entry),
                ClusterMessage::Snapshot(bytes) => {
                    cluster.is_secured() || Snapshot::from_bytes(bytes).is_some_and(|its| its.cluster.is_secured())
                }
                ClusterMessage::Ask { .. } | ClusterMessage::Level { .. } => false,
            },
            _ => false,
        }
    }
}
