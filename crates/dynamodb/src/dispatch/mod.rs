//! Leads a request to its operation: from JSON to a job on the client's thread, and from the job to its command at the
//! leader.

mod arns;
mod attempts;
pub(crate) mod job;
pub(crate) mod language;
pub(crate) mod memory;
pub(crate) mod operations;
pub(crate) mod response;
pub(crate) mod snapshot;
mod unsupported;
