//! The export of a table: its items from a snapshot, and then its schema file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde_json::{Value, json};
use torc_core::access::TABLE_PREFIX;
use twox_hash::XxHash3_64;

use super::items::canonical;
use super::schema::Schema;
use crate::export_import::export::unwritable;
use crate::export_import::output::Output;
use crate::export_import::proof::Sum;
use crate::export_import::snapshot::Snapshot;
use crate::failure::{Failure, Intent};
use crate::session::Session;
use crate::session::dynamodb::{call, list, refuse_index, text};
use crate::terminal::note;

/// The most bytes of a table's name in a file's name. With prefix, hash and ending, that stays within 255 bytes.
const FILE_NAME_BYTES_MAX: usize = 200;
/// Separates a table's name from its hash in a file's name. No table's name contains it.
pub(crate) const HASH_MARK: char = '~';

/// The tables that the key may see, by the stems of their files in a backup.
pub(crate) fn all(session: &mut Session) -> Result<BTreeMap<String, String>, Failure> {
    let mut names = Vec::new();
    let mut request = json!({});
    loop {
        let page = call(session, Intent::Read, "ListTables", &request)?;
        names.extend(list(&page["TableNames"]).iter().map(|name| text(name).to_owned()));
        match page["LastEvaluatedTableName"].as_str() {
            Some(last) => request = json!({ "ExclusiveStartTableName": last }),
            None => return Ok(by_stem(names)),
        }
    }
}

/// Fails if there is a table beside those that were `listed`. A transaction may have moved items into it.
pub(crate) fn check_none_is_new(listed: &BTreeMap<String, String>, session: &mut Session) -> Result<(), Failure> {
    let listed = BTreeSet::from_iter(listed.values());
    let new = all(session)?.into_values().find(|name| !listed.contains(name));
    new.map_or(Ok(()), |name| {
        let why = format!("the table '{name}' was created during the export, and has no file; export again");
        Err(Failure::local("incomplete", why))
    })
}

/// Chooses a file stem for each table. A name gets a hash if it is too long for a file, or differs from another only in
/// case, which some file systems ignore.
fn by_stem(names: Vec<String>) -> BTreeMap<String, String> {
    let mut alike = BTreeMap::<String, usize>::new();
    for name in &names {
        *alike.entry(name.to_ascii_lowercase()).or_default() += 1;
    }
    let with_stem = |name: String| {
        if name.len() <= FILE_NAME_BYTES_MAX && alike[&name.to_ascii_lowercase()] == 1 {
            return (format!("{TABLE_PREFIX}{name}"), name);
        }
        let hash = XxHash3_64::oneshot(name.as_bytes());
        (
            format!("{TABLE_PREFIX}{name:.FILE_NAME_BYTES_MAX$}{HASH_MARK}{hash:016x}"),
            name,
        )
    };
    names.into_iter().map(with_stem).collect()
}

/// Tables at one moment.
pub(crate) struct Tables {
    /// As they were just before the snapshot.
    schemas: BTreeMap<String, Result<Schema, Failure>>,
    /// `None` if the node is of a release without snapshots.
    snapshot: Option<Snapshot>,
}

impl Tables {
    /// Describes the tables, and fetches the snapshot of `bucket`, which has them. `after_part` may end the work.
    pub(crate) fn fetch<'a>(
        bucket: &str,
        names: impl IntoIterator<Item = &'a str>,
        session: &mut Session,
        after_part: impl FnMut() -> Result<(), Failure>,
    ) -> Result<Self, Failure> {
        let mut schemas = BTreeMap::new();
        for name in names {
            refuse_index(name)?;
            let no_table = || absent("there is no such table; `torc bucket list` shows those there are");
            schemas.insert(name.to_owned(), Schema::of_table(name, session)?.ok_or_else(no_table));
        }
        if schemas.values().all(Result::is_err) {
            return Err(schemas.into_values().find_map(Result::err).unwrap_or_else(replaced));
        }
        let snapshot = Snapshot::fetch(bucket, session, after_part)?;
        Ok(Self { schemas, snapshot })
    }

    pub(crate) fn has_snapshot(&self) -> bool {
        self.snapshot.is_some()
    }
}

fn absent(why: &str) -> Failure {
    Failure::local("no_such_bucket", why)
}

fn replaced() -> Failure {
    absent("the table was deleted or replaced while it was read")
}

/// Exports the table `name`: its items to `output`, and its schema to `schema_path`. Returns the count and hash of the
/// items. `after_page` is told how many items each page had.
pub(crate) fn write(
    name: &str,
    tables: &mut Tables,
    mut output: Output,
    schema_path: Option<PathBuf>,
    session: &mut Session,
    mut after_page: impl FnMut(u64) -> Result<(), Failure>,
) -> Result<Sum, Failure> {
    let schema = tables.schemas.remove(name).ok_or_else(replaced)??;
    let schema_output = schema_path.map(|path| Output::create(&path));
    let schema_output = schema_output.transpose().map_err(unwritable)?;
    if schema_output
        .as_ref()
        .is_some_and(|schema| schema.path().is_some() && schema.path() == output.path())
    {
        let text = "the schema needs a file of its own, and this is that of the items; name another with --table";
        return Err(Failure::local("bad_request", text));
    }
    let mut sum = Sum::default();
    let take = |mut items: Vec<Value>| {
        let mut lines = String::new();
        for item in &mut items {
            lines.extend(["{\"Item\":", &canonical(item, &mut sum), "}\n"]);
        }
        output.write(lines.as_bytes()).map_err(unwritable)?;
        after_page(items.len() as u64)
    };
    let is_found = match &mut tables.snapshot {
        Some(snapshot) => snapshot.items(name, take)?,
        None => scan(name, session, take).map(|()| true)?,
    };
    let now = call(session, Intent::Read, "DescribeTable", json!({ "TableName": name }))?;
    if !is_found || now["Table"]["TableId"] != *schema.member("TableId") {
        return Err(replaced());
    }
    let Some(mut schema_output) = schema_output else {
        if !session.json {
            note("note: only the items are written; -o FILE or --table FILE also saves the schema and their check");
        }
        return output.finish().map(|()| sum).map_err(unwritable);
    };
    // Both files are written before either replaces an older one.
    let written = schema_output.write(schema.into_file(sum).as_bytes());
    let finished = written
        .and_then(|()| output.finish())
        .and_then(|()| schema_output.finish());
    finished.map(|()| sum).map_err(unwritable)
}

/// Reads a table's items from a node without snapshots.
fn scan(
    name: &str,
    session: &mut Session,
    mut take: impl FnMut(Vec<Value>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut request = json!({ "TableName": name, "ConsistentRead": true });
    loop {
        let mut page = call(session, Intent::Read, "Scan", &request)?;
        let items = page.get_mut("Items").and_then(|items| items.as_array_mut());
        let items = items.ok_or_else(|| Failure::local("bad_answer", "the answer of a scan has no items"))?;
        take(std::mem::take(items))?;
        match page.get("LastEvaluatedKey") {
            Some(key) => request["ExclusiveStartKey"] = key.clone(),
            None => return Ok(()),
        }
    }
}
