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

use super::bucket::shown;
use super::crew::Crew;
use super::failure::{Failure, Intent};
use super::output::Output;
use super::pieces::Pieces;
use super::progress::Progress;
use super::settings::Settings;
use super::{Session, percent, print_line, values};

/// The file that marks a directory whose export has not ended well.
pub const INCOMPLETE: &str = "INCOMPLETE";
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
    /// Export every bucket, each into a file of its name in this directory, and their settings
    #[arg(long, value_name = "DIR")]
    pub all: Option<PathBuf>,
    /// Homes to read of each record. Only `quorum` reads strictly, and fewer may miss writes and deletions; a consistent bucket always needs its majority
    #[arg(long, default_value = "quorum", value_parser = values::quorum)]
    pub r: String,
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
    items: Vec<Item>,
    is_consistent: bool,
}

/// Lines for a bucket's file.
struct Lines {
    text: Vec<u8>,
    records: u64,
}

/// The threads that make lines. Their only failure of their own is a signal.
type Scribes = Crew<Part, Result<Lines, Failure>>;

/// Reads one bucket after another. One that can't be read does not keep the others from being exported.
pub fn run(args: &ExportArgs, session: &mut Session) -> Result<(), Failure> {
    let (mut progress, mut missing) = (Progress::new("exported", None), Vec::new());
    let mut scribes = Crew::start(session, |_, part| Ok(lines(&part)))?;
    let has_files = args.output.is_some() || args.all.is_some();
    let targets = targets(args, session)?;
    let mut lacking: Vec<String> = targets.iter().map(|target| target.0.clone()).collect();
    for (at, (bucket, path)) in targets.into_iter().enumerate() {
        let output = path.map_or_else(|| Ok(Output::stdout()), |path| Output::create(&path));
        let mut output = output.map_err(unwritable)?;
        if has_files && at == 0 {
            scribes.fail_on_signals().map_err(unwritable)?;
        }
        let write = |lines: Result<Lines, Failure>| {
            let lines = lines?;
            progress.add(lines.records, 0);
            output.write(&lines.text).map_err(unwritable)
        };
        match copy(&bucket, &args.r, session, &mut scribes, write) {
            Ok(()) => {
                output.finish().map_err(unwritable)?;
                lacking.retain(|other| *other != bucket);
                note_lacking(args, &lacking).map_err(unwritable)?;
            }
            Err(why) if why.error["error"] == "interrupted" || why.error["error"] == "unwritable" => return Err(why),
            Err(why) => {
                scribes.discard()?;
                missing.push((bucket, why));
            }
        }
    }
    if !missing.is_empty() {
        return Err(incomplete(&missing, args));
    }
    let records = progress.finish(session.json);
    if session.json {
        let summary = json!({ "records": records }).to_string();
        // Standard output is the export unless a file is.
        if has_files {
            print_line(&summary);
        } else {
            eprintln!("{summary}");
        }
    }
    Ok(())
}

/// Keeps the directory's list of buckets that have no new file yet. So an export that fails or is killed never looks whole.
fn note_lacking(args: &ExportArgs, buckets: &[String]) -> io::Result<()> {
    let Some(path) = args.all.as_ref().map(|dir| dir.join(INCOMPLETE)) else {
        return Ok(());
    };
    if buckets.is_empty() {
        return std::fs::remove_file(path).or_else(|error| {
            if error.kind() == io::ErrorKind::NotFound {
                Ok(())
            } else {
                Err(error)
            }
        });
    }
    let mut list = Output::create(&path)?;
    list.write(format!("{}\n", buckets.join(", ")).as_bytes())?;
    list.finish()
}

/// Reads a bucket page by page, while several threads make lines of what has come. Keys written meanwhile may or may not be in it.
fn copy(
    bucket: &str,
    r: &str,
    session: &mut Session,
    scribes: &mut Scribes,
    mut write: impl FnMut(Result<Lines, Failure>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let is_consistent = session.group_of(bucket)?.is_some();
    let (mut last_key, mut pieces) = (String::new(), Pieces::default());
    each_page(
        bucket,
        if is_consistent { "quorum" } else { r },
        session,
        |mut items| {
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
            scribes.ask(Part { items, is_consistent })?.map_or(Ok(()), &mut write)?;
            // The pieces of a key must keep their order.
            if is_consistent {
                scribes.take_all(&mut write)?;
            }
            Ok(())
        },
    )
    .map_err(|why| in_own_words(why, is_consistent))?;
    for key in pieces.unfinished() {
        eprintln!("torc: {bucket}/{key} went away while its pieces were read: an import will leave it out");
    }
    scribes.take_all(write)
}

/// A node that lacks answers advises options of other commands.
fn in_own_words(mut why: Failure, is_consistent: bool) -> Failure {
    if let (Some(needed), Some(answered)) = (why.error["needed"].as_u64(), why.error["answered"].as_u64()) {
        let or_less = if is_consistent || answered == 0 {
            String::new()
        } else {
            format!(", or try --r {answered}, which may miss writes")
        };
        why.error["message"] =
            format!("{needed} of its homes must answer, and {answered} did; start the nodes that are down{or_less}")
                .into();
    }
    why
}

/// One failure that names each bucket with its reason. It has the code of the first.
fn incomplete(missing: &[(String, Failure)], args: &ExportArgs) -> Failure {
    let told = missing
        .iter()
        .map(|(bucket, why)| format!("bucket '{bucket}' is not exported: {}", shown(&why.error["message"])));
    let rest = args
        .all
        .as_ref()
        .map(|_| "older files of these stay, and all other buckets are exported".to_owned());
    let message = Vec::from_iter(told.chain(rest)).join("; ");
    let mut failure = Failure::local(&shown(&missing[0].1.error["error"]), message);
    failure.error["buckets"] = missing.iter().map(|(bucket, _)| bucket.as_str()).collect();
    failure
}

fn each_page(
    bucket: &str,
    r: &str,
    session: &mut Session,
    mut take: impl FnMut(Vec<Item>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (bucket, mut start) = (percent::encode(bucket.as_bytes()), None);
    loop {
        // Strictly, so that it shows no state that a later read could miss. With fewer answers that would need more homes.
        let query = percent::query(&[
            ("start", start),
            ("limit", Some(PAGE_ITEMS.to_string())),
            ("r", Some(r.to_owned())),
            ("strict", (r == "quorum").then(|| "true".to_owned())),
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

/// The buckets to read, each with its file, or with none for standard output. A directory is marked as incomplete, and gets the settings.
fn targets(args: &ExportArgs, session: &mut Session) -> Result<Vec<(String, Option<PathBuf>)>, Failure> {
    let Some(dir) = &args.all else {
        return Ok(vec![(args.bucket.clone().unwrap_or_default(), args.output.clone())]);
    };
    let settings = Settings::of_cluster(session)?;
    std::fs::create_dir_all(dir).map_err(unwritable)?;
    let buckets = Vec::from_iter(settings.names());
    note_lacking(args, &buckets).map_err(unwritable)?;
    settings.write(dir).map_err(unwritable)?;
    let with_file = |bucket: String| (bucket.clone(), Some(file_of(dir, &bucket)));
    Ok(buckets.into_iter().map(with_file).collect())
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
