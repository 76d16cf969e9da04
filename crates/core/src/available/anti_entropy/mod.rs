//! Anti-entropy: every two replicas of a partition compare their trees for ever and send one another what differs, so that
//! copies become equal without anybody reading them. See `docs/internals/anti-entropy.md`.

mod answer;
mod exchange;
pub mod schedule;

pub use schedule::AntiEntropy;
