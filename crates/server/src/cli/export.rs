//! `torc export`: the records of buckets as JSON lines, each whole, so that dots, contexts and expiry survive an import.

use std::io;
use std::path::PathBuf;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use clap::{ArgGroup, Args};
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use torc_core::causality::{Payload, Record, codec};
use torc_redis::Piece;

use super::crew::Crew;
use super::failure::{Failure, Intent};
use super::output::Output;
use super::pieces::Pieces;
use super::progress::Progress;
use super::{Session, percent, print_line};

/// Records that one request asks for.
const PAGE_ITEMS: usize = 1_000;

/// `torc export`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").args(["bucket", "all"]).required(true))]
pub struct ExportArgs {
    /// The bucket
    pub bucket: Option<String>,
    /// The file to write; an older one stays until the new one is whole [default: standard output]
    #[arg(long, short, value_name = "FILE", conflicts_with = "all")]
    pub output: Option<PathBuf>,
    /// Export every bucket, each into a file of its name in this directory
    #[arg(long, value_name = "DIR")]
    pub all: Option<PathBuf>,
}

/// What `/v1/records/{bucket}` answers.
#[derive(Deserialize)]
struct Page {
    items: Vec<Item>,
    next: Option<String>,
}

/// Key and sort key are percent-encoded, the record's stored form is in base64.
#[derive(Deserialize)]
struct Item {
    key: String,
    sort: String,
    record: String,
}

/// A line of an export. `values` are for people and other programs; an import reads `record` alone.
#[derive(Default, Serialize)]
struct Line<'a> {
    key: &'a str,
    sort: &'a str,
    /// The Redis type, in a consistent bucket.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
    /// Counts the lines of a key that has several. An import sends these in order.
    #[serde(skip_serializing_if = "Option::is_none")]
    piece: Option<u64>,
    values: Vec<String>,
    record: &'a str,
}

/// Records of a bucket, to be written as lines.
struct Part {
    bucket: usize,
    items: Vec<Item>,
    is_consistent: bool,
}

/// Lines for a bucket's file.
struct Lines {
    bucket: usize,
    text: Vec<u8>,
    records: u64,
}

/// Reads the records page by page, while several threads make lines of what has come. Keys written meanwhile may or may not
/// be in it.
pub fn run(args: &ExportArgs, session: &mut Session) -> Result<(), Failure> {
    let (buckets, mut outputs) = outputs(args, session)?;
    let mut progress = Progress::new("exported", None);
    let mut crew = Crew::start(session, |_, part| lines(&part))?;
    if args.output.is_some() || args.all.is_some() {
        crew.fail_on_signals().map_err(unwritable)?;
    }
    let mut write = |lines: Lines| {
        progress.add(lines.records, 0);
        outputs[lines.bucket].write(&lines.text).map_err(unwritable)
    };
    for (bucket, name) in buckets.iter().enumerate() {
        let is_consistent = session.group_of(name)?.is_some();
        let (mut last_key, mut pieces) = (String::new(), Pieces::default());
        each_page(name, session, |mut items| {
            if is_consistent {
                // Only the last key of a page can go on, and it does so at the start of the next page.
                for item in items.first().into_iter().chain(items.iter().skip(1).next_back()) {
                    if let Some(piece) = STANDARD
                        .decode(&item.record)
                        .ok()
                        .and_then(|stored| Piece::decode(&stored.into()))
                    {
                        pieces.note(&item.key, &piece);
                    }
                }
            } else {
                // The head of a hash stands on each page that has fields of it.
                items.retain(|item| {
                    std::mem::replace(&mut last_key, item.key.clone()) != item.key || !item.sort.is_empty()
                });
            }
            let part = Part {
                bucket,
                items,
                is_consistent,
            };
            crew.ask(part)?.map_or(Ok(()), &mut write)?;
            // The pieces of a key must keep their order.
            if is_consistent {
                crew.take_all(&mut write)?;
            }
            Ok(())
        })?;
        for key in pieces.unfinished() {
            eprintln!("torc: {name}/{key} went away while its pieces were read: an import will leave it out");
        }
    }
    crew.take_all(write)?;
    for output in outputs {
        output.finish().map_err(unwritable)?;
    }
    let records = progress.finish(session.json);
    if session.json {
        let summary = json!({ "records": records }).to_string();
        // Standard output is the export unless a file is.
        if args.output.is_some() || args.all.is_some() {
            print_line(&summary);
        } else {
            eprintln!("{summary}");
        }
    }
    Ok(())
}

fn each_page(
    bucket: &str,
    session: &mut Session,
    mut take: impl FnMut(Vec<Item>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (bucket, mut start) = (percent::encode(bucket.as_bytes()), None);
    loop {
        // Of more than half of the homes, as they hold it: less could be an old state.
        let query = percent::query(&[
            ("start", start),
            ("limit", Some(PAGE_ITEMS.to_string())),
            ("r", Some("quorum".to_owned())),
            ("strict", Some("true".to_owned())),
        ]);
        let page = session.patiently(|session| page(session, &format!("/v1/records/{bucket}{query}")))?;
        take(page.items)?;
        start = page.next;
        if start.is_none() {
            return Ok(());
        }
    }
}

fn page(session: &mut Session, target: &str) -> Result<Page, Failure> {
    let answer = session.call(Intent::Read, Method::GET, target, &[], Bytes::new(), &[200])?;
    serde_json::from_slice(&answer.body).map_err(|error| bad_answer(&format!("{target}: {error}")))
}

/// The buckets to read, and where each goes.
fn outputs(args: &ExportArgs, session: &mut Session) -> Result<(Vec<String>, Vec<Output>), Failure> {
    if let Some(dir) = &args.all {
        let buckets = session.buckets()?;
        std::fs::create_dir_all(dir).map_err(unwritable)?;
        let outputs = buckets.iter().map(|bucket| Output::create(&file_of(dir, bucket)));
        let outputs = outputs.collect::<io::Result<_>>().map_err(unwritable)?;
        return Ok((buckets, outputs));
    }
    let output = match &args.output {
        Some(path) => Output::create(path).map_err(unwritable)?,
        None => Output::stdout(),
    };
    Ok((args.bucket.iter().cloned().collect(), vec![output]))
}

/// The file of a bucket in a directory that holds all.
pub fn file_of(dir: &std::path::Path, bucket: &str) -> PathBuf {
    dir.join(format!("{bucket}.jsonl"))
}

fn lines(part: &Part) -> Result<Lines, Failure> {
    let mut text = Vec::new();
    for item in &part.items {
        let line = line(item, part.is_consistent)
            .map_err(|error| bad_answer(&format!("the record of {}: {error}", item.key)))?;
        serde_json::to_writer(&mut text, &line).expect("texts are legal JSON");
        text.push(b'\n');
    }
    Ok(Lines {
        bucket: part.bucket,
        text,
        records: part.items.len() as u64,
    })
}

fn line(Item { key, sort, record }: &Item, is_consistent: bool) -> anyhow::Result<Line<'_>> {
    let stored = Bytes::from(STANDARD.decode(record)?);
    let mut line = Line {
        key,
        sort,
        record,
        ..Line::default()
    };
    line.values = if is_consistent {
        let piece = Piece::decode(&stored).context("it is damaged, or of a later version")?;
        line.kind = Some(piece.type_name());
        line.piece = (piece.number > 0 || !piece.is_last).then_some(piece.number);
        if piece.is_last && piece.has_changed {
            eprintln!(
                "torc: the {} {key} was written while its pieces were read: the export may hold a state that it never had",
                piece.type_name()
            );
        }
        Vec::from_iter(piece.value().map(|value| STANDARD.encode(value)))
    } else {
        match codec::decode(&stored)? {
            Record::Siblings(record) => record
                .siblings
                .iter()
                .filter_map(|sibling| value(&sibling.1.payload))
                .collect(),
            Record::Lww(record) => Vec::from_iter(value(&record.payload)),
        }
    };
    Ok(line)
}

fn value(payload: &Payload) -> Option<String> {
    match payload {
        Payload::Value(value) => Some(STANDARD.encode(&value.data)),
        Payload::Tombstone | Payload::HashHead => None,
    }
}

fn bad_answer(why: &str) -> Failure {
    Failure::local("bad_answer", why)
}

fn unwritable(error: io::Error) -> Failure {
    Failure::local("unwritable", format!("cannot write the export: {error}"))
}
