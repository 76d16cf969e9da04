//! `torc list`: the keys of a bucket in the order of their hashes, or the sort keys (the second part of a record's
//! name) under one key in byte order.

use std::io::IsTerminal;

use clap::Args;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::{Value, json};
use torc_frontends::http::percent_decode;
use torc_host::escaping::one_line;

use crate::client::percent;
use crate::failure::Failure;
use crate::flags::strictness::StrictnessArgs;
use crate::flags::values;
use crate::session::Session;
use crate::terminal::{print_bytes, print_line};

const PAGE_ITEMS: u64 = 1_000;

/// `torc list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// The bucket
    pub bucket: String,
    /// List the sort keys of this key
    pub key: Option<String>,
    /// Only sort keys with this prefix
    #[arg(long, requires = "key")]
    pub prefix: Option<String>,
    /// Only keys that match this Redis glob pattern, such as 'user:*'
    #[arg(long = "match", value_name = "PATTERN", conflicts_with = "key")]
    pub pattern: Option<String>,
    /// From this sort key on, or after the cursor of an earlier listing
    #[arg(long)]
    pub start: Option<String>,
    /// Stop after this many
    #[arg(long)]
    pub limit: Option<u64>,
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

/// Prints one item a line, with its names as `torc get` takes them; in JSON one object with all items, percent-encoded.
pub(crate) fn run(args: &ListArgs, session: &mut Session) -> Result<(), Failure> {
    let bucket = percent::encode(args.bucket.as_bytes());
    let mut left = args.limit.unwrap_or(u64::MAX);
    // `start` is kept percent-encoded, as a page's `next` is.
    let mut start = args.start.as_ref().map(|start| percent::encode(start.as_bytes()));
    let mut gathered = Vec::new();
    let mut revision = None;
    // A search reads whole pages however few keys are wanted, since few of a page may match.
    let mut page_items = PAGE_ITEMS;
    let progress = progress_of(args);
    while left > 0 {
        if args.pattern.is_none() {
            page_items = page_items.min(left);
        }
        let [strict, timeout] = args.strictness.pairs();
        let pairs = [
            ("key", args.key.clone()),
            ("prefix", args.prefix.clone()),
            ("match", args.pattern.clone()),
            ("limit", Some(page_items.to_string())),
            ("r", args.r.clone()),
            ("consistency", args.consistency.clone()),
            ("stale", args.stale.then(|| "true".to_owned())),
            strict,
            timeout,
        ];
        let what = if args.key.is_some() { "kv" } else { "keys" };
        let mut target = format!("/v1/{what}/{bucket}{}", percent::query(&pairs));
        if let Some(start) = &start {
            target += &format!("&start={start}");
        }
        let page = session.json_of(&target)?;
        // The first page's revision is kept: a watch from there misses nothing that has changed during the listing.
        revision = revision.or(page.get("revision").cloned());
        let items = page["items"].as_array().cloned().unwrap_or_default();
        if args.pattern.is_some() && items.len() as u64 > left && page_items > left {
            // The page's cursor would skip the matches beyond the limit, so a shorter page is read instead.
            page_items = left.max(page_items / 2);
            continue;
        }
        progress.inc(page["examined"].as_u64().unwrap_or(0));
        if let Some(share) = page["share_done"].as_f64() {
            progress.set_message(format!(", {:.0}% of the bucket", share * 100.0));
        }
        left = left.saturating_sub(items.len() as u64);
        if session.json {
            gathered.extend(items);
        } else {
            let mut lines = Vec::new();
            for item in &items {
                lines.extend(line(item, args.key.is_some()));
                lines.push(b'\n');
            }
            progress.suspend(|| print_bytes(&lines));
        }
        start = page["next"].as_str().map(str::to_owned);
        if start.is_none() {
            break;
        }
    }
    progress.finish_and_clear();
    if session.json {
        let mut all = json!({"items": gathered, "next": start});
        revision.into_iter().for_each(|revision| all["revision"] = revision);
        print_line(&all.to_string());
    }
    Ok(())
}

/// A line on a terminal that says how far a search is.
fn progress_of(args: &ListArgs) -> ProgressBar {
    if args.pattern.is_none() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("looked at {human_pos} keys{msg}").expect("a valid template");
    ProgressBar::no_length()
        .with_style(style)
        .with_finish(ProgressFinish::AndClear)
}

/// `key`, `key<TAB>sort`, or `sort` alone where all items have one key.
fn line(item: &Value, one_key: bool) -> Vec<u8> {
    let part = |name: &str| {
        let encoded = item[name].as_str().unwrap_or_default();
        let whole = percent_decode(encoded).map_or_else(|_| encoded.as_bytes().to_vec(), |whole| whole.to_vec());
        if std::io::stdout().is_terminal() {
            one_line(whole).into()
        } else {
            whole
        }
    };
    match (one_key, part("sort")) {
        (true, sort) => sort,
        (false, sort) if sort.is_empty() => part("key"),
        (false, sort) => [&part("key")[..], b"\t", &sort].concat(),
    }
}
