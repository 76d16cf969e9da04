//! `torc import`: merges what an export wrote into a bucket. Run again, it changes nothing.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use clap::{ArgGroup, Args};
use http::Method;
use serde_json::{Value, json};
use torc_redis::Piece;

use super::crew::Crew;
use super::export::{INCOMPLETE, file_of};
use super::failure::{Failure, Intent};
use super::pieces::Pieces;
use super::progress::Progress;
use super::settings::Settings;
use super::{Session, percent, print_line, values};

/// One connection takes so many records at a time, or so many bytes.
const LINES_MAX: usize = 250;
const BYTES_MAX: usize = 1 << 20;

/// `torc import`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").args(["bucket", "all"]).required(true))]
pub struct ImportArgs {
    /// The bucket; of the same kind as the one that was exported
    pub bucket: Option<String>,
    /// The file to read [default: standard input]
    pub file: Option<PathBuf>,
    /// Import every file that `torc export --all` wrote into this directory, and create the buckets that are missing
    #[arg(long, value_name = "DIR")]
    pub all: Option<PathBuf>,
    /// Answers to wait for: a number or a name such as quorum
    #[arg(long, value_parser = values::quorum)]
    pub w: Option<String>,
}

/// Lines that go over one connection.
struct Lines {
    bucket: String,
    /// Their file and bucket, for errors.
    origin: String,
    /// `&w=…`, or nothing.
    w: String,
    text: Vec<u8>,
    /// Where in its file each of them stands, from 1.
    numbers: Vec<u64>,
    /// With what stood between them.
    bytes: u64,
}

/// What was merged.
struct Merged {
    records: u64,
    /// Records that a consistent bucket did not use.
    skipped: u64,
    bytes: u64,
}

/// What an import remembers between the pieces of large keys.
#[derive(Default)]
struct Large {
    pieces: Pieces,
    /// This key existed at its first piece, so its other pieces are not sent.
    skipped: Option<String>,
}

/// Sends lines over several connections; the first that is not merged ends it and is named.
pub fn run(args: &ImportArgs, session: &mut Session) -> Result<(), Failure> {
    let sources = sources(args, session)?;
    let bytes = sources.iter().map(|source| source.bytes).sum();
    let mut progress = Progress::new("merged", bytes);
    let mut crew = Crew::start(session, |session, lines| merge(session, lines, None))?;
    let (mut skipped, mut unfinished) = (0, Vec::new());
    let mut count = |merged: Merged| {
        progress.add(merged.records, merged.bytes);
        skipped += merged.skipped;
    };
    for mut source in sources {
        let w = percent::query(&[("w", args.w.clone())]).replace('?', "&");
        let (mut number, mut large) = (0, Large::default());
        while let Some(lines) = next_lines(&mut source, &w, &mut number)? {
            // The pieces of a large key must arrive in order, so this thread sends them all.
            let has_pieces = String::from_utf8_lossy(&lines.text).contains("\"piece\":");
            let merged = if has_pieces || large.pieces.is_open() {
                Some(merge(session, lines, Some(&mut large))?)
            } else {
                crew.ask(lines)?
            };
            if let Some(merged) = merged {
                count(merged);
            }
        }
        unfinished.extend(large.pieces.unfinished().map(|key| format!("{}/{key}", source.bucket)));
    }
    while let Some(merged) = crew.take()? {
        count(merged);
    }
    report(progress.finish(session.json), skipped, &unfinished, session.json)
}

fn report(records: u64, skipped: u64, unfinished: &[String], as_json: bool) -> Result<(), Failure> {
    match (as_json, skipped) {
        (true, 0) => print_line(&json!({ "records": records }).to_string()),
        (true, _) => print_line(&json!({ "records": records, "skipped": skipped }).to_string()),
        (false, 0) => {
            eprintln!("what is newer there has stayed; in a bucket with siblings, so has what was deleted lately")
        }
        (false, _) => {
            eprintln!("records skipped: {skipped}; they have expired, or their keys exist and stay, even if older")
        }
    }
    if unfinished.is_empty() {
        return Ok(());
    }
    let text = format!(
        "all is imported except {}, whose last piece is missing: the file is cut short, or the key went away during the export",
        unfinished.join(", ")
    );
    Err(Failure::local("bad_line", text))
}

/// What to read into a bucket.
struct Source {
    bucket: String,
    /// What errors call it.
    name: String,
    reader: Box<dyn BufRead>,
    /// How long it is, if that is known.
    bytes: Option<u64>,
}

fn sources(args: &ImportArgs, session: &mut Session) -> Result<Vec<Source>, Failure> {
    let open = |bucket: &str, path: &Path| -> Result<Source, Failure> {
        let name = path.display().to_string();
        let file = File::open(path).map_err(|error| unreadable(&name, &error))?;
        Ok(Source {
            bucket: bucket.to_owned(),
            name,
            bytes: file.metadata().ok().map(|about| about.len()),
            reader: Box::new(BufReader::new(file)),
        })
    };
    if let Some(dir) = &args.all {
        let buckets = buckets_in(dir)?;
        let sources = buckets.iter().map(|bucket| open(bucket, &file_of(dir, bucket)));
        let sources = sources.collect::<Result<_, _>>()?;
        provide(&buckets, dir, session)?;
        return Ok(sources);
    }
    let bucket = args.bucket.as_deref().unwrap_or_default();
    if Settings::of_cluster(session)?.kind_of(bucket).is_none() {
        let advice = if Path::new(bucket).is_dir() {
            format!("for the directory of that name run `torc import --all {bucket}`")
        } else {
            "`torc bucket create` makes it".into()
        };
        return Err(Failure::local(
            "no_such_bucket",
            format!("there is no bucket '{bucket}'; {advice}"),
        ));
    }
    Ok(vec![match &args.file {
        Some(path) => open(bucket, path)?,
        None => Source {
            bucket: bucket.to_owned(),
            name: "standard input".into(),
            reader: Box::new(BufReader::new(std::io::stdin())),
            bytes: None,
        },
    }])
}

/// The buckets that have a file in a backup, if that is whole.
fn buckets_in(dir: &Path) -> Result<Vec<String>, Failure> {
    let mark = dir.join(INCOMPLETE);
    if let Ok(lacking) = std::fs::read_to_string(&mark) {
        let text = format!(
            "the export did not end well, so nothing was imported: the files of {} are missing or older; to import what is there, delete {}",
            lacking.trim(),
            mark.display()
        );
        return Err(Failure::local("incomplete", text));
    }
    let entries = std::fs::read_dir(dir).map_err(|error| unreadable(&dir.display().to_string(), &error))?;
    let bucket_of = |path: PathBuf| {
        let bucket = path.file_stem()?.to_string_lossy().into_owned();
        (path == file_of(dir, &bucket)).then_some(bucket)
    };
    let mut buckets = Vec::from_iter(entries.flatten().filter_map(|entry| bucket_of(entry.path())));
    if buckets.is_empty() {
        let text = format!(
            "{} holds no file of a bucket; `torc export --all` writes them",
            dir.display()
        );
        return Err(Failure::local("unreadable", text));
    }
    buckets.sort();
    Ok(buckets)
}

/// Creates the buckets that are missing. First it checks that every file has a bucket of its kind, or the settings for one.
fn provide(buckets: &[String], dir: &Path, session: &mut Session) -> Result<(), Failure> {
    let (then, now) = (Settings::read(dir)?, Settings::of_cluster(session)?);
    let (mut to_create, mut unknown, mut unlike) = (Vec::new(), Vec::new(), Vec::new());
    for bucket in buckets {
        match (then.kind_of(bucket), now.kind_of(bucket)) {
            (Some(_), None) => to_create.push(bucket),
            (None, None) => unknown.push(format!("no bucket '{bucket}' for {}", file_of(dir, bucket).display())),
            (Some(was), Some(is)) if was != is => {
                unlike.push(format!("bucket '{bucket}' is {is} here and {was} in the backup"));
            }
            (_, Some(_)) => {}
        }
    }
    if !unknown.is_empty() {
        let unknown = unknown.join(", and ");
        let text = format!("there is {unknown}, so nothing was imported; create each bucket, or move its file away");
        return Err(Failure::local("no_such_bucket", text));
    }
    if !unlike.is_empty() {
        let unlike = unlike.join(", and ");
        let text = format!("{unlike}, so nothing was imported; drop each such bucket, or move its file away");
        return Err(Failure::local("bad_request", text));
    }
    for bucket in to_create {
        then.create(bucket, session)?;
        eprintln!("bucket '{bucket}' is created");
    }
    // Open connections would follow at once. So that is the operator's to decide.
    for (number, bucket) in then.databases_unlike(&now) {
        eprintln!(
            "Redis database {number} was bucket '{bucket}'; to have that again: torc cluster set-database {number} {bucket}"
        );
    }
    Ok(())
}

/// The next lines for one connection; `None` at the end.
fn next_lines(source: &mut Source, w: &str, number: &mut u64) -> Result<Option<Lines>, Failure> {
    let mut lines = Lines {
        bucket: percent::encode(source.bucket.as_bytes()),
        origin: format!("{}, for bucket '{}'", source.name, source.bucket),
        w: w.to_owned(),
        text: Vec::new(),
        numbers: Vec::new(),
        bytes: 0,
    };
    while lines.numbers.len() < LINES_MAX && lines.text.len() < BYTES_MAX {
        let from = lines.text.len();
        let length = source.reader.read_until(b'\n', &mut lines.text);
        let length = length.map_err(|error| unreadable(&source.name, &error))?;
        if length == 0 {
            break;
        }
        *number += 1;
        lines.bytes += length as u64;
        if lines.text[from..].trim_ascii().is_empty() {
            lines.text.truncate(from);
        } else {
            lines.numbers.push(*number);
        }
    }
    Ok((lines.bytes > 0).then_some(lines))
}

fn merge(session: &mut Session, lines: Lines, mut large: Option<&mut Large>) -> Result<Merged, Failure> {
    let mut records = 0;
    let texts = lines.text.split(|&byte| byte == b'\n');
    let texts = texts.filter(|text| !text.trim_ascii().is_empty());
    for (text, number) in texts.zip(&lines.numbers) {
        let is_used = merge_line(session, &lines, text, large.as_deref_mut());
        records += u64::from(is_used.map_err(|failure| at_line(failure, *number, &lines.origin))?);
    }
    Ok(Merged {
        records,
        skipped: lines.numbers.len() as u64 - records,
        bytes: lines.bytes,
    })
}

/// Returns whether the bucket used the record.
fn merge_line(session: &mut Session, lines: &Lines, text: &[u8], large: Option<&mut Large>) -> Result<bool, Failure> {
    let bad = |what: &str| {
        let text = format!("{what}; `torc export` writes lines that can be imported");
        Failure::local("bad_line", text)
    };
    let item: Value = serde_json::from_slice(text).map_err(|error| bad(&format!("no JSON: {error}")))?;
    // Keys stand percent-encoded in an export, as a path wants them; anything else is not let into one.
    let part = |name: &str| {
        let text = item[name].as_str()?;
        let is_encoded = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~%".contains(&byte);
        text.bytes().all(is_encoded).then_some(text)
    };
    let (Some(key), Some(sort)) = (part("key"), part("sort")) else {
        return Err(bad("no percent-encoded `key` and `sort`"));
    };
    let record = item["record"].as_str().and_then(|text| STANDARD.decode(text).ok());
    let record = Bytes::from(record.ok_or_else(|| bad("no `record` in base64"))?);
    let target = format!("/v1/records/{}/{key}?sort={sort}{}", lines.bucket, lines.w);
    let mut send = || {
        let answer =
            session.patiently(|session| session.call(Intent::Write, Method::PUT, &target, &[], record.clone(), &[204]));
        answer.map(|answer| !answer.headers.contains_key("torc-skipped"))
    };
    let Some((large, piece)) = large.and_then(|large| Some((large, Piece::decode(&record)?))) else {
        return send();
    };
    large.pieces.note(key, &piece);
    if piece.number > 0 {
        return Ok(large.skipped.as_deref() != Some(key) && send()?);
    }
    let is_used = send()?;
    large.skipped = (!is_used).then(|| key.to_owned());
    Ok(is_used)
}

/// Which line it was. Some after it may be merged, and some before it not.
fn at_line(mut failure: Failure, number: u64, origin: &str) -> Failure {
    let message = failure.error["message"].as_str().unwrap_or_default();
    let text = format!(
        "line {number} of {origin}: {message}; when that is mended import all again: what is merged already stays as it is"
    );
    failure.error["message"] = text.into();
    failure
}

fn unreadable(what: &str, error: &std::io::Error) -> Failure {
    Failure::local("unreadable", format!("cannot read {what}: {error}"))
}
