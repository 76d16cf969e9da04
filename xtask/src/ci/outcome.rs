//! How a step has ended.

use serde::{Deserialize, Serialize};

use crate::base::not_run::NotRun;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Passed,
    Failed,
    /// The step, or a part of it, did not run.
    NotRun,
}

/// One run of one step.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    pub step: String,
    pub outcome: Outcome,
    /// The step's remark if it passed, and otherwise the reason why not.
    pub detail: String,
    pub seconds: f32,
    /// An earlier process ran it.
    #[serde(skip)]
    pub is_earlier: bool,
}

impl Record {
    /// `result` is what the step's function returned.
    pub fn new(step: &str, result: anyhow::Result<String>, seconds: f32) -> Self {
        let (outcome, detail) = match result {
            Ok(remark) => (Outcome::Passed, remark),
            Err(error) if error.is::<NotRun>() => (Outcome::NotRun, format!("{error:#}")),
            Err(error) => (Outcome::Failed, format!("{error:#}")),
        };
        Self {
            step: step.to_owned(),
            outcome,
            detail,
            seconds,
            is_earlier: false,
        }
    }

    pub fn not_started(step: &str) -> Self {
        Self::new(step, Err(NotRun("not yet on this tree".to_owned()).into()), 0.0)
    }

    pub fn has_passed(&self) -> bool {
        self.outcome == Outcome::Passed
    }

    pub fn outcome_in_words(&self) -> &'static str {
        match self.outcome {
            Outcome::Passed if self.is_earlier => "passed earlier",
            Outcome::Passed => "passed",
            Outcome::Failed => "FAILED",
            Outcome::NotRun => "NOT RUN",
        }
    }
}
