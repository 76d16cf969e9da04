//! The command INFO: the node's facts and statistics, in Redis's sections and under its field names.

use bytes::Bytes;
use torc_core::model::bucket::Size;

use crate::resp::answer::{Answer, Keyspace};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::commands::statistics;
use crate::resp::host::ServerFacts;
use crate::resp::pubsub::channels::SubscriptionKind;
use crate::resp::session::shared::Shared;
use crate::resp::statistics::Total;
use crate::resp::wire::refused::Refused;

/// The Redis version that Torc follows.
pub(crate) const REDIS_VERSION: &str = "7.4.0";

/// The server mode that INFO and HELLO report.
pub(crate) fn mode(call: &Call<'_>) -> &'static str {
    mode_of(call.host.discovery().is_cluster)
}

fn mode_of(is_cluster: bool) -> &'static str {
    if is_cluster { "cluster" } else { "standalone" }
}

/// `INFO [section …]`
pub(crate) fn info(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let asked = call.words_from(1);
    let facts = call.facts();
    let size = call.visible_bucket().map(|bucket| bucket.size).unwrap_or_default();
    let shared = call.session.shared.clone();
    call.session.tally.flush(&shared.statistics);
    let mut text = info_of_node(&asked, &facts, &shared, size, call.host.discovery().is_cluster);
    if wants(&asked, "keyspace") {
        head(&mut text, "Keyspace");
        let keyspace = keyspace(call, text, names_any(&asked, &["keyspace"]));
        if let Some(command) = keyspace.command(call.host.now()) {
            return Ok(CommandPlan::Barrier(command, Answer::Keyspace(Box::new(keyspace))));
        }
        text = keyspace.into_text();
    }
    call.reply.verbatim(&text);
    Ok(CommandPlan::Replied)
}

fn names_any(asked: &[Bytes], names: &[&str]) -> bool {
    asked
        .iter()
        .any(|word| names.iter().any(|name| word.eq_ignore_ascii_case(name.as_bytes())))
}

/// True if an INFO with these arguments has this one of the default sections.
fn wants(asked: &[Bytes], section: &str) -> bool {
    asked.is_empty() || names_any(asked, &[section, "all", "default", "everything"])
}

/// The text of an INFO with the arguments `asked`, without the section `Keyspace`. `size` is the limit of the client's
/// bucket.
#[must_use]
pub fn info_of_node(asked: &[Bytes], facts: &ServerFacts, shared: &Shared, size: Size, is_cluster: bool) -> String {
    let seconds = facts.uptime_seconds;
    let total = |total| shared.statistics.total(total).to_string();
    let findings = shared.findings();
    let status = |has_failed: bool| if has_failed { "err" } else { "ok" }.to_owned();
    let sections = [
        (
            "Server",
            vec![
                ("redis_version", REDIS_VERSION.to_owned()),
                ("redis_mode", mode_of(is_cluster).to_owned()),
                ("arch_bits", usize::BITS.to_string()),
                ("torc_version", facts.version.clone()),
                ("torc_node", facts.node.clone()),
                ("torc_health", findings.health().to_owned()),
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
                // The bucket's limit. Its data may be larger than memory.
                ("maxmemory", size.bytes_max.to_string()),
                ("torc_memory_max", facts.memory_bytes_max.to_string()),
                ("maxmemory_policy", size.eviction.name().to_owned()),
            ],
        ),
        (
            "Persistence",
            vec![
                ("loading", "0".to_owned()),
                ("rdb_last_bgsave_status", status(findings.do_backups_fail())),
                ("aof_enabled", "1".to_owned()),
                ("aof_last_write_status", status(findings.do_writes_fail())),
            ],
        ),
        (
            "Stats",
            vec![
                ("total_connections_received", facts.connections.to_string()),
                (
                    "total_commands_processed",
                    statistics::commands_processed(&shared.statistics).to_string(),
                ),
                ("total_net_input_bytes", total(Total::InputBytes)),
                ("total_net_output_bytes", total(Total::OutputBytes)),
                ("expired_keys", facts.expired_keys.to_string()),
                ("evicted_keys", facts.evicted_keys.to_string()),
                ("keyspace_hits", total(Total::Hits)),
                ("keyspace_misses", total(Total::Misses)),
                ("tracking_total_keys", shared.tracker.keys().to_string()),
                ("total_error_replies", total(Total::Errors)),
                (
                    "pubsub_channels",
                    shared.channels.own_count(SubscriptionKind::Channel).to_string(),
                ),
                (
                    "pubsub_patterns",
                    shared.channels.own_count(SubscriptionKind::Pattern).to_string(),
                ),
            ],
        ),
        (
            "Replication",
            vec![("role", "master".to_owned()), ("connected_slaves", "0".to_owned())],
        ),
        ("Cluster", vec![("cluster_enabled", u8::from(is_cluster).to_string())]),
    ];
    let mut text = String::new();
    for (name, lines) in sections {
        if wants(asked, name) {
            head(&mut text, name);
            for (key, value) in lines {
                text.push_str(&format!("{key}:{value}\r\n"));
            }
        }
    }
    let is_asked = |name: &str| names_any(asked, &[name, "all", "everything"]);
    let counted = [
        (
            "Commandstats",
            is_asked("commandstats").then(|| statistics::of_commands(&shared.statistics)),
        ),
        (
            "Errorstats",
            wants(asked, "errorstats").then(|| statistics::of_errors(&shared.statistics)),
        ),
        (
            "Latencystats",
            is_asked("latencystats").then(|| statistics::of_latencies(&shared.statistics)),
        ),
    ];
    for (name, lines) in counted.into_iter().filter_map(|(name, lines)| Some((name, lines?))) {
        head(&mut text, name);
        text.extend(lines.into_iter().map(|line| line + "\r\n"));
    }
    text
}

/// A bucket that the connection has chosen by name is its database 0.
fn keyspace(call: &mut Call<'_>, text: String, is_named: bool) -> Keyspace {
    let own = call.visible_bucket();
    let catalog = call.host.catalog();
    let rights = &call.host.identity().rights;
    let buckets = catalog.databases().iter().filter_map(|(&number, name)| {
        let own = if call.session.database() == u64::from(number) {
            own.as_ref()
        } else {
            None
        };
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
