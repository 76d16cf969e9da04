//! The command handlers, by family. A handler gets the command's words (its name, then its arguments), and may rely on
//! there being as many as its arity says.

pub(crate) mod arguments;
pub(crate) mod backup;
pub(crate) mod collections;
pub(crate) mod geo;
pub(crate) mod keys;
pub(crate) mod kv;
pub(crate) mod scripts;
pub(crate) mod server;
pub(crate) mod streams;
pub(crate) mod strings;
pub(crate) mod subcommands;
pub(crate) mod table;
