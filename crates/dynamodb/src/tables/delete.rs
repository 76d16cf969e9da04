//! DeleteTable. The name is free as soon as it is answered; the sweep deletes the records.

use serde::{Deserialize, Serialize};

use crate::caller::{Access, Caller, Need};
use crate::error::Result;
use crate::job::{Mode, Task};
use crate::json::Json;
use crate::messages::tables as messages;
use crate::mutants::{Mutant, active};
use crate::operations::Compiled;
use crate::pool::Pool;
use crate::reply::Reply;
use crate::tables::describe::Description;
use crate::tables::settings::Settings;
use crate::tables::{Request, existing, need, numbers, table_name};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DeleteTable {
    table: String,
}

pub(super) fn compile(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let table = table_name(request)?;
    Request::Delete(DeleteTable { table }).compiled()
}

impl Task for DeleteTable {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let table = existing(pool, &self.table).await?;
        let settings = Settings::read(pool, &table).await?;
        if settings.is_protected {
            return Err(messages::protected());
        }
        pool.delete_schema(&table.name);
        if active(Mutant::DroppedItemsKept) {
            numbers::free(pool, table.number);
        } else {
            numbers::give_up(pool, table.number, table.ttl_attributes().cloned().collect()).await?;
        }
        for (number, _) in table.global_indexes() {
            numbers::give_up(pool, number, Vec::new()).await?;
        }
        let description = Description::new(pool, &table, &settings, pool.counts(&table).await);
        Ok(Reply::new().with("TableDescription", description.without_schema("DELETING")))
    }
}
