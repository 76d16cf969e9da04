//! `torc load`: a user's own CSV, TSV or JSON into a bucket. The file is read twice: first all of it is checked, then
//! it is written. Data from Redis goes to [`redis`], and that from an etcd to [`etcd`].

mod duplicates;
mod etcd;
mod hashes;
mod redis;
mod rows;
mod tls;
mod values;

use std::ffi::OsString;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use encoding_rs::Encoding;
use serde_json::json;
use torc_core::base::limits::{PARTITION_KEY_BYTES_MAX, SORT_KEY_BYTES_MAX, VALUE_BYTES_MAX_MAX};
use torc_frontends::http::api::{BucketApi, BucketMode, ConflictRule};
use torc_host::config::home;
use torc_txn::slots::slot_of;

use crate::client::address::is_served;
use crate::failure::{Failure, UNKNOWN, USAGE};
use crate::input::rereadable::{Rereadable, no_space};
use crate::input::slot_order::SlotOrder;
use crate::input::text::{self, Text};
use crate::input::{gzip, unreadable};
use crate::session::workers::WorkerPool;
use crate::session::{Session, buckets, namesakes};
use crate::terminal::progress::ProgressMeter;
use crate::terminal::{note, print_line, quoted};
use crate::{flags, following};
use duplicates::{Choice, Duplicates, Found};
use rows::{Flaw, Layout, Notes, Row, Rows, Shape, Value};

/// The most rows and bytes that one connection sends at a time. A client's request may have to wait for so many rows,
/// and a batch stays below its size limit even if every byte of its keys is percent-encoded.
const BATCH_ROWS: usize = 100;
const BATCH_BYTES: usize = 1 << 20;
/// The overhead that a node counts for each argument in a transaction, rounded up.
const WORD_BYTES: usize = 32;

/// `torc load`.
#[derive(Debug, Args)]
pub struct LoadArgs {
    /// The bucket. Without one, each database of a Redis goes into the database of its number
    #[arg(required_unless_present = "from")]
    bucket: Option<OsString>,
    /// CSV or TSV with a header, JSON lines, a JSON array of objects, Redis's RDB file or append-only folder, or a
    /// snapshot of etcd, also in gzip; `-` is standard input
    #[arg(value_parser = home::parser(), conflicts_with = "from")]
    file: Option<PathBuf>,
    #[command(flatten)]
    redis: redis::RedisArgs,
    /// The column of the keys; the rest of the row becomes a JSON object [default: the columns `key`, `value` and, if
    /// there is one, `ttl`]
    #[arg(long, value_name = "COLUMN")]
    key: Option<String>,
    /// Load only this column as the value
    #[arg(long, value_name = "COLUMN")]
    value: Option<String>,
    /// The rest of the row becomes a Redis hash
    #[arg(long, conflicts_with = "value")]
    hash: bool,
    /// Put this before each key
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,
    /// When a key expires, unless its row says otherwise: seconds, or a time such as 1h
    #[arg(long, value_name = "TIME", value_parser = flags::values::ttl)]
    ttl: Option<u64>,
    /// The column that holds each key's seconds to live
    #[arg(long, value_name = "COLUMN")]
    ttl_column: Option<String>,
    /// Which row to load if rows with one key differ [default: refuse the file]
    #[arg(long, value_enum)]
    duplicates: Option<Choice>,
    /// The names of the columns, for a table without a header
    #[arg(long, value_name = "NAME,...", value_delimiter = ',')]
    columns: Vec<String>,
    /// The separator between cells: one character, or `tab` [default: comma, semicolon, tab or |, as in the header]
    #[arg(long, value_name = "CHARACTER", value_parser = delimiter)]
    delimiter: Option<u8>,
    /// Quotes in the table are plain text
    #[arg(long)]
    no_quotes: bool,
    /// What to do with spaces around cells that have no quotes [default: keep, unless the header has them too]
    #[arg(long, value_parser = ["keep", "trim"])]
    spaces: Option<String>,
    /// The file's encoding, such as windows-1252 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// Check the data, and load nothing
    #[arg(long)]
    check: bool,
    /// Answers to wait for: a number or a name such as quorum
    #[arg(long, value_parser = flags::values::quorum)]
    w: Option<String>,
}

fn delimiter(text: &str) -> Result<u8, &'static str> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => Err("write one ASCII character, or `tab`"),
    }
}

fn encoding(text: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(text.as_bytes())
        .ok_or("write a name such as windows-1252, windows-1251, iso-8859-2, macintosh, shift_jis or gbk")
}

impl LoadArgs {
    /// A single argument is the file, unless the data come from a server.
    pub fn bucket_and_path(&self) -> (Option<String>, Option<PathBuf>) {
        let first = self.bucket.as_ref().map(|name| name.to_string_lossy().into_owned());
        match (first, &self.file) {
            (Some(file), None) if self.redis.from.is_none() => (None, Some(home::expand(&file))),
            (bucket, file) => (bucket, file.clone()),
        }
    }

    /// True if some option is given that only rows have a use for.
    fn shapes_rows(&self) -> bool {
        let texts = [&self.key, &self.value, &self.ttl_column, &self.spaces, &self.w];
        let others = [
            self.ttl.is_some(),
            self.duplicates.is_some(),
            self.delimiter.is_some(),
            self.encoding.is_some(),
        ];
        let flags = [
            self.hash,
            self.no_quotes,
            !self.prefix.is_empty(),
            !self.columns.is_empty(),
        ];
        texts.into_iter().any(Option::is_some) || others.contains(&true) || flags.contains(&true)
    }

    fn layout(&self) -> Layout {
        let is_json = |ending: &std::ffi::OsStr| {
            ["json", "jsonl", "ndjson"]
                .iter()
                .any(|json| ending.eq_ignore_ascii_case(json))
        };
        Layout {
            key: self.key.clone().unwrap_or_else(|| "key".into()),
            shape: match (&self.value, &self.key) {
                (Some(column), _) => Shape::Column(column.clone()),
                _ if self.hash => Shape::Hash,
                (None, Some(_)) => Shape::Json,
                (None, None) => Shape::Column("value".into()),
            },
            ttl: self.ttl_column.clone(),
            finds_ttl: self.key.is_none() && self.value.is_none() && !self.hash,
            is_json: self
                .file
                .as_ref()
                .is_some_and(|file| gzip::without_ending(file).extension().is_some_and(is_json)),
            delimiter: self.delimiter,
            columns: self.columns.clone(),
            has_no_quotes: self.no_quotes,
            trims: self.spaces.as_ref().map(|spaces| spaces == "trim"),
        }
    }
}

/// Where the rows go.
#[derive(Clone)]
struct Bucket {
    name: String,
    /// The bucket keeps concurrent writes side by side, so a row must name the versions that it replaces.
    has_siblings: bool,
    is_consistent: bool,
    /// The bucket may have several Raft groups, so rows are sorted to touch few of them in a batch.
    has_slots: bool,
    value_bytes_max: usize,
    /// The size at which the bucket refuses writes.
    bytes_max: Option<u64>,
    w: Option<String>,
    default_w: String,
}

/// The file, which can be read any number of times.
struct Input<'a> {
    args: &'a LoadArgs,
    file: Rereadable,
}

/// What a path holds.
enum Opened<'a> {
    Rows(Input<'a>),
    Redis(redis::Saved),
    Etcd(Rereadable),
}

/// Runs `torc load` for rows, Redis's files, a running Redis or an etcd, as the arguments say.
pub(crate) fn run(args: &LoadArgs, session: &mut Session) -> Result<(), Failure> {
    let (bucket, path) = args.bucket_and_path();
    if let Some(bucket) = &bucket {
        namesakes::refuse_table(bucket)?;
        buckets::refuse_upgrade_marker(bucket, session)?;
    }
    let misused = |why: &str| Failure {
        code: USAGE,
        ..Failure::local("usage", why)
    };
    let needs_bucket = || misused("name a bucket and a file: torc load BUCKET FILE. Only Redis's files need no bucket");
    let needs_target = || misused("name the bucket that takes the copy: torc load BUCKET --from URL");
    let from = &args.redis;
    if let Some(url) = from.from.as_deref().filter(|url| following::is_named(url)) {
        if args.shapes_rows() || args.check || from.is_given() || from.one_shard || from.tls.is_given() {
            return Err(misused(
                "a bucket of Torc is copied as it is; give only --from-profile and --follow",
            ));
        }
        let bucket = bucket.ok_or_else(needs_target)?;
        return following::standby::load(&bucket, url, from.from_profile.as_deref(), from.follow, session);
    } else if from.from_profile.is_some() {
        return Err(misused("--from-profile is for --from torc://"));
    }
    let is_there = path.as_deref().is_some_and(Path::exists);
    let input = match path.map(|path| Opened::new(args, &path)).transpose() {
        // Alone, a word that is no file was probably meant as the bucket.
        Err(failure) if bucket.is_none() && !is_there => return Err(needs_bucket().with_advice(failure.message())),
        Err(failure) if bucket.is_none() => return Err(Failure { code: USAGE, ..failure }),
        input => input.map_err(before_anything)?,
    };
    let is_of_etcd = matches!(input, Some(Opened::Etcd(_))) || args.redis.from.as_deref().is_some_and(etcd::is_named);
    match input {
        Some(Opened::Rows(_)) if args.redis.is_given() => Err(misused(
            "--database, --redis-addr, --keep-going, --replace and --merge are for data from Redis, and the file is no \
             RDB file",
        )),
        Some(Opened::Rows(input)) => load_rows(&bucket.ok_or_else(needs_bucket)?, &input, session),
        _ if is_of_etcd && (args.shapes_rows() || args.redis.is_given() || args.redis.needs_server()) => Err(misused(
            "an etcd is copied as it is at one revision; leave out the options for rows and for Redis",
        )),
        Some(Opened::Etcd(file)) => etcd::load_snapshot(&file, args, &bucket.ok_or_else(needs_bucket)?, session),
        None if is_of_etcd => etcd::load_from_server(args, &bucket.ok_or_else(needs_target)?, session),
        _ if args.shapes_rows() => Err(misused(
            "data from Redis is loaded as it is; leave out the options for rows",
        )),
        Some(Opened::Redis(saved)) => redis::load_saved(&saved, args, bucket, session),
        None => redis::load_from_server(args, bucket, session),
    }
}

fn before_anything(failure: Failure) -> Failure {
    failure.reworded(|why| format!("nothing was loaded: {why}"))
}

/// Checks the file, and then writes its rows over several connections.
fn load_rows(bucket: &str, input: &Input, session: &mut Session) -> Result<(), Failure> {
    let args = input.args;
    let bucket = Bucket::find(bucket, input.args, session)?;
    let CheckedRows {
        count,
        duplicates: found,
        notes,
    } = input.check(&bucket).map_err(before_anything)?;
    let repeats =
        (found.count > 0).then(|| format!("rows left out, because another row has their key: {}", found.count));
    let notes = Vec::from_iter(
        [notes.title, notes.unused, notes.padded, notes.lasting, repeats]
            .into_iter()
            .flatten(),
    );
    if !session.json {
        for text in notes.iter() {
            note(&format!("note: {text}"));
        }
    }
    let mut summary = json!({ "records": count });
    if !notes.is_empty() {
        summary["notes"] = notes.into();
    }
    if args.check {
        let tried = values::try_without_writing(&bucket, args.hash, session);
        tried
            .and_then(|()| match args.hash {
                true => hashes::connect(&bucket, session).map(drop),
                false => Ok(()),
            })
            .map_err(before_anything)?;
        session.tell(&summary, &format!("{count} records can be loaded; nothing was written"));
        return Ok(());
    }
    let mut progress = ProgressMeter::new("loaded", Some(count));
    input
        .write(&bucket, &found, &mut progress, session)
        .map_err(|failure| {
            let done = progress.records();
            failure.with_advice(&format!(
                "at least {done} of {count} records are loaded, and it does no harm to load the file again"
            ))
        })?;
    summary["records"] = progress.finish(session.json).into();
    if session.json {
        print_line(&summary.to_string());
    }
    Ok(())
}

impl Bucket {
    fn find(name: &str, args: &LoadArgs, session: &mut Session) -> Result<Self, Failure> {
        let settings = buckets::read(name, session).map_err(|failure| {
            if failure.error["error"] != "no_such_bucket" {
                return failure;
            }
            failure.reworded(|_| format!("there is no bucket {}; `torc bucket create` makes it", quoted(name)))
        })?;
        if settings.api == Some(BucketApi::Etcd) {
            let text = format!(
                "bucket '{name}' serves etcd's API, and this is no snapshot of etcd; give it a file of `etcdctl \
                 snapshot save`, or --from etcd://HOST"
            );
            return Err(Failure::local("wrong_mode", text));
        }
        let is_consistent = settings.mode == BucketMode::Consistent;
        let has_siblings = !is_consistent && settings.conflict == ConflictRule::Siblings;
        if has_siblings && args.hash {
            let text = format!(
                "bucket '{name}' keeps siblings, and has no hashes; leave out --hash, or take an lww or consistent \
                 bucket such as `redis`"
            );
            return Err(Failure::local("wrong_mode", text));
        }
        let evicts = settings.eviction.as_ref().is_some_and(|policy| policy != "noeviction");
        Ok(Self {
            name: name.to_owned(),
            has_siblings,
            is_consistent,
            has_slots: settings.has_slots(),
            value_bytes_max: settings.value_bytes_max as usize,
            bytes_max: if evicts { None } else { settings.bytes_max },
            w: args.w.clone(),
            default_w: settings.w,
        })
    }

    /// Fails for a row that the node would refuse.
    fn check(&self, row: &Row) -> Result<(), Flaw> {
        let within = |what: &str, bytes: usize, limit: usize, advice: &str| {
            if bytes <= limit {
                return Ok(());
            }
            let why = format!("{what} has {bytes} bytes, and may have {limit}{advice}");
            Err(Flaw { line: row.line, why })
        };
        let advice = "; `torc bucket set --value-bytes-max` raises that";
        let value = |text: &str| within("a value", text.len(), self.value_bytes_max, advice);
        within("the key", row.key.len(), PARTITION_KEY_BYTES_MAX, "")?;
        match &row.value {
            Value::Text(text) | Value::Json(text) => value(text),
            Value::Hash(fields) => {
                for (field, text) in fields {
                    within("the name of a field", field.len(), SORT_KEY_BYTES_MAX, "")?;
                    value(text)?;
                }
                within("the hash", weight(row), VALUE_BYTES_MAX_MAX as usize, "")
            }
        }
    }
}

/// What the first reading of the rows has found.
struct CheckedRows {
    /// How many rows are to be written.
    count: u64,
    /// The rows that are left out because their key occurs twice.
    duplicates: Found,
    notes: Notes,
}

impl<'a> Opened<'a> {
    fn new(args: &'a LoadArgs, path: &Path) -> Result<Self, Failure> {
        // The error for a missing file would repeat the address, and with it a password.
        if !path.exists() && path.to_string_lossy().contains("://") {
            let why = "an address is no file; give that of a Redis or an etcd to --from";
            return Err(Failure::local("unreadable", why));
        }
        if let Some(manifest) = redis::manifest_at(path)? {
            return redis::Saved::of_manifest(&manifest).map(Self::Redis);
        }
        let file = Rereadable::open(Some(path))?;
        let mut start = Vec::new();
        let read = file.content().take(text::MAGIC_BYTES).read_to_end(&mut start);
        read.map_err(|error| file.explain(unreadable(&file.name, &error)))?;
        if torc_etcd::snapshot::is_start(&start) {
            return Ok(Self::Etcd(file));
        } else if let Some(form) = text::other_form(&start) {
            return Err(Failure::local("bad_line", format!("{}: {form}", file.name)));
        }
        if redis::Saved::is_start(&start) {
            return redis::Saved::of_file(path, file, &start).map(Self::Redis);
        }
        Ok(Self::Rows(Input { args, file }))
    }
}

impl Input<'_> {
    /// Gives each row to `take`, with its number from 0.
    fn read(&self, mut take: impl FnMut(u64, Row) -> Result<(), Failure>) -> Result<(u64, Notes), Failure> {
        let text = Text::new(self.file.content(), self.args.encoding);
        let mut rows = Rows::new(text, &self.args.layout()).map_err(|flaw| self.refuse(flaw))?;
        let mut count = 0;
        while let Some(mut row) = rows.next().map_err(|flaw| self.refuse(flaw))? {
            row.key.insert_str(0, &self.args.prefix);
            row.ttl = row.ttl.or(self.args.ttl);
            take(count, row)?;
            count += 1;
        }
        Ok((count, rows.notes))
    }

    /// Reads all rows once without writing any.
    fn check(&self, bucket: &Bucket) -> Result<CheckedRows, Failure> {
        let mut duplicates = Duplicates::new();
        let mut progress = ProgressMeter::new("checked", None);
        let mut bytes = 0;
        let read = self.read(|number, row| {
            if number % BATCH_ROWS as u64 == 0 && number > 0 {
                progress.add(BATCH_ROWS as u64, 0);
            }
            bucket.check(&row).map_err(|flaw| self.refuse(flaw))?;
            bytes += size(&row);
            duplicates.add(&row).map_err(no_space)
        });
        progress.finish(true);
        let (count, notes) = read?;
        let found = duplicates
            .find(self.args.duplicates.unwrap_or(Choice::First))
            .map_err(no_space)?;
        if let Some((later, earlier)) = found.conflict
            && self.args.duplicates.is_none()
        {
            self.name_conflict(earlier, later)?;
        }
        if let Some(bytes_max) = bucket.bytes_max.filter(|bytes_max| bytes > *bytes_max) {
            self.check_size(&found, bytes_max)?;
        }
        Ok(CheckedRows {
            count: count - found.count,
            duplicates: found,
            notes,
        })
    }

    /// Reads the file again, and fails if the rows that are to be written exceed the bucket's size limit.
    fn check_size(&self, found: &Found, bytes_max: u64) -> Result<(), Failure> {
        let mut bytes = 0;
        self.read(|number, row| {
            bytes += if found.is_left_out(number) { 0 } else { size(&row) };
            Ok(())
        })?;
        if bytes <= bytes_max {
            return Ok(());
        }
        let why = format!(
            "the rows have {bytes} bytes, and the bucket may have {bytes_max}; `torc bucket set --bytes-max` raises \
             that"
        );
        Err(Failure::local("too_large", why))
    }

    /// Reads the file again, and fails with the line numbers of these two rows, which have one key.
    fn name_conflict(&self, earlier: u64, later: u64) -> Result<(), Failure> {
        let mut earlier_line = 0;
        let read = self.read(|number, Row { line, key, .. }| {
            if number == earlier {
                earlier_line = line;
            }
            if number < later {
                return Ok(());
            }
            let why = format!(
                "the key {} stands in line {earlier_line} too, with something else; --duplicates first or --duplicates \
                 last chooses",
                quoted(&key)
            );
            Err(self.refuse(Flaw { line, why }))
        });
        read.map(drop)
    }

    fn write(
        &self,
        bucket: &Bucket,
        found: &Found,
        progress: &mut ProgressMeter,
        session: &Session,
    ) -> Result<(), Failure> {
        let mut order = SlotOrder::new(bucket.has_slots);
        let bucket = bucket.clone();
        let write = if self.args.hash { hashes::write } else { values::write };
        let mut pool = WorkerPool::start(session, move |session, mut rows: Vec<Row>| {
            let count = rows.len() as u64;
            session.with_retries(|session| match write(&mut rows, &bucket, session) {
                // No retry if the node still takes connections: it may be only frozen, and write these rows when it
                // wakes, perhaps over newer ones.
                Err(lost)
                    if lost.is_lost()
                        && lost.code == UNKNOWN
                        && session.nodes.endpoint().address().is_some_and(is_served) =>
                {
                    Ok(Err(lost))
                }
                written => written.map(Ok),
            })??;
            Ok(count)
        })?;
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut add = |row: Row| -> Result<(), Failure> {
            bytes += weight(&row);
            batch.push(row);
            if batch.len() == BATCH_ROWS || bytes >= BATCH_BYTES {
                let done = pool.ask_sized(std::mem::take(&mut batch), bytes)?.iter().sum();
                progress.add(done, done);
                bytes = 0;
            }
            Ok(())
        };
        self.read(|number, row| {
            if !found.is_left_out(number) {
                order.push(slot_of(row.key.as_bytes()), weight(&row), row);
            }
            std::iter::from_fn(|| order.overflow()).try_for_each(&mut add)
        })?;
        std::iter::from_fn(|| order.pop()).try_for_each(add)?;
        let done = if batch.is_empty() {
            0
        } else {
            pool.ask(batch)?.unwrap_or(0)
        };
        progress.add(done, done);
        pool.take_all(|done| {
            progress.add(done, done);
            Ok(())
        })
    }

    fn refuse(&self, Flaw { line, why }: Flaw) -> Failure {
        let why = format!("line {line} of {}: {why}", self.file.name);
        self.file.explain(Failure::local("bad_line", why))
    }
}

/// The bytes of a row's key and value.
fn size(row: &Row) -> u64 {
    let value = match &row.value {
        Value::Text(text) | Value::Json(text) => text.len(),
        Value::Hash(fields) => fields.iter().map(|(field, text)| field.len() + text.len()).sum(),
    };
    (row.key.len() + value) as u64
}

/// About the bytes that a row takes in a request.
fn weight(row: &Row) -> usize {
    let words = match &row.value {
        Value::Text(_) | Value::Json(_) => 0,
        Value::Hash(fields) => 2 * fields.len(),
    };
    size(row) as usize + words * WORD_BYTES
}

fn at_row(failure: Failure, row: &Row) -> Failure {
    failure.reworded(|why| format!("line {}, key {}: {why}", row.line, quoted(&row.key)))
}

#[cfg(test)]
mod tests;
