//! The RESP wire format: parsing commands, and encoding replies and errors. It knows no particular command.

pub(crate) mod args;
pub(crate) mod inline;
pub(crate) mod parser;
pub(crate) mod refused;
pub(crate) mod writer;
