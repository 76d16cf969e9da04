//! TagResource and UntagResource. A request changes all the tags that it names, or none.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::job_errors;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::tables::attachments::Attachments;
use crate::tables::messages;
use crate::tables::tags::Tags;
use crate::tables::target::{Resource, need};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateTags {
    pub(super) resource: Resource,
    change: TagChange,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum TagChange {
    Add(Tags),
    Remove(Vec<String>),
}

pub(super) fn tag(request: &Json<'_>) -> Result<UpdateTags> {
    let resource = Resource::of(request)?;
    let tags = Tags::of(request)?;
    if tags.0.is_empty() {
        return Err(messages::no_tags());
    }
    let change = TagChange::Add(tags);
    Ok(UpdateTags { resource, change })
}

pub(super) fn untag(request: &Json<'_>) -> Result<UpdateTags> {
    let resource = Resource::of(request)?;
    let keys = request.list("TagKeys").unwrap_or_default();
    if keys.is_empty() {
        return Err(messages::no_tag_keys());
    }
    let change = TagChange::Remove(keys.iter().filter_map(Json::as_text).map(String::from).collect());
    Ok(UpdateTags { resource, change })
}

impl UpdateTags {
    pub(super) fn operation(&self) -> &'static str {
        match self.change {
            TagChange::Add(_) => "TagResource",
            TagChange::Remove(_) => "UntagResource",
        }
    }
}

impl Command for UpdateTags {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.resource.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let found = Attachments::read(bucket, &self.resource).await?;
        let mut attachments = found.ok_or_else(|| match self.change {
            TagChange::Add(_) => messages::no_resource(&self.resource.arn),
            TagChange::Remove(_) => job_errors::no_table(),
        })?;
        match &self.change {
            TagChange::Add(tags) => {
                bucket.check_space()?;
                attachments.tags.add(tags)?;
            }
            TagChange::Remove(keys) => {
                for key in keys {
                    attachments.tags.0.retain(|(known, _)| known != key);
                    bucket.tx.work(1).await;
                }
            }
        }
        attachments.write(bucket, &self.resource).await?;
        Ok(Reply::new())
    }
}
