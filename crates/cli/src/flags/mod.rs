//! Flags and value parsers that several commands share.

pub mod consent;
pub mod strictness;
pub mod values;
