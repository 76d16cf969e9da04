//! The formats of the [change feed](crate::feed): its records, their payload, and the calls that read it.

pub(crate) mod calls;
pub(crate) mod entries;
pub(crate) mod records;
pub(crate) mod window;
