//! The write-ahead log (WAL), in files called *segments*. Every commit is written here first, and acknowledged once it
//! is here. Its *names* (storage keys) stay in a memtable until a flush has written them to tables; then the segment's
//! file is recycled.
//!
//! ```text
//! node's thread ──encodes──▶ Queue ──a batch──▶ Writer ──write, sync──▶ segment ──▶ names ──▶ answers
//!                                                                                     └──▶ flush ──▶ segment is free
//! ```

pub(crate) mod format;
pub(crate) mod log;
pub(crate) mod markers;
pub(crate) mod memtable;
pub(crate) mod queue;
pub(crate) mod raft_items;
pub(crate) mod recovery;
pub(crate) mod reserve;
mod saving;
pub(crate) mod segment;
#[cfg(test)]
mod tests;
pub(crate) mod unflushed;
mod verify;
pub(crate) mod window;
