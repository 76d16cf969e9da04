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

use crate::execution::spec::Spec;

pub(crate) static FILES: &[&[Spec]] = &[
    collections::set_algebra::SPECS,
    collections::field_expiry::SPECS,
    geo::SPECS,
    collections::hashes::SPECS,
    collections::listings::SPECS,
    collections::lists::SPECS,
    collections::pops::SPECS,
    collections::sorted_ranges::SPECS,
    collections::sets::SPECS,
    collections::sort::SPECS,
    collections::sorted_sets::SPECS,
    streams::SPECS,
    backup::SPECS,
    crate::memcached::SPECS,
    strings::bitfields::SPECS,
    strings::bits::SPECS,
    strings::conditions::SPECS,
    keys::dumps::SPECS,
    keys::expiry::SPECS,
    strings::hyperloglog::SPECS,
    keys::generic::SPECS,
    keys::keyspace::SPECS,
    strings::lcs::SPECS,
    kv::locks::SPECS,
    keys::memory_usage::SPECS,
    keys::scans::SPECS,
    scripts::SPECS,
    server::SPECS,
    strings::values::SPECS,
    kv::values::SPECS,
];
