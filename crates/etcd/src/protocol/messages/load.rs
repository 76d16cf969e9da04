//! The message by which `torc load` copies another store into a bucket. It is no part of etcd's API.

use super::kv::KeyValue;
use super::lease::LeaseGrantRequest;
use crate::protocol::error::Result;
use crate::protocol::json::{Json, messages};
use crate::protocol::methods::parse;

messages! {
    /// A part of the copy. Sending it again changes nothing.
    LoadRequest {
        /// The source's revision at which all parts were read.
        #[prost(int64, tag = 1)] revision: i64;
        /// Leases to grant or to renew. A key's lease must be in its part, or in an earlier one.
        #[prost(message, repeated, tag = 2)] leases: Vec<LeaseGrantRequest>;
        #[prost(message, repeated, tag = 3)] kvs: Vec<KeyValue>;
        /// The copy is whole with this part, and the bucket begins to serve.
        #[prost(bool, tag = 4)] is_last: bool;
    }
}

impl LoadRequest {
    /// An empty part changes nothing, and so only asks whether the bucket would take the copy.
    pub fn is_empty(&self) -> bool {
        self.kvs.is_empty() && self.leases.is_empty() && !self.is_last
    }

    pub(crate) fn of_json(text: &[u8]) -> Result<Self> {
        Self::of_document(&parse(text)?)
    }

    pub fn of_document(document: &serde_json::Value) -> Result<Self> {
        Self::from_json(document, &[])
    }

    pub fn as_json(&self) -> serde_json::Value {
        self.to_json(&[])
    }
}
