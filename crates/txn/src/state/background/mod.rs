//! State background.

pub(crate) mod backlog;
