//! The clients that load the cluster and check its answers.

pub mod bank;
pub mod history;
pub mod known;
pub mod merging;
pub mod strong;
pub mod tables;
pub mod writer;
