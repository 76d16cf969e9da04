//! etcd's messages, with the tags of its `rpc.proto`. A `oneof` is a message with optional fields, which has the same
//! encoding. Responses with the same fields share a type.

pub mod cluster;
pub mod election;
pub mod health;
pub mod kv;
pub mod lease;
pub mod load;
pub mod watch;
