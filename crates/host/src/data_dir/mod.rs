//! A node's data directory outside the store: who owns its files, and the marker of a node that left its cluster.

pub mod departure;
pub mod owners;
