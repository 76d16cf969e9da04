//! The API's `TableDescription`, with which CreateTable, DescribeTable, UpdateTable and DeleteTable answer.

use crate::protocol::reply::{Plain, Reply, date};
use crate::storage::bucket::Bucket;
use crate::storage::counts::{Count, Counts};
use crate::storage::schema::{Index, Projected, Scope, Table, key_schema};
use crate::tables::saved::SavedTable;
use crate::tables::settings::Settings;
use crate::validation::arn;
use crate::value::Scalar;

pub(super) struct Description<'a> {
    table: &'a Table,
    settings: &'a Settings,
    counts: Counts,
    now_ms: u64,
    /// The index that this request creates or deletes, and the status that says so.
    pub changed: Option<(&'a str, &'static str)>,
}

impl<'a> Description<'a> {
    pub(super) fn new(bucket: &Bucket, table: &'a Table, settings: &'a Settings, counts: Counts) -> Self {
        Self {
            table,
            settings,
            counts,
            now_ms: bucket.tx.context().wall_ms,
            changed: None,
        }
    }

    /// The description of a table that a restore creates.
    pub(super) fn of_saved(saved: &'a SavedTable) -> Self {
        Self {
            table: &saved.schema,
            settings: &saved.settings,
            counts: Counts([(None, saved.count)].into()),
            now_ms: saved.settings.created_ms,
            changed: None,
        }
    }

    pub(super) fn whole(&self, status: &str) -> Reply {
        let definition = |(name, scalar): (&str, Scalar)| {
            (Reply::new().with("AttributeName", name)).with("AttributeType", scalar.name())
        };
        let definitions: Vec<Reply> = self.table.key_types().into_iter().map(definition).collect();
        let restored = self.settings.restored.as_ref().map(|restored| {
            Reply::new()
                .with_some("SourceBackupArn", restored.backup_arn.as_ref())
                .with("SourceTableArn", &restored.table_arn)
                .with("RestoreDateTime", date(restored.at_ms))
                .with("RestoreInProgress", status == "CREATING")
        });
        self.without_schema(status)
            .with("AttributeDefinitions", definitions)
            .with("KeySchema", key_schema(&self.table.keys))
            .with("CreationDateTime", date(self.settings.created_ms))
            .and(&indexes(self.table, |index| self.index(index)))
            .with_some("RestoreSummary", restored)
    }

    pub(super) fn without_schema(&self, status: &str) -> Reply {
        let settings = self.settings;
        let count = self.count(None);
        // A table that has always been provisioned has no such summary.
        let billing = |member: &str| {
            let since = date(settings.on_demand_since_ms?);
            let summary = Reply::new().with(member, settings.billing.name());
            Some(summary.with("LastUpdateToPayPerRequestDateTime", since))
        };
        let class = settings.class.as_ref().map(|class| {
            let summary = Reply::new().with("TableClass", class);
            summary.with_some("LastUpdateDateTime", settings.class_changed_ms.map(date))
        });
        Reply::new()
            .with("TableName", &self.table.name)
            .with("TableArn", self.arn())
            .with("TableId", &settings.id)
            .with("TableStatus", status)
            .with("ItemCount", count.items)
            .with("TableSizeBytes", count.bytes)
            .with("DeletionProtectionEnabled", self.table.is_protected)
            .and(&settings.throughput.describe("ACTIVE", self.now_ms))
            .with_some("BillingModeSummary", billing("BillingMode"))
            .with_some("TableThroughputModeSummary", billing("TableThroughputMode"))
            .with_some("TableClassSummary", class)
            .with_some("SSEDescription", encryption(settings))
            .and(&(self.table.stream.as_ref()).map_or_else(Reply::new, |stream| stream.describe(&self.arn())))
    }

    fn index(&self, index: &Index) -> Reply {
        let count = self.count(Some(index.scope));
        let common = definition(index)
            .with("IndexArn", format!("{}/index/{}", self.arn(), index.name))
            .with("ItemCount", count.items)
            .with("IndexSizeBytes", count.bytes);
        let Some(throughput) = self.settings.index_throughputs.get(&index.name) else {
            return common;
        };
        let (status, backfilling) = match self.changed {
            Some((name, status)) if name == index.name => (status, Some(false)),
            _ if index.is_backfilling => ("CREATING", Some(true)),
            _ => ("ACTIVE", None),
        };
        let backfilling = if status == "CREATING" { backfilling } else { None };
        common
            .with("IndexStatus", status)
            .with_some("Backfilling", backfilling)
            .and(&throughput.describe(status, self.now_ms))
    }

    fn arn(&self) -> String {
        arn::of_table(&self.settings.region, &self.table.name)
    }

    fn count(&self, scope: Option<Scope>) -> Count {
        self.counts.0.get(&scope).copied().unwrap_or_default()
    }
}

/// The members that list a table's local and global indexes.
pub(super) fn indexes(table: &Table, describe: impl Fn(&Index) -> Reply) -> Reply {
    let list = |is_local: bool| {
        let own = (table.indexes.iter()).filter(|index| matches!(index.scope, Scope::Local(_)) == is_local);
        Some(Vec::from_iter(own.map(&describe))).filter(|own| !own.is_empty())
    };
    Reply::new()
        .with_some("LocalSecondaryIndexes", list(true))
        .with_some("GlobalSecondaryIndexes", list(false))
}

/// An index's name, keys and projection.
pub(super) fn definition(index: &Index) -> Reply {
    let (kind, included) = match &index.projected {
        Projected::All => ("ALL", None),
        Projected::KeysOnly => ("KEYS_ONLY", None),
        Projected::Include(names) => ("INCLUDE", Some(Plain(names))),
    };
    let projection = Reply::new().with("ProjectionType", kind);
    Reply::new()
        .with("IndexName", &index.name)
        .with("KeySchema", key_schema(&index.keys))
        .with("Projection", projection.with_some("NonKeyAttributes", included))
}

/// The `SSEDescription`, if encryption was asked for.
pub(super) fn encryption(settings: &Settings) -> Option<Reply> {
    let enabled = Reply::new().with("Status", "ENABLED").with("SSEType", "KMS");
    Some(enabled.with("KMSMasterKeyArn", settings.encryption_key.as_ref()?))
}
