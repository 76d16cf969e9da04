//! What a leader remembers for its background work. None of it is stored, so a new leader starts afresh.

pub(crate) mod backlog;
pub(crate) mod counts;
pub(crate) mod failures;
pub(crate) mod key_uses;
pub(crate) mod strays;
pub(crate) mod sweep;
pub(crate) mod trims;
pub(crate) mod workload;
