//! Expiry.

pub(crate) mod sweep;
pub(crate) mod trims;
