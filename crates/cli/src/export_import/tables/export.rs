//! The export of a table: its items by a consistent scan, and then its schema file.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde_json::json;
use torc_core::access::TABLE_PREFIX;
use twox_hash::XxHash3_64;

use super::items::canonical;
use super::schema::Schema;
use crate::export_import::export::unwritable;
use crate::export_import::output::Output;
use crate::export_import::proof::Sum;
use crate::failure::{Failure, Intent};
use crate::session::Session;
use crate::session::dynamodb::{call, list, refuse_index, text};
use crate::terminal::note;

/// The most bytes of a table's name in a file's name. With prefix, hash and ending, that stays within 255 bytes.
const FILE_NAME_BYTES_MAX: usize = 200;
/// Separates a table's name from its hash in a file's name. No table's name contains it.
pub const HASH_MARK: char = '~';

/// The tables that the key may see, by the stems of their files in a backup.
pub fn all(session: &mut Session) -> Result<BTreeMap<String, String>, Failure> {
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

/// Exports the table `name`: its items to `output`, and its schema to `schema_path`. Returns the count and hash of the
/// items. `after_page` is told how many items each page of the scan had.
pub fn write(
    name: &str,
    mut output: Output,
    schema_path: Option<PathBuf>,
    session: &mut Session,
    mut after_page: impl FnMut(u64) -> Result<(), Failure>,
) -> Result<Sum, Failure> {
    refuse_index(name)?;
    let absent = |why: &str| Failure::local("no_such_bucket", why);
    let schema = Schema::of_table(name, session)?;
    let schema = schema.ok_or_else(|| absent("there is no such table; `torc bucket list` shows those there are"))?;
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
    let mut request = json!({ "TableName": name, "ConsistentRead": true });
    loop {
        let mut page = call(session, Intent::Read, "Scan", &request)?;
        let mut lines = String::new();
        let items = page.get_mut("Items").and_then(|items| items.as_array_mut());
        let items = items.ok_or_else(|| Failure::local("bad_answer", "the answer of a scan has no items"))?;
        let count = items.len() as u64;
        for item in items {
            lines.extend(["{\"Item\":", &canonical(item, &mut sum), "}\n"]);
        }
        output.write(lines.as_bytes()).map_err(unwritable)?;
        after_page(count)?;
        match page.get("LastEvaluatedKey") {
            Some(key) => request["ExclusiveStartKey"] = key.clone(),
            None => break,
        }
    }
    let now = call(session, Intent::Read, "DescribeTable", json!({ "TableName": name }))?;
    if now["Table"]["TableId"] != *schema.member("TableId") {
        return Err(absent("the table was deleted and created again while it was read"));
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
