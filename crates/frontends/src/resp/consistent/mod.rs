//! Commands for consistent buckets. They run at the bucket's leader (`torc_redis`), in batches called *jobs*. This
//! module has the state of one job in flight; `connection/batch.rs` collects the commands of a job, and
//! `connection/jobs.rs` submits it.

pub(crate) mod early_replies;
pub(crate) mod interleaved;
pub(crate) mod job;
