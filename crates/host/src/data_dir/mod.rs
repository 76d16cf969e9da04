//! A node's data directory outside the store: who owns its files and who may read them, and the markers that keep a
//! node from serving.

pub mod departure;
pub mod owners;
pub mod privacy;
