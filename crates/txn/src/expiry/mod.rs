//! The expiry sweep: background work at the leader that deletes expired keys, orphaned records and old stored answers.
//! It runs in bounded *steps*, between the jobs of clients.

pub(crate) mod backlog;
pub(crate) mod orphans;
pub(crate) mod sweep;
pub(crate) mod trims;
