//! The write path: group commit to the write-ahead log, and the Raft logs that are kept there.

mod applying;
pub(crate) mod raft_logs;
mod stalls;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod writer;
