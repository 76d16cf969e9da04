//! The record of one fault or step of a run.

use serde::Serialize;

/// One round of a run, for the report.
#[derive(Debug, Clone, Serialize)]
pub struct Mark {
    pub what: String,
    /// The number of moves that were left when the fault began.
    pub moves_left: u64,
    pub began_s: f64,
    pub ended_s: f64,
    /// When the cluster was at rest again, in seconds.
    pub whole_s: f64,
}
