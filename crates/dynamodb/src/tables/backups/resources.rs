//! The tables and backups that requests name. A backup's ARN is that of its table, `/backup/`, and the ID of the
//! cluster's backup.

use crate::protocol::caller::Caller;
use crate::protocol::error::{Error, Result};
use crate::protocol::json::Json;
use crate::protocol::table_names::is_table_name;
use crate::tables::backups::messages;
use crate::tables::messages::no_table_to_back_up;
use crate::tables::saved::SavedTable;
use crate::validation::arn::{self, Arn};

/// A table, named directly or within an ARN.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedTable {
    pub name: String,
    /// The ARN's region, unless that is the request's. It must then be the one in which the table was created.
    region: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct BackupArn {
    pub table: NamedTable,
    /// The ID of the cluster's backup.
    pub id: String,
    pub(super) text: String,
}

impl NamedTable {
    /// Reads a table's name or ARN.
    pub(super) fn of(text: &str, caller: &Caller<'_>) -> Result<Self> {
        Ok(Self::within(text, arn::table_name(text)?, caller))
    }

    fn within(text: &str, name: &str, caller: &Caller<'_>) -> Self {
        let region = Arn::parse(text).map(|arn| arn.region);
        Self {
            name: name.into(),
            region: region.filter(|region| *region != caller.region).map(String::from),
        }
    }

    pub fn is(&self, table: &SavedTable) -> bool {
        self.name == table.name() && (self.region.as_ref()).is_none_or(|region| *region == table.settings.region)
    }

    pub fn not_found(&self) -> Error {
        no_table_to_back_up(&self.name)
    }
}

impl BackupArn {
    /// Reads the request's `BackupArn`.
    pub(super) fn of(request: &Json<'_>, caller: &Caller<'_>) -> Result<Self> {
        let text = request.text("BackupArn").unwrap_or_default();
        let arn = Self::parse(text, caller)?;
        if !is_table_name(&arn.table.name) {
            return Err(messages::bad_backup_arn(text));
        }
        Ok(arn)
    }

    /// Reads an ARN, whatever stands for the table's name in it.
    pub(super) fn parse(text: &str, caller: &Caller<'_>) -> Result<Self> {
        let parts = arn::resource(text).and_then(|resource| resource.strip_prefix("table/")?.split_once("/backup/"));
        let (table, id) = parts.ok_or_else(|| messages::bad_backup_arn(text))?;
        Ok(Self {
            table: NamedTable::within(text, table, caller),
            id: id.into(),
            text: text.into(),
        })
    }

    pub fn not_found(&self) -> Error {
        messages::no_backup(&self.text)
    }
}

pub(super) fn backup_arn(region: &str, table: &str, id: &str) -> String {
    format!("{}/backup/{id}", arn::of_table(region, table))
}
