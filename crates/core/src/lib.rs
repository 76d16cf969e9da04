//! Every distributed decision of Torc, as state machines without IO: inputs in, effects out (`effect.rs`). No clock,
//! thread, socket, file, async, global randomness or unordered map lives here; time and randomness are handed in.

// Each thread has its own planted bug. Clippy takes this exception only for a whole crate.
#![cfg_attr(any(test, feature = "mutants"), allow(clippy::disallowed_macros))]

pub mod admission;
pub mod background;
pub mod boot;
pub mod bucket;
pub mod causality;
pub mod change;
pub mod circuit;
pub mod cluster;
pub mod command;
pub mod consistent;
pub mod coordinator;
mod cursor;
pub mod damage;
pub mod deadlines;
pub mod effect;
pub mod entropy;
pub mod event;
pub mod forwards;
pub mod gossip;
pub mod handovers;
pub mod handshake;
pub mod hints;
pub mod holdings;
pub mod id;
pub mod key;
pub mod keyspace;
pub mod leftovers;
pub mod life;
pub mod limits;
pub mod liveness;
pub mod map;
pub mod message;
pub mod moves;
pub mod mutants;
pub mod node;
mod numbers;
pub mod operations;
pub mod outcome;
mod packed;
pub mod peers;
pub mod places;
pub mod quorum;
pub mod raft;
pub mod random;
pub mod reaping;
pub mod rebuild;
pub mod replica;
pub mod ring;
pub mod room;
pub mod scaling;
pub mod scrub;
pub mod seal;
pub mod silence;
pub mod site;
pub mod stats;
pub mod storage;
pub mod time;
pub mod wire;
