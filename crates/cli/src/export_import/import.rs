//! `torc import`: merges what an export wrote into a bucket. Run again, it changes nothing.
//!
//! Lines go out in concurrent batches, sorted so that each batch touches few Raft groups or partitions: by *slot* (a
//! key's hash class, as in Redis Cluster), or in an available bucket by position on the ring. A large key of a
//! consistent bucket spans several lines, its *pieces*, which are sent one by one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use torc_core::base::limits::BATCH_BYTES_MAX;
use torc_core::cluster::ring::placement_hash;
use torc_frontends::http::api::BucketMode;
use torc_frontends::http::percent_decode;
use torc_host::config::home;
use torc_txn::slots::slot_of;

use super::conversion::Conversion;
use super::lines::Entry;
use super::pieces::Pieces;
use super::revisions::Raiser;
use super::sources::{self, Doubts, Source, Sources};
use super::tables;
use super::tables::source::Source as TableSource;
use crate::client::percent;
use crate::failure::{Failure, Intent};
use crate::flags::values;
use crate::input::slot_order::SlotOrder;
use crate::session::workers::WorkerPool;
use crate::session::{Session, buckets, dynamodb};
use crate::terminal::progress::ProgressMeter;
use crate::terminal::{note, print_line};

/// A batch is full at so many records or bytes. It is small, because a client's request may have to wait for it.
const LINES_MAX: usize = 100;
const BYTES_MAX: usize = 128 << 10;
/// To keep the lines of a key together, a batch grows up to these.
const OVERFULL_LINES_MAX: usize = 500;
const OVERFULL_BYTES_MAX: usize = 2 << 20;
/// Enough batches to keep an idle cluster busy. Beside clients the node runs only a few of them at a time.
const CONNECTIONS: usize = 16;
/// The most keys without a last piece, whose names are kept. An export has one for each large key that was deleted
/// while it was read.
const UNFINISHED_MAX: usize = 10_000;

/// `torc import`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").args(["bucket", "all"]).required(true))]
pub struct ImportArgs {
    /// The bucket, of the same kind as the one that was exported (a merging one takes lww too, and a consistent one
    /// takes both); or ddb.NAME for a DynamoDB table
    pub bucket: Option<String>,
    /// The file to read, or the folder of DynamoDB's export to S3 [default: standard input]
    #[arg(value_parser = home::parser())]
    pub file: Option<PathBuf>,
    /// A table's schema: what `aws dynamodb describe-table` prints, or the schema file of `torc export` [default:
    /// NAME.table.json beside the file]
    #[arg(long, value_name = "FILE", conflicts_with = "all", value_parser = home::parser())]
    pub table: Option<PathBuf>,
    /// Import every file that `torc export --all` wrote into this directory, and create the buckets that are missing
    #[arg(long, value_name = "DIR", value_parser = home::parser())]
    pub all: Option<PathBuf>,
    /// Import what is there although it is not a complete export: lines that you chose or gave other keys, or what is
    /// left of a backup
    #[arg(long)]
    pub partial: bool,
    /// Answers to wait for: a number or a name such as quorum
    #[arg(long, value_parser = values::quorum)]
    pub w: Option<String>,
    /// A signal is a failure, so that the caller can clean up.
    #[arg(skip)]
    fails_on_signals: bool,
}

impl ImportArgs {
    pub(crate) fn of_file(bucket: &str, file: &Path) -> Self {
        Self {
            bucket: Some(bucket.to_owned()),
            file: Some(file.to_owned()),
            table: None,
            all: None,
            partial: false,
            w: None,
            fails_on_signals: true,
        }
    }
}

/// Where the lines of a file go.
#[derive(Clone)]
struct Target {
    bucket: String,
    /// The file and its bucket, for errors.
    origin: String,
    w: Option<String>,
}

/// What was merged.
#[derive(Default)]
pub(crate) struct Merged {
    pub records: u64,
    /// Records that a consistent bucket or a table has skipped, because their keys exist or they have expired.
    pub skipped: u64,
}

/// The body of `POST /v1/records/{bucket}`.
#[derive(Serialize)]
struct Items<'a> {
    items: Vec<Item<'a>>,
}

#[derive(Serialize)]
struct Item<'a> {
    key: &'a str,
    sort: &'a str,
    record: String,
}

/// The answer to `POST /v1/records/{bucket}`.
#[derive(Deserialize)]
struct Answered {
    skipped: u64,
    /// The indexes of the request's items that were not merged.
    failed: BTreeSet<usize>,
}

/// An import under way.
struct Import {
    pool: WorkerPool<(Target, Vec<Entry>), Merged>,
    progress: ProgressMeter,
    /// Warnings about incomplete or unverifiable exports, yet to be printed.
    doubts: Doubts,
    /// The lines that are gathered for the next request. `batch_bytes` is their size.
    batch: Vec<Entry>,
    batch_bytes: usize,
    skipped: u64,
    /// One of the buckets so far is available.
    has_available: bool,
    has_siblings: bool,
    /// Large keys that lack their last piece.
    unfinished: Vec<String>,
}

/// Sends lines over several connections; the first that is not merged ends it and is named.
pub(crate) fn run(args: &ImportArgs, session: &mut Session) -> Result<(), Failure> {
    let mut doubts = Doubts::new(args.partial);
    let bucket = args.bucket.as_deref().unwrap_or_default();
    let file = args.file.as_deref();
    let schema = args.table.as_deref();
    let Sources {
        buckets: sources,
        tables: of_tables,
        etcd: mut of_etcd,
        tables_requests_max,
    } = match &args.all {
        Some(dir) => sources::of_directory(dir, &mut doubts, session)?,
        None if schema.is_some() || dynamodb::named_by(bucket).is_some() => {
            let source = TableSource::of_arguments(bucket, file, schema, &mut doubts, session);
            Sources {
                tables: vec![source.map_err(sources::before_anything)?],
                ..Sources::default()
            }
        }
        None => sources::of_file(bucket, file, &mut doubts, session)?,
    };
    doubts.tell();
    let wanted = of_etcd.iter_mut().map(|source| source.is_wanted(session));
    let wanted = wanted.collect::<Result<Vec<bool>, _>>()?;
    for source in &of_tables {
        tables::import::create(source, session)?;
    }
    let keys = of_etcd.iter().map(|source| source.snapshot.keys);
    let items = of_tables.iter().map(|source| source.records).chain(keys).map(Some);
    let mut import = Import {
        pool: WorkerPool::with_workers(CONNECTIONS, session, merge_all)?,
        progress: ProgressMeter::new("merged", sources.iter().map(|source| source.records).chain(items).sum()),
        doubts,
        batch: Vec::new(),
        batch_bytes: 0,
        skipped: 0,
        has_available: false,
        has_siblings: false,
        unfinished: Vec::new(),
    };
    if args.fails_on_signals {
        import
            .pool
            .fail_on_signals()
            .map_err(|error| Failure::local("no_signals", error.to_string()))?;
    }
    let sent = sources.iter().try_for_each(|source| {
        let target = Target {
            bucket: percent::encode(source.bucket.as_bytes()),
            origin: source.origin.clone(),
            w: args.w.clone(),
        };
        import.send(source, &target, session)
    });
    let sent = (sent.and_then(|()| import.wait()))
        .and_then(|()| tables::import::send(&of_tables, session, |merged| import.count(merged)));
    // Quotas come last, since they would refuse items. They come after a failure too: the next import finds the tables,
    // and leaves their settings alone.
    sent.and(tables::import::limit(&of_tables, tables_requests_max, session))?;
    for (source, is_wanted) in of_etcd.iter_mut().zip(wanted) {
        if is_wanted {
            let added = &mut |is_added| import.count(Some(Merged::of_one(is_added)));
            (source.snapshot).copy(&source.bucket, false, session, added, std::convert::identity)?;
        } else {
            let skipped = source.snapshot.keys;
            import.count(Some(Merged { records: 0, skipped }));
        }
    }
    import.doubts.tell();
    let records = import.progress.finish(session.json);
    if sources.is_empty() && !session.json {
        if import.skipped > 0 && of_etcd.is_empty() {
            note(&format!(
                "items skipped: {}; the table, or an earlier line, had their keys",
                import.skipped
            ));
        }
        return Ok(());
    }
    if import.has_siblings && is_before_0_6(session) {
        note(
            "warning: the node runs a release before 0.6.0, so in a bucket with siblings, keys that were deleted \
             lately are not back; import again at an upgraded node",
        );
    }
    if import.has_available && import.skipped == 0 && !session.json {
        note("what is newer there has stayed");
    }
    report(records, import.skipped, &import.unfinished, session.json)
}

impl Import {
    fn send(&mut self, source: &Source, target: &Target, session: &mut Session) -> Result<(), Failure> {
        let mut reader = source.reader(&self.doubts);
        // A failure to read the bucket's settings is ignored here: sending the first line will report what is wrong.
        let view = buckets::read(&source.bucket, session).ok();
        let is_available = view.as_ref().is_some_and(|view| view.mode == BucketMode::Available);
        self.has_available |= is_available;
        self.has_siblings |= source.bucket_kind == "siblings";
        let is_consistent = view.is_some() && !is_available;
        let mut raiser = Raiser::default();
        let mut order = SlotOrder::new(is_available || view.is_some_and(|view| view.has_slots()));
        // `existing` is a large key whose first piece the node has skipped, as it does if the key exists. Its further
        // pieces are not sent.
        let mut pieces = Pieces::default();
        let mut existing = None;
        let mut conversion = Conversion::new();
        while let Some(entry) = conversion.next(&mut reader).map_err(|flaw| self.broken_off(flaw))? {
            if let Some(told) = reader.revision
                && !is_available
            {
                raiser.cover(told, &source.bucket, session)?;
            }
            if let folded @ 1.. = conversion.take_folded() {
                self.progress.add(0, folded);
            }
            pieces.note(&entry.key, entry.piece.as_ref().is_none_or(|piece| piece.is_last));
            if self.unfinished.len() + pieces.abandoned() > UNFINISHED_MAX {
                let why = format!(
                    "{}: more than {UNFINISHED_MAX} keys lack their last piece; keep the lines in their order",
                    source.origin
                );
                return Err(self.broken_off(Failure::local("bad_line", why)));
            }
            // The pieces of a large key must arrive in order, so this thread sends them all.
            if let Some(piece) = &entry.piece {
                let is_wanted = piece.number == 0 || existing.as_ref() != Some(&entry.key);
                let merged = if is_wanted {
                    merge(session, target, &entry)?
                } else {
                    Merged::of_one(false)
                };
                if piece.number == 0 {
                    existing = (merged.skipped > 0).then_some(entry.key);
                }
                if conversion.records > 0 && piece.number > 0 {
                    self.progress.add(0, 1);
                } else {
                    self.count(Some(merged));
                }
                continue;
            }
            let slot = if is_available {
                ring_position_of(&entry, &source.bucket)
            } else {
                slot_in(&entry)
            };
            order.push(slot, entry.bytes(), entry);
            std::iter::from_fn(|| order.overflow()).try_for_each(|entry| self.add(entry, target))?;
        }
        let told = reader.revision.unwrap_or(0);
        if source.records.is_none() {
            source
                .judge(reader, &mut self.doubts)
                .map_err(|flaw| self.broken_off(flaw))?;
        }
        // A bucket of locks may have given many tokens, and have no key.
        if is_consistent && conversion.records == 0 {
            raiser.cover(told, &source.bucket, session)?;
        }
        std::iter::from_fn(|| order.pop()).try_for_each(|entry| self.add(entry, target))?;
        self.flush(target)?;
        let unfinished = pieces.unfinished().map(|key| format!("{}/{key}", source.bucket));
        self.unfinished.extend(unfinished);
        if conversion.records > 0 && !session.json {
            note(&format!(
                "note: bucket '{}' is consistent, so the export's {} records are converted, and counted by key",
                source.bucket, conversion.records
            ));
        }
        Ok(())
    }

    fn add(&mut self, entry: Entry, target: &Target) -> Result<(), Failure> {
        if ends_before(&self.batch, self.batch_bytes, &entry) {
            self.flush(target)?;
        }
        self.batch_bytes += entry.bytes();
        self.batch.push(entry);
        Ok(())
    }

    fn flush(&mut self, target: &Target) -> Result<(), Failure> {
        let bytes = std::mem::take(&mut self.batch_bytes);
        let job = (target.clone(), std::mem::take(&mut self.batch));
        for merged in self.pool.ask_sized(job, bytes)? {
            self.count(Some(merged));
        }
        Ok(())
    }

    fn count(&mut self, merged: Option<Merged>) {
        let Merged { records, skipped } = merged.unwrap_or_default();
        self.progress.add(records, records + skipped);
        self.skipped += skipped;
    }

    fn wait(&mut self) -> Result<(), Failure> {
        while let merged @ Some(_) = self.pool.take()? {
            self.count(merged);
        }
        Ok(())
    }

    /// Waits for the batches in flight, and adds to a flaw's message how many records were merged. A flaw in piped
    /// input is found only after earlier lines have been sent.
    fn broken_off(&mut self, flaw: Failure) -> Failure {
        if let Err(failure) = self.wait() {
            return failure;
        }
        match self.progress.records() {
            0 => flaw.reworded(|why| format!("nothing was imported: {why}")),
            records => flaw.reworded(|why| format!("{records} records were merged, and then: {why}")),
        }
    }
}

/// True if the node lacks a route of release 0.6.0. Its version takes a grant that an import does not need.
fn is_before_0_6(session: &mut Session) -> bool {
    let answer = session.call(
        Intent::Read,
        Method::GET,
        "/v1/snapshot/default",
        &[],
        bytes::Bytes::new(),
        &[404, 405],
    );
    answer.is_ok_and(|answer| answer.status == 404)
}

/// Whether the batch is to be sent before `next` is added. Batches run concurrently, and of the lines of one key the
/// first must win. Sorting has put those together, so a full batch still takes the lines in its last key's slot.
fn ends_before(batch: &[Entry], bytes: usize, next: &Entry) -> bool {
    let is_full = batch.len() >= LINES_MAX || bytes >= BYTES_MAX;
    let is_overfull = batch.len() >= OVERFULL_LINES_MAX || bytes >= OVERFULL_BYTES_MAX;
    is_overfull || (is_full && batch.last().map(slot_in) != Some(slot_in(next)))
}

fn slot_in(entry: &Entry) -> u16 {
    percent_decode(&entry.key).map_or(0, |key| slot_of(&key))
}

/// The number to sort by that brings the records of a partition together, so that they share reads and writes. An
/// export has that order already only if it goes into a bucket of the same name.
fn ring_position_of(entry: &Entry, bucket: &str) -> u16 {
    percent_decode(&entry.key).map_or(0, |key| (placement_hash(bucket, &key) >> 48) as u16)
}

impl Merged {
    fn of_one(is_used: bool) -> Self {
        Self {
            records: is_used.into(),
            skipped: (!is_used).into(),
        }
    }
}

/// Sends all lines in one request. Those that it does not merge are sent one by one, with retries, so that a failure
/// names its line.
fn merge_all(session: &mut Session, (target, entries): (Target, Vec<Entry>)) -> Result<Merged, Failure> {
    let answered = merge_together(session, &target, &entries);
    let mut skipped = answered.as_ref().map_or(0, |answered| answered.skipped);
    for (index, entry) in entries.iter().enumerate() {
        if answered
            .as_ref()
            .is_none_or(|answered| answered.failed.contains(&index))
        {
            skipped += merge(session, &target, entry)?.skipped;
        }
    }
    let records = (entries.len() as u64).saturating_sub(skipped);
    Ok(Merged { records, skipped })
}

/// Sends the lines in one request, if they allow it. `None` if they were not sent, or their outcome is unknown.
fn merge_together(session: &mut Session, target: &Target, entries: &[Entry]) -> Option<Answered> {
    // Of two lines with one key the first must win, even if it fails at its first try.
    let names = BTreeSet::from_iter(entries.iter().map(|entry| (&entry.key, &entry.sort)));
    let bytes: usize = entries.iter().map(|entry| entry.record.len()).sum();
    if entries.is_empty() || names.len() < entries.len() || bytes > BATCH_BYTES_MAX / 2 {
        return None;
    }
    let items = entries.iter().map(|entry| Item {
        key: &entry.key,
        sort: &entry.sort,
        record: STANDARD.encode(&entry.record),
    });
    let body = serde_json::to_vec(&Items { items: items.collect() }).ok()?;
    let query = percent::query(&[("w", target.w.clone())]);
    let path = format!("/v1/records/{}{query}", target.bucket);
    let answer = session
        .call(Intent::Write, Method::POST, &path, &[], body.into(), &[200])
        .ok()?;
    serde_json::from_slice(&answer.body).ok()
}

/// Merges one line, which a failure names. Some lines after it may be merged by then, and some before it not.
fn merge(session: &mut Session, Target { bucket, origin, w }: &Target, entry: &Entry) -> Result<Merged, Failure> {
    let Entry {
        number,
        key,
        sort,
        record,
        ..
    } = entry;
    let w = percent::query(&[("w", w.clone())]).replace('?', "&");
    let path = format!("/v1/records/{bucket}/{key}?sort={sort}{w}");
    match session.with_retries(|session| session.call(Intent::Write, Method::PUT, &path, &[], record.clone(), &[204])) {
        Ok(answer) => Ok(Merged::of_one(!answer.headers.contains_key("torc-skipped"))),
        Err(failure) => Err(failure.reworded(|why| {
            format!(
                "line {number} of {origin}: {why}; when that is fixed, import all again: what is merged already \
                stays as it is"
            )
        })),
    }
}

fn report(records: u64, skipped: u64, unfinished: &[String], as_json: bool) -> Result<(), Failure> {
    match (as_json, skipped) {
        (true, 0) => print_line(&json!({ "records": records }).to_string()),
        (true, _) => print_line(&json!({ "records": records, "skipped": skipped }).to_string()),
        (false, 0) => {}
        (false, _) => note(&format!(
            "records skipped: {skipped}; they have expired, or their keys exist and stay, even if older"
        )),
    }
    if unfinished.is_empty() {
        return Ok(());
    }
    let text = format!(
        "all is imported except {}, whose last piece is missing: the file is cut short, or the key went away during \
         the export",
        unfinished.join(", ")
    );
    Err(Failure::local("bad_line", text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(key: &str) -> Entry {
        Entry {
            number: 1,
            key: key.into(),
            sort: String::new(),
            record: bytes::Bytes::new(),
            piece: None,
            to_convert: None,
        }
    }

    #[test]
    fn a_full_batch_keeps_the_lines_of_its_last_key_together_and_still_has_a_bound() {
        for (lines, bytes, next, is_ended) in [
            (LINES_MAX - 1, BYTES_MAX - 1, "b", false),
            (LINES_MAX, 0, "b", true),
            (1, BYTES_MAX, "b", true),
            (LINES_MAX, BYTES_MAX, "a", false),
            (LINES_MAX, BYTES_MAX, "%61", false),
            (OVERFULL_LINES_MAX, 0, "a", true),
            (1, OVERFULL_BYTES_MAX, "a", true),
        ] {
            let batch = Vec::from_iter((0..lines).map(|_| line("a")));
            assert_eq!(
                ends_before(&batch, bytes, &line(next)),
                is_ended,
                "{lines}, {bytes}, {next}"
            );
        }
    }
}
