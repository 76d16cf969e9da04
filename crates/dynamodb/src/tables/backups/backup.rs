//! A backup of a table, as the API shows it.

use serde::{Deserialize, Serialize};

use crate::protocol::reply::{BackupReply, Reply, date};
use crate::storage::schema::{Index, LatestStream, key_schema};
use crate::tables::backups::resources::backup_arn;
use crate::tables::description::{definition, encryption, indexes};
use crate::tables::saved::SavedTable;
use crate::validation::arn;

#[derive(Clone, Debug)]
pub struct Backup {
    /// The ID of the cluster's backup.
    pub id: String,
    pub table: SavedTable,
    /// Set if CreateBackup asked for a backup of this table, which gives it the type `USER` and not `SYSTEM`.
    pub name: Option<BackupName>,
    pub created_ms: u64,
    /// When retention may first delete the backup; `None` if backups are kept for ever.
    pub expires_ms: Option<u64>,
    /// False while the backup is being made.
    pub is_available: bool,
}

/// What CreateBackup has asked for. The backup's plan and then its manifest store it as JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BackupName {
    pub(super) name: String,
    /// The table at the time of the request.
    pub table: SavedTable,
    /// The id that all attempts of the request have.
    pub request: [u8; 16],
}

impl BackupName {
    /// True if the name is for this table. A copy that `torc restore --as` has made has the id of its source.
    pub fn is_of(&self, table: &SavedTable) -> bool {
        self.table.name() == table.name() && self.table.id() == table.id()
    }
}

impl Backup {
    /// The reply to CreateBackup.
    pub fn created(&self) -> BackupReply {
        BackupReply(Reply::new().with("BackupDetails", self.details()))
    }

    /// The reply to DescribeBackup.
    pub fn describe(&self) -> BackupReply {
        let SavedTable {
            schema,
            settings,
            count,
        } = &self.table;
        let source = (self.table_names())
            .with("KeySchema", key_schema(&schema.keys))
            .with("TableCreationDateTime", date(settings.created_ms))
            .with("ItemCount", count.items)
            .with("TableSizeBytes", count.bytes)
            .with("BillingMode", settings.billing.name())
            .and(&settings.throughput.units());
        let index = |index: &Index| match settings.index_throughputs.get(&index.name) {
            Some(throughput) => definition(index).and(&throughput.units()),
            None => definition(index),
        };
        let stream = schema.stream.as_ref().and_then(LatestStream::specification);
        let ttl = |name| (Reply::new().with("TimeToLiveStatus", "ENABLED")).with("AttributeName", name);
        let features = indexes(schema, index)
            .with_some("StreamDescription", stream)
            .with_some("TimeToLiveDescription", schema.ttl.as_ref().map(ttl))
            .with_some("SSEDescription", encryption(settings));
        let description = Reply::new()
            .with("BackupDetails", self.details())
            .with("SourceTableDetails", source)
            .with("SourceTableFeatureDetails", features);
        BackupReply(Reply::new().with("BackupDescription", description))
    }

    pub(super) fn summary(&self) -> Reply {
        self.table_names().and(&self.details())
    }

    pub(super) fn arn(&self) -> String {
        backup_arn(&self.table.settings.region, self.table.name(), &self.id)
    }

    pub(super) fn kind(&self) -> &'static str {
        if self.name.is_some() { "USER" } else { "SYSTEM" }
    }

    fn details(&self) -> Reply {
        Reply::new()
            .with("BackupArn", self.arn())
            .with("BackupName", self.name.as_ref().map_or(&self.id, |it| &it.name))
            .with("BackupSizeBytes", self.table.count.bytes)
            .with("BackupStatus", if self.is_available { "AVAILABLE" } else { "CREATING" })
            .with("BackupType", self.kind())
            .with("BackupCreationDateTime", date(self.created_ms))
            .with_some("BackupExpiryDateTime", self.expires_ms.map(date))
    }

    fn table_names(&self) -> Reply {
        let table = &self.table;
        Reply::new()
            .with("TableName", table.name())
            .with("TableId", table.id())
            .with("TableArn", arn::of_table(&table.settings.region, table.name()))
    }
}
