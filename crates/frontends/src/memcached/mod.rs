//! memcached's text and meta protocols: where a command ends, and how an error is written.
//!
//! A memcached client is served by the Redis port's connection (`resp/connection/memcached.rs`), so pipelining, grants
//! and memory limits are the same. The bucket's leader parses and runs each command (`torc_redis::memcached`).

pub(crate) mod errors;
pub(crate) mod framing;
