//! The DynamoDB port: what a request says beside its body, which grants it needs, and how its outcome is answered.
//! `torc-dynamodb` turns the body into a *job*, the encoded request that the leader of the *tables' bucket*, the
//! consistent bucket that holds all tables, runs. This module uses no socket, clock or cryptography.

mod attempts;
mod grants;
pub mod gzip;
mod headers;
mod outcomes;
pub mod signature;

#[cfg(test)]
mod tests;

pub use attempts::Try;
pub use grants::{action, bucket_of, forbidden, permit, visible};
pub use headers::{Asked, asked, error_name, is_named, push_cors, push_preflight, response_headers, target};
pub use outcomes::{Refused, command, failed, is_leader_silent};
