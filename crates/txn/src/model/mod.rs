//! Plain data and stored formats: jobs, record names, heads, the root and the feed's records. Nothing here runs a job
//! or keeps state between jobs.

pub(crate) mod access_plan;
pub(crate) mod answers;
pub(crate) mod backoff;
pub(crate) mod cleanups;
pub mod codec;
pub(crate) mod context;
pub(crate) mod copy_progress;
pub(crate) mod error;
pub(crate) mod events;
pub(crate) mod feed;
pub(crate) mod follow;
pub(crate) mod head;
pub(crate) mod job;
pub mod limits;
pub(crate) mod name_hasher;
pub mod names;
pub(crate) mod page;
pub(crate) mod redirect;
pub(crate) mod role;
pub(crate) mod root;
pub(crate) mod script_records;
pub(crate) mod size_limit;
pub mod slots;
pub(crate) mod statistics;
pub(crate) mod step;
pub(crate) mod sweep;
pub(crate) mod transfer;
pub(crate) mod write_fence;
