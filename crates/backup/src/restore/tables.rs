//! Restores DynamoDB's tables into the *tables' bucket*, the consistent bucket that holds them all. A first pass over
//! the backup finds their schemas as of the wanted moment. The tables are then *staged*: created and loaded unseen,
//! until `install_tables` makes them visible.

use std::collections::BTreeSet;

use bytes::Bytes;
use torc_core::model::bucket::TABLES_BUCKET_ID;
use torc_dynamodb::{Conversion, Response, Restore, RestoreStep, Schemas};
use torc_txn::feed::{put_write, writes_in};

use crate::error::{Error, Result};
use crate::format::manifest::Manifest;
use crate::restore::batches::Batches;
use crate::restore::plan::{NewTables, RestorePlan};
use crate::restore::source::RestorePoint;
use crate::restore::until::cut::Cut;
use crate::task::worker::Worker;

pub(super) async fn load(
    worker: &Worker,
    manifest: &Manifest,
    tables: &NewTables,
    plan: &RestorePlan,
    number: u64,
) -> Result<()> {
    let point = RestorePoint {
        manifest,
        source: &tables.source,
        until_ms: plan.until_ms,
    };
    let cut = Cut::find(worker, point).await?;
    let schemas = schemas(Batches::new(worker, point, cut.clone())?).await?;
    worker.progress().records = 0;
    let all = || schemas.0.keys().map(|name| (name.clone(), name.clone())).collect();
    // The records of each table and global index begin with two bytes of their own, which select what is loaded.
    let mut prefixes = BTreeSet::new();
    let mut conversion = None;
    for (former, name) in tables.names.clone().unwrap_or_else(all) {
        let absent = || Error::Refused(format!("the backup has no table '{former}' as of that time"));
        prefixes.extend(schemas.prefixes(&former).ok_or_else(absent)?);
        let mut schema = schemas.0[&former].to_vec();
        if let Some(wanted) = &plan.new_table {
            schema = (conversion.insert(Conversion::new(&schema, wanted).ok_or_else(absent)?)).schema();
        }
        let replaces = plan.replaces;
        run(worker, number, RestoreStep::Stage { schema, name, replaces }).await?;
    }
    let load = async |stage, batch: Bytes| {
        let mut writes = Vec::new();
        for (name, value) in writes_in(&batch).unwrap_or_default() {
            let is_selected = (name.first_chunk()).is_some_and(|prefix| prefixes.contains::<[u8; 2]>(prefix));
            let value = match &conversion {
                _ if !is_selected => continue,
                Some(conversion) if !conversion.keeps(&name) => continue,
                Some(conversion) => value.map(|value| conversion.convert(&name, value)),
                None => value,
            };
            put_write(&mut writes, &name, value.as_deref());
        }
        match writes.is_empty() {
            true => Ok(()),
            false => run(worker, number, RestoreStep::Load { stage, writes }).await,
        }
    };
    Batches::new(worker, point, cut)?.load(load).await
}

/// The first pass. Schemas sort before all items, so it reads only the first saved records, and then the log of
/// changes.
async fn schemas(mut batches: Batches<'_>) -> Result<Schemas> {
    let mut schemas = Schemas::default();
    while let Some((name, value)) = batches.pages.next_if(|name| !Schemas::end_before(name)).await? {
        schemas.on_write(&name, value.as_deref());
    }
    batches.pages.skip_rest();
    while let Some(batch) = batches.next_feed().await? {
        let writes = writes_in(&batch.writes).unwrap_or_default();
        (writes.iter()).for_each(|(name, value)| schemas.on_write(name, value.as_deref()));
    }
    Ok(schemas)
}

/// Makes the tables that the restore with this number has loaded visible under their names.
///
/// # Errors
/// No table was installed, unless the error is that the tables' bucket did not answer.
pub async fn install_tables(worker: &Worker, number: u64) -> Result<()> {
    run(worker, number, RestoreStep::Install).await
}

/// Discards the tables that a failed restore has loaded.
///
/// # Errors
/// The tables stay until the next restore of tables discards them.
pub async fn discard_tables(worker: &Worker, number: u64) -> Result<()> {
    run(worker, number, RestoreStep::Discard).await
}

async fn run(worker: &Worker, number: u64, step: RestoreStep) -> Result<()> {
    let Response { status, body } = Response::of(&worker.call(TABLES_BUCKET_ID, Restore { number, step }.job()).await?);
    if status == 200 {
        return Ok(());
    }
    let error: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
    let why = error["message"].as_str().unwrap_or_default();
    Err(Error::Refused(format!("the tables are not restored: {why}")))
}
