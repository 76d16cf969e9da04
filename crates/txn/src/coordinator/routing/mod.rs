//! Decides which group of a split bucket runs a job, or whether the job needs a transaction.

pub(crate) mod directory;
pub(crate) mod map;
