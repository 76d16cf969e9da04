//! CreateBackup. It begins a backup of the whole cluster, and names the table's part of that.

use crate::protocol::caller::Caller;
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::tables::backups::backup::BackupName;
use crate::tables::backups::resources::NamedTable;
use crate::tables::saved::SavedTable;

#[derive(Clone, Debug, PartialEq)]
pub struct CreateBackup {
    pub table: NamedTable,
    name: String,
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<CreateBackup> {
    Ok(CreateBackup {
        table: NamedTable::of(request.text("TableName").unwrap_or_default(), caller)?,
        name: request.text("BackupName").unwrap_or_default().into(),
    })
}

impl CreateBackup {
    /// The name for the new backup. `table` is the one that has the requested name now, if any does.
    pub fn name(&self, table: Option<SavedTable>, request: [u8; 16]) -> Result<BackupName> {
        let table = table.filter(|table| self.table.is(table));
        Ok(BackupName {
            name: self.name.clone(),
            table: table.ok_or_else(|| self.table.not_found())?,
            request,
        })
    }
}
