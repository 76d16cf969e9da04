//! `torc list`: the keys of a bucket in the order of their hashes, or the sort keys (the second part of a record's
//! name) under one key in byte order.

use std::io::IsTerminal;

use clap::Args;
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
pub fn run(args: &ListArgs, session: &mut Session) -> Result<(), Failure> {
    let bucket = percent::encode(args.bucket.as_bytes());
    let mut left = args.limit.unwrap_or(u64::MAX);
    let mut start = args.start.clone();
    let (mut gathered, mut revision) = (Vec::new(), None);
    while left > 0 {
        let [strict, timeout] = args.strictness.pairs();
        let pairs = [
            ("key", args.key.clone()),
            ("prefix", args.prefix.clone()),
            ("start", start.clone()),
            ("limit", Some(left.min(PAGE_ITEMS).to_string())),
            ("r", args.r.clone()),
            ("consistency", args.consistency.clone()),
            ("stale", args.stale.then(|| "true".to_owned())),
            strict,
            timeout,
        ];
        let what = if args.key.is_some() { "kv" } else { "keys" };
        let target = format!("/v1/{what}/{bucket}{}", percent::query(&pairs));
        let page = session.json_of(&target)?;
        // The first page's revision is kept: a watch from there misses nothing that has changed during the listing.
        revision = revision.or(page.get("revision").cloned());
        let items = page["items"].as_array().cloned().unwrap_or_default();
        left = left.saturating_sub(items.len() as u64);
        if session.json {
            gathered.extend(items);
        } else {
            let mut lines = Vec::new();
            for item in &items {
                lines.extend(line(item, args.key.is_some()));
                lines.push(b'\n');
            }
            print_bytes(&lines);
        }
        start = page["next"].as_str().map(str::to_owned);
        if start.is_none() {
            break;
        }
    }
    if session.json {
        let mut all = json!({"items": gathered, "next": start});
        revision.into_iter().for_each(|revision| all["revision"] = revision);
        print_line(&all.to_string());
    }
    Ok(())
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
