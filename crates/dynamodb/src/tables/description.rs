//! The API's `TableDescription`, with which CreateTable, DescribeTable, UpdateTable and DeleteTable answer.

use crate::protocol::reply::{Plain, Reply, date};
use crate::storage::bucket::Bucket;
use crate::storage::counts::{Count, Counts};
use crate::storage::schema::{Index, Projected, Scope, Table, key_schema};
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

    pub(super) fn whole(&self, status: &str) -> Reply {
        let definition = |(name, scalar): (&str, Scalar)| {
            (Reply::new().with("AttributeName", name)).with("AttributeType", scalar.name())
        };
        let definitions: Vec<Reply> = self.table.key_types().into_iter().map(definition).collect();
        let indexes = |is_local: bool| {
            let all = self.table.indexes.iter();
            let own = all.filter(|index| matches!(index.scope, Scope::Local(_)) == is_local);
            Some(own.map(|index| self.index(index)).collect::<Vec<_>>()).filter(|own| !own.is_empty())
        };
        self.without_schema(status)
            .with("AttributeDefinitions", definitions)
            .with("KeySchema", key_schema(&self.table.keys))
            .with("CreationDateTime", date(self.settings.created_ms))
            .with_some("LocalSecondaryIndexes", indexes(true))
            .with_some("GlobalSecondaryIndexes", indexes(false))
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
        let encryption = settings.encryption_key.as_ref().map(|key| {
            let enabled = Reply::new().with("Status", "ENABLED").with("SSEType", "KMS");
            enabled.with("KMSMasterKeyArn", key)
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
            .with_some("SSEDescription", encryption)
            .and(&(self.table.stream.as_ref()).map_or_else(Reply::new, |stream| stream.describe(&self.arn())))
    }

    fn index(&self, index: &Index) -> Reply {
        let (kind, included) = match &index.projected {
            Projected::All => ("ALL", None),
            Projected::KeysOnly => ("KEYS_ONLY", None),
            Projected::Include(names) => ("INCLUDE", Some(Plain(names))),
        };
        let projection = Reply::new().with("ProjectionType", kind);
        let count = self.count(Some(index.scope));
        let common = Reply::new()
            .with("IndexName", &index.name)
            .with("IndexArn", format!("{}/index/{}", self.arn(), index.name))
            .with("KeySchema", key_schema(&index.keys))
            .with("Projection", projection.with_some("NonKeyAttributes", included))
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
