//! The operations that describe one aspect of a table, such as DescribeTable, DescribeTimeToLive and
//! ListTagsOfResource.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::tables::description::Description;
use crate::tables::recovery::describe_backups;
use crate::tables::settings::Settings;
use crate::tables::target::{Resource, need, table_name};
use crate::tables::{messages, policy};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Describe {
    table: String,
    aspect: Aspect,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Aspect {
    Table,
    TimeToLive,
    Tags { arn: String },
    Policy { arn: String },
    Backups,
    Insights { index: Option<String> },
    Kinesis,
}

fn show(request: &Json<'_>, aspect: Aspect) -> Result<Describe> {
    let table = table_name(request)?;
    Ok(Describe { table, aspect })
}

pub(super) fn compile(request: &Json<'_>) -> Result<Describe> {
    show(request, Aspect::Table)
}

pub(super) fn time_to_live(request: &Json<'_>) -> Result<Describe> {
    show(request, Aspect::TimeToLive)
}

pub(super) fn backups(request: &Json<'_>) -> Result<Describe> {
    show(request, Aspect::Backups)
}

pub(super) fn insights(request: &Json<'_>) -> Result<Describe> {
    let index = request.text("IndexName").map(String::from);
    show(request, Aspect::Insights { index })
}

pub(super) fn kinesis(request: &Json<'_>) -> Result<Describe> {
    show(request, Aspect::Kinesis)
}

pub(super) fn tags(request: &Json<'_>) -> Result<Describe> {
    let Resource { arn, table } = Resource::of(request)?;
    let aspect = Aspect::Tags { arn };
    Ok(Describe { table, aspect })
}

pub(super) fn policy(request: &Json<'_>) -> Result<Describe> {
    let Resource { arn, table } = Resource::of(request)?;
    let aspect = Aspect::Policy { arn };
    Ok(Describe { table, aspect })
}

impl Command for Describe {
    fn needs(&self) -> Vec<Need> {
        need(Access::Describe, &self.table)
    }

    /// The read is consistent, because tools describe a table to learn whether their change of it is complete.
    fn mode(&self) -> Mode {
        Mode::ConsistentRead
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let table = bucket.find(&self.table).await?.ok_or_else(|| match &self.aspect {
            Aspect::Tags { arn } => messages::no_resource(arn),
            Aspect::Backups => messages::no_table_to_back_up(&self.table),
            _ => messages::no_table(&self.table),
        })?;
        let settings = Settings::read(bucket, &table).await?;
        let named = Reply::new().with("TableName", &table.name);
        Ok(match &self.aspect {
            Aspect::Table => {
                let description = Description::new(bucket, &table, &settings, bucket.counts(&table).await);
                Reply::new().with("Table", description.whole("ACTIVE"))
            }
            Aspect::TimeToLive => {
                let status = if table.ttl.is_some() { "ENABLED" } else { "DISABLED" };
                let ttl = Reply::new().with_some("AttributeName", table.ttl.as_ref());
                Reply::new().with("TimeToLiveDescription", ttl.with("TimeToLiveStatus", status))
            }
            Aspect::Tags { .. } => settings.tags.describe(),
            Aspect::Policy { arn } => policy::describe(settings.policy.as_ref(), arn)?,
            Aspect::Backups => describe_backups(settings.recovery, bucket.tx.context().wall_ms),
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
