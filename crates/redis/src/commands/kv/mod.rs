//! The commands that carry the typed operations of the HTTP API ([`torc_txn::kv`]) to the leader.

pub(crate) mod locks;
pub(crate) mod values;
