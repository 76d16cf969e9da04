//! The import of a table: creates it if it is missing, and adds the items that it lacks. Items go in transactions,
//! because a batch has no conditions, and would overwrite what clients have written meanwhile.

use http::Method;
use serde_json::{Value, json};
use torc_core::access::TABLE_PREFIX;

use super::items::{Item, at_line};
use super::schema::{GLOBAL_INDEXES, LOCAL_INDEXES, Schema};
use super::source::Source;
use crate::client::paths::bucket_path;
use crate::export_import::import::Merged;
use crate::failure::{Failure, Intent};
use crate::session::Session;
use crate::session::dynamodb::{call, exception, list, text};
use crate::session::workers::WorkerPool;
use crate::terminal::note;

/// The most items of a transaction, and the bytes after which it gets no more.
const ITEMS_MAX: usize = 100;
const BYTES_MAX: usize = 256 << 10;

#[derive(Clone)]
pub(super) struct Target {
    pub name: String,
    /// The names of its key attributes.
    pub keys: Vec<String>,
}

struct ItemBatch {
    target: Target,
    origin: String,
    items: Vec<Item>,
}

/// Creates the table if it is missing. One that exists keeps its settings.
pub(crate) fn create(source: &Source, session: &mut Session) -> Result<(), Failure> {
    let (Some(schema), name) = (&source.schema, &source.target.name) else {
        return Ok(());
    };
    if let Some(existing) = &source.existing {
        tell_differences(name, schema, existing);
        return Ok(());
    }
    let failed = |failure: Failure| {
        failure.reworded(|why| format!("no record was imported, because table '{name}' can't be made as it was: {why}"))
    };
    match call(session, Intent::Change, "CreateTable", schema.creation(name)) {
        // The table exists: an earlier attempt created it, and the answer was lost.
        Err(failure) if exception(&failure.error) == "ResourceInUseException" => {}
        answer => drop(answer.map_err(failed)?),
    }
    if let Some(attribute) = schema.ttl() {
        let asked = json!({ "Enabled": true, "AttributeName": attribute });
        let request = json!({ "TableName": name, "TimeToLiveSpecification": asked });
        call(session, Intent::Change, "UpdateTimeToLive", request).map_err(failed)?;
    }
    note(&format!("table '{name}' is created"));
    for (setting, operation, request) in schema.lenient_settings(name) {
        match call(session, Intent::Change, operation, request) {
            Err(refusal) if refusal.error["error"] == "bad_request" => {
                note(&format!("note: '{name}' lacks its {setting}: {}", refusal.message()));
            }
            answer => drop(answer.map_err(failed)?),
        }
    }
    if !schema.knows_ttl() {
        note(&format!(
            "note: the schema says nothing of TTL, so no item of '{name}' expires until you turn that on"
        ));
    }
    for feature in schema.missing_features() {
        note(&format!("note: '{name}' lacks its {feature}, which Torc does not have"));
    }
    Ok(())
}

/// Gives the tables that the import has created their quotas, and all tables together `requests_max`.
pub(crate) fn limit(sources: &[Source], requests_max: Option<u64>, session: &mut Session) -> Result<(), Failure> {
    let created = sources.iter().filter(|source| source.existing.is_none());
    let own = created.filter_map(|source| Some((&*source.target.name, source.schema.as_ref()?.quota()?.clone())));
    let shared = if sources.is_empty() { None } else { requests_max };
    let quotas: Vec<(&str, Value)> = own
        .chain(shared.map(|max| ("", json!({ "requests_max": max }))))
        .collect();
    for (table, quota) in quotas {
        let bucket = format!("{TABLE_PREFIX}{table}");
        let set = |session: &mut Session| session.send(Intent::Change, Method::PUT, &bucket_path(&bucket), &[], &quota);
        session.with_retries(set).map_err(|failure| {
            failure.reworded(|why| format!("'{bucket}' lacks its quota {quota}, which `torc bucket set` gives: {why}"))
        })?;
    }
    Ok(())
}

fn tell_differences(name: &str, schema: &Schema, existing: &Schema) {
    let indexes = [schema.indexes(GLOBAL_INDEXES), schema.indexes(LOCAL_INDEXES)].concat();
    let missing = indexes.iter().filter(|index| !existing.has_index(&index["IndexName"]));
    let mut lacking = Vec::from_iter(missing.map(|index| format!("the index '{}'", text(&index["IndexName"]))));
    let ttl = schema.ttl().filter(|ttl| existing.ttl() != Some(*ttl));
    lacking.extend(ttl.map(|ttl| format!("TTL on '{ttl}'")));
    let quota = schema.quota().filter(|quota| existing.quota() != Some(*quota));
    lacking.extend(quota.map(|quota| format!("the quota {quota}")));
    if !lacking.is_empty() {
        let lacking = lacking.join(", ");
        note(&format!(
            "note: table '{name}' exists and keeps its settings; the export also has {lacking}"
        ));
    }
}

/// Sends the items of all tables over several connections, and tells `count` what became of them.
pub(crate) fn send(
    sources: &[Source],
    session: &mut Session,
    mut count: impl FnMut(Option<Merged>),
) -> Result<(), Failure> {
    if sources.is_empty() {
        return Ok(());
    }
    let mut pool = WorkerPool::start(session, merge)?;
    for source in sources {
        for part in &source.parts {
            let batch = |items| ItemBatch {
                target: source.target.clone(),
                origin: part.origin.clone(),
                items,
            };
            let mut reader = part.reader()?;
            let mut items = Vec::new();
            let mut bytes = 0;
            while let Some(item) = reader.next()? {
                bytes += item.json.len();
                items.push(item);
                if items.len() == ITEMS_MAX || bytes >= BYTES_MAX {
                    for merged in pool.ask_sized(batch(std::mem::take(&mut items)), bytes)? {
                        count(Some(merged));
                    }
                    bytes = 0;
                }
            }
            count(pool.ask(batch(items))?);
            if reader.sum != part.checked {
                let text = format!(
                    "{} has changed since it was checked; some of it is imported",
                    part.origin
                );
                return Err(Failure::local("bad_line", text));
            }
        }
    }
    while let merged @ Some(_) = pool.take()? {
        count(merged);
    }
    Ok(())
}

/// Writes a batch as one transaction, which is repeated without the items whose keys exist.
fn merge(
    session: &mut Session,
    ItemBatch {
        target,
        origin,
        mut items,
    }: ItemBatch,
) -> Result<Merged, Failure> {
    let failed = |item: &Item, failure: Failure| {
        let advice = "when that is fixed, import all again: what is merged already stays as it is";
        failure.reworded(|why| at_line(item.line, &origin, &format!("{why}; {advice}")))
    };
    let all = items.len() as u64;
    let mut records = 0;
    while !items.is_empty() {
        let puts = Vec::from_iter(items.iter().map(|item| format!(r#"{{"Put":{}}}"#, put(&target, item))));
        let request = format!(r#"{{"TransactItems":[{}]}}"#, puts.join(","));
        let failure = match call(session, Intent::Write, "TransactWriteItems", request) {
            Ok(_) => {
                records = items.len() as u64;
                break;
            }
            Err(failure) if failure.error["error"] == "bad_request" => failure,
            Err(failure) => return Err(failed(&items[0], failure)),
        };
        let mut reasons = list(&failure.error["CancellationReasons"]).iter();
        let before = items.len();
        items.retain(|_| {
            reasons
                .next()
                .is_none_or(|reason| reason["Code"] != "ConditionalCheckFailed")
        });
        // No condition failed, so a key is repeated, an item is refused, or the index entries are too much for one
        // transaction. The items are then put one by one.
        if items.len() == before {
            for item in items.drain(..) {
                records += u64::from(add(&target, &item, session).map_err(|failure| failed(&item, failure))?);
            }
        }
    }
    let skipped = all - records;
    Ok(Merged { records, skipped })
}

/// False if the table has an item with this key.
fn add(target: &Target, item: &Item, session: &mut Session) -> Result<bool, Failure> {
    match call(session, Intent::Write, "PutItem", put(target, item)) {
        Ok(_) => Ok(true),
        Err(failure) if exception(&failure.error) == "ConditionalCheckFailedException" => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// A request to put an item unless its key exists. `torc:restore` lets in an item that does not fit the key of a global
/// index, as one may that is older than the index.
fn put(target: &Target, item: &Item) -> String {
    let table = json!(target.name);
    let key = json!(target.keys.first());
    let item = &item.json;
    let condition =
        format!(r##""ConditionExpression":"attribute_not_exists(#k)","ExpressionAttributeNames":{{"#k":{key}}}"##);
    format!(r#"{{"TableName":{table},{condition},"torc:restore":true,"Item":{item}}}"#)
}
