//! Client protocols: bytes and values in, commands out; outcomes in, bytes out. No sockets, no clocks, no async.

#![warn(unreachable_pub)]
pub mod dynamodb;
pub mod findings;
pub mod http;
mod memcached;
pub mod requests;
pub mod resp;

/// The error message for a long reply that exceeds the memory budget.
const NO_MEMORY: &str = "clients hold as many bytes as they may (limits.in_flight_bytes_max), and the answer is long; \
    ask again in a moment";
