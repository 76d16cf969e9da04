//! What clients see of Redis's protocol: replies, errors, the syntax of arguments, and names with a special meaning.
//!
//! Nothing here reads or writes a record.

pub(crate) mod caller;
pub(crate) mod channels;
pub(crate) mod error;
pub mod glob;
mod grisu;
pub mod number;
pub(crate) mod reply;
pub(crate) mod reserved_keys;
pub(crate) mod type_name;
pub mod wire;
pub(crate) mod word;
