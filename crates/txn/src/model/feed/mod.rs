//! The formats of the [change feed](crate::feed): its records, their payload, and the calls that read it.

pub(crate) mod calls;
pub(crate) mod cursor;
pub(crate) mod entries;
pub(crate) mod moment;
pub(crate) mod records;
pub(crate) mod window;
