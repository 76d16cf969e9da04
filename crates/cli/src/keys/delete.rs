//! `torc delete`: deletes what a key holds. Unless a flag says otherwise, it first reads the key's *context*, the token
//! that names the versions now there, and deletes exactly those.

use bytes::Bytes;
use clap::{ArgGroup, Args};
use http::Method;

use super::put::{Before, etag, report};
use crate::client::paths::record_path;
use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::flags::strictness::StrictnessArgs;
use crate::flags::values;
use crate::session::Session;

/// `torc delete`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("seen").args(["context", "blind", "if_match"]))]
pub struct DeleteArgs {
    /// The bucket
    pub bucket: String,
    /// The key
    pub key: String,
    /// The sort key
    #[arg(long)]
    pub sort_key: Option<String>,
    #[command(flatten)]
    pub before: Before,
    /// Answers to wait for: a number or a name such as quorum
    #[arg(long, value_parser = values::quorum)]
    pub w: Option<String>,
    /// Delete exactly what this context has seen [default: what the key holds now]
    #[arg(long, conflicts_with = "blind")]
    pub context: Option<String>,
    /// Leave a tombstone beside whatever is there
    #[arg(long)]
    pub blind: bool,
    /// Only if the key has this revision, as `torc get --json` shows it (consistent buckets)
    #[arg(long, value_name = "REVISION", value_parser = etag)]
    pub if_match: Option<String>,
    /// Makes a retry safe, as for put: needs --context, --blind or --if-match
    #[arg(long, value_name = "ID", requires = "seen")]
    pub request_id: Option<String>,
    #[command(flatten)]
    pub strictness: StrictnessArgs,
}

/// Prints nothing, or in JSON the new context and who answered.
pub(crate) fn run(args: &DeleteArgs, session: &mut Session) -> Result<(), Failure> {
    let path = record_path(&args.bucket, &args.key);
    let sort = ("sort", args.sort_key.clone());
    let context = match (&args.context, args.blind || args.if_match.is_some()) {
        (Some(context), _) => Some(context.clone()),
        (None, true) => None,
        (None, false) => args.before.context(session, &args.bucket, &path, &sort)?,
    };
    let [strict, timeout] = args.strictness.pairs();
    // A key that was never written has no context to give.
    let blind = ("blind", context.is_none().then(|| "true".to_owned()));
    let target = path + &percent::query(&[sort, ("w", args.w.clone()), blind, strict, timeout]);
    let mut headers = Vec::new();
    if let Some(context) = &context {
        headers.push(("torc-context", context.as_str()));
    }
    if let Some(id) = &args.request_id {
        headers.push(("torc-request-id", id.as_str()));
    }
    headers.extend(args.if_match.as_deref().map(|etag| ("if-match", etag)));
    let answer = session.call(Intent::Write, Method::DELETE, &target, &headers, Bytes::new(), &[204])?;
    report(session, &answer);
    Ok(())
}
