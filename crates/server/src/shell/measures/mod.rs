//! What the node records while it serves: latencies, counts, hot keys and slow requests. `metrics` and `health`
//! report on them.

pub mod accounts;
pub mod dynamodb;
pub mod etcd;
pub mod exposition;
pub mod history;
pub mod hot_keys;
pub mod recent;
pub mod requests;
pub mod slow_requests;
pub mod tables;
pub mod trends;
