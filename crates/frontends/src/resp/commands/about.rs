//! COMMAND and INFO, which clients send before they start work.

use crate::resp::access;
use crate::resp::answer::{Answer, Keyspace};
use crate::resp::call::{Call, Plan};
use crate::resp::channels::Kind;
use crate::resp::refused::Refused;
use crate::resp::table::{self, BLOCKING, COMMANDS, CommandSpec, FAST, NO_MULTI, READ, SECURED, WRITE};
use crate::resp::writer::Writer;

/// The Redis version that Torc follows.
pub(crate) const REDIS_VERSION: &str = "7.0.15";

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
    let is_movable = matches!(spec.name, "xread" | "sort") || count_at(spec.name).is_some();
    flags.extend(is_movable.then_some("movablekeys"));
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
    let Some(spec) = spec else {
        return Err(Refused::of("ERR Invalid command specified"));
    };
    let words = call.args.len() - 2;
    if !spec.takes(words) {
        return Err(Refused::of("ERR Invalid number of arguments specified for command"));
    }
    let mut keys = fixed_keys(spec, words);
    let invalid = || Refused::of("ERR Invalid arguments specified for command");
    let is = |index: usize, name: &str| call.args.is(2 + index, name);
    if spec.name == "xread" {
        // Each option before STREAMS has one value. After it come as many ids as keys.
        let at = (1..words).step_by(2).find(|index| is(*index, "streams"));
        let first = at
            .map(|at| at + 1)
            .filter(|first| *first < words && (words - first).is_multiple_of(2))
            .ok_or_else(invalid)?;
        keys = (first..first + (words - first) / 2).collect();
    } else if spec.name == "sort" {
        keys.extend(sort_target(words, is));
    } else if let Some(at) = count_at(spec.name) {
        let count = usize::try_from(call.args.integer(2 + at)?)
            .ok()
            .filter(|count| *count < words - at);
        let count = count.ok_or_else(invalid)?;
        keys.retain(|index| *index < at);
        keys.extend(at + 1..=at + count);
    } else if keys.is_empty() {
        return Err(Refused::of("ERR The command has no key arguments"));
    }
    call.reply.array(keys.len());
    for index in keys {
        call.reply.bulk(call.args.at(2 + index));
    }
    Ok(())
}

/// The key positions that the table knows, in a command of `words` arguments.
fn fixed_keys(spec: &CommandSpec, words: usize) -> Vec<usize> {
    let [first, last, step] = <[i8; 3]>::from(spec.keys).map(|place| usize::from(place.unsigned_abs()));
    if first == 0 {
        return Vec::new();
    }
    let last = if spec.keys.1 < 0 {
        words - last
    } else {
        last.min(words - 1)
    };
    (first..=last).step_by(step).collect()
}

/// The position of the key after the last STORE. A pattern of BY or GET may be that word too.
fn sort_target(words: usize, is: impl Fn(usize, &str) -> bool) -> Option<usize> {
    let (mut target, mut index) = (None, 2);
    while index + 1 < words {
        if is(index, "store") {
            target = Some(index + 1);
        }
        index += 1 + usize::from(["store", "by", "get"].iter().any(|name| is(index, name)));
    }
    target
}

/// The position of the argument that says how many keys follow it.
fn count_at(name: &str) -> Option<usize> {
    match name {
        "lmpop" | "sintercard" | "zdiff" | "zinter" | "zintercard" | "zmpop" | "zunion" => Some(1),
        "blmpop" | "bzmpop" | "zdiffstore" | "zinterstore" | "zunionstore" => Some(2),
        _ => (name.starts_with("eval") || name.starts_with("fcall")).then_some(2),
    }
}

/// What INFO and HELLO call the node.
pub(crate) fn mode(call: &Call<'_>) -> &'static str {
    if call.host.discovery().is_cluster {
        "cluster"
    } else {
        "standalone"
    }
}

/// `INFO [section …]`
pub(crate) fn info(call: &mut Call<'_>) -> Result<Plan, Refused> {
    let asked: Vec<Vec<u8>> = (1..call.args.len())
        .map(|index| call.args.at(index).to_ascii_lowercase())
        .collect();
    let is_all = asked.is_empty()
        || asked
            .iter()
            .any(|name| matches!(&name[..], b"all" | b"default" | b"everything"));
    let wants = |name: &str| is_all || asked.iter().any(|asked| asked == name.as_bytes());
    let facts = call.facts();
    let seconds = facts.uptime_seconds;
    let sections = [
        (
            "Server",
            vec![
                ("redis_version", REDIS_VERSION.to_owned()),
                ("redis_mode", mode(call).to_owned()),
                ("arch_bits", usize::BITS.to_string()),
                ("torc_version", facts.version.clone()),
                ("torc_node", facts.node.clone()),
                ("process_id", facts.process_id.to_string()),
                ("run_id", facts.run_id.clone()),
                ("tcp_port", facts.port.to_string()),
                ("uptime_in_seconds", seconds.to_string()),
                ("uptime_in_days", (seconds / 86_400).to_string()),
            ],
        ),
        (
            "Clients",
            vec![
                ("connected_clients", facts.clients.len().to_string()),
                ("maxclients", facts.connections_max.to_string()),
                ("blocked_clients", facts.blocked_clients.to_string()),
            ],
        ),
        (
            "Memory",
            vec![
                ("used_memory", facts.used_memory_bytes.to_string()),
                ("used_memory_human", human(facts.used_memory_bytes)),
                ("used_memory_rss", facts.used_memory_bytes.to_string()),
                ("used_memory_peak", facts.peak_memory_bytes.to_string()),
                ("used_memory_peak_human", human(facts.peak_memory_bytes)),
                // Data may be larger than memory.
                ("maxmemory", "0".to_owned()),
                ("torc_memory_max", facts.memory_bytes_max.to_string()),
                ("maxmemory_policy", "noeviction".to_owned()),
            ],
        ),
        (
            "Persistence",
            vec![("loading", "0".to_owned()), ("aof_enabled", "1".to_owned())],
        ),
        (
            "Stats",
            vec![
                ("total_connections_received", facts.connections.to_string()),
                ("total_commands_processed", facts.requests.to_string()),
                (
                    "pubsub_channels",
                    call.session.channels.own_count(Kind::Channel).to_string(),
                ),
                (
                    "pubsub_patterns",
                    call.session.channels.own_count(Kind::Pattern).to_string(),
                ),
            ],
        ),
        (
            "Replication",
            vec![("role", "master".to_owned()), ("connected_slaves", "0".to_owned())],
        ),
        (
            "Cluster",
            vec![(
                "cluster_enabled",
                u8::from(call.host.discovery().is_cluster).to_string(),
            )],
        ),
    ];
    let mut text = String::new();
    for (name, lines) in sections {
        if wants(&name.to_lowercase()) {
            head(&mut text, name);
            for (key, value) in lines {
                text.push_str(&format!("{key}:{value}\r\n"));
            }
        }
    }
    if wants("keyspace") {
        head(&mut text, "Keyspace");
        let is_named = asked.iter().any(|name| name == b"keyspace");
        let keyspace = keyspace(call, text, is_named);
        if let Some(command) = keyspace.command(call.host.now()) {
            return Ok(Plan::Barrier(command, Answer::Keyspace(Box::new(keyspace))));
        }
        text = keyspace.into_text();
    }
    call.reply.verbatim(&text);
    Ok(Plan::Replied)
}

/// A bucket that the connection has chosen by name is its database 0.
fn keyspace(call: &mut Call<'_>, text: String, is_named: bool) -> Keyspace {
    let own = call.visible_bucket();
    let (catalog, rights) = (call.host.catalog(), &call.host.identity().rights);
    let buckets = catalog.databases().iter().filter_map(|(&number, name)| {
        let own = own.as_ref().filter(|_| call.session.database() == u64::from(number));
        let bucket = own.or_else(|| catalog.named(name))?;
        rights.may_see(&bucket.name).then_some((number.into(), &**bucket))
    });
    Keyspace::new(text, buckets, is_named, &*call.host)
}

fn human(bytes: u64) -> String {
    format!("{:.2}M", bytes as f64 / f64::from(1 << 20))
}

fn head(text: &mut String, name: &str) {
    if !text.is_empty() {
        text.push_str("\r\n");
    }
    text.push_str(&format!("# {name}\r\n"));
}
