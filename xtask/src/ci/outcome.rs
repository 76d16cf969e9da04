//! How a step has ended.

use crate::base::not_run::NotRun;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Passed,
    /// An earlier run has passed it on the same commit.
    PassedEarlier,
    Failed,
    /// The step, or a part of it, did not run.
    NotRun,
}

/// One run of one step.
#[derive(Debug, Clone)]
pub struct Record {
    pub step: String,
    pub outcome: Outcome,
    /// The step's remark if it passed, and otherwise the reason why not.
    pub detail: String,
    pub seconds: f32,
}

impl Outcome {
    pub fn in_words(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::PassedEarlier => "passed earlier",
            Self::Failed => "FAILED",
            Self::NotRun => "NOT RUN",
        }
    }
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
        }
    }

    pub fn not_run(step: &str, why: String) -> Self {
        Self::new(step, Err(NotRun(why).into()), 0.0)
    }

    pub fn passed_earlier(step: &str) -> Self {
        Self {
            outcome: Outcome::PassedEarlier,
            ..Self::new(step, Ok(String::new()), 0.0)
        }
    }
}
