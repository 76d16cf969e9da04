//! Torc's distributed protocols, as deterministic state machines without IO: inputs in, effects out (`effect.rs`). No
//! clock, thread, socket, file, async, global randomness or unordered map lives here; time and randomness are handed
//! in.

#![warn(unreachable_pub)]
// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(any(test, feature = "mutants"), allow(clippy::disallowed_macros))]

pub mod access;
pub mod available;
pub mod base;
pub mod client_registry;
pub mod cluster;
pub mod consistent;
pub mod gossip;
pub mod metadata;
pub mod model;
pub mod node;
pub mod orders;
pub mod protocol;
pub mod raft;
pub mod recovery;
pub mod site;
