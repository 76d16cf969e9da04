//! `torc get`: prints the raw value of a key. Concurrent writes may have left several values, its *siblings*.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use clap::Args;
use http::Method;
use serde_json::{Map, Value};
use torc_host::escaping::{one_line, shell_word};

use super::collection::{self, Mode, Target};
use crate::client::paths::record_path;
use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::flags::strictness::StrictnessArgs;
use crate::flags::values;
use crate::session::Session;
use crate::terminal::{note, print_line, print_value};

/// `torc get`.
#[derive(Debug, Args)]
pub struct GetArgs {
    /// The bucket
    pub bucket: String,
    /// The key
    pub key: String,
    /// The sort key
    #[arg(long)]
    pub sort_key: Option<String>,
    /// Answers to wait for: a number or a name such as quorum
    #[arg(long, value_parser = values::quorum)]
    pub r: Option<String>,
    /// The same, as a consistency level
    #[arg(long, conflicts_with = "r", value_parser = values::CONSISTENCIES)]
    pub consistency: Option<String>,
    /// In a consistent bucket, let a follower answer alone, from records that may lag by about 3 s
    #[arg(long, conflicts_with = "strict")]
    pub stale: bool,
    #[command(flatten)]
    pub strictness: StrictnessArgs,
}

impl GetArgs {
    /// The query parameters that say how to read.
    fn read_options(&self) -> Vec<(&'static str, Option<String>)> {
        let [strict, timeout] = self.strictness.pairs();
        vec![
            ("r", self.r.clone()),
            ("consistency", self.consistency.clone()),
            ("stale", self.stale.then(|| "true".to_owned())),
            strict,
            timeout,
        ]
    }

    /// The read quorum, as `TORC.QUORUM` takes it.
    fn quorum(&self) -> &str {
        match self.consistency.as_deref() {
            Some("eventual") => "one",
            Some(_) => "quorum",
            None => self.r.as_deref().unwrap_or("default"),
        }
    }
}

/// Prints what the key holds, whatever its type.
pub(crate) fn run(args: &GetArgs, session: &mut Session) -> Result<(), Failure> {
    let Err(failure) = print_string(args, session) else {
        return Ok(());
    };
    let Some(mode) = Mode::of_refusal(&failure) else {
        return Err(explain_missing_sort_key(failure, args, session));
    };
    let target = Target {
        bucket: &args.bucket,
        key: &args.key,
        mode,
        quorum: args.quorum(),
        is_stale: args.stale,
        read_options: args.read_options(),
    };
    collection::print(&target, session)
}

/// Prints the value; several siblings are a failure unless JSON was asked for.
fn print_string(args: &GetArgs, session: &mut Session) -> Result<(), Failure> {
    let mut pairs = vec![("sort", args.sort_key.clone())];
    pairs.extend(args.read_options());
    let target = record_path(&args.bucket, &args.key) + &percent::query(&pairs);
    if session.json {
        let record = session.read(&target)?;
        print_line(&with_common_fields(record).to_string());
        return Ok(());
    }
    let answer = session.call(Intent::Read, Method::GET, &target, &[], Bytes::new(), &[200, 300])?;
    if answer.status == 300 {
        return Err(several(&answer.body, args));
    }
    print_value(&answer.body);
    Ok(())
}

/// Adds to a string's JSON the fields that every type has.
fn with_common_fields(mut record: Map<String, Value>) -> Value {
    let siblings = record.get("siblings").and_then(Value::as_array).into_iter().flatten();
    let values = siblings.filter_map(|sibling| STANDARD.decode(sibling["value"].as_str()?).ok());
    let items = Vec::from_iter(values.map(|value| collection::word_as_json(&value)));
    record.insert("type".into(), "string".into());
    record.insert("items".into(), items.into());
    record.entry("revision").or_insert(Value::Null);
    Value::Object(record)
}

/// The node calls a key missing if it only lacks the sort key. Any other failure is returned as it is.
fn explain_missing_sort_key(failure: Failure, args: &GetArgs, session: &mut Session) -> Failure {
    if failure.error["error"] != "not_found" || args.sort_key.as_deref().is_none_or(str::is_empty) {
        return failure;
    }
    let whole_key = record_path(&args.bucket, &args.key) + &percent::query(&args.read_options());
    match session.json_of(&whole_key) {
        Err(why) if Mode::of_refusal(&why).is_some() => failure.reworded(|_| {
            "the key is a Redis hash or set without this sort key; leave --sort-key out to see all of it, or name a \
             field as $'\\x01NAME'"
                .to_owned()
        }),
        Ok(_) | Err(_) => failure.reworded(|message| message.replacen("the key", "this sort key", 1)),
    }
}

/// One line per sibling on stderr, then the failure.
fn several(body: &[u8], args: &GetArgs) -> Failure {
    let parsed: Value = serde_json::from_slice(body).unwrap_or_default();
    let siblings = parsed["siblings"].as_array().cloned().unwrap_or_default();
    for sibling in &siblings {
        let part = |name: &str| sibling[name].as_str().unwrap_or("-").to_owned();
        note(&[part("dot"), part("written_at"), shown(&part("value"))].join("  "));
    }
    let mut words = vec!["torc".to_owned(), "put".to_owned()];
    words.extend(
        args.sort_key
            .iter()
            .map(|sort| format!("--sort-key={}", shell_word(sort))),
    );
    words.extend((args.bucket.starts_with('-') || args.key.starts_with('-')).then(|| "--".to_owned()));
    words.extend([shell_word(&args.bucket), shell_word(&args.key)]);
    let message = format!(
        "{} siblings; `torc get --json` shows them with their context, and `{} VALUE` replaces them all",
        siblings.len(),
        words.join(" ")
    );
    Failure::local("siblings", message)
}

/// A value on one line of a terminal.
fn shown(base64: &str) -> String {
    const BYTES_MAX: usize = 60;
    let Ok(bytes) = STANDARD.decode(base64) else {
        return base64.to_owned();
    };
    let cut = &bytes[..bytes.len().min(BYTES_MAX)];
    let more = if bytes.len() > BYTES_MAX {
        format!("… ({} bytes)", bytes.len())
    } else {
        String::new()
    };
    one_line(cut) + &more
}
