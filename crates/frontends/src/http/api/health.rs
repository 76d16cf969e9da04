//! The documents about what needs an operator's attention.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::http::api::words::words;

/// Something that is wrong, and what to do about it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Its kind, as in the metric `torc_finding`.
    pub name: String,
    /// `critical`: somebody should look now; `warning`: today; `notice`: worth knowing.
    pub severity: Severity,
    /// What is wrong.
    pub cause: String,
    /// What to do. Commands stand in backticks.
    pub remedy: String,
    /// The page of the manual that says more.
    pub manual: String,
    /// What it is about, such as a `peer` or a `bucket`. These are labels of the metric too.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub subject: BTreeMap<String, String>,
}

words! {
    /// How soon a finding needs attention.
    Severity {
        Critical = "critical",
        Warning = "warning",
        Notice = "notice",
    }
}

/// `GET /v1/checkup`: a node's check of its machine, made with its own rights.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Checkup")]
pub struct CheckupView {
    /// This node's name.
    pub name: String,
    /// Its clock, in milliseconds since 1970.
    pub now_ms: u64,
    /// Those of its settings that all nodes should share. Secrets are given as fingerprints.
    pub settings: BTreeMap<String, String>,
    /// Null while the checks run; ask again.
    pub findings: Option<Vec<Finding>>,
}
