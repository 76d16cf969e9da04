//! A copy of chosen keys from one bucket into another: what it is to do, what it has done, and its requests.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use torc_frontends::http::percent_decode;

use crate::failure::{Failure, Intent, malformed};
use crate::session::{Session, typed};

#[derive(Clone)]
pub(crate) struct KeyCopy {
    /// The bucket into which the backup is restored.
    pub temporary: String,
    pub live: String,
    pub choice: Choice,
    pub replaces: bool,
}

/// `--key` and `--prefix`.
#[derive(Clone)]
pub(crate) struct Choice {
    pub keys: BTreeSet<Vec<u8>>,
    pub prefixes: Vec<Vec<u8>>,
}

/// What has become of the backup's keys. Each sort key counts as a key.
#[derive(Default)]
pub(crate) struct Counts {
    pub restored: u64,
    /// Those that the live bucket has, without `--replace`.
    pub kept: u64,
    /// The keys of `--key` that the backup has, and whether anything of each is restored.
    pub named: BTreeMap<Vec<u8>, bool>,
}

impl Choice {
    pub(crate) fn has(&self, key: &[u8]) -> bool {
        self.keys.contains(key) || self.prefixes.iter().any(|prefix| key.starts_with(prefix))
    }
}

impl Counts {
    pub(crate) fn add(&mut self, choice: &Choice, key: &[u8], is_restored: bool) {
        self.restored += u64::from(is_restored);
        self.kept += u64::from(!is_restored);
        if choice.keys.contains(key) {
            *self.named.entry(key.to_vec()).or_default() |= is_restored;
        }
    }
}

/// Runs Redis commands that may be repeated, and returns their replies, of which none is an error.
pub(crate) fn run(bucket: &str, commands: &[Value], session: &mut Session) -> Result<Vec<Value>, Failure> {
    let path = format!("/v1/redis/{bucket}");
    let body = json!({ "commands": commands });
    session.with_retries(|session| {
        let answer = session.send(Intent::Write, Method::POST, &path, &[], &body)?;
        let replies: Vec<Value> = typed(&answer["replies"])?;
        let within_exec = replies.iter().filter_map(Value::as_array).flatten();
        match replies
            .iter()
            .chain(within_exec)
            .find_map(|reply| reply["error"].as_str())
        {
            Some(error) => Err(Failure::of_redis(error)),
            None if replies.len() == commands.len() => Ok(replies),
            None => Err(malformed()),
        }
    })
}

/// Any bytes as a word of a Redis command.
pub(crate) fn word(bytes: &[u8]) -> Value {
    json!({ "base64": STANDARD.encode(bytes) })
}

/// A key or sort key of a listing.
pub(crate) fn decoded(name: &str) -> Result<Bytes, Failure> {
    percent_decode(name).map_err(|_| malformed())
}
