//! Available buckets, after Dynamo (DeCandia et al., 2007): quorum reads and writes, read repair, hinted handoff,
//! anti-entropy and tombstone GC. These protocols do not import one another; they meet in `node`.

pub(crate) mod anti_entropy;
pub(crate) mod apply;
pub(crate) mod cleanup;
pub(crate) mod coordinator;
pub(crate) mod eligibility;
pub(crate) mod full_disk;
pub mod hinted_handoff;
pub(crate) mod imported;
mod increments;
pub(crate) mod observed_removes;
pub(crate) mod operations;
pub(crate) mod replica;
pub mod tombstone_gc;
