//! `torc watch`: prints the changes of a consistent bucket as they happen. When a node fails it says so, and goes on
//! at the next one from the last revision that it has printed.

use std::io::IsTerminal;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use http::Method;
use serde_json::Value;
use torc_frontends::http::percent_decode;
use torc_host::escaping::one_line;

use crate::client::percent;
use crate::failure::{Failure, Intent, TRY_AGAIN_AFTER};
use crate::session::Session;
use crate::terminal::{note, print_bytes, print_line};

/// The watch gives up when no node has served it for this long.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

/// `torc watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    /// A consistent bucket
    pub bucket: String,
    /// Only this key
    key: Option<String>,
    /// Only keys with this prefix
    #[arg(long, conflicts_with = "key")]
    prefix: Option<String>,
    /// All changes after this revision, which a read, a listing or an earlier watch has shown [default: from now on]
    #[arg(long, value_name = "REVISION")]
    from: Option<u64>,
    /// End after so many commits
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

/// How far a watch has come.
struct WatchPosition {
    /// The id of the last whole event, after which a new connection resumes; empty before the first.
    last_id: String,
    commits_left: u64,
    /// When a node last stopped serving it, until one does again.
    lost_at: Option<Instant>,
}

pub(crate) fn run(args: &WatchArgs, session: &mut Session) -> Result<(), Failure> {
    let mut progress = WatchPosition {
        last_id: String::new(),
        commits_left: args.limit.unwrap_or(u64::MAX),
        lost_at: None,
    };
    loop {
        let Err(failure) = follow(args, session, &mut progress) else {
            return Ok(());
        };
        if !failure.is_inconclusive() || progress.last_id.is_empty() {
            return Err(failure);
        }
        if progress.lost_at.is_none() && !session.json {
            let why = failure.message();
            let seconds = OUTAGE_MAX.as_secs();
            note(&format!(
                "torc: the watch is interrupted, trying again for {seconds} s: {why}"
            ));
        }
        let outage = progress.lost_at.get_or_insert_with(Instant::now).elapsed();
        let Some(time_left) = OUTAGE_MAX.checked_sub(outage) else {
            return Err(failure);
        };
        session.nodes.give_up_within(time_left);
        std::thread::sleep(TRY_AGAIN_AFTER);
    }
}

/// Prints the events of one connection.
fn follow(args: &WatchArgs, session: &mut Session, progress: &mut WatchPosition) -> Result<(), Failure> {
    let pairs = [
        ("key", args.key.clone()),
        ("prefix", args.prefix.clone()),
        ("from", args.from.map(|revision| revision.to_string())),
    ];
    let bucket = percent::encode(args.bucket.as_bytes());
    let target = format!("/v1/watch/{bucket}{}", percent::query(&pairs));
    let headers = [("last-event-id", &*progress.last_id)];
    session.call(Intent::Read, Method::GET, &target, &headers, Default::default(), &[200])?;
    while progress.commits_left > 0 {
        let (name, data) = next_event(session, &mut progress.last_id)?;
        match name.as_str() {
            "failure" => return Err(Failure::told(data)),
            "start" => {
                let revision = data["revision"].as_str().unwrap_or_default();
                let was_lost = progress.lost_at.take().is_some();
                if was_lost && !session.json {
                    let node = session.nodes.endpoint();
                    note(&format!("torc: the watch goes on at {node}, after revision {revision}"));
                } else if !session.json && std::io::stderr().is_terminal() {
                    note(&format!("Watching from revision {revision}."));
                }
            }
            // An event without a name is a commit.
            "" => {
                match session.json {
                    true => print_line(&data.to_string()),
                    false => print_bytes(lines(&data).as_bytes()),
                }
                progress.commits_left -= 1;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Reads the next event's name and data. `last_id` changes only once the event is whole.
fn next_event(session: &mut Session, last_id: &mut String) -> Result<(String, Value), Failure> {
    let mut name = String::new();
    let mut id = last_id.clone();
    let mut data = Value::Null;
    loop {
        match session.nodes.next_line()?.split_once(": ") {
            Some(("event", text)) => name = text.into(),
            Some(("id", text)) => id = text.into(),
            Some(("data", text)) => data = serde_json::from_str(text).unwrap_or_default(),
            Some(_) => {}
            None if data.is_object() => {
                *last_id = id;
                return Ok((name, data));
            }
            None => return Err(Failure::local("bad_answer", "the node has sent an event without data")),
        }
    }
}

/// For each change: revision, operation, key, and the value or the type, with tabs between them.
fn lines(commit: &Value) -> String {
    let line = |change: &Value| {
        let text = |name: &str| change[name].as_str();
        let key = text("key").map(|key| percent_decode(key).map_or_else(|_| one_line(key), one_line));
        let value = text("value").map(|value| one_line(STANDARD.decode(value).unwrap_or_default()));
        let value = value.or(text("type").map(|kind| one_line(format!("({kind})"))));
        let parts = [
            commit["revision"].as_str().map(one_line),
            text("op").map(one_line),
            key,
            value,
        ];
        Vec::from_iter(parts.into_iter().flatten()).join("\t") + "\n"
    };
    commit["changes"].as_array().into_iter().flatten().map(line).collect()
}
