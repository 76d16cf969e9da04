//! The operations that describe one aspect of a table, such as DescribeTable, DescribeTimeToLive and
//! ListTagsOfResource. Tags and policy may also be those of a stream.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::{Plain, Reply};
use crate::storage::bucket::Bucket;
use crate::tables::attachments::Attachments;
use crate::tables::description::Description;
use crate::tables::recovery::Recovery;
use crate::tables::saved::SavedTable;
use crate::tables::settings::Settings;
use crate::tables::target::{Resource, is_stream, need, table_name};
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
    Tags {
        arn: String,
    },
    Policy {
        arn: String,
    },
    Backups,
    Insights {
        index: Option<String>,
    },
    Kinesis,
    /// The table as a [`SavedTable`]. Release 0.5.0 can't read this.
    Saved,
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

impl Describe {
    pub(crate) fn of_saved(table: &str) -> Self {
        Self {
            table: table.into(),
            aspect: Aspect::Saved,
        }
    }

    pub(super) fn operation(&self) -> &'static str {
        match self.aspect {
            Aspect::Table | Aspect::Saved => "DescribeTable",
            Aspect::TimeToLive => "DescribeTimeToLive",
            Aspect::Tags { .. } => "ListTagsOfResource",
            Aspect::Policy { .. } => "GetResourcePolicy",
            Aspect::Backups => "DescribeContinuousBackups",
            Aspect::Insights { .. } => "DescribeContributorInsights",
            Aspect::Kinesis => "DescribeKinesisStreamingDestination",
        }
    }

    pub(super) fn is_of_stream(&self) -> bool {
        matches!(&self.aspect, Aspect::Tags { arn } | Aspect::Policy { arn } if is_stream(arn))
    }

    async fn attachments(&self, bucket: &Bucket, arn: &str) -> Result<Option<Attachments>> {
        let arn = arn.into();
        let table = self.table.clone();
        Attachments::read(bucket, &Resource { arn, table }).await
    }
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
        let table = async || {
            bucket.find(&self.table).await?.ok_or_else(|| match self.aspect {
                Aspect::Backups => messages::no_table_to_back_up(&self.table),
                _ => messages::no_table(&self.table),
            })
        };
        let named = Reply::new().with("TableName", &self.table);
        Ok(match &self.aspect {
            Aspect::Table => {
                let table = table().await?;
                let settings = Settings::read(bucket, &table).await?;
                let description = Description::new(bucket, &table, &settings, bucket.counts(&table).await);
                Reply::new().with("Table", description.whole("ACTIVE"))
            }
            Aspect::TimeToLive => {
                let table = table().await?;
                let status = if table.ttl.is_some() { "ENABLED" } else { "DISABLED" };
                let ttl = Reply::new().with_some("AttributeName", table.ttl.as_ref());
                Reply::new().with("TimeToLiveDescription", ttl.with("TimeToLiveStatus", status))
            }
            Aspect::Tags { arn } => {
                let found = self.attachments(bucket, arn).await?;
                found.ok_or_else(|| messages::no_resource(arn))?.tags.describe()
            }
            Aspect::Policy { arn } => {
                let found = self.attachments(bucket, arn).await?;
                let attachments = found.ok_or_else(|| messages::no_table(&self.table))?;
                policy::describe(attachments.policy.as_ref(), arn)?
            }
            Aspect::Backups => {
                let settings = Settings::read(bucket, &*table().await?).await?;
                Recovery::reply(settings.recovery, bucket.tx.context().wall_ms)
            }
            Aspect::Insights { index } => {
                let table = table().await?;
                if let Some(index) = index.as_ref().filter(|index| table.index(index).is_none()) {
                    return Err(messages::no_index(&table.name, index));
                }
                (named.with_some("IndexName", index.as_ref())).with("ContributorInsightsStatus", "DISABLED")
            }
            Aspect::Kinesis => {
                table().await?;
                named.with("KinesisDataStreamDestinations", Vec::<Reply>::new())
            }
            Aspect::Saved => {
                let Some(table) = bucket.find(&self.table).await? else {
                    return Ok(Reply::new());
                };
                let settings = Settings::read(bucket, &table).await?;
                let saved = SavedTable::new((*table).clone(), settings, &bucket.counts(&table).await);
                Reply::new().with("Table", Plain(saved))
            }
        })
    }
}
