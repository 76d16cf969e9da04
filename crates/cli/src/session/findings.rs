//! The findings of several nodes as one list, and how it is printed. A *finding* is a problem that a node reports, with
//! its severity, cause and remedy; `table` has all kinds.

use std::io::IsTerminal;

use serde::Serialize;
use torc_frontends::findings::table;
use torc_frontends::http::api::{ClusterView, Finding, Severity, StatusView};
use torc_host::escaping::one_line;

use super::members::{Members, alive};
use crate::failure::Failure;
use crate::terminal::{note, print_line};

/// The most causes of one kind, or names of nodes, that are printed. A bucket may have thousands of Raft groups that
/// are down.
const CAUSES_SHOWN_MAX: usize = 8;

/// A finding, with the nodes that have it.
#[derive(Debug, Serialize)]
pub(crate) struct Reported {
    #[serde(flatten)]
    pub finding: Finding,
    pub nodes: Vec<String>,
}

/// The most severe first, and those of one kind together.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Findings(pub Vec<Reported>);

impl Findings {
    /// Asks every member that gossip has alive.
    pub(crate) fn of_cluster(cluster: &ClusterView, members: &Members) -> Self {
        let mut all = Self::default();
        for (node, status) in members.read_each(alive(cluster), "/v1/status") {
            all.add_status(&node, status.as_ref());
        }
        all
    }

    /// Adds the findings in a node's status, or the finding that the status could not be read.
    pub(crate) fn add_status(&mut self, node: &str, status: Result<&StatusView, &Failure>) {
        match status {
            Ok(status) => self.extend(Some(node), status.findings.iter().cloned()),
            Err(why) => {
                let cause = format!("node '{node}' gives no status: {}", why.message());
                self.extend(None, [table::NODE_DOWN.found(cause).about("peer", node)]);
            }
        }
    }

    pub(crate) fn extend(&mut self, node: Option<&str>, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            let at = self
                .0
                .binary_search_by(|known| order(&known.finding).cmp(&order(&finding)));
            let at = at.unwrap_or_else(|at| {
                let nodes = Vec::new();
                self.0.insert(at, Reported { finding, nodes });
                at
            });
            let nodes = &mut self.0[at].nodes;
            nodes.extend(node.map(String::from).filter(|node| !nodes.contains(node)));
        }
    }

    /// Drops what only follows from a member's being down.
    pub(crate) fn without_consequences(mut self) -> Self {
        let is_down = |it: &Finding| it.is(&table::MEMBER_DOWN) || it.is(&table::NODE_DOWN);
        let down = self.0.iter().filter(|it| is_down(&it.finding));
        let down = Vec::from_iter(down.filter_map(|it| it.finding.subject.get("peer").cloned()));
        self.0.retain(|Reported { finding, .. }| {
            let is_of_link = finding.is(&table::PEER_UNREACHABLE) || finding.is(&table::PEER_AVOIDED);
            !(is_of_link && finding.subject.get("peer").is_some_and(|peer| down.contains(peer)))
        });
        self
    }

    /// Prints the findings below a command's output. Scripts read that output, so unless it goes to a terminal the
    /// findings go to standard error.
    pub(crate) fn print_below(&self) {
        let print = if std::io::stdout().is_terminal() {
            print_line
        } else {
            note
        };
        if !self.is_healthy() {
            self.lines(true).iter().for_each(|line| print(line));
        }
    }

    /// `healthy`, or the severity of the worst finding that is more than a notice.
    pub(crate) fn health(&self) -> &str {
        let worst = self.0.first().map(|it| &it.finding.severity);
        worst
            .filter(|it| **it != Severity::Notice)
            .map_or("healthy", Severity::as_str)
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.health() == "healthy"
    }

    /// What follows the name of a node or a cluster in a heading.
    pub(crate) fn verdict(&self) -> &'static str {
        if self.is_healthy() {
            "is healthy."
        } else {
            "needs attention:"
        }
    }

    /// For each kind and remedy: a heading, the causes, the remedy and the page of the manual.
    pub(crate) fn lines(&self, names_nodes: bool) -> Vec<String> {
        let mut lines = Vec::new();
        let is_alike =
            |a: &Reported, b: &Reported| (&a.finding.name, &a.finding.remedy) == (&b.finding.name, &b.finding.remedy);
        for alike in self.0.chunk_by(is_alike) {
            let first = &alike[0].finding;
            lines.push(format!("{} {}", first.severity.as_str().to_uppercase(), first.name));
            for Reported { finding, nodes } in alike.iter().take(CAUSES_SHOWN_MAX) {
                lines.push(match &nodes[..] {
                    [_, ..] if names_nodes => format!("  - {} (at {})", finding.cause, some_of(nodes)),
                    _ => format!("  - {}", finding.cause),
                });
            }
            if let more @ 1.. = alike.len().saturating_sub(CAUSES_SHOWN_MAX) {
                lines.push(format!("  - and {more} more, which --json lists"));
            }
            lines.extend([format!("  {}", first.remedy), format!("  See {}", first.manual)]);
        }
        lines.into_iter().map(one_line).collect()
    }
}

/// The key by which findings are sorted. Findings with equal keys count as one.
fn order(finding: &Finding) -> (u8, &str, &str, &str) {
    (finding.severity.rank(), &finding.name, &finding.remedy, &finding.cause)
}

pub(crate) fn some_of(nodes: &[String]) -> String {
    match nodes.split_at_checked(CAUSES_SHOWN_MAX) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => nodes.join(", "),
    }
}
