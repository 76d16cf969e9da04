//! Prost messages of the handshake that opens a connection between nodes. `cluster::handshake` documents their fields,
//! at `Hello` and `Reply`.

use bytes::Bytes;

/// In `node` and `to`, 0 stands for no node. Tag 5 is reserved: older versions send their boot number in it.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct Hello {
    #[prost(string, tag = "1")]
    pub(in crate::protocol::wire) cluster: String,
    #[prost(fixed32, tag = "2")]
    pub(in crate::protocol::wire) node: u32,
    #[prost(string, tag = "3")]
    pub(in crate::protocol::wire) name: String,
    #[prost(uint32, tag = "4")]
    pub(in crate::protocol::wire) version: u32,
    #[prost(fixed64, tag = "6")]
    pub(in crate::protocol::wire) seals: u64,
    #[prost(fixed64, tag = "7")]
    pub(in crate::protocol::wire) cluster_id: u64,
    #[prost(uint64, tag = "8")]
    pub(in crate::protocol::wire) ring: u64,
    #[prost(fixed64, tag = "9")]
    pub(in crate::protocol::wire) process: u64,
    #[prost(uint32, tag = "10")]
    pub(in crate::protocol::wire) to: u32,
    #[prost(string, tag = "11")]
    pub(in crate::protocol::wire) address: String,
    #[prost(string, tag = "12")]
    pub(in crate::protocol::wire) dc: String,
    #[prost(string, tag = "13")]
    pub(in crate::protocol::wire) rack: String,
    #[prost(uint32, tag = "14")]
    pub(in crate::protocol::wire) capacity: u32,
    #[prost(uint64, tag = "15")]
    pub(in crate::protocol::wire) features: u64,
    #[prost(bool, tag = "16")]
    pub(in crate::protocol::wire) is_tls_only: bool,
    #[prost(string, optional, tag = "17")]
    pub(in crate::protocol::wire) machine: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::protocol::wire) struct HelloReply {
    #[prost(uint32, tag = "1")]
    pub(in crate::protocol::wire) reply_code: u32,
    #[prost(message, optional, tag = "2")]
    pub(in crate::protocol::wire) hello: Option<Hello>,
    #[prost(bytes = "bytes", tag = "3")]
    pub(in crate::protocol::wire) snapshot: Bytes,
    #[prost(fixed64, optional, tag = "4")]
    pub(in crate::protocol::wire) follows: Option<u64>,
    #[prost(string, tag = "5")]
    pub(in crate::protocol::wire) why: String,
}
