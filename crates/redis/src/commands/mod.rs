//! The command handlers, one file per family. A handler gets the command's words (its name, then its arguments), as
//! many as its arity promises.

mod bitfields;
mod bits;
pub(crate) mod collections;
mod conditions;
mod dumps;
mod expiry;
mod hyperloglog;
pub(crate) mod keys;
mod keyspace;
mod lcs;
mod locks;
mod memory;
pub(crate) mod scans;
pub(crate) mod scripts;
mod server;
pub(crate) mod strings;
mod subcommands;
pub(crate) mod values;

use crate::table::Spec;

pub(crate) static FILES: &[&[Spec]] = &[
    collections::algebra::SPECS,
    collections::fields::SPECS,
    collections::geo::SPECS,
    collections::hashes::SPECS,
    collections::listings::SPECS,
    collections::lists::SPECS,
    collections::pops::SPECS,
    collections::ranges::SPECS,
    collections::sets::SPECS,
    collections::sort::SPECS,
    collections::sorted_sets::SPECS,
    collections::streams::SPECS,
    crate::backup::SPECS,
    crate::memcached::SPECS,
    bitfields::SPECS,
    bits::SPECS,
    conditions::SPECS,
    dumps::SPECS,
    expiry::SPECS,
    hyperloglog::SPECS,
    keys::SPECS,
    keyspace::SPECS,
    lcs::SPECS,
    locks::SPECS,
    memory::SPECS,
    scans::SPECS,
    scripts::SPECS,
    server::SPECS,
    strings::SPECS,
    values::SPECS,
];
