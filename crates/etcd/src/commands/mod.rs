//! What the leader does for each kind of job, and in its sweep.

pub(crate) mod compaction;
mod counts;
pub(crate) mod events;
pub(crate) mod leases;
pub(crate) mod load;
pub(crate) mod range;
pub(crate) mod selection;
pub(crate) mod sweep;
pub(crate) mod txn;
pub(crate) mod writes;
