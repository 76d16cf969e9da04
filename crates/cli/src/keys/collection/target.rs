//! The collection that `torc get` reads with Redis commands. They go over HTTP, and need only the grant to read.

use http::Method;
use serde_json::{Value, json};

use crate::client::percent;
use crate::failure::{Failure, Intent, malformed};
use crate::session::Session;

/// The mode of the collection's bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Available,
    Consistent,
}

impl Mode {
    /// `None` unless the read of a string has failed because the key holds a collection. Only the message says so.
    pub(crate) fn of_refusal(failure: &Failure) -> Option<Self> {
        match failure.error["error"].as_str()? {
            "not_found" if failure.message().contains("is a Redis hash") => Some(Self::Available),
            "wrong_mode" if failure.message().contains("another Redis type") => Some(Self::Consistent),
            _ => None,
        }
    }
}

/// A key, and how to read it.
pub(crate) struct Target<'a> {
    pub bucket: &'a str,
    pub key: &'a str,
    pub mode: Mode,
    /// The read quorum of Redis commands in an available bucket.
    pub quorum: &'a str,
    /// A follower of a consistent bucket may answer.
    pub is_stale: bool,
    /// The query parameters for listing an available bucket.
    pub read_options: Vec<(&'static str, Option<String>)>,
}

impl Target<'_> {
    /// Runs a command that only reads, and returns its reply.
    pub(crate) fn run(&self, command: Value, session: &mut Session) -> Result<Value, Failure> {
        let commands = match self.mode {
            Mode::Available => vec![json!(["TORC.QUORUM", self.quorum, "default"]), command],
            Mode::Consistent if self.is_stale => vec![json!(["READONLY"]), command],
            Mode::Consistent => vec![command],
        };
        let path = format!("/v1/redis/{}", percent::encode(self.bucket.as_bytes()));
        let answer = session.send(Intent::Read, Method::POST, &path, &[], &json!({"commands": commands}));
        // The node calls the outcome of any unfinished pipeline unknown, but this one changes nothing.
        let not_applied = |why: Failure| Failure::local(why.error["error"].as_str().unwrap_or("failed"), why.message());
        let mut answer = answer.map_err(not_applied)?;
        let replies = answer.get_mut("replies").and_then(Value::as_array_mut);
        let replies = replies.ok_or_else(malformed)?;
        if let Some(error) = replies.iter().find_map(|reply| reply["error"].as_str()) {
            return Err(refusal(error));
        }
        replies.pop().ok_or_else(malformed)
    }

    /// The key's revision; `None` in an available bucket, or if the key is gone.
    pub(crate) fn revision(&self, session: &mut Session) -> Result<Option<String>, Failure> {
        if self.mode == Mode::Available {
            return Ok(None);
        }
        Ok(match self.run(json!(["TORC.REVISION", self.key]), session)? {
            Value::Number(revision) => Some(revision.to_string()),
            other => other["integer"].as_str().map(str::to_owned),
        })
    }
}

/// Gives an error reply the code that HTTP has for its cause.
fn refusal(error: &str) -> Failure {
    let code = match error.split(' ').next().unwrap_or_default() {
        "WRONGTYPE" => return replaced(),
        "NOREPLICAS" => "not_enough_replicas",
        "NOPERM" => "forbidden",
        "BUSY" => "busy",
        "TOOLARGE" => "result_too_large",
        _ if error.contains("ask for less") => "result_too_large",
        _ => "failed",
    };
    Failure::local(code, error)
}

pub(crate) fn gone() -> Failure {
    Failure::local("not_found", "the key was deleted or has expired")
}

pub(crate) fn replaced() -> Failure {
    Failure::local("key_changed", "the key got another type while it was read; try again")
}
