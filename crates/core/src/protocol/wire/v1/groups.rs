//! Prost messages for Raft RPCs and for the metadata log, the Raft log of the cluster's state. Each holds any variant
//! of an enum: `kind` says which, and `wire/raft.rs` and `wire/cluster.rs` say which fields it uses.

use bytes::Bytes;

/// A Raft RPC. `member_id_list` has the ids of the sender and the receiver.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Raft {
    #[prost(uint64, tag = "1")]
    pub(in crate::protocol::wire) group: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(in crate::protocol::wire) member_id_list: Bytes,
    #[prost(uint64, tag = "3")]
    pub(in crate::protocol::wire) term: u64,
    #[prost(uint32, tag = "4")]
    pub(in crate::protocol::wire) kind: u32,
    #[prost(uint32, tag = "5")]
    pub(in crate::protocol::wire) election_code: u32,
    /// With `position_index`: a candidate's last entry, the entry before an append, or the hint of a refusal.
    #[prost(uint64, tag = "6")]
    pub(in crate::protocol::wire) position_term: u64,
    #[prost(uint64, tag = "7")]
    pub(in crate::protocol::wire) position_index: u64,
    #[prost(bool, tag = "8")]
    pub(in crate::protocol::wire) is_start: bool,
    /// The commit index of an append, the last index that an acknowledgement covers, or the index that is refused.
    #[prost(uint64, tag = "9")]
    pub(in crate::protocol::wire) index: u64,
    #[prost(uint64, tag = "10")]
    pub(in crate::protocol::wire) heartbeat: u64,
    /// A snapshot transfer may need the entries after this index.
    #[prost(uint64, optional, tag = "11")]
    pub(in crate::protocol::wire) needed_after: Option<u64>,
    #[prost(bytes = "bytes", tag = "12")]
    pub(in crate::protocol::wire) entry_list: Bytes,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Cluster {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) kind: u32,
    #[prost(uint64, tag = "3")]
    pub(in crate::protocol::wire) after: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(in crate::protocol::wire) entry_list: Bytes,
    #[prost(bytes = "bytes", tag = "6")]
    pub(in crate::protocol::wire) data: Bytes,
}
