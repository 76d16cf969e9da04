//! The commands, a file for each family. A handler gets all words, the name first, and as many as its arity promises.

mod expiry;
mod keys;
mod locks;
mod scans;
mod server;
mod strings;

use crate::table::Spec;

pub use server::SHARD_CHANNEL_PREFIX;

pub static FILES: &[&[Spec]] = &[
    expiry::SPECS,
    keys::SPECS,
    locks::SPECS,
    scans::SPECS,
    server::SPECS,
    strings::SPECS,
];
