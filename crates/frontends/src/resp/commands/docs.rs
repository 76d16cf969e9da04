//! COMMAND DOCS, from which redis-cli makes its help and its hints. redis-cli aborts on a reply of other types than
//! Redis 7 sends: flags must be simple strings, and all other text bulk strings.

use std::collections::BTreeSet;

use crate::resp::commands::all;
use crate::resp::table::CommandSpec;
use crate::resp::table::usage::{Argument, USAGES, Usage};
use crate::resp::wire::writer::Writer;

/// Describes the commands and subcommands (`client|kill`) of these names, and skips unknown ones. Each is described
/// once, so that repeating a name can't make the reply large.
pub(super) fn write<'a>(names: impl Iterator<Item = &'a [u8]>, reply: &mut Writer<'_>) {
    let mut seen = BTreeSet::new();
    let entries = Vec::from_iter(names.filter_map(find).filter(|entry| seen.insert(entry.name)));
    reply.map(entries.len());
    for entry in entries {
        write_entry(entry, reply);
    }
}

/// A command or subcommand.
struct Entry {
    name: &'static str,
    /// For a subcommand, that of its command.
    spec: &'static CommandSpec,
    usage: &'static Usage,
}

fn find(wanted: &[u8]) -> Option<Entry> {
    let spec = all::find(wanted.split(|byte| *byte == b'|').next()?)?;
    let (name, usage) = USAGES.get_key_value(spec.name)?;
    let mut candidates = std::iter::once((name, usage)).chain(&usage.subcommands);
    let (name, usage) = candidates.find(|(name, _)| name.as_bytes().eq_ignore_ascii_case(wanted))?;
    Some(Entry { name, spec, usage })
}

fn write_entry(Entry { name, spec, usage }: Entry, reply: &mut Writer<'_>) {
    let has_arguments = !usage.arguments.is_empty();
    let has_subcommands = !usage.subcommands.is_empty();
    reply.bulk(name.as_bytes());
    reply.map(3 + usize::from(has_arguments) + usize::from(has_subcommands));
    write_field("summary", usage.summary.as_deref().unwrap_or(spec.summary), reply);
    write_field("since", "1.0.0", reply);
    write_field("group", spec.group, reply);
    if has_arguments {
        write_arguments(&usage.arguments, reply);
    }
    if has_subcommands {
        reply.bulk(b"subcommands");
        reply.map(usage.subcommands.len());
        for (name, usage) in &usage.subcommands {
            write_entry(Entry { name, spec, usage }, reply);
        }
    }
}

fn write_arguments(arguments: &[Argument], reply: &mut Writer<'_>) {
    reply.bulk(b"arguments");
    reply.array(arguments.len());
    for argument in arguments {
        let has_flags = !argument.flags.is_empty();
        let has_arguments = !argument.arguments.is_empty();
        reply.map(2 + usize::from(argument.token.is_some()) + usize::from(has_flags) + usize::from(has_arguments));
        write_field("name", &argument.name, reply);
        write_field("type", argument.kind, reply);
        if let Some(token) = &argument.token {
            write_field("token", token, reply);
        }
        if has_flags {
            reply.bulk(b"flags");
            reply.set(argument.flags.len());
            argument.flags.iter().for_each(|flag| reply.simple(flag));
        }
        if has_arguments {
            write_arguments(&argument.arguments, reply);
        }
    }
}

fn write_field(name: &str, value: &str, reply: &mut Writer<'_>) {
    reply.bulk(name.as_bytes());
    reply.bulk(value.as_bytes());
}
