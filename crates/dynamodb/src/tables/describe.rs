//! The operations that show something of one table, and the description that others answer with.

use serde::{Deserialize, Serialize};

use crate::dispatch::job::{Mode, Task};
use crate::dispatch::operations::Compiled;
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::{Plain, Reply};
use crate::storage::bucket::Pool;
use crate::storage::counts::{Count, Counts};
use crate::storage::schema::{Index, Keys, Projected, Scope, Table};
use crate::tables::settings::Settings;
use crate::tables::{Request, messages, need, policy, stubs, table_name};
use crate::validation::arn;
use crate::value::Scalar;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Describe {
    pub(super) table: String,
    pub(super) aspect: Aspect,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Aspect {
    Table,
    TimeToLive,
    Tags { arn: String },
    Policy { arn: String },
    Backups,
    Insights { index: Option<String> },
    Kinesis,
}

fn show(request: &Json<'_>, aspect: Aspect) -> Result<Compiled> {
    let table = table_name(request)?;
    Request::Describe(Describe { table, aspect }).compiled()
}

pub(super) fn compile(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    show(request, Aspect::Table)
}

pub(super) fn time_to_live(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    show(request, Aspect::TimeToLive)
}

pub(super) fn backups(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    show(request, Aspect::Backups)
}

pub(super) fn insights(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let index = request.text("IndexName").map(String::from);
    show(request, Aspect::Insights { index })
}

pub(super) fn kinesis(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    show(request, Aspect::Kinesis)
}

impl Task for Describe {
    fn needs(&self) -> Vec<Need> {
        need(Access::Describe, &self.table)
    }

    /// Tools describe a table to learn whether their change of it is complete.
    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let table = pool.find(&self.table).await?.ok_or_else(|| match &self.aspect {
            Aspect::Tags { arn } => messages::no_resource(arn),
            Aspect::Backups => messages::no_table_to_back_up(&self.table),
            _ => messages::no_table(&self.table),
        })?;
        let settings = Settings::read(pool, &table).await?;
        let named = Reply::new().with("TableName", &table.name);
        Ok(match &self.aspect {
            Aspect::Table => {
                let description = Description::new(pool, &table, &settings, pool.counts(&table).await);
                Reply::new().with("Table", description.whole("ACTIVE"))
            }
            Aspect::TimeToLive => {
                let status = if table.ttl.is_some() { "ENABLED" } else { "DISABLED" };
                let ttl = Reply::new().with_some("AttributeName", table.ttl.as_ref());
                Reply::new().with("TimeToLiveDescription", ttl.with("TimeToLiveStatus", status))
            }
            Aspect::Tags { .. } => settings.tags.describe(),
            Aspect::Policy { arn } => policy::describe(settings.policy.as_ref(), arn)?,
            Aspect::Backups => stubs::describe_backups(settings.recovery, pool.tx.moment().wall_ms),
            Aspect::Insights { index: Some(index) } if table.index(index).is_none() => {
                return Err(messages::no_index(&table.name, index));
            }
            Aspect::Insights { index } => {
                (named.with_some("IndexName", index.as_ref())).with("ContributorInsightsStatus", "DISABLED")
            }
            Aspect::Kinesis => named.with("KinesisDataStreamDestinations", Vec::<Reply>::new()),
        })
    }
}

/// Seconds since 1970.
pub(crate) fn date(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

/// The API's `TableDescription`.
pub(super) struct Description<'a> {
    table: &'a Table,
    settings: &'a Settings,
    counts: Counts,
    now_ms: u64,
    /// The index that this request creates or deletes, and the status that says so.
    pub changed: Option<(&'a str, &'static str)>,
}

impl<'a> Description<'a> {
    pub(super) fn new(pool: &Pool, table: &'a Table, settings: &'a Settings, counts: Counts) -> Self {
        Self {
            table,
            settings,
            counts,
            now_ms: pool.tx.moment().wall_ms,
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
        let (settings, count) = (self.settings, self.count(None));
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
        common
            .with("IndexStatus", status)
            .with_some("Backfilling", backfilling.filter(|_| status == "CREATING"))
            .and(&throughput.describe(status, self.now_ms))
    }

    fn arn(&self) -> String {
        arn::of_table(&self.settings.region, &self.table.name)
    }

    fn count(&self, scope: Option<Scope>) -> Count {
        self.counts.0.get(&scope).copied().unwrap_or_default()
    }
}

pub(crate) fn key_schema(keys: &Keys) -> Vec<Reply> {
    let partition = keys.partition.iter().map(|key| (key, "HASH"));
    let all = partition.chain(keys.sort.iter().map(|key| (key, "RANGE")));
    all.map(|(key, kind)| Reply::new().with("AttributeName", &key.name).with("KeyType", kind))
        .collect()
}
