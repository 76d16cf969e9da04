//! Checkers that look into the Raft groups of a consistent bucket, whichever workload calls it.

pub(crate) mod dirty_reads;
pub(crate) mod feed_space;
pub(crate) mod raft;
