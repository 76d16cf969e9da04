//! What Torc asks of Kubernetes from inside a pod.

mod api;
mod exec;
pub mod rollout;

pub use api::{Api, MERGE_PATCH};
