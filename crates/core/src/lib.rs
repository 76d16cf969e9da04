//! Every distributed decision of Torc, as state machines without IO: inputs in, effects out (`effect.rs`). No clock,
//! thread, socket, file, async, global randomness or unordered map lives here; time and randomness are handed in.

// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(any(test, feature = "mutants"), allow(clippy::disallowed_macros))]

pub mod admission;
pub mod background;
mod backlog;
mod boot;
pub mod bucket;
pub mod causality;
mod change;
pub mod circuit;
pub mod cluster;
pub mod command;
pub mod consistent;
mod coordinator;
mod cursor;
mod damage;
mod deadlines;
pub mod effect;
pub mod entropy;
mod event;
pub mod features;
mod forwards;
pub mod gossip;
mod handovers;
pub mod handshake;
pub mod hints;
mod holdings;
pub mod id;
pub mod key;
pub mod keyspace;
mod leftovers;
mod life;
pub mod limits;
pub mod liveness;
pub mod map;
pub mod message;
mod moves;
pub mod mutants;
pub mod node;
mod numbers;
mod operations;
pub mod outcome;
mod packed;
mod peers;
pub mod places;
pub mod presence;
pub mod quorum;
pub mod raft;
pub mod random;
pub mod reaping;
pub mod rebuild;
mod replica;
pub mod ring;
mod room;
pub mod scaling;
mod scrub;
pub mod seal;
mod silence;
mod site;
mod stats;
pub mod storage;
pub mod time;
pub mod wire;
