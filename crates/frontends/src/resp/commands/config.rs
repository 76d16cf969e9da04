//! CONFIG, for clients that require it. It sets the cluster's keyspace notifications and, until a restart, this node's
//! slow log. All else is configured by torc.toml and `torc bucket`.

use std::ops::RangeInclusive;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use torc_core::access::Need;
use torc_core::base::limits::VALUE_BYTES_MAX;
use torc_core::model::bucket::{Durability, StorageClass};
use torc_redis::notifications::{events_text, parse_events};
use torc_redis::{glob, number};

use crate::resp::answer::Answer;
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::host::request::HostRequest;
use crate::resp::matcher::keep_matching;
use crate::resp::statistics::{SlowLog, Tally};
use crate::resp::wire::refused::Refused;

const EVENTS: &str = "notify-keyspace-events";
/// An upper bound on the length of a parameter's name. A longer name would be slow to match against `WITHOUT_EFFECT`.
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
    "tracking-table-max-keys",
];

/// `CONFIG GET parameter …`, `SET parameter value …`, `RESETSTAT`
pub(crate) fn config(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    match call.args.at(1).to_ascii_lowercase().as_slice() {
        b"get" if call.args.len() >= 3 => read(call)?,
        b"set" if call.args.len() >= 4 && call.args.len().is_multiple_of(2) => return write(call),
        b"resetstat" if call.args.len() == 2 => {
            call.need(Need::Admin)?;
            call.session.tally = Tally::default();
            call.session.shared.statistics.reset();
            call.reply.ok();
        }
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
    Ok(CommandPlan::Replied)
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

/// The parameters of a Redis that behaves as this node does in the connection's bucket. Clients act on them.
fn parameters(call: &mut Call<'_>) -> Vec<(&'static str, String)> {
    let facts = call.facts();
    let bucket = call.visible_bucket();
    let (append_only, append_sync) = match bucket.as_ref().map(|bucket| (bucket.storage, bucket.durability)) {
        Some((StorageClass::Memory, _)) => ("no", "no"),
        Some((StorageClass::Disk, Durability::Buffered)) => ("yes", "everysec"),
        Some((StorageClass::Disk, Durability::Synced)) | None => ("yes", "always"),
    };
    let last_database = call.host.catalog().databases().keys().last().copied();
    let size = bucket.as_ref().map(|bucket| bucket.size).unwrap_or_default();
    let value_bytes_max = bucket.map_or(VALUE_BYTES_MAX, |bucket| bucket.value_bytes_max);
    let is_cluster = call.host.discovery().is_cluster;
    let mut all = vec![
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
        ("maxmemory", size.bytes_max.to_string()),
        ("maxmemory-policy", size.eviction.name().into()),
        (EVENTS, events_text(call.host.catalog().events())),
        ("port", facts.port.to_string()),
        ("proto-max-bulk-len", value_bytes_max.to_string()),
        ("requirepass", String::new()),
        ("save", String::new()),
        ("tcp-keepalive", facts.keepalive_seconds.to_string()),
        ("timeout", facts.idle_seconds_max.to_string()),
    ];
    all.extend(
        numbers(&call.session.shared.statistics.slow_log)
            .map(|(name, setting, _)| (name, setting.load(Relaxed).to_string())),
    );
    all
}

/// The settings of the slow log, each with its range.
fn numbers(log: &SlowLog) -> [(&'static str, &AtomicI64, RangeInclusive<i64>); 3] {
    [
        ("latency-monitor-threshold", &log.spike_ms, 0..=i64::MAX),
        ("slowlog-log-slower-than", &log.slow_us, -1..=i64::MAX),
        ("slowlog-max-len", &log.length_max, 0..=SlowLog::LENGTH_MAX),
    ]
}

/// CONFIG SET. Setting a parameter to its current value needs no grant. Nothing is set unless all parameters can be.
fn write(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let parameters = parameters(call);
    let shared = call.session.shared.clone();
    let numbers = numbers(&shared.statistics.slow_log);
    let mut changes = Vec::new();
    let mut events = None;
    for index in (2..call.args.len()).step_by(2) {
        let name = call.args.at(index).to_ascii_lowercase();
        let value = call.args.at(index + 1);
        let shown = call.args.shown(index);
        let failed = |why: &str| {
            Refused::of(format!(
                "ERR CONFIG SET failed (possibly related to argument '{shown}') - {why}"
            ))
        };
        let has_no_effect = name.len() <= NAME_BYTES_MAX
            && WITHOUT_EFFECT
                .iter()
                .any(|pattern| glob::matches(pattern.as_bytes(), &name));
        match parameters.iter().find(|parameter| parameter.0.as_bytes() == name) {
            _ if has_no_effect => {}
            Some((EVENTS, _)) => {
                let bits = parse_events(value)
                    .ok_or_else(|| failed("Invalid event class character. Use 'Ag$lshzxeKEtmdn'."))?;
                events = Some(bits).filter(|bits| *bits != call.host.catalog().events());
            }
            Some((_, known)) if known.as_bytes().eq_ignore_ascii_case(value) => {}
            Some((name, _)) if let Some((_, setting, range)) = numbers.iter().find(|number| number.0 == *name) => {
                let number = number::integer(value).filter(|number| range.contains(number));
                changes.push((
                    setting,
                    number.ok_or_else(|| failed(&format!("it can be {} to {}", range.start(), range.end())))?,
                ));
            }
            Some(("maxmemory" | "maxmemory-policy", _)) => {
                return Err(failed("use `torc bucket set NAME --bytes-max SIZE --eviction POLICY`"));
            }
            Some(_) => return Err(failed("the node is configured by torc.toml")),
            None => {
                return Err(Refused::of(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{shown}'"
                )));
            }
        }
    }
    if events.is_some() || !changes.is_empty() {
        call.need(Need::Admin)?;
        // An available bucket has no keyspace events, so the client would wait for ever.
        if events > Some(0) && call.consistent_bucket().is_none() {
            return Err(call.needs_agreement(EVENTS));
        }
        call.host.audit("config set", "");
    }
    changes
        .into_iter()
        .for_each(|(setting, number)| setting.store(number, Relaxed));
    if let Some(events) = events {
        return Ok(CommandPlan::Pause(Answer::HostRequest(Box::new(
            HostRequest::SetEvents(events),
        ))));
    }
    call.reply.ok();
    Ok(CommandPlan::Replied)
}
