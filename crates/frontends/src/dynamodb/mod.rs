//! The DynamoDB port: a request's headers, the grants that it needs, and the reply to its outcome. `torc-dynamodb`
//! turns the body into a *job*, an encoded request. The leader of the *tables' bucket*, the consistent bucket that
//! holds all tables, runs it. This module uses no socket, clock or cryptography.

mod attempts;
mod grants;
mod headers;
mod outcomes;
pub mod signature;

#[cfg(test)]
mod tests;

pub use attempts::Try;
pub use grants::{action, bucket_of, forbidden, permit, visible};
pub use headers::{Asked, asked, error_name, is_named, push_cors, push_preflight, response_headers, target};
pub use outcomes::{Refused, command, failed, is_leader_silent, not_unpacked};
