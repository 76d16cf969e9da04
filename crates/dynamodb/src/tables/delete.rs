//! DeleteTable. The table's name is free as soon as the request is answered; a background task deletes the records.

use std::cell::RefCell;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::mutants::{Mutant, active};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::storage::names::TableNumber;
use crate::storage::schema::Table;
use crate::streams;
use crate::tables::description::Description;
use crate::tables::settings::Settings;
use crate::tables::target::{existing, need, table_name};
use crate::tables::{messages, numbers};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DeleteTable {
    table: String,
}

pub(super) fn compile(request: &Json<'_>) -> Result<DeleteTable> {
    let table = table_name(request)?;
    Ok(DeleteTable { table })
}

impl Command for DeleteTable {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let mut table = existing(bucket, &self.table).await?;
        if table.is_protected {
            return Err(messages::protected());
        }
        remove(bucket, &mut table).await?;
        let brief = || (Reply::new().with("TableName", &table.name)).with("TableStatus", "DELETING");
        Ok(Reply::new().with("TableDescription", describe(bucket, &table).await.unwrap_or_else(brief)))
    }
}

pub(super) async fn remove(bucket: &Bucket, table: &mut Table) -> Result<()> {
    bucket.delete_schema(&table.name);
    if active(Mutant::DroppedItemsKept) {
        bucket.free_number(table.number);
    } else {
        numbers::mark_dropped(bucket, table.number, table.ttl_attributes().cloned().collect()).await?;
    }
    for (number, _) in table.global_indexes() {
        numbers::mark_dropped(bucket, number, Vec::new()).await?;
    }
    streams::disable(bucket, table).await
}

/// The tables whose DeleteTable was aborted while it read their settings and counts. The next try skips those reads.
#[derive(Default)]
struct Unread(RefCell<BTreeSet<TableNumber>>);

/// The description of a deleted table. `None` if its records are damaged, which must not keep it from being deleted. A
/// record that the store can't read aborts the job, so the next try skips these reads.
async fn describe(bucket: &Bucket, table: &Table) -> Option<Reply> {
    let unread = bucket.tx.memo::<Unread>();
    if unread.0.borrow_mut().remove(&table.number) {
        return None;
    }
    unread.0.borrow_mut().insert(table.number);
    let settings = Settings::read(bucket, table).await;
    let counts = bucket.counts(table).await;
    unread.0.borrow_mut().remove(&table.number);
    Some(Description::new(bucket, table, &settings.ok()?, counts).without_schema("DELETING"))
}
