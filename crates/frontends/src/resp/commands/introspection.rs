//! COMMAND: describes the command table. Clients send it before they start work.

use crate::resp::commands::call::{Call, CommandPlan};
use torc_redis::{are_movable, key_positions};

use crate::resp::commands::all::{self, COMMANDS};
use crate::resp::commands::docs;
use crate::resp::matcher::keep_matching;
use crate::resp::table::{BLOCKING, CommandSpec, FAST, NO_MULTI, READ, WRITE};
use crate::resp::wire::refused::Refused;
use crate::resp::wire::writer::Writer;

const HELP: &[&str] = &[
    "COMMAND [COUNT]",
    "COMMAND (DOCS|INFO) [<name> ...]",
    "COMMAND LIST [FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]",
    "COMMAND GETKEYS <command> [<argument> ...]",
];

/// `COMMAND`, in the forms of [`HELP`].
pub(crate) fn command(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let all = || COMMANDS.iter();
    if call.args.len() == 1 {
        call.reply.array(all().count());
        for spec in all() {
            row(spec, &mut call.reply);
        }
        return Ok(CommandPlan::Replied);
    }
    let subcommand = call.args.at(1).to_ascii_lowercase();
    let named: Vec<_> = (2..call.args.len())
        .map(|index| all::find(call.args.at(index)))
        .collect();
    match subcommand.as_slice() {
        b"count" if named.is_empty() => call.reply.integer(all().count() as i64),
        b"help" if named.is_empty() => call.reply.lines(HELP),
        b"list" => list(call, all().collect())?,
        b"info" => {
            let shown = if named.is_empty() {
                all().map(Some).collect()
            } else {
                named
            };
            call.reply.array(shown.len());
            for spec in shown {
                match spec {
                    Some(spec) => row(spec, &mut call.reply),
                    None => call.reply.nil_array(),
                }
            }
        }
        b"docs" if named.is_empty() => docs::write(all().map(|spec| spec.name.as_bytes()), &mut call.reply),
        b"docs" => docs::write(call.args.from(2).words(), &mut call.reply),
        b"getkeys" if !named.is_empty() => keys_of(call, named[0])?,
        b"count" | b"help" | b"getkeys" => return Err(call.subcommand_arity()),
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(CommandPlan::Replied)
}

fn list(call: &mut Call<'_>, mut specs: Vec<&CommandSpec>) -> Result<(), Refused> {
    let args = call.args;
    let is_by = |filter: &str| args.len() == 5 && args.is(2, "filterby") && args.is(3, filter);
    if is_by("module") {
        specs.clear();
    } else if is_by("aclcat") {
        let flags = [("read", READ), ("write", WRITE), ("fast", FAST), ("blocking", BLOCKING)];
        let flag = flags.into_iter().find(|flag| args.is(4, flag.0));
        specs.retain(|spec| match flag {
            Some((_, flag)) => spec.has(flag),
            None => args.is(4, &spec.group.replace("generic", "keyspace").replace('-', "")),
        });
    } else if is_by("pattern") {
        let pattern = [args.at(4).to_ascii_lowercase()];
        keep_matching(&mut specs, |spec| spec.name.as_bytes(), &pattern, &mut 0).map_err(Refused::of)?;
    } else if args.len() > 2 {
        return Err(Refused::SYNTAX);
    }
    call.reply.array(specs.len());
    specs.iter().for_each(|spec| call.reply.bulk(spec.name.as_bytes()));
    Ok(())
}

/// Writes one entry of COMMAND INFO: name, arity, flags, first key, last key, step, and four sets that Torc leaves
/// empty.
fn row(spec: &CommandSpec, reply: &mut Writer<'_>) {
    reply.array(10);
    reply.bulk(spec.name.as_bytes());
    reply.integer(i64::from(spec.arity));
    let names = [
        (WRITE, "write"),
        (READ, "readonly"),
        (FAST, "fast"),
        (BLOCKING, "blocking"),
        (NO_MULTI, "no_multi"),
    ];
    let mut flags: Vec<_> = names
        .iter()
        .filter(|flag| spec.has(flag.0))
        .map(|flag| flag.1)
        .collect();
    // Cluster clients find the keys of a command by the flags `movablekeys` and `pubsub`.
    flags.extend(are_movable(spec.name).then_some("movablekeys"));
    flags.extend((spec.group == "pubsub").then_some("pubsub"));
    reply.set(flags.len());
    for name in flags {
        reply.simple(name);
    }
    let (first, last, step) = spec.keys;
    for number in [first, last, step] {
        reply.integer(i64::from(number));
    }
    for _ in 0..4 {
        reply.set(0);
    }
}

fn keys_of(call: &mut Call<'_>, spec: Option<&CommandSpec>) -> Result<(), Refused> {
    let spec = spec.ok_or(Refused::of("ERR Invalid command specified"))?;
    let args = call.args.from(2);
    if !spec.takes(args.len()) {
        return Err(Refused::of("ERR Invalid number of arguments specified for command"));
    }
    let indexes = key_positions(spec.name, spec.keys, &Vec::from_iter(args.words()))
        .ok_or(Refused::of("ERR Invalid arguments specified for command"))?;
    if indexes.is_empty() && !are_movable(spec.name) {
        return Err(Refused::of("ERR The command has no key arguments"));
    }
    call.reply.array(indexes.len());
    indexes.into_iter().for_each(|index| call.reply.bulk(args.at(index)));
    Ok(())
}
