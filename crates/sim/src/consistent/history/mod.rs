//! The history of calls to a consistent bucket, and the check that they have one order which fits real time.

pub(crate) mod call;
pub(crate) mod order;
pub(crate) mod redis_model;
