//! The tasks of a restore: create hidden buckets; load each consistent bucket, DynamoDB's tables, and each hash range
//! of the available buckets; publish the buckets. Creating and publishing are decisions of the cluster group (the Raft
//! group that keeps the cluster's state), which the server proposes.

mod available;
mod batches;
mod choice;
mod consistent;
mod feed;
mod plan;
mod planner;
mod request;
mod settings;
mod source;
mod tables;
mod tasks;
mod until;
mod users;

pub use choice::Backups;
pub use plan::{RestorePlan, Step};
pub use planner::{PlannedRestore, plan};
pub use request::Request;
pub use tables::{discard_tables, install_tables};
