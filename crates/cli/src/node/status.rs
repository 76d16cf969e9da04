//! `torc status`: the inner state of one node. A person gets a verdict, and a script every value.

use std::io::IsTerminal;
use std::time::Duration;

use clap::Args;
use indicatif::{HumanBytes, HumanDuration};
use serde_json::Value;
use torc_frontends::http::StatusView;
use torc_frontends::http::api::BacklogView;
use torc_host::escaping::one_line;

use crate::failure::Failure;
use crate::session::findings::Findings;
use crate::session::{Session, typed};
use crate::terminal::{print_line, shown};

#[derive(Debug, Args)]
pub struct StatusArgs {
    /// On a terminal too, print every value
    #[arg(long, short)]
    verbose: bool,
}

pub(crate) fn run(args: &StatusArgs, session: &mut Session) -> Result<(), Failure> {
    let status = session.json_of("/v1/status")?;
    if session.json {
        print_line(&status.to_string());
        return Ok(());
    }
    // The status of another release may lack what the verdict needs. Its values can still be shown.
    let view = std::io::stdout()
        .is_terminal()
        .then(|| typed::<StatusView>(&status).ok());
    let Some(view) = view.flatten() else {
        print_tree("", &status);
        return Ok(());
    };
    for line in verdict(&view).into_iter().chain(summary(&view)) {
        print_line(&one_line(line));
    }
    if args.verbose {
        print_tree("", &status);
    } else {
        print_line("--verbose shows every value, and `torc cluster status` all nodes.");
    }
    Ok(())
}

fn verdict(status: &StatusView) -> Vec<String> {
    let mut findings = Findings::default();
    findings.add_status(&status.name, Ok(status));
    let heading = format!("{} {}", status.name, findings.verdict());
    [vec![heading], findings.lines(false), vec![String::new()]].concat()
}

/// How the node stands, and the work that is under way.
fn summary(status: &StatusView) -> Vec<String> {
    let StatusView {
        queues,
        store,
        moves,
        hints,
        ..
    } = status;
    let reached = queues.peers.iter().filter(|peer| peer.reachable).count();
    let free = store.free_bytes.map(|free| format!(", {} free", HumanBytes(free)));
    let mut rows = vec![
        ("peers", format!("{reached} of {} in reach", queues.peers.len())),
        (
            "disk",
            format!("{} used{}", HumanBytes(store.bytes), free.unwrap_or_default()),
        ),
        (
            "clients",
            format!("{} connected, {} requests running", queues.connections, queues.running),
        ),
    ];
    for waiting in &hints.replicas {
        rows.push(("hints", format!("{} for {}", waiting.records, waiting.replica)));
    }
    if status.dirty_ranges > 0 {
        rows.push((
            "repair",
            format!("{} ranges differ from another replica's", status.dirty_ranges),
        ));
    }
    for other in &status.data_centres {
        let seconds = other.behind_ms as f64 / 1e3;
        rows.push(("remote", format!("{} is {seconds:.1} s behind this node", other.dc)));
    }
    for standby in &status.standbys {
        let seconds = |ms: u64| format!("{:.1} s", ms as f64 / 1e3);
        let behind = standby
            .behind_ms
            .map_or("incomplete".into(), |ms| format!("{} behind", seconds(ms)));
        let heard = seconds(standby.silent_ms);
        rows.push((
            "standby",
            format!("{} is {behind}; last heard {heard} ago", standby.bucket),
        ));
    }
    if moves.to_take + moves.to_give > 0 {
        rows.push((
            "moves",
            format!("{} partitions to take, {} to give", moves.to_take, moves.to_give),
        ));
    }
    for transfer in &status.transfers {
        rows.push((
            "rebuild",
            format!("bucket {}: {:.0} %", transfer.bucket, transfer.share_done * 100.0),
        ));
    }
    for work in status.background.iter().filter(|work| work.backlog.records > 0) {
        rows.push(("backlog", format!("{}: {}", work.work, backlog_text(&work.backlog))));
    }
    if status.scrub.running {
        rows.push((
            "scrub",
            format!("{:.0} % of this pass", status.scrub.share_done * 100.0),
        ));
    }
    rows.extend(
        status
            .scaling
            .iter()
            .map(|scaling| ("scaling", scaling.message.clone())),
    );
    let lines = rows.into_iter().map(|(name, text)| format!("{name:9}{text}"));
    lines.chain([String::new()]).collect()
}

pub(super) fn backlog_text(backlog: &BacklogView) -> String {
    let time = |seconds| HumanDuration(Duration::from_secs(seconds));
    let mut parts = vec![format!("{} records", backlog.records)];
    if backlog.lag_seconds > 0 {
        parts.push(format!("{} behind", time(backlog.lag_seconds)));
    }
    if let Some(seconds) = backlog.eta_seconds {
        parts.push(format!("about {} left", time(seconds)));
    } else if backlog.trend_per_second != 0 {
        parts.push(format!("{:+} a second", backlog.trend_per_second));
    }
    parts.join(", ")
}

/// `a.b.c  value` for every leaf.
fn print_tree(path: &str, value: &Value) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            for (name, inner) in fields {
                let inner_path = if path.is_empty() {
                    name.clone()
                } else {
                    format!("{path}.{name}")
                };
                print_tree(&inner_path, inner);
            }
        }
        Value::Array(items) if !items.is_empty() => {
            for item in items {
                print_tree(path, item);
            }
        }
        other => print_line(&format!("{path:32} {}", shown(other))),
    }
}
