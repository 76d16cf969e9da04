//! The client protocols: HTTP, Redis, memcached and DynamoDB. Each turns a request into a *command* for the *core*, the
//! node's state machine (`torc_core`), and turns the core's result, an *outcome*, into a reply. There are no sockets,
//! clocks or async here: the server, also called the *shell*, has those.
//!
//! `docs/reference/glossary.md` defines Torc's other terms.

#![warn(unreachable_pub)]
pub mod dynamodb;
mod errors;
pub mod findings;
pub mod gzip;
pub mod http;
pub mod memcached;
mod quotas;
pub mod requests;
pub mod resp;

#[cfg(test)]
mod test_node;
#[cfg(test)]
mod tests;
