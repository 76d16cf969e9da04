//! The types that a caller of the store passes in or gets back. The store itself is in `store`.

pub(crate) mod completions;
pub(crate) mod error;
pub(crate) mod missing_files;
pub(crate) mod options;
pub(crate) mod stats;
