//! Health checks. A *finding* is a problem that Torc has detected in a node, its machine or its cluster, with its cause
//! and a remedy. `table.rs` lists all kinds of them. The status, the command line, the console and the metric
//! `torc_finding` show findings, and the shipped alert rules and the manual's list are printed from the table.

mod alerts;
mod manual;
mod published;
pub mod table;

use std::collections::BTreeMap;

pub use alerts::alert_rules;
pub use manual::manual_tables;
pub use published::Published;

use crate::http::api::{Finding, Severity};

/// The labels that can name a finding's subject.
pub const SUBJECT_LABELS: [&str; 8] = [
    "peer",
    "bucket",
    "first_slot",
    "work",
    "for",
    "exception",
    "state",
    "outcome",
];

/// A kind of finding: one row of the table.
#[derive(Debug)]
pub struct Kind {
    pub name: &'static str,
    pub severity: Severity,
    pub source: Source,
    /// What such a finding means. Each finding has its own cause, with names and numbers.
    pub meaning: &'static str,
    pub remedy: &'static str,
    /// A page below `docs/`, perhaps with an anchor.
    pub manual: &'static str,
    pub alert: Option<Alert>,
}

/// Who makes findings of a kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Source {
    /// Each node, about itself and its links.
    Node,
    /// Each node, about the cluster. All nodes find the same, so they share one alert.
    Cluster,
    /// The command `torc doctor`, when somebody runs it.
    Doctor,
}

/// The Prometheus rule of a kind.
#[derive(Debug)]
pub struct Alert {
    pub name: &'static str,
    /// How long the finding must last, as Prometheus writes it.
    pub after: &'static str,
    pub condition: Condition,
}

/// When a rule holds. Prometheus knows more than a node: the history, and what the other nodes say.
#[derive(Clone, Copy, Debug)]
pub enum Condition {
    /// While a node has the finding.
    Found,
    /// While a node has the finding, or this PromQL expression holds.
    Or(&'static str),
    /// While a node has the finding, except for the series that this operand of PromQL's `unless` matches.
    Unless(&'static str),
}

impl Kind {
    /// A finding of this kind, with the table's remedy.
    #[must_use]
    pub fn found(&self, cause: impl Into<String>) -> Finding {
        Finding {
            name: self.name.into(),
            severity: self.severity.clone(),
            cause: cause.into(),
            remedy: self.remedy.into(),
            manual: format!("docs/{}", self.manual),
            subject: BTreeMap::new(),
        }
    }
}

impl Finding {
    /// This finding with a subject, under one of [`SUBJECT_LABELS`].
    #[must_use]
    pub fn about(mut self, label: &str, value: impl Into<String>) -> Self {
        debug_assert!(SUBJECT_LABELS.contains(&label), "the metric shows only known labels");
        self.subject.insert(label.into(), value.into());
        self
    }

    /// This finding with a remedy that fits the case better than the table's.
    #[must_use]
    pub fn with_remedy(self, remedy: impl Into<String>) -> Self {
        let remedy = remedy.into();
        Self { remedy, ..self }
    }

    #[must_use]
    pub fn is(&self, kind: &Kind) -> bool {
        self.name == kind.name
    }

    /// True if this finding says that a bucket, or one of its Raft groups, serves no requests.
    #[must_use]
    pub fn stops(&self, bucket: &str) -> bool {
        let kinds = [
            &table::BUCKET_STOPPED,
            &table::GROUP_UNRECONCILED,
            &table::BUCKET_HALF_LOADED,
        ];
        kinds.iter().any(|kind| self.is(kind)) && self.subject.get("bucket").is_some_and(|name| name == bucket)
    }
}

impl Severity {
    /// Sorts the most severe first. A severity that only a later release knows counts as a warning.
    #[must_use]
    pub fn rank(&self) -> u8 {
        match self {
            Self::Critical => 0,
            Self::Warning | Self::Other(_) => 1,
            Self::Notice => 2,
        }
    }
}
