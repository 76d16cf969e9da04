//! Coordinator routing.

pub(crate) mod directory;
pub(crate) mod map;
