//! Command failures: one clear line or the JSON error object, and an exit code that scripts can rely on.

use std::process::ExitCode;
use std::time::Duration;

use serde_json::{Value, json};
use torc_host::http_client::Answer;

use crate::terminal::note;

/// Refused or failed: nothing was done.
pub(crate) const FAILED: u8 = 1;
/// The command line makes no sense.
pub(crate) const USAGE: u8 = 2;
/// The write may or may not have been done.
pub(crate) const UNKNOWN: u8 = 3;

pub(crate) const TRY_AGAIN_AFTER: Duration = Duration::from_millis(200);

/// Whether the request could have changed something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Intent {
    /// It only reads.
    Read,
    /// It writes.
    Write,
    /// It changes members or buckets.
    Change,
}

/// Why a command was not done.
#[derive(Debug)]
pub struct Failure {
    /// The process's exit code.
    pub code: u8,
    /// The HTTP error object, as received or as made here.
    pub error: Value,
}

impl Failure {
    /// A failure within this program; nothing was sent.
    pub fn local(error: &str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            code: FAILED,
            error: json!({"error": error, "message": message, "outcome": "not_applied"}),
        }
    }

    /// The answer of a node that refused.
    pub fn answered(answer: &Answer) -> Self {
        let error = serde_json::from_slice(&answer.body)
            .ok()
            .filter(Value::is_object)
            .unwrap_or_else(|| {
                let text = String::from_utf8_lossy(&answer.body);
                json!({"error": format!("status_{}", answer.status), "message": text.trim(), "outcome": "unknown"})
            });
        Self::told(error)
    }

    /// A node's error for one operation of a batch.
    pub fn told(error: Value) -> Self {
        let unknown = error["outcome"] == "unknown";
        Self {
            code: if unknown { UNKNOWN } else { FAILED },
            error,
        }
    }

    /// The failure that the HTTP API has for the cause of a Redis error. The outcome is unknown, since other commands
    /// of the same pipeline may have run.
    pub fn of_redis(reply: &str) -> Self {
        let error = match reply.split(' ').next() {
            Some("BUSY" | "TRYAGAIN") => "busy",
            Some("NOREPLICAS") => "not_enough_replicas",
            Some("UNKNOWN") => "deadline",
            Some("NOPERM") => "forbidden",
            Some("READONLY") => "unavailable",
            Some("DISKFULL") => "disk_full",
            _ => "bad_request",
        };
        Self::told(json!({"error": error, "message": reply, "outcome": "unknown"}))
    }

    /// True if a retry may succeed in a moment.
    pub fn is_temporary(&self) -> bool {
        const TEMPORARY: [&str; 4] = ["busy", "not_enough_replicas", "unavailable", "deadline"];
        self.error["error"]
            .as_str()
            .is_some_and(|error| TEMPORARY.contains(&error))
            // Lost keys stay unavailable until an operator acts.
            && !self.message().contains("may be lost")
    }

    /// A request was sent, and no answer came.
    pub fn is_lost(&self) -> bool {
        self.error["error"] == "connection_lost"
    }

    /// No node has given a real answer: it was down, lost the connection, or could not serve for now.
    pub fn is_inconclusive(&self) -> bool {
        self.is_temporary() || self.is_lost() || self.error["error"] == "unreachable"
    }

    /// The failure for a request that got no answer. A write or change that was sent has the outcome unknown.
    pub fn unanswered(error: CallError, intent: Intent) -> Self {
        match error {
            CallError::NotSent(why) => Self::local(
                "unreachable",
                format!("{why}; is the node running? --addr names another"),
            ),
            CallError::Barred { error, why } => Self::local(error, why),
            CallError::Lost(why) if intent == Intent::Read => Self::local("connection_lost", why),
            CallError::Lost(why) => {
                let message = if intent == Intent::Change {
                    format!("{why}; the change may or may not have been made: look at the cluster to find out")
                } else {
                    format!("{why}; the write may or may not have been done: read the key to find out")
                };
                let error = json!({"error": "connection_lost", "message": message, "outcome": "unknown"});
                Self { code: UNKNOWN, error }
            }
        }
    }

    /// Fails if a revocation is made, but these members have not confirmed it. `danger` says what they may still do.
    pub fn unless_all_know(unaware: &[String], danger: &str) -> Result<(), Self> {
        if unaware.is_empty() {
            return Ok(());
        }
        let message = format!(
            "the change is made, but not confirmed by {}: a node that runs and is cut off may {danger} until it is \
             reached; stop it if that can't wait",
            unaware.join(", ")
        );
        let error = json!({"error": "unconfirmed", "message": message, "outcome": "unknown", "unaware": unaware});
        Err(Self { code: UNKNOWN, error })
    }

    /// What happened, in words.
    pub fn message(&self) -> &str {
        self.error["message"].as_str().unwrap_or_default()
    }

    /// The same failure, with advice appended.
    pub fn with_advice(self, advice: &str) -> Self {
        self.reworded(|message| format!("{message}; {advice}"))
    }

    /// The same failure, with its message rewritten.
    pub fn reworded(mut self, words: impl FnOnce(&str) -> String) -> Self {
        self.error["message"] = words(self.message()).into();
        self
    }

    /// Prints it on stderr.
    pub fn report(&self, as_json: bool) -> ExitCode {
        if as_json {
            note(&self.error.to_string());
        } else {
            let error = self.error["error"].as_str().unwrap_or_default();
            note(&format!("torc: {error}: {}", self.message()));
        }
        ExitCode::from(self.code)
    }
}

pub(crate) fn malformed() -> Failure {
    let why = "the node's answer has an unknown form; use the torc of its release";
    Failure::local("bad_answer", why)
}

/// Repeats `work` while `goes_on` says so. Once an attempt's outcome is unknown, that failure is the one returned,
/// unless a later attempt gets a real answer: the write may have been done.
pub(crate) fn retry<T>(
    mut work: impl FnMut() -> Result<T, Failure>,
    goes_on: impl Fn(&Failure) -> bool,
) -> Result<T, Failure> {
    let mut unknown = None;
    loop {
        let latest = match work() {
            Ok(done) => return Ok(done),
            Err(failure) => failure,
        };
        let is_last = !goes_on(&latest);
        let failure = match unknown {
            Some(unknown) if latest.is_inconclusive() => unknown,
            _ => latest,
        };
        if is_last {
            return Err(failure);
        }
        unknown = (failure.code == UNKNOWN).then_some(failure);
        std::thread::sleep(TRY_AGAIN_AFTER);
    }
}

#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// Nothing was sent: the node may be down.
    #[error("{0}")]
    NotSent(String),
    /// Nothing was sent, for lack of trust or permission, or nothing was understood. Waiting does not cure that.
    #[error("{why}")]
    Barred { error: &'static str, why: String },
    /// The request, or a part of it, was sent: what became of it is unknown.
    #[error("{0}")]
    Lost(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_real_answer_settles_an_unknown_outcome() {
        for (last, code) in [
            ("not_enough_replicas", UNKNOWN),
            ("unreachable", UNKNOWN),
            ("lock_held", FAILED),
        ] {
            let mut first = Some(Failure::told(json!({"error": "deadline", "outcome": "unknown"})));
            let work = || Err(first.take().unwrap_or_else(|| Failure::local(last, "")));
            let result = retry::<()>(work, |failure| failure.error["error"] != last);
            assert_eq!(result.map_err(|failure| failure.code), Err(code), "{last}");
        }
    }
}
