//! State that lasts for one job.

pub(crate) mod access_checks;
pub(crate) mod feed_buffer;
pub(crate) mod last_page;
pub(crate) mod room;
pub(crate) mod scratch;
pub(crate) mod signals;
pub(crate) mod work;
pub(crate) mod write_set;
pub(crate) mod writes;
