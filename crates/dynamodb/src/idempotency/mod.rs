//! Makes a write that is sent again apply only once, by storing its reply.

pub(crate) mod records;
pub(crate) mod token;
