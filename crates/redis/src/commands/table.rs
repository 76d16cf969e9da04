//! The table of all commands. Each file of handlers brings its own rows, in a constant named `SPECS`.

use std::sync::LazyLock;

use bytes::Bytes;

use crate::commands::{backup, collections, geo, keys, kv, scripts, server, streams, strings};
use crate::execution::command_index::CommandIndex;
use crate::execution::spec::Spec;
use crate::memcached;

static FILES: &[&[Spec]] = &[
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
    memcached::SPECS,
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

pub(crate) static INDEX: LazyLock<CommandIndex<Spec>> =
    LazyLock::new(|| CommandIndex::new(commands().map(|spec| (spec.name, spec))));

/// All commands.
pub fn commands() -> impl Iterator<Item = &'static Spec> {
    FILES.iter().copied().flatten()
}

/// The command with this name, in upper or lower case.
#[inline(always)]
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    INDEX.find(name)
}

/// The milliseconds that a well-formed blocking command may wait; `u64::MAX` is for ever.
pub fn wait_of(words: &[Bytes]) -> Option<u64> {
    find(words.first()?).filter(|spec| spec.takes(words.len()))?.wait?(words)
}

/// True for the commands that tell only whether keys exist, their type or their expiry.
#[inline]
pub fn reads_no_value(name: &[u8]) -> bool {
    let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    match name.first().map(u8::to_ascii_lowercase) {
        Some(b'e') => is("exists") || is("expiretime"),
        Some(b'p') => is("pttl") || is("pexpiretime"),
        Some(b't') => is("ttl") || is("type") || is("touch") || is("torc.watch"),
        _ => false,
    }
}
