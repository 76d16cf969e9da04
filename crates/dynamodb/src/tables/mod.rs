//! Operations on tables. Each is one job, and is complete when it is answered; what takes longer, such as a backfill,
//! it leaves to the sweep as a chore.

mod create;
mod definition;
mod delete;
mod describe;
mod list;
mod messages;
pub(crate) mod numbers;
mod policy;
mod restore;
mod settings;
mod stubs;
mod tags;
mod throughput;
mod time_to_live;
mod update;

pub(crate) use describe::{date, key_schema};
pub use list::inventory;
pub use restore::{Restore, RestoreStep, Schemas};

use crate::dispatch::job::{self, tasks};
use crate::dispatch::operations::{Compile, Compiled};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::storage::bucket::Pool;
use crate::storage::schema::Table;
use crate::tables::messages;
use crate::validation::arn;

pub(crate) const OPERATIONS: &[(&str, Compile)] = &[
    ("CreateTable", create::compile),
    ("DescribeTable", describe::compile),
    ("UpdateTable", update::compile),
    ("DeleteTable", delete::compile),
    ("ListTables", list::compile),
    ("UpdateTimeToLive", time_to_live::compile),
    ("DescribeTimeToLive", describe::time_to_live),
    ("TagResource", tags::tag),
    ("UntagResource", tags::untag),
    ("ListTagsOfResource", tags::list),
    ("GetResourcePolicy", policy::get),
    ("PutResourcePolicy", policy::put),
    ("DeleteResourcePolicy", policy::delete),
    ("DescribeEndpoints", stubs::endpoints),
    ("DescribeLimits", stubs::limits),
    ("UpdateContinuousBackups", stubs::update_backups),
    ("DescribeContinuousBackups", describe::backups),
    ("DescribeContributorInsights", describe::insights),
    ("DescribeKinesisStreamingDestination", describe::kinesis),
    ("ListBackups", |_, _| stubs::empty("BackupSummaries")),
    ("ListBulkOperations", |_, _| stubs::empty("BulkOperationsSummaryList")),
    ("ListContributorInsights", |_, _| {
        stubs::empty("ContributorInsightsSummaries")
    }),
    ("ListExports", |_, _| stubs::empty("ExportSummaries")),
    ("ListGlobalTables", |_, _| stubs::empty("GlobalTables")),
    ("ListImports", |_, _| stubs::empty("ImportSummaryList")),
];

tasks! {
    Request {
        Create(create::CreateTable),
        Describe(describe::Describe),
        Update(update::UpdateTable),
        Delete(delete::DeleteTable),
        List(list::ListTables),
        Inventory(list::Inventory),
        TimeToLive(time_to_live::UpdateTimeToLive),
        Tags(tags::UpdateTags),
        Policy(policy::UpdatePolicy),
        Backups(stubs::UpdateBackups),
        CreateWithStream(create::CreateWithStream),
        UpdateWithStream(update::UpdateWithStream),
        Restore(restore::Restore),
    }
}

impl Request {
    fn compiled(self) -> Result<Compiled> {
        Ok(Compiled::Request(job::Request::Tables(self)))
    }
}

fn table_name(request: &Json<'_>) -> Result<String> {
    arn::table_name(request.text("TableName").unwrap_or_default()).map(String::from)
}

/// A table that a request names by its ARN.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Resource {
    arn: String,
    table: String,
}

impl Resource {
    fn of(request: &Json<'_>) -> Result<Self> {
        let text = request.text("ResourceArn").unwrap_or_default();
        match (arn::table_of(text), arn::resource(text)) {
            (Ok(table), _) => Ok(Self {
                arn: text.into(),
                table: table.into(),
            }),
            _ if !text.starts_with("arn:") => Err(messages::not_an_arn(text)),
            (_, None) => Err(messages::foreign_arn(text)),
            (_, Some(resource)) if resource.contains("/index/") => Err(messages::index_arn(text)),
            (_, Some(resource)) if resource.contains("/stream/") => Err(messages::no_resource(text)),
            (_, Some(_)) => Err(messages::not_a_table_arn(text)),
        }
    }
}

fn need(access: Access, table: &str) -> Vec<Need> {
    let table = table.into();
    vec![Need { access, table }]
}

/// A copy of the schema, to change.
async fn existing(pool: &Pool, name: &str) -> Result<Table> {
    let table = pool.find(name).await?.ok_or_else(|| messages::no_table(name))?;
    Ok(Table::clone(&table))
}
