//! What only the leader of a group does: it queues jobs (batches of commands), runs them, proposes their writes, and
//! hands its role over.

mod blocked_jobs;
pub(super) mod disk_shortage;
mod job_queue;
pub(super) mod leadership_transfer;
mod queued_call;
pub(super) mod service;
