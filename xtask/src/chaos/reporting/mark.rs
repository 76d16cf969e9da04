//! The record of one fault or step of a run.

use serde::Serialize;

/// A round that was, for the report.
#[derive(Debug, Clone, Serialize)]
pub struct Mark {
    pub what: String,
    /// When the fault began.
    pub moves_left: u64,
    pub began_s: f64,
    pub ended_s: f64,
    /// The cluster was at rest again.
    pub whole_s: f64,
}
