//! The cluster group: the Raft group whose log decides members, buckets and placements. Its state machine is `cluster`.

mod batching;
mod divergence;
pub mod group;
mod log;

pub use group::known;
