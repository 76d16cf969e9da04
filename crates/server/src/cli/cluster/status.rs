//! `torc cluster status`: the nodes as one of them sees them.

use std::time::Duration;

use comfy_table::{Table, TableStyle};
use indicatif::{HumanBytes, HumanDuration};
use serde_json::Value;

use super::reports::Reports;
use super::{items, number, security};
use crate::cli::bucket::shown;
use crate::cli::failure::Failure;
use crate::cli::members::Members;
use crate::cli::{Session, print_line};

pub(super) fn run(session: &mut Session) -> Result<(), Failure> {
    let mut cluster = session.json_of("/v1/cluster")?;
    if session.json {
        print_line(&cluster.to_string());
        return Ok(());
    }
    let members = Members::of(session);
    if cluster["leader"].is_null() {
        cluster["leader"] = leader_by_voter(&cluster, &members).unwrap_or_default();
    }
    let [name, epoch, partitions, state] =
        ["cluster", "ring_epoch", "partitions", "state"].map(|part| shown(&cluster[part]));
    print_line(&format!(
        "cluster {name}, ring epoch {epoch}, {partitions} partitions: {state}"
    ));
    let reports = Reports::gather(&cluster, &members);
    print_line(&table(&cluster, &reports));
    for group in items(&cluster["groups"]).filter(|group| group["state"] != "unused") {
        print_line(&group_line(group));
    }
    for line in work(&cluster, &reports) {
        print_line(&line);
    }
    let buckets = session.json_of("/v1/buckets")?;
    for bucket in items(&buckets["buckets"]).filter(|_| state == "settled") {
        let (name, has, wants) = (
            shown(&bucket["name"]),
            number(&bucket["n"]),
            number(&bucket["n_wanted"]),
        );
        if has < wants {
            print_line(&format!("Bucket {name} has {has} of {wants} copies: add nodes."));
        }
    }
    if state == "aborted" {
        print_line("Shares may be uneven, and lost copies are not replaced. To resume, run `torc cluster apply`.");
    }
    for line in security::lines(&cluster, session).into_iter().chain(reports.warnings()) {
        print_line(&line);
    }
    Ok(())
}

pub(super) fn group_line(group: &Value) -> String {
    format!("Bucket {} is {}", shown(&group["bucket"]), shown(&group["message"]))
}

/// Only voters know who leads.
fn leader_by_voter(cluster: &Value, members: &Members) -> Option<Value> {
    let voter = items(&cluster["nodes"]).find(|node| node["voter"] == true && node["liveness"] == "alive")?;
    Some(members.ask(voter, "/v1/cluster").ok()?["leader"].clone())
}

fn table(cluster: &Value, reports: &Reports<'_>) -> String {
    let plain = [
        "name",
        "host",
        "base_port",
        "dc",
        "rack",
        "capacity",
        "liveness",
        "state",
        "virtual_nodes",
    ];
    let mut table = Table::new();
    table
        .load_style(TableStyle::new())
        .set_header(plain.into_iter().chain(["size", "group"]));
    for node in items(&cluster["nodes"]) {
        let size = node["bytes"]
            .as_u64()
            .map_or_else(|| "-".into(), |bytes| HumanBytes(bytes).to_string());
        let role = match node["voter"].as_bool() {
            Some(true) if node["name"] == cluster["leader"] => "leader",
            Some(true) => "voter",
            Some(false) | None => "-",
        };
        // Gossip takes seconds to notice a death. What this program has just seen is newer.
        let cell = |field| match field {
            "liveness" if reports.is_unreachable(node) => "unreachable".to_owned(),
            _ => shown(&node[field]),
        };
        table.add_row(plain.into_iter().map(cell).chain([size, role.into()]));
    }
    table.trim_fmt()
}

/// A line for each node that has something left to do, and for each thing that is in the way.
pub(super) fn work(cluster: &Value, reports: &Reports<'_>) -> Vec<String> {
    let mut lines = Vec::from_iter(items(&cluster["nodes"]).filter_map(|node| progress(node, reports.is_paused(node))));
    if let awaited @ 1.. = number(&cluster["nodes_awaited"]) {
        lines.push(format!(
            "the plan waits up to five minutes for nodes to join ({awaited} more); to begin without them, run `torc \
             cluster apply`"
        ));
    }
    for block in items(&cluster["blocked"]) {
        lines.push(format!(
            "BLOCKED {}: {}",
            shown(&block["message"]),
            shown(&block["advice"])
        ));
    }
    lines.extend(reports.blocks());
    lines
}

fn progress(node: &Value, is_paused: bool) -> Option<String> {
    let [holds, to_take, to_give, to_clear] =
        ["holds", "to_take", "to_give", "to_clear"].map(|field| number(&node[field]));
    let partitions = |count| format!("{count} partition{}", if count == 1 { "" } else { "s" });
    let mut parts = Vec::new();
    if to_take > 0 {
        let keeps = holds.saturating_sub(to_give);
        parts.push(format!("has {keeps} of {} partitions", keeps + to_take));
    }
    if let Some(seconds) = node["eta_seconds"].as_u64().filter(|_| !is_paused) {
        let (rate, left) = (
            HumanBytes(number(&node["bytes_per_second"])),
            HumanDuration(Duration::from_secs(seconds)),
        );
        parts.push(format!("{rate}/s, about {left} left"));
    }
    if to_give > 0 {
        let verb = if node["state"] == "removed" { "replace" } else { "give" };
        parts.push(format!("{} to {verb}", partitions(to_give)));
    }
    if to_clear > 0 {
        parts.push(format!("{} to clear out", partitions(to_clear)));
    }
    let (name, state) = (shown(&node["name"]), shown(&node["state"]));
    (!parts.is_empty()).then(|| format!("{name} {state}: {}", parts.join(", ")))
}

pub(super) fn not_ready(node: &Value, why: &Failure) -> String {
    format!(
        "{} is not ready: {}",
        shown(&node["name"]),
        shown(&why.error["message"])
    )
}
