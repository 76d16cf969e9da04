//! An import's sources. Each file, and a directory as a whole, is checked before anything is imported. A file's *proof*
//! is the hash chain over its lines (`proof.rs`). A *gap* is any sign that an export is incomplete: an error, unless
//! `--partial` is given. `then` are the settings in the export, and `now` those of the cluster.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};

use torc_core::cluster::UPGRADE_MARKER;
use torc_core::model::bucket::{Bucket, TABLES_BUCKET};
use torc_frontends::http::api::UpgradeState;
use torc_host::escaping::shell_word;

use super::export::{INCOMPLETE, file_of};
use super::lines::{Reader, not_whole, takes};
use super::proof::Sum;
use super::settings::{self, Settings};
use super::tables::source::Source as TableSource;
use super::{etcd, tables};
use crate::failure::Failure;
use crate::input::{gzip, open, unreadable};
use crate::session::{Session, buckets, dynamodb};
use crate::terminal::note;

/// All that one import reads.
#[derive(Default)]
pub(crate) struct Sources {
    pub buckets: Vec<Source>,
    pub tables: Vec<TableSource>,
    pub etcd: Vec<etcd::Source>,
    /// The quota of all tables together, if the import makes the cluster's first tables.
    pub tables_requests_max: Option<u64>,
}

/// What to read into a bucket.
pub(crate) struct Source {
    /// The bucket that takes it.
    pub bucket: String,
    /// What errors call it.
    pub origin: String,
    /// How many records it has; `None` for a pipe, which is checked only as it is imported.
    pub records: Option<u64>,
    pub bucket_kind: String,
    file: File,
    /// The count and hash that the manifest of its directory lists for the file.
    listed: Option<Sum>,
    /// An empty file is no sign of a lost export here: its directory has no list of files, as with releases that wrote
    /// no proofs.
    may_be_empty: bool,
}

/// Problems with a backup that are tolerated, with a warning.
pub(crate) struct Doubts {
    allows_part: bool,
    gaps: Vec<String>,
    /// The buckets whose exports have no proof, because an older release wrote them.
    unproven: Vec<String>,
}

impl Doubts {
    pub(crate) fn new(allows_part: bool) -> Self {
        Self {
            allows_part,
            gaps: Vec::new(),
            unproven: Vec::new(),
        }
    }

    /// Fails, unless `--partial` is given: the gap is then kept for a warning.
    pub(crate) fn found_gap(&mut self, why: String) -> Result<(), Failure> {
        if !self.allows_part {
            return Err(not_whole("incomplete", &why));
        }
        self.gaps.push(why);
        Ok(())
    }

    /// Prints the warnings that were not printed yet.
    pub(crate) fn tell(&mut self) {
        for gap in self.gaps.drain(..) {
            note(&format!("note: only a part is imported: {gap}"));
        }
        if !self.unproven.is_empty() {
            note(&format!(
                "note: the export for {} is of an older release, and can't prove that it is whole; compare the count \
                 of records. Exports of 0.1.0 also lack the expiry of hashes, which torc-migrate keeps",
                std::mem::take(&mut self.unproven).join(", ")
            ));
        }
    }
}

impl Source {
    fn open(bucket: &str, bucket_kind: String, path: Option<&Path>) -> Result<Self, Failure> {
        let (name, file) = open(path)?;
        Ok(Self {
            bucket: bucket.to_owned(),
            origin: format!("{name}, for bucket '{bucket}'"),
            records: None,
            bucket_kind,
            file,
            listed: None,
            may_be_empty: false,
        })
    }

    /// Reads on from the file's current position.
    pub(crate) fn reader(&self, doubts: &Doubts) -> Reader<Box<dyn Read + '_>> {
        Reader::new(
            gzip::unpacked(&self.file),
            &self.origin,
            &self.bucket_kind,
            doubts.allows_part,
        )
    }

    /// Validates what a reader has read to its end.
    pub(crate) fn judge(&self, reader: Reader<impl Read>, doubts: &mut Doubts) -> Result<(), Failure> {
        let verifier = reader.verifier;
        let origin = &self.origin;
        let records = verifier.sum.records;
        if reader.left_out > 0 {
            let count = reader.left_out;
            doubts.found_gap(format!("{origin}: records with a sort key are left out: {count}"))?;
        }
        match (reader.gap, self.listed) {
            (Some(gap), _) => doubts.found_gap(gap),
            (None, Some(listed)) if listed == verifier.sum => Ok(()),
            (None, Some(listed)) if listed.records != records => doubts.found_gap(format!(
                "{origin}: it has {records} records, and the export wrote {}",
                listed.records
            )),
            (None, Some(_)) => doubts.found_gap(format!("{origin}: it was changed, or is of another export")),
            (None, None) if records == 0 && !verifier.has_proof && !self.may_be_empty => doubts.found_gap(format!(
                "{origin}: it is empty, so the export has failed or is lost (or an older release wrote it of an empty \
                 bucket)"
            )),
            (None, None) => {
                let is_older = verifier.has_older_lines || !verifier.has_proof;
                doubts.unproven.extend(is_older.then(|| format!("'{}'", self.bucket)));
                Ok(())
            }
        }
    }

    /// Checks a whole regular file, and rewinds it; a pipe is left unread. Returns whether a proof was found.
    fn check(&mut self, doubts: &mut Doubts) -> Result<bool, Failure> {
        if !self.file.metadata().is_ok_and(|about| about.is_file()) {
            return Ok(false);
        }
        let failed = |error| unreadable(&self.origin, &error);
        let start = (&self.file).stream_position().map_err(failed)?;
        let mut reader = self.reader(doubts);
        while reader.next()?.is_some() {}
        let records = reader.verifier.sum.records;
        let has_proof = reader.verifier.has_proof;
        self.judge(reader, doubts)?;
        (&self.file).seek(io::SeekFrom::Start(start)).map_err(failed)?;
        self.records = Some(records);
        Ok(has_proof)
    }
}

/// The export of one bucket.
pub(crate) fn of_file(
    bucket: &str,
    path: Option<&Path>,
    doubts: &mut Doubts,
    session: &mut Session,
) -> Result<Sources, Failure> {
    buckets::refuse_upgrade_marker(bucket, session)?;
    let now = Settings::of_cluster(session)?;
    if now.is_etcd(bucket) {
        return Ok(Sources {
            etcd: vec![etcd::Source::open(bucket, path, None, doubts).map_err(before_anything)?],
            ..Sources::default()
        });
    }
    // The list lacks a Redis database before its first use, and the copy of a conversion.
    let of_unlisted = || {
        let exists = Bucket::database_in(bucket).is_some() || buckets::read(bucket, session).is_ok();
        exists.then(|| "consistent".to_owned())
    };
    let Some(kind) = now.kind_of(bucket).or_else(of_unlisted) else {
        let advice = if Path::new(bucket).is_dir() {
            format!(
                "for the directory of that name run `torc import --all {0}`, or if it is DynamoDB's export to S3, \
                 `torc import ddb.NAME {0}`",
                shell_word(bucket)
            )
        } else {
            "`torc bucket create` makes it".into()
        };
        let text = format!("there is no bucket '{bucket}'; {advice}");
        return Err(Failure::local("no_such_bucket", text));
    };
    let mut source = Source::open(bucket, kind, path)?;
    // In a directory of all buckets, an empty bucket has an empty file.
    let beside = |path: &Path| {
        Some((
            Settings::read(path.parent()?).ok()??,
            path.file_stem()?.to_str()?.to_owned(),
        ))
    };
    let is_empty = source.file.metadata().is_ok_and(|about| about.len() == 0);
    if is_empty && let Some((settings, name)) = path.and_then(beside) {
        source.listed = settings.files.as_ref().and_then(|files| files.get(&name).copied());
        source.may_be_empty = settings.files.is_none() && settings.kind_of(&name).is_some();
    }
    source.check(doubts).map_err(before_anything)?;
    Ok(Sources {
        buckets: vec![source],
        ..Sources::default()
    })
}

/// The files of a directory. Once they are found good, the buckets that are missing are created.
pub(crate) fn of_directory(dir: &Path, doubts: &mut Doubts, session: &mut Session) -> Result<Sources, Failure> {
    let then = Settings::read(dir)?;
    let now = Settings::of_cluster(session)?;
    let sources = checked(dir, then.as_ref(), &now, doubts, session).map_err(before_anything)?;
    let Some(then) = then else { return Ok(sources) };
    let of_etcd = sources.etcd.iter().map(|source| &source.bucket);
    let buckets = sources.buckets.iter().map(|source| &source.bucket).chain(of_etcd);
    for bucket in buckets.filter(|bucket| now.kind_of(bucket).is_none()) {
        then.create(bucket, session)?;
        note(&format!("bucket '{bucket}' is created"));
    }
    // The mapping is not restored here: open connections would follow it at once, so the operator decides.
    for (number, bucket) in then.databases_unlike(&now) {
        note(&format!(
            "Redis database {number} was bucket '{bucket}'; to have that again: torc cluster set-database {number} \
             {bucket}"
        ));
    }
    Ok(sources)
}

/// Checks a directory against its settings, and reads each of its files once.
fn checked(
    dir: &Path,
    then: Option<&Settings>,
    now: &Settings,
    doubts: &mut Doubts,
    session: &mut Session,
) -> Result<Sources, Failure> {
    let mark = gzip::found(dir.join(INCOMPLETE));
    if mark.exists() {
        let lacking = tables::whole_text(&mark, &settings::BOUNDS)?;
        let lacking = lacking.trim();
        doubts.found_gap(format!(
            "the export did not end well: the files of {lacking} are missing or older"
        ))?;
    }
    let mut buckets = buckets_in(dir).map_err(|error| unreadable(&dir.display().to_string(), &error))?;
    if let Some(then) = then {
        for bucket in buckets.extract_if(.., |bucket| then.left_over.contains(bucket)) {
            let file = file_of(dir, &bucket);
            note(&format!(
                "note: {} is left out: it was there before the export, and is no part of it",
                file.display()
            ));
        }
        find_missing(dir, then, &buckets, doubts)?;
        buckets.retain(|bucket| !then.is_upgrade_marker(bucket));
    }
    // Until the upgrade is final, any bucket of this name holds it, whatever its settings.
    if buckets.iter().any(|bucket| bucket == UPGRADE_MARKER) && !is_upgrade_final(session)? {
        buckets.retain(|bucket| bucket != UPGRADE_MARKER);
        note(&format!(
            "note: {} is left out, since its name is reserved for the hold on the upgrade; if it has records, import \
             it into another bucket",
            file_of(dir, UPGRADE_MARKER).display()
        ));
    }
    let etcd = snapshots_in(dir, then, now, doubts)?;
    if buckets.is_empty() && etcd.is_empty() {
        let text = format!(
            "{} holds no file of a bucket; `torc export --all` writes them, and `torc import ddb.NAME DIR` reads \
             DynamoDB's export to S3",
            dir.display()
        );
        return Err(Failure::local("unreadable", text));
    }
    let mut tables = Vec::new();
    for stem in Vec::from_iter(buckets.extract_if(.., |bucket| dynamodb::named_by(bucket).is_some())) {
        let listed = then.and_then(|then| then.files.as_ref()?.get(&stem).copied());
        tables.push(TableSource::of_backup(
            &stem,
            gzip::found(file_of(dir, &stem)),
            listed,
            doubts,
            session,
        )?);
    }
    let mut sources = Vec::new();
    let mut has_proof = !tables.is_empty();
    for (bucket, kind) in buckets.iter().zip(kinds(&buckets, dir, then, now)?) {
        let mut source = Source::open(bucket, kind, Some(&gzip::found(file_of(dir, bucket))))?;
        source.listed = then.and_then(|then| then.files.as_ref()?.get(bucket).copied());
        source.may_be_empty = then.is_none_or(|then| then.files.is_none());
        has_proof |= source.check(doubts)?;
        sources.push(source);
    }
    let is_empty = sources.iter().all(|source| source.records == Some(0));
    // Releases that write proofs also write settings with a list of files, so here that list is lost. Without settings,
    // nothing tells empty files from lost ones either.
    if then.is_none() && (has_proof || is_empty) || has_proof && then.is_some_and(|then| then.files.is_none()) {
        let file = dir.join(settings::FILE);
        doubts.found_gap(format!(
            "{} is missing or older, so nothing shows that all files are there",
            file.display()
        ))?;
    }
    Ok(Sources {
        buckets: sources,
        tables,
        etcd,
        tables_requests_max: if now.may_have_tables {
            None
        } else {
            then.and_then(|then| then.tables_requests_max)
        },
    })
}

/// Checks the files of the etcd buckets that the settings name.
fn snapshots_in(
    dir: &Path,
    then: Option<&Settings>,
    now: &Settings,
    doubts: &mut Doubts,
) -> Result<Vec<etcd::Source>, Failure> {
    let mut sources = Vec::new();
    let Some(then) = then else { return Ok(sources) };
    for bucket in then
        .names()
        .filter(|bucket| then.is_etcd(bucket) && Bucket::is_name(bucket))
    {
        let file = gzip::found(etcd::file_of(dir, &bucket));
        let listed = then.files.as_ref().and_then(|files| files.get(&bucket).copied());
        if !file.exists() {
            doubts.found_gap(format!("{} is missing", file.display()))?;
            continue;
        } else if listed.is_none() {
            doubts.found_gap(format!("the export did not end well: {} is older", file.display()))?;
        }
        if now.kind_of(&bucket).is_some() && !now.is_etcd(&bucket) {
            let text = format!(
                "bucket '{bucket}' serves etcd's API in the export, and not here; move its file away and give \
                 --partial, and then import that file into a new bucket of `torc bucket create NAME --api etcd`"
            );
            return Err(Failure::local("bad_request", text));
        }
        sources.push(etcd::Source::open(&bucket, Some(&file), listed, doubts)?);
    }
    Ok(sources)
}

/// False also if the user lacks the grant `monitor`.
fn is_upgrade_final(session: &mut Session) -> Result<bool, Failure> {
    let upgrade = session.cluster_if_granted()?.and_then(|cluster| cluster.upgrade);
    Ok(upgrade.is_some_and(|upgrade| upgrade.state == UpgradeState::Final))
}

fn find_missing(dir: &Path, then: &Settings, buckets: &[String], doubts: &mut Doubts) -> Result<(), Failure> {
    for bucket in then.names().filter(|bucket| !then.is_etcd(bucket)) {
        let file = file_of(dir, &bucket).display().to_string();
        match (&then.files, buckets.contains(&bucket)) {
            _ if bucket == TABLES_BUCKET => doubts.found_gap("the export could not list DynamoDB's tables".into())?,
            // Releases that wrote no list of files told their users to move a file away to leave its bucket out.
            (None, false) => doubts.gaps.push(format!("{file} is missing")),
            (Some(_), false) => doubts.found_gap(format!("{file} is missing"))?,
            (Some(files), true) if !files.contains_key(&bucket) => {
                doubts.found_gap(format!("the export did not end well: {file} is older"))?;
            }
            (_, true) => {}
        }
    }
    Ok(())
}

/// The buckets that have a file in a directory, plain or in gzip.
pub(crate) fn buckets_in(dir: &Path) -> io::Result<Vec<String>> {
    let bucket_of = |path: PathBuf| {
        let path = gzip::without_ending(&path);
        let bucket = path.file_stem()?.to_string_lossy().into_owned();
        // macOS adds `._NAME` on disks of other systems.
        (path == file_of(dir, &bucket) && !bucket.starts_with('.')).then_some(bucket)
    };
    let entries = std::fs::read_dir(dir)?.flatten();
    let mut buckets = Vec::from_iter(entries.filter_map(|entry| bucket_of(entry.path())));
    buckets.sort();
    buckets.dedup();
    Ok(buckets)
}

/// The kind of each bucket, if every file has a bucket of its kind, or the settings for one.
fn kinds(buckets: &[String], dir: &Path, then: Option<&Settings>, now: &Settings) -> Result<Vec<String>, Failure> {
    let mut kinds = Vec::new();
    let mut unknown = Vec::new();
    let mut unlike = Vec::new();
    for bucket in buckets {
        match (then.and_then(|then| then.kind_of(bucket)), now.kind_of(bucket)) {
            (None, None) => unknown.push(format!("no bucket '{bucket}' for {}", file_of(dir, bucket).display())),
            // Whether a merging bucket had more than an `lww` one takes is found when its file is checked.
            (Some(was), Some(is)) if !takes(&is, &was) && (&*was, &*is) != ("merge", "lww") => {
                unlike.push(format!("bucket '{bucket}' is {is} here and {was} in the export"));
            }
            (_, Some(kind)) | (Some(kind), None) => kinds.push(kind),
        }
    }
    if !unknown.is_empty() {
        let text = format!(
            "there is {}; create each bucket, or move its file away",
            unknown.join(", and ")
        );
        return Err(Failure::local("no_such_bucket", text));
    }
    if !unlike.is_empty() {
        let unlike = unlike.join(", and ");
        let text = format!(
            "{unlike}; move the file of each such bucket away and give --partial, and then import that file into a \
             bucket of its kind"
        );
        return Err(Failure::local("bad_request", text));
    }
    Ok(kinds)
}

pub(crate) fn before_anything(failure: Failure) -> Failure {
    failure.reworded(|why| format!("nothing was imported: {why}"))
}
