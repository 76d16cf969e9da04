//! `torc put`: writes a value over what is there. Unless a flag says otherwise, it first reads the key's *context*, the
//! token that names the versions now there, so that the new value replaces them and does not become their sibling.

use std::io::{IsTerminal, Read};

use bytes::Bytes;
use clap::{ArgGroup, Args};
use http::Method;
use serde_json::json;
use torc_core::base::limits::VALUE_BYTES_MAX_MAX;
use torc_frontends::http::api::BucketMode;
use torc_host::http_client::Answer;

use crate::client::paths::record_path;
use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::flags::strictness::StrictnessArgs;
use crate::flags::values;
use crate::input;
use crate::session::{Session, buckets};
use crate::terminal::print_line;

/// `torc put`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("seen").args(["context", "blind", "if_match", "if_absent"]))]
pub struct PutArgs {
    /// The bucket
    pub bucket: String,
    /// The key
    pub key: String,
    /// The value; `-` or nothing: what comes on standard input. One that begins with `-` comes after `--`
    #[arg(allow_negative_numbers = true)]
    pub value: Option<String>,
    /// The sort key
    #[arg(long)]
    pub sort_key: Option<String>,
    #[command(flatten)]
    pub before: Before,
    /// Answers to wait for: a number or a name such as quorum
    #[arg(long, value_parser = values::quorum)]
    pub w: Option<String>,
    /// When the value expires: seconds, or a time such as 15m, 1h or 7d
    #[arg(long, value_name = "TIME", value_parser = values::ttl)]
    pub ttl: Option<u64>,
    /// What the value is
    #[arg(long, value_name = "TYPE")]
    pub content_type: Option<String>,
    /// Replace exactly what this context has seen [default: what the key holds now]
    #[arg(long, conflicts_with = "blind")]
    pub context: Option<String>,
    /// Replace nothing: in a bucket with siblings the value becomes a sibling of what is there
    #[arg(long)]
    pub blind: bool,
    /// Only if the key has this revision, as `torc get --json` shows it (consistent buckets)
    #[arg(long, value_name = "REVISION", value_parser = etag)]
    pub if_match: Option<String>,
    /// Only if the key does not exist (consistent buckets)
    #[arg(long)]
    pub if_absent: bool,
    /// Makes a retry safe: the same write with this id is answered within ten minutes, not applied again. A retry is
    /// the same only if it replaces the same: needs --context, --blind or a condition
    #[arg(long, value_name = "ID", requires = "seen")]
    pub request_id: Option<String>,
    #[command(flatten)]
    pub strictness: StrictnessArgs,
}

/// Prints nothing, or in JSON the new context and who answered.
pub(crate) fn run(args: PutArgs, session: &mut Session) -> Result<(), Failure> {
    let body = match args.value.as_deref() {
        Some(value) if value != "-" => Bytes::copy_from_slice(value.as_bytes()),
        _ => {
            // Whoever types `torc put KEY VALUE` has left out the bucket, and does not mean to type a value.
            if std::io::stdin().is_terminal() {
                let checked = session.preflight(Some(&args.bucket));
                checked.map_err(|failure| failure.with_advice("the form is `torc put BUCKET KEY VALUE`"))?;
            }
            standard_input()?
        }
    };
    let path = record_path(&args.bucket, &args.key);
    let sort = ("sort", args.sort_key.clone());
    let context = match (&args.context, args.blind || args.if_absent || args.if_match.is_some()) {
        (Some(context), _) => Some(context.clone()),
        (None, true) => None,
        (None, false) => args.before.context(session, &args.bucket, &path, &sort)?,
    };
    let [strict, timeout] = args.strictness.pairs();
    let pairs = [
        sort,
        ("w", args.w.clone()),
        ("ttl", args.ttl.map(|ttl| ttl.to_string())),
        strict,
        timeout,
    ];
    let mut headers = Vec::new();
    if let Some(context) = &context {
        headers.push(("torc-context", context.as_str()));
    }
    if let Some(content_type) = &args.content_type {
        headers.push(("content-type", content_type.as_str()));
    }
    if let Some(id) = &args.request_id {
        headers.push(("torc-request-id", id.as_str()));
    }
    headers.extend(args.if_match.as_deref().map(|etag| ("if-match", etag)));
    headers.extend(args.if_absent.then_some(("if-none-match", "*")));
    let target = path + &percent::query(&pairs);
    let answer = session.call(Intent::Write, Method::PUT, &target, &headers, body, &[204])?;
    report(session, &answer);
    Ok(())
}

/// Reads no more than any bucket would take.
fn standard_input() -> Result<Bytes, Failure> {
    let (name, input) = input::open(None)?;
    let mut bytes = Vec::new();
    let read = input.take(u64::from(VALUE_BYTES_MAX_MAX) + 1).read_to_end(&mut bytes);
    read.map_err(|error| Failure::local("bad_input", format!("cannot read {name}: {error}")))?;
    if bytes.len() > VALUE_BYTES_MAX_MAX as usize {
        let why = format!(
            "{name} has more than {VALUE_BYTES_MAX_MAX} bytes, and no bucket takes a longer value; split it, or give \
             `torc load` a file of many values"
        );
        return Err(Failure::local("value_too_large", why));
    }
    Ok(bytes.into())
}

/// Reads a revision, with or without the quotes of its header.
pub(crate) fn etag(text: &str) -> Result<String, std::num::ParseIntError> {
    text.trim_matches('"')
        .parse()
        .map(|revision: u64| format!("\"{revision}\""))
}

/// The read of what a key holds before it is overwritten or deleted.
#[derive(Debug, Args)]
pub struct Before {
    /// Answers that the read of what the key holds now waits for: a number or a name such as quorum
    #[arg(long, conflicts_with = "seen", value_parser = values::quorum)]
    r: Option<String>,
    /// The same, as a consistency level
    #[arg(long, conflicts_with_all = ["seen", "r"], value_parser = values::CONSISTENCIES)]
    consistency: Option<String>,
}

impl Before {
    /// What the key's context is now; `None` if it was never written, or if its bucket has no contexts.
    pub fn context(
        &self,
        session: &mut Session,
        bucket: &str,
        path: &str,
        sort: &(&'static str, Option<String>),
    ) -> Result<Option<String>, Failure> {
        if buckets::read(bucket, session)?.mode == BucketMode::Consistent {
            return Ok(None);
        }
        let pairs = [
            sort.clone(),
            ("r", self.r.clone()),
            ("consistency", self.consistency.clone()),
        ];
        let target = path.to_owned() + &percent::query(&pairs);
        let mut read = |method| session.call(Intent::Read, method, &target, &[], Bytes::new(), &[200, 300, 404]);
        // A HEAD carries no error body: ask again with GET for what went wrong.
        let answer = read(Method::HEAD).or_else(|_| read(Method::GET));
        let answer = answer.map_err(|failure| match (&self.r, &self.consistency) {
            (None, None) if failure.is_temporary() => failure.with_advice(
                "that was the read of what the key holds now: --r asks fewer replicas for it, and --blind does without",
            ),
            _ => failure,
        })?;
        Ok(header(&answer, "torc-context"))
    }
}

/// In JSON: the context or revision, and who answered.
pub(crate) fn report(session: &Session, answer: &Answer) {
    if session.json {
        let mut line = json!({"context": header(answer, "torc-context"), "answered": header(answer, "torc-answered")});
        if let Some(etag) = header(answer, "etag") {
            line["revision"] = etag.trim_matches('"').into();
        }
        print_line(&line.to_string());
    }
}

/// A header as text.
pub(crate) fn header(answer: &Answer, name: &str) -> Option<String> {
    answer
        .headers
        .get(name)
        .and_then(|value| value.to_str().ok())
        .map(str::to_owned)
}
