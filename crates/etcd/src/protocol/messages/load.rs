//! The message by which `torc load` copies another store into a bucket. It is no part of etcd's API.

use super::kv::KeyValue;
use super::lease::LeaseGrantRequest;
use crate::limits::{LEASE_SECONDS_MAX, LOADED_REVISION_MAX};
use crate::protocol::error::{Error, Result};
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

    /// Fails for a key or a lease that no etcd at this revision can have.
    pub fn check_items(&self) -> Result<()> {
        let is_possible = |kv: &KeyValue| {
            let is_in_order = 0 < kv.create_revision && kv.create_revision <= kv.mod_revision;
            is_in_order && kv.mod_revision <= self.revision && (1..=LOADED_REVISION_MAX).contains(&kv.version)
        };
        if self.kvs.iter().any(|kv| kv.key.is_empty()) {
            Err(Error::EMPTY_KEY)
        } else if !self.kvs.iter().all(is_possible) {
            Err(Error::invalid(
                "a key has a version or revisions that the source can't have given it",
            ))
        } else if self.leases.iter().any(|lease| lease.id == 0) {
            Err(Error::invalid("a lease has no ID"))
        } else if self.leases.iter().any(|lease| lease.ttl > LEASE_SECONDS_MAX) {
            Err(Error::TTL_TOO_LARGE)
        } else {
            Ok(())
        }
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
