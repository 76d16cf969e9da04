//! Commands for consistent buckets. They run at the bucket's leader (`torc_redis`), in batches called *jobs*. This
//! module has the state of one job in flight; `connection/jobs.rs` batches commands into jobs and submits them.

pub(crate) mod early_replies;
pub(crate) mod job;
