//! What only the leader of a group does: it queues jobs (batches of commands), runs them, proposes their writes, and
//! hands its role over.

pub(super) mod disk_shortage;
pub(super) mod leadership_transfer;
mod overlay;
mod ready_and_blocked_jobs;
pub(super) mod service;
