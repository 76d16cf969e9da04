//! The shell: the IO around a node's core. The node's thread owns the peer sockets and drives the core; the store has
//! threads of its own. Clients are served by the node's thread or by shards on their own threads. A socket's owner
//! decodes all that has arrived and writes all of a turn's replies with one call. The core is stepped once per input.
//!
//! Start reading at `lifecycle/start.rs`, which wires the parts together. `Cargo.toml` lists their layers.

mod admin;
mod autoscaler;
mod backups;
mod budget;
mod clients;
mod engine;
mod health;
mod http;
mod lifecycle;
mod links;
mod listeners;
mod measures;
mod metrics;
mod net;
mod node_api;
mod peers;
mod resp;
mod security;
mod shards;
mod shared;
mod state;
mod system;

pub use lifecycle::start::serve;
