//! Flags and value parsers that several commands share.

pub(crate) mod consent;
pub(crate) mod strictness;
pub(crate) mod values;
