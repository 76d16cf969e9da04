//! `torc export`: writes the records of buckets as JSON lines. Each record is in its stored form, so that its version
//! history and its expiry survive an import. A large key of a consistent bucket takes several lines, its *pieces*. Each
//! line also carries a link of a hash chain, the *proof* that the export is complete (`proof.rs`).

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use serde::Deserialize;
use serde_json::json;
use torc_core::model::bucket::TABLES_BUCKET;
use torc_frontends::http::api::{BucketApi, BucketMode, BucketView};
use torc_host::config::home;
use torc_redis::Piece;

use super::lines::{Content, Line};
use super::output::{Output, misleading_directory, misleading_name};
use super::pieces::Pieces;
use super::proof::{self, NO_RECORDS, Prover, Sum};
use super::revisions::UNTOLD_MAX;
use super::settings::Settings;
use super::snapshot::{NO_SNAPSHOT, Snapshot};
use super::sources::buckets_in;
use super::tables::export::Tables;
use super::{etcd, tables};
use crate::client::paths::bucket_path;
use crate::client::percent;
use crate::failure::Failure;
use crate::flags::values;
use crate::session::pages::each_page;
use crate::session::workers::WorkerPool;
use crate::session::{Session, dynamodb};
use crate::terminal::progress::ProgressMeter;
use crate::terminal::{note, print_line, shown};

/// The file that marks a directory whose export did not finish.
pub(crate) const INCOMPLETE: &str = "INCOMPLETE";
/// Records that one request asks for.
const PAGE_ITEMS: usize = 1_000;

/// `torc export`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").args(["bucket", "all"]).required(true))]
pub struct ExportArgs {
    /// The bucket, or ddb.NAME for a DynamoDB table
    pub bucket: Option<String>,
    /// The file to write, in gzip if its name ends in .gz; an older one stays until the new one is complete [default:
    /// standard output]
    #[arg(long, short, value_name = "FILE", conflicts_with = "all", value_parser = home::parser())]
    pub output: Option<PathBuf>,
    /// Where to write a table's schema and the check of its items [default: NAME.table.json beside the file of -o]
    #[arg(long, value_name = "FILE", conflicts_with = "all", value_parser = home::parser())]
    pub table: Option<PathBuf>,
    /// Export every table and every bucket, each into a file of its name in this directory, and their settings
    #[arg(long, value_name = "DIR", value_parser = home::parser())]
    pub all: Option<PathBuf>,
    /// Replicas to read of each record. Only `quorum` reads strictly, and fewer may miss writes and deletions; a
    /// consistent bucket always needs its majority
    #[arg(long, default_value = "quorum", value_parser = values::quorum)]
    pub r: String,
    /// Reads strictly whatever `r` is.
    #[arg(skip)]
    is_strict: bool,
}

impl ExportArgs {
    /// An export that fails unless every replica of every record has answered.
    pub(crate) fn of_all_replicas(bucket: &str, file: &Path) -> Self {
        Self {
            bucket: Some(bucket.to_owned()),
            output: Some(file.to_owned()),
            table: None,
            all: None,
            r: "all".into(),
            is_strict: true,
        }
    }
}

/// Key and sort key are percent-encoded, the record's stored form is in base64.
#[derive(Deserialize)]
struct Item {
    key: String,
    sort: String,
    record: String,
}

/// Records of a bucket, to be written as lines.
struct Part {
    items: Vec<Item>,
    is_consistent: bool,
}

/// JSON lines that still lack their link of the hash chain, each with the hash of its record and names.
type Lines = Vec<(Vec<u8>, u64)>;

/// The threads that format lines. They fail only on a signal.
type Formatters = WorkerPool<Part, Result<Lines, Failure>>;

/// Reads one bucket after another. One that can't be read does not keep the others from being exported.
pub(crate) fn run(args: &ExportArgs, session: &mut Session) -> Result<(), Failure> {
    if args.table.is_some() && args.bucket.as_deref().and_then(dynamodb::named_by).is_none() {
        let text = "--table names a file for the schema of a DynamoDB table, ddb.NAME";
        return Err(Failure::local("bad_request", text));
    }
    let named = args.output.iter().chain(&args.table);
    let mut warnings = Vec::from_iter(named.filter_map(|path| misleading_name(path)));
    warnings.extend(args.all.as_deref().and_then(misleading_directory));
    if !session.json {
        for warning in warnings.iter() {
            note(&format!("warning: {warning}"));
        }
    }
    let mut progress = ProgressMeter::new("exported", None);
    let mut missing = Vec::new();
    let mut all_tables = None;
    let mut lacks_snapshot = false;
    let mut formatters = WorkerPool::start(session, |_, part| Ok(lines(&part)))?;
    let has_files = args.output.is_some() || args.all.is_some();
    let mut directory = args
        .all
        .as_ref()
        .map(|dir| Directory::begin(dir, session))
        .transpose()?;
    let buckets = match &directory {
        Some(directory) => Vec::from_iter(directory.settings.names()),
        None => Vec::from_iter(args.bucket.clone()),
    };
    for (at, bucket) in buckets.into_iter().enumerate() {
        if bucket == TABLES_BUCKET
            && let Some(why) = directory.as_mut().and_then(|directory| directory.unlisted.take())
        {
            missing.push((bucket, why));
            continue;
        }
        let is_etcd = match &directory {
            Some(directory) => directory.settings.is_etcd(&bucket),
            None => (session.read::<BucketView>(&bucket_path(&bucket))).is_ok_and(|it| it.api == Some(BucketApi::Etcd)),
        };
        let file_of = if is_etcd { etcd::file_of } else { file_of };
        let path = args
            .all
            .as_ref()
            .map(|dir| file_of(dir, &bucket))
            .or(args.output.clone());
        let output = path.as_deref().map_or_else(|| Ok(Output::stdout()), Output::create);
        let output = output.map_err(unwritable)?;
        if has_files && at == 0 {
            formatters.fail_on_signals().map_err(unwritable)?;
        }
        let table = match &directory {
            Some(directory) => directory.settings.tables.get(&bucket).map(String::as_str),
            None => dynamodb::named_by(&bucket),
        };
        let mut count = |items| {
            progress.add(items, 0);
            // This fails if a signal has come, which ends the export.
            formatters.discard()
        };
        let written = match table {
            Some(table) => {
                let beside = if output.path().is_some() { path } else { None };
                let schema = args.table.clone().or(beside.as_deref().map(tables::schema_beside));
                // All tables share one snapshot, since a transaction may write several. If that fails, as it does if
                // one table has lost a record, the others are saved one by one.
                if let Some(directory) = &directory
                    && all_tables.is_none()
                {
                    let names = directory.settings.tables.values().map(String::as_str);
                    all_tables = Some(match Tables::fetch(TABLES_BUCKET, names, session, || count(0)) {
                        Err(why) if is_fatal(&why) => return Err(why),
                        fetched => fetched,
                    });
                    if let Err(why) = tables::export::check_none_is_new(&directory.settings.tables, session) {
                        missing.push((TABLES_BUCKET.to_owned(), why));
                    }
                }
                let mut one_table = None;
                let fetched = match &mut all_tables {
                    Some(Ok(all)) => Ok(all),
                    _ => Tables::fetch(&bucket, [table], session, || count(0)).map(|one| one_table.insert(one)),
                };
                fetched.and_then(|fetched| {
                    lacks_snapshot |= !fetched.has_snapshot();
                    tables::export::write(table, fetched, output, schema, session, count)
                })
            }
            None if is_etcd => etcd::write(&bucket, output, session, count),
            None => BucketSource::open(&bucket, session, || count(0)).and_then(|source| {
                lacks_snapshot |= matches!(source, BucketSource::Pages { is_consistent: true });
                write_bucket(&bucket, source, args, output, session, &mut formatters, &mut progress)
            }),
        };
        match written {
            Ok(sum) => {
                if let Some(directory) = &mut directory {
                    directory.settings.files.get_or_insert_default().insert(bucket, sum);
                    directory.write_lists().map_err(unwritable)?;
                }
            }
            Err(why) if is_fatal(&why) => return Err(why),
            Err(why) => {
                formatters.discard()?;
                missing.push((bucket, why));
            }
        }
    }
    if let Some(Err(why)) = all_tables
        && !missing.iter().any(|(bucket, _)| dynamodb::named_by(bucket).is_some())
    {
        let why = why.reworded(|why| format!("each table has its file, but not all are of one moment. {why}"));
        missing.push((TABLES_BUCKET.to_owned(), why));
    }
    if lacks_snapshot {
        warnings.push(NO_SNAPSHOT.into());
        if !session.json {
            note(&format!("warning: {NO_SNAPSHOT}"));
        }
    }
    if !missing.is_empty() {
        return Err(incomplete(&missing, args));
    }
    let records = progress.finish(session.json);
    if session.json {
        let mut summary = json!({ "records": records });
        if !warnings.is_empty() {
            summary["warnings"] = warnings.into();
        }
        let summary = summary.to_string();
        // Without a file, standard output carries the export, so the summary goes to standard error.
        if has_files {
            print_line(&summary);
        } else {
            note(&summary);
        }
    }
    Ok(())
}

/// True for a failure that ends the export of all buckets.
fn is_fatal(why: &Failure) -> bool {
    why.error["error"] == "interrupted" || why.error["error"] == "unwritable"
}

/// Where the records of a bucket are read.
enum BucketSource {
    Snapshot(Snapshot),
    /// The bucket itself. It is available, or the node is of a release without snapshots.
    Pages {
        is_consistent: bool,
    },
}

impl BucketSource {
    fn open(
        bucket: &str,
        session: &mut Session,
        after_part: impl FnMut() -> Result<(), Failure>,
    ) -> Result<Self, Failure> {
        let is_consistent = session.read::<BucketView>(&bucket_path(bucket))?.mode == BucketMode::Consistent;
        let snapshot = is_consistent.then(|| Snapshot::fetch(bucket, session, after_part));
        let snapshot = snapshot.transpose().map_err(|why| in_own_words(why, true))?.flatten();
        Ok(snapshot.map_or(Self::Pages { is_consistent }, Self::Snapshot))
    }
}

fn write_bucket(
    bucket: &str,
    source: BucketSource,
    args: &ExportArgs,
    mut output: Output,
    session: &mut Session,
    formatters: &mut Formatters,
    progress: &mut ProgressMeter,
) -> Result<Sum, Failure> {
    let mut prover = Prover::default();
    let mut write = |mut text: Vec<u8>, lines: Lines| {
        for (line, digest) in &lines {
            prover.push(line, *digest, &mut text);
        }
        progress.add(lines.len() as u64, 0);
        output.write(&text).map_err(unwritable)
    };
    let mut has_revision_line = false;
    match source {
        BucketSource::Pages { is_consistent } => {
            copy(bucket, is_consistent, args, session, formatters, |lines| {
                write(Vec::new(), lines?)
            })?;
        }
        BucketSource::Snapshot(mut snapshot) => {
            let mut untold = Some(snapshot.moment.revision);
            // The line that must precede the first record, whose key has this revision; `None` if there is no record.
            let mut opening = |first: Option<u64>| {
                let revision = untold
                    .take()
                    .filter(|revision| revision.saturating_sub(first.unwrap_or(0)) > UNTOLD_MAX);
                has_revision_line |= revision.is_some();
                let line = revision.map(|revision| proof::revision_line(revision, first.is_some()));
                line.unwrap_or_default().into_bytes()
            };
            snapshot.pieces(|pieces| {
                let first = pieces.first().and_then(|(_, piece)| Piece::decode(piece));
                let text = first.map(|first| opening(Some(first.stamp))).unwrap_or_default();
                let items = pieces.iter().map(|(key, piece)| Item {
                    key: percent::encode(key),
                    sort: String::new(),
                    record: STANDARD.encode(piece),
                });
                let part = Part {
                    items: items.collect(),
                    is_consistent: true,
                };
                write(text, lines(&part)?)?;
                // This fails if a signal has come, which ends the export.
                formatters.discard()
            })?;
            write(opening(None), Lines::new())?;
        }
    }
    let (last_line, sum) = prover.finish();
    // An empty export gets a line that says so. With `--all`, the manifest does that.
    let needs_mark = sum.records == 0 && args.all.is_none() && !has_revision_line;
    let written = output.write(if needs_mark { NO_RECORDS.as_bytes() } else { &last_line });
    written.and_then(|()| output.finish()).map(|()| sum).map_err(unwritable)
}

/// A backup of all buckets. Its two lists, the manifest and the file `INCOMPLETE`, always say which files are new, so a
/// backup that fails or is killed never looks complete.
struct Directory<'a> {
    path: &'a Path,
    settings: Settings,
    /// Why DynamoDB's tables could not be listed. The name of the bucket that holds them all then stands for them in
    /// the lists, and never gets a file.
    unlisted: Option<Failure>,
}

impl<'a> Directory<'a> {
    fn begin(path: &'a Path, session: &mut Session) -> Result<Self, Failure> {
        let mut settings = Settings::of_cluster(session)?;
        if !settings.has_databases() && !session.json {
            note(
                "note: this backup has only the buckets that the key may read; and without `monitor`, it does not say \
                 which bucket is which Redis database",
            );
        }
        let mut unlisted = None;
        if settings.may_have_tables {
            settings.tables = tables::export::all(session).unwrap_or_else(|why| {
                unlisted = Some(why.reworded(|why| format!("its tables can't be listed. {why}")));
                [(TABLES_BUCKET.to_owned(), String::new())].into()
            });
            // A user who may read only some tables does not see this quota.
            settings.tables_requests_max = match session.json_of(&bucket_path(TABLES_BUCKET)) {
                Err(why) if why.error["error"] == "forbidden" || why.error["error"] == "no_such_bucket" => None,
                view => view?["requests_max"].as_u64(),
            };
        }
        let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
        made.map_err(unwritable)?;
        // Such a file may be the only copy of a dropped bucket, so it stays.
        let mut left_over = buckets_in(path).map_err(unwritable)?;
        left_over.retain(|bucket| match dynamodb::named_by(bucket) {
            Some(_) => unlisted.is_none() && !settings.tables.contains_key(bucket),
            None => settings.kind_of(bucket).is_none(),
        });
        if !session.json {
            for bucket in left_over.iter() {
                let file = file_of(path, bucket);
                note(&format!(
                    "note: {} is of no bucket of this cluster: it stays, and is no part of this backup",
                    file.display()
                ));
            }
        }
        settings.files = Some(BTreeMap::new());
        settings.left_over = left_over;
        let directory = Self {
            path,
            settings,
            unlisted,
        };
        directory.write_lists().map_err(unwritable)?;
        Ok(directory)
    }

    fn write_lists(&self) -> io::Result<()> {
        let is_written = |bucket: &String| self.settings.files.iter().any(|files| files.contains_key(bucket));
        let lacking = Vec::from_iter(self.settings.names().filter(|bucket| !is_written(bucket)));
        let mark = self.path.join(INCOMPLETE);
        if !lacking.is_empty() {
            let mut list = Output::create(&mark)?;
            list.write(format!("{}\n", lacking.join(", ")).as_bytes())?;
            list.finish()?;
        }
        self.settings.write(self.path)?;
        if lacking.is_empty() && mark.exists() {
            std::fs::remove_file(mark)?;
        }
        Ok(())
    }
}

/// Reads a bucket page by page, while several threads make lines of what has come. Keys written meanwhile may or may
/// not be in it.
fn copy(
    bucket: &str,
    is_consistent: bool,
    args: &ExportArgs,
    session: &mut Session,
    formatters: &mut Formatters,
    mut write: impl FnMut(Result<Lines, Failure>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut last_key = String::new();
    let mut pieces = Pieces::default();
    let path = records_path(bucket, if is_consistent { "quorum" } else { &args.r }, args.is_strict);
    each_page(&path, session, |mut items: Vec<Item>, _| {
        if is_consistent {
            // Only the last key of a page can continue, and it does so at the start of the next page.
            for item in items.first().into_iter().chain(items.iter().skip(1).next_back()) {
                if let Some(piece) = STANDARD
                    .decode(&item.record)
                    .ok()
                    .and_then(|stored| Piece::decode(&stored.into()))
                {
                    pieces.note(&item.key, piece.is_last);
                }
            }
        } else {
            // A hash's head, the record with an empty sort key that stands for the hash itself, comes again on each
            // page that has fields of it. Only the first is kept.
            items
                .retain(|item| std::mem::replace(&mut last_key, item.key.clone()) != item.key || !item.sort.is_empty());
        }
        formatters
            .ask(Part { items, is_consistent })?
            .map_or(Ok(()), &mut write)?;
        // The pieces of a key must keep their order.
        if is_consistent {
            formatters.take_all(&mut write)?;
        }
        Ok(())
    })
    .map_err(|why| in_own_words(why, is_consistent || args.is_strict))?;
    for key in pieces.unfinished() {
        note(&format!(
            "torc: {bucket}/{key} went away while its pieces were read: an import will leave it out"
        ));
    }
    formatters.take_all(write)
}

/// Rewords a quorum failure, because the node's advice names options of other commands.
fn in_own_words(mut why: Failure, is_quorum_fixed: bool) -> Failure {
    if let (Some(needed), Some(answered)) = (why.error["needed"].as_u64(), why.error["answered"].as_u64()) {
        let or_less = if is_quorum_fixed || answered == 0 {
            String::new()
        } else {
            format!(", or try --r {answered}, which may miss writes")
        };
        why.error["message"] =
            format!("{needed} of its replicas must answer, and {answered} did; start the nodes that are down{or_less}")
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

fn records_path(bucket: &str, r: &str, is_strict: bool) -> String {
    // Read strictly, so that the export shows no state that a later read could miss. With fewer answers, that would
    // need more replicas.
    let query = percent::query(&[
        ("limit", Some(PAGE_ITEMS.to_string())),
        ("r", Some(r.to_owned())),
        ("strict", (r == "quorum" || is_strict).then(|| "true".to_owned())),
    ]);
    format!("/v1/records/{}{query}", percent::encode(bucket.as_bytes()))
}

/// The file of a bucket in a directory that holds all.
pub(crate) fn file_of(dir: &Path, bucket: &str) -> PathBuf {
    dir.join(format!("{bucket}.jsonl"))
}

fn lines(part: &Part) -> Result<Lines, Failure> {
    let mut lines = Vec::with_capacity(part.items.len());
    for Item { key, sort, record } in &part.items {
        let content = STANDARD
            .decode(record)
            .ok()
            .and_then(|stored| Content::decode(&stored.into(), part.is_consistent));
        let content =
            content.ok_or_else(|| bad_answer(&format!("the record of {key} is damaged, or of a later version")))?;
        if let Content::Piece(piece) = &content
            && piece.is_last
            && piece.has_changed
        {
            note(&format!(
                "torc: the {} {key} was written while its pieces were read: the export may hold a state that it never \
                 had",
                piece.type_name()
            ));
        }
        let line = serde_json::to_vec(&Line::new(key, sort, record, &content)).expect("texts are legal JSON");
        lines.push((line, proof::digest(key, sort, record)));
    }
    Ok(lines)
}

fn bad_answer(why: &str) -> Failure {
    Failure::local("bad_answer", why)
}

pub(crate) fn unwritable(error: io::Error) -> Failure {
    Failure::local("unwritable", format!("cannot write the export: {error}"))
}
