//! Protocol.

pub(crate) mod fork;
pub(crate) mod requests;
