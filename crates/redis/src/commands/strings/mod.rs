//! Commands for strings, and for the bitmaps and HyperLogLogs that are stored as strings.

pub(crate) mod bitfields;
pub(crate) mod bits;
pub(crate) mod conditions;
pub(crate) mod hyperloglog;
pub(crate) mod lcs;
mod sketch;
pub(crate) mod values;
