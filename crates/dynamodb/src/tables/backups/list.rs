//! ListBackups. Backups are listed from the oldest on, and the tables within one of the cluster's backups by name.

use std::ops::Range;

use crate::protocol::caller::{Caller, TableNames};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::{BackupReply, Reply};
use crate::tables::backups::backup::Backup;
use crate::tables::backups::resources::{BackupArn, NamedTable, backup_arn};

/// The length of a page if the request has no `Limit`. It keeps a page below AWS's 1 MiB.
const PAGE_BACKUPS_MAX: usize = 500;
/// Stands for the table in the ARN that ends a page before a backup of the cluster. It sorts before every table's name.
const BEFORE_ALL_TABLES: &str = "-";

#[derive(Clone, Debug, PartialEq)]
pub struct ListBackups {
    /// The backup after which the page begins.
    pub after: Option<BackupArn>,
    pub limit: usize,
    visible: Option<Vec<TableNames>>,
    table: Option<NamedTable>,
    /// The `BackupType`, or `ALL`.
    kind: String,
    created_ms: Range<u64>,
    region: String,
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<ListBackups> {
    let after = request.text("ExclusiveStartBackupArn");
    let table = request.text("TableName");
    let from_ms = request.time_ms("TimeRangeLowerBound").unwrap_or(0);
    let to_ms = request.time_ms("TimeRangeUpperBound").unwrap_or(u64::MAX);
    Ok(ListBackups {
        after: after.map(|text| BackupArn::parse(text, caller)).transpose()?,
        limit: (request.integer("Limit")).map_or(PAGE_BACKUPS_MAX, |limit| limit as usize),
        visible: caller.visible.map(Vec::from),
        table: table.map(|text| NamedTable::of(text, caller)).transpose()?,
        kind: request.text("BackupType").unwrap_or("USER").into(),
        created_ms: from_ms..to_ms,
        region: caller.region.into(),
    })
}

impl ListBackups {
    /// True if the caller may see no table that the request asks about.
    pub fn is_all_hidden(&self) -> bool {
        match &self.table {
            Some(table) => !TableNames::include(self.visible.as_deref(), &table.name),
            None => self.visible.as_ref().is_some_and(Vec::is_empty),
        }
    }

    /// True if the backup belongs on the page. The caller has left out the cluster's backups before that of `after`.
    pub fn shows(&self, backup: &Backup) -> bool {
        let name = backup.table.name();
        TableNames::include(self.visible.as_deref(), name)
            && self.table.as_ref().is_none_or(|table| table.is(&backup.table))
            && (self.kind == "ALL" || self.kind == backup.kind())
            && self.created_ms.contains(&backup.created_ms)
            && (self.after.as_ref()).is_none_or(|after| after.id != backup.id || name > after.table.name.as_str())
    }

    /// The reply. `unread` is the ID of the first of the cluster's backups that was not looked at, if there is one.
    pub fn page(&self, mut backups: Vec<Backup>, unread: Option<&str>) -> BackupReply {
        let last = if backups.len() > self.limit {
            backups.truncate(self.limit);
            backups.last().map(Backup::arn)
        } else {
            unread.map(|id| backup_arn(&self.region, BEFORE_ALL_TABLES, id))
        };
        let summaries = Vec::from_iter(backups.iter().map(Backup::summary));
        BackupReply((Reply::new().with("BackupSummaries", summaries)).with_some("LastEvaluatedBackupArn", last))
    }
}
