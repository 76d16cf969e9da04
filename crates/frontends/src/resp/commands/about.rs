//! COMMAND, which clients send before they start work.

use crate::resp::access;
use crate::resp::call::{Call, Plan};
use crate::resp::key_places::{are_movable, key_places};
use crate::resp::refused::Refused;
use crate::resp::table::{self, BLOCKING, COMMANDS, CommandSpec, FAST, NO_MULTI, READ, SECURED, WRITE};
use crate::resp::writer::Writer;

/// `COMMAND [COUNT | DOCS name … | INFO name … | LIST | GETKEYS command …]`
pub(crate) fn command(call: &mut Call<'_>) -> Result<Plan, Refused> {
    let is_open = access::is_open(call.host);
    let is_offered = |spec: &&CommandSpec| !(is_open && spec.has(SECURED));
    let all = || COMMANDS.iter().filter(is_offered);
    if call.args.len() == 1 {
        call.reply.array(all().count());
        for spec in all() {
            row(spec, &mut call.reply);
        }
        return Ok(Plan::Replied);
    }
    let subcommand = call.args.at(1).to_ascii_lowercase();
    let named: Vec<_> = (2..call.args.len())
        .map(|index| table::find(call.args.at(index)).filter(is_offered))
        .collect();
    match subcommand.as_slice() {
        b"count" if named.is_empty() => call.reply.integer(all().count() as i64),
        b"list" if named.is_empty() => {
            call.reply.array(all().count());
            for spec in all() {
                call.reply.bulk(spec.name.as_bytes());
            }
        }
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
        b"docs" => {
            let shown: Vec<&CommandSpec> = if named.is_empty() {
                all().collect()
            } else {
                named.into_iter().flatten().collect()
            };
            call.reply.map(shown.len());
            for spec in shown {
                call.reply.bulk(spec.name.as_bytes());
                call.reply.map(3);
                for (key, value) in [("summary", spec.summary), ("since", "1.0.0"), ("group", spec.group)] {
                    call.reply.bulk(key.as_bytes());
                    call.reply.bulk(value.as_bytes());
                }
            }
        }
        b"getkeys" if !named.is_empty() => keys_of(call, named[0])?,
        b"count" | b"list" | b"getkeys" => return Err(call.subcommand_arity()),
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(Plan::Replied)
}

/// Name, arity, flags, first key, last key, step, and what Torc has nothing to say about.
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
    // Cluster clients find the keys of a command by these two.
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
    let (spec, args) = (
        spec.ok_or(Refused::of("ERR Invalid command specified"))?,
        call.args.from(2),
    );
    if !spec.takes(args.len()) {
        return Err(Refused::of("ERR Invalid number of arguments specified for command"));
    }
    let places = key_places(spec, args).ok_or(Refused::of("ERR Invalid arguments specified for command"))?;
    if places.is_empty() && !are_movable(spec.name) {
        return Err(Refused::of("ERR The command has no key arguments"));
    }
    call.reply.array(places.len());
    places.into_iter().for_each(|place| call.reply.bulk(args.at(place)));
    Ok(())
}
