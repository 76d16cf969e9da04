//! Coordinator split.

pub(crate) mod copy;
