//! Anti-entropy: every pair of replicas of a partition continually compares Merkle trees and exchanges the records that
//! differ, so that replicas converge even on keys that nobody reads. See `docs/internals/anti-entropy.md`.

mod answer;
mod descent;
mod exchange;
mod flow;
mod listing;
mod replay;
pub(crate) mod schedule;

pub(crate) use schedule::AntiEntropy;
