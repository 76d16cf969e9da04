//! What every command handler is written against: its description ([`spec`]) and its access to records ([`tx`]).

pub(crate) mod command_index;
pub(crate) mod command_reader;
pub mod flags;
pub(crate) mod key_positions;
pub(crate) mod sorting;
pub(crate) mod spec;
pub(crate) mod tx;
