//! The shell: the IO around a node's core, which is a state machine without any. The *node's thread* (the main one)
//! owns the peer sockets and steps the core, once per input; the store has threads of its own. Clients are served by
//! *shards*: threads with a share of the connections each, of which the node's thread is the first. A *turn* is one run
//! of a task between two waits: a socket's owner decodes all that has arrived, and writes all replies with one call.
//!
//! Start reading at `lifecycle/start.rs`, which wires the parts together. `Cargo.toml` lists their layers.

mod admin;
mod autoscaler;
mod backups;
mod budget;
mod clients;
mod engine;
mod etcd;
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
