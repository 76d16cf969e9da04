//! State that lasts for one job.

pub(crate) mod feed_buffer;
pub(crate) mod last_page;
pub(crate) mod scratch;
pub(crate) mod write_set;
pub(crate) mod writes;
