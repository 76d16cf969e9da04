//! `torc cluster status`: the nodes as one of them sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::io::IsTerminal;
use std::time::Duration;

use comfy_table::{Table, TableStyle};
use indicatif::{HumanBytes, HumanDuration};
use serde_json::json;
use torc_frontends::http::api::{
    Blocked, BucketGroupView, BucketView, BucketsView, ClusterState, ClusterView, GroupState, MovesView, NodeRow,
    NodeState,
};
use torc_host::escaping::one_line;

use super::reports::Reports;
use super::{security, upgrade};
use crate::failure::Failure;
use crate::session::findings::Findings;
use crate::session::members::{Members, alive};
use crate::session::{Session, typed};
use crate::terminal::print_line;

pub(super) fn run(session: &mut Session) -> Result<(), Failure> {
    if session.json {
        let mut answer = session.json_of("/v1/cluster")?;
        let findings = Findings::of_cluster(&typed(&answer)?, &Members::of(session)).without_consequences();
        answer["health"] = json!(findings.health());
        answer["findings"] = json!(findings);
        print_line(&answer.to_string());
        return Ok(());
    }
    let say = |line: &str| print_line(&one_line(line));
    let mut cluster = session.cluster()?;
    let members = Members::of(session);
    if cluster.leader.is_none() {
        cluster.leader = leader_by_voter(&cluster, &members);
    }
    let reports = Reports::gather(&cluster, &members);
    let findings = reports.findings();
    // Scripts read the state from the first line. A person would take "settled" for a verdict.
    let is_for_person = std::io::stdout().is_terminal();
    if is_for_person {
        say(&format!("Cluster {} {}", cluster.cluster, findings.verdict()));
        findings.lines(true).iter().for_each(|line| print_line(line));
        say("");
    }
    say(&format!(
        "cluster {}, ring epoch {}, {} partitions: {}",
        cluster.cluster, cluster.ring_epoch, cluster.partitions, cluster.state
    ));
    print_line(&table(&cluster, &reports));
    for line in group_lines(&cluster.groups).into_iter().chain(work(&cluster, &reports)) {
        say(&line);
    }
    reports.data_centres_behind().iter().for_each(|line| say(line));
    let BucketsView { buckets, pool, .. } = session.read("/v1/buckets")?;
    for BucketView { name, n, n_wanted, .. } in buckets.into_iter().chain(pool) {
        if cluster.state == ClusterState::Settled && n < n_wanted {
            say(&format!("Bucket {name} has {n} of {n_wanted} copies: add nodes."));
        }
    }
    if cluster.state == ClusterState::Aborted && !is_for_person {
        say("Shares may be uneven, and lost copies are not replaced. To resume, run `torc cluster apply`.");
    }
    security::lines(&cluster, session).iter().for_each(|line| say(line));
    if let Some(view) = &cluster.upgrade {
        say(&upgrade::line(view));
    }
    if !is_for_person {
        reports.warnings().iter().for_each(|line| say(line));
        findings.print_below();
    }
    Ok(())
}

pub(super) fn group_line(group: &BucketGroupView) -> String {
    format!("Bucket {}{} is {}", group.bucket, group.part(), group.message)
}

/// The lines about the Raft groups of consistent buckets. A bucket that is split into several groups has one line for
/// all that serve, and one for those that are degraded.
fn group_lines(groups: &[BucketGroupView]) -> Vec<String> {
    const SUMMED: [GroupState; 2] = [GroupState::Serving, GroupState::Degraded];
    let mut lines = Vec::new();
    for groups in groups.chunk_by(|a, b| a.bucket == b.bucket) {
        let is_summed = |group: &&BucketGroupView| group.slots.is_some() && SUMMED.contains(&group.state);
        for state in SUMMED {
            let alike = Vec::from_iter(groups.iter().filter(is_summed).filter(|group| group.state == state));
            lines.extend(summary(&alike, groups.len()));
        }
        let others = groups
            .iter()
            .filter(|group| !is_summed(group) && group.state != GroupState::Unused);
        lines.extend(others.map(group_line));
    }
    lines
}

/// One line for groups that have the same bucket and state.
fn summary(alike: &[&BucketGroupView], total: usize) -> Option<String> {
    let BucketGroupView { bucket, state, .. } = alike.first()?;
    let count = alike.len();
    let mut led = BTreeMap::<&str, usize>::new();
    for leader in alike.iter().filter_map(|group| group.leader.as_deref()) {
        *led.entry(leader).or_default() += 1;
    }
    let leaders = Vec::from_iter(led.iter().map(|(node, count)| format!("{node} leads {count}"))).join(", ");
    let line = format!("Bucket {bucket} is {state} in {count} of {total} groups: {leaders}");
    let missing = BTreeSet::from_iter(alike.iter().flat_map(|group| &group.missing).map(String::as_str));
    Some(match state {
        GroupState::Degraded => {
            format!(
                "{line}; missing {}. Start what is down, or replace it",
                Vec::from_iter(missing).join(", ")
            )
        }
        _ => line,
    })
}

/// The sizes in bytes of a bucket's Raft groups, by the hash slots that each serves. Only a group's leader knows its
/// size, so all live members are asked.
pub(crate) fn group_sizes(bucket: &str, session: &mut Session) -> Result<BTreeMap<String, u64>, Failure> {
    let cluster = session.cluster()?;
    let members = Members::of(session);
    let views = alive(&cluster).filter_map(|node| members.read::<ClusterView>(node, "/v1/cluster").ok());
    let groups = views
        .flat_map(|view| view.groups)
        .filter(|group| group.bucket == bucket);
    Ok(groups.filter_map(|group| group.slots.zip(group.bytes)).collect())
}

/// Asks a voter of the cluster group (the Raft group that decides on members and buckets) for its leader, since only
/// voters know that.
fn leader_by_voter(cluster: &ClusterView, members: &Members) -> Option<String> {
    let voter = alive(cluster).find(|node| node.voter)?;
    members.read::<ClusterView>(voter, "/v1/cluster").ok()?.leader
}

fn table(cluster: &ClusterView, reports: &Reports<'_>) -> String {
    let mut table = Table::new();
    let header = "name host base_port dc rack capacity liveness state virtual_nodes size group";
    // Scripts count the columns, so this one comes last, and only where it tells something.
    let has_machines = (cluster.nodes.iter()).any(|node| !node.machine.is_empty() && node.machine != node.name);
    let header = header.split(' ').chain(has_machines.then_some("machine"));
    table.load_style(TableStyle::new()).set_header(Vec::from_iter(header));
    for node in &cluster.nodes {
        let size = node
            .bytes
            .map_or_else(|| "-".into(), |bytes| HumanBytes(bytes).to_string());
        let role = match node.voter {
            true if cluster.leader.as_ref() == Some(&node.name) => "leader",
            true => "voter",
            false => "-",
        };
        // Gossip takes seconds to notice a death. What this program has just seen is newer.
        let liveness = if reports.is_unreachable(node) {
            "unreachable"
        } else {
            node.liveness.as_str()
        };
        let cells: [&dyn Display; 11] = [
            &node.name,
            &node.host,
            &node.base_port,
            &node.dc,
            &node.rack,
            &node.capacity,
            &liveness,
            &node.state,
            &node.virtual_nodes,
            &size,
            &role,
        ];
        let mut cells = Vec::from(cells.map(|cell| one_line(cell.to_string())));
        cells.extend(has_machines.then(|| one_line(&node.machine)));
        table.add_row(cells);
    }
    table.trim_fmt()
}

/// A line for each node that has something left to do, and for each thing that is in the way.
pub(super) fn work(cluster: &ClusterView, reports: &Reports<'_>) -> Vec<String> {
    let mut lines = Vec::from_iter(
        cluster
            .nodes
            .iter()
            .filter_map(|node| progress(node, reports.is_paused(node))),
    );
    if let awaited @ 1.. = cluster.nodes_awaited {
        lines.push(format!(
            "the plan waits up to five minutes for nodes to join ({awaited} more); to begin without them, run `torc \
             cluster apply`"
        ));
    }
    for Blocked { message, advice } in &cluster.blocked {
        lines.push(format!("BLOCKED {message}: {advice}"));
    }
    lines.extend(reports.blocks());
    lines
}

fn progress(node: &NodeRow, is_paused: bool) -> Option<String> {
    let MovesView {
        holds,
        to_take,
        to_give,
        to_clear,
        ..
    } = node.moves;
    let partitions = |count| format!("{count} partition{}", if count == 1 { "" } else { "s" });
    let mut parts = Vec::new();
    if to_take > 0 {
        let keeps = holds.saturating_sub(to_give);
        parts.push(format!("has {keeps} of {} partitions", keeps + to_take));
    }
    if node.moves.bytes_per_second > 0 && !is_paused {
        parts.push(format!("{}/s", HumanBytes(node.moves.bytes_per_second)));
    }
    if let Some(seconds) = node.moves.eta_seconds
        && !is_paused
    {
        parts.push(format!("about {} left", HumanDuration(Duration::from_secs(seconds))));
    }
    if to_give > 0 {
        let verb = if node.state == NodeState::Removed {
            "replace"
        } else {
            "give"
        };
        parts.push(format!("{} to {verb}", partitions(to_give)));
    }
    if to_clear > 0 {
        parts.push(format!("{} to clear out", partitions(to_clear)));
    }
    (!parts.is_empty()).then(|| format!("{} {}: {}", node.name, node.state, parts.join(", ")))
}

pub(super) fn not_ready(node: &NodeRow, why: &Failure) -> String {
    format!("{} is not ready: {}", node.name, why.message())
}
