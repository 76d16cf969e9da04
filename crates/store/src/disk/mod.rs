//! Access to files: the page cache, direct IO, gradual deletion, and what I/O errors mean.

pub(crate) mod bad_files;
pub(crate) mod direct_io;
pub(crate) mod errors;
pub(crate) mod files;
pub(crate) mod missing;
pub(crate) mod page_cache;
pub(crate) mod read_errors;
pub(crate) mod read_latency;
pub(crate) mod replace;
pub(crate) mod shrink;
