//! Client protocols: bytes and values in, commands out; outcomes in, bytes out. No sockets, no clocks, no async.

#![warn(unreachable_pub)]
pub mod dynamodb;
mod errors;
pub mod findings;
pub mod http;
mod memcached;
pub mod requests;
pub mod resp;

#[cfg(test)]
mod tests;
