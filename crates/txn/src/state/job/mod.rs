//! State job.

pub(crate) mod last_page;
pub(crate) mod writes;
