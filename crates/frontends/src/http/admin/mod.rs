//! Administrative requests: parses their bodies, and builds the documents of `api/` from the core's state.

pub(crate) mod backups;
pub(crate) mod cluster;
pub(crate) mod documents;
pub(crate) mod faults;
pub(crate) mod pace;
pub(crate) mod security;
