//! CONFIG, for clients that require it. The configuration is torc.toml, and nothing here changes it.

use torc_core::base::limits::VALUE_BYTES_MAX;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_redis::glob;

use crate::resp::call::{Call, Plan};
use crate::resp::matcher::keep_matching;
use crate::resp::refused::Refused;

/// No parameter has a longer name. Matching one would take long.
const NAME_BYTES_MAX: usize = 64;

/// What CONFIG SET accepts without effect: settings of Redis's memory layout, which Torc does not share.
const WITHOUT_EFFECT: &[&str] = &[
    "*-max-listpack-*",
    "*-max-ziplist-*",
    "*-max-intset-*",
    "list-compress-depth",
    "stream-node-max-*",
    "active*",
    "lazyfree-*",
    "*rehash*",
];

/// `CONFIG GET parameter …`, `SET parameter value …`, `RESETSTAT`
pub(crate) fn config(call: &mut Call<'_>) -> Result<Plan, Refused> {
    match call.args.at(1).to_ascii_lowercase().as_slice() {
        b"get" if call.args.len() >= 3 => read(call)?,
        b"set" if call.args.len() >= 4 && call.args.len().is_multiple_of(2) => write(call)?,
        b"resetstat" if call.args.len() == 2 => call.reply.ok(),
        b"rewrite" if call.args.len() == 2 => return Err(Refused::of("ERR The server is configured by torc.toml")),
        b"help" if call.args.len() == 2 => {
            let lines = [
                "CONFIG GET <pattern>",
                "CONFIG SET <parameter> <value>",
                "CONFIG RESETSTAT",
            ];
            call.reply.lines(&lines);
        }
        b"get" | b"set" | b"resetstat" | b"rewrite" | b"help" => return Err(call.subcommand_arity()),
        _ => return Err(call.unknown_subcommand()),
    }
    Ok(Plan::Replied)
}

fn read(call: &mut Call<'_>) -> Result<(), Refused> {
    let patterns: Vec<Vec<u8>> = (2..call.args.len())
        .map(|index| call.args.at(index).to_ascii_lowercase())
        .collect();
    let mut found = parameters(call);
    keep_matching(
        &mut found,
        |parameter| parameter.0.as_bytes(),
        &patterns,
        &mut call.session.steps,
    )
    .map_err(Refused::of)?;
    call.reply.map(found.len());
    for parameter in found {
        call.reply.bulk(parameter.0.as_bytes());
        call.reply.bulk(parameter.1.as_bytes());
    }
    Ok(())
}

/// What a Redis would say that behaves as this node does, in the connection's bucket. Clients act on it.
fn parameters(call: &mut Call<'_>) -> Vec<(&'static str, String)> {
    let (facts, bucket) = (call.facts(), call.visible_bucket());
    let (append_only, append_sync) = match bucket.as_ref().map(|bucket| (bucket.storage, bucket.durability)) {
        Some((StorageClass::Memory, _)) => ("no", "no"),
        Some((StorageClass::Disk, Durability::Buffered)) => ("yes", "everysec"),
        Some((StorageClass::Disk, Durability::Synced)) | None => ("yes", "always"),
    };
    let last_database = call.host.catalog().databases().keys().last().copied();
    let value_bytes_max = bucket.map_or(VALUE_BYTES_MAX, |bucket| bucket.value_bytes_max);
    let is_cluster = call.host.discovery().is_cluster;
    vec![
        ("appendfsync", append_sync.into()),
        ("appendonly", append_only.into()),
        ("bind", facts.host),
        ("cluster-enabled", if is_cluster { "yes" } else { "no" }.into()),
        ("databases", last_database.map_or(0, |last| last + 1).to_string()),
        ("hash-max-listpack-entries", "512".into()),
        ("hash-max-listpack-value", "64".into()),
        ("hash-max-ziplist-entries", "512".into()),
        ("hash-max-ziplist-value", "64".into()),
        ("maxclients", facts.connections_max.to_string()),
        ("maxmemory", "0".into()),
        ("maxmemory-policy", "noeviction".into()),
        ("notify-keyspace-events", String::new()),
        ("port", facts.port.to_string()),
        ("proto-max-bulk-len", value_bytes_max.to_string()),
        ("requirepass", String::new()),
        ("save", String::new()),
        ("tcp-keepalive", facts.keepalive_seconds.to_string()),
        ("timeout", facts.idle_seconds_max.to_string()),
    ]
}

fn write(call: &mut Call<'_>) -> Result<(), Refused> {
    let parameters = parameters(call);
    for index in (2..call.args.len()).step_by(2) {
        let name = call.args.at(index).to_ascii_lowercase();
        let value = call.args.at(index + 1);
        let has_no_effect = name.len() <= NAME_BYTES_MAX
            && WITHOUT_EFFECT
                .iter()
                .any(|pattern| glob::matches(pattern.as_bytes(), &name));
        let known = parameters.iter().find(|parameter| parameter.0.as_bytes() == name);
        let shown = call.args.shown(index);
        match known {
            _ if has_no_effect => {}
            Some(parameter) if parameter.1.as_bytes().eq_ignore_ascii_case(value) => {}
            Some(_) => {
                return Err(Refused::of(format!(
                    "ERR CONFIG SET failed (possibly related to argument '{shown}') - the node is configured by \
                     torc.toml"
                )));
            }
            None => {
                return Err(Refused::of(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{shown}'"
                )));
            }
        }
    }
    call.reply.ok();
    Ok(())
}
