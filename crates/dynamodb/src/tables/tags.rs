//! The tags of a table. A request changes all that it names, or none.

use serde::{Deserialize, Serialize};

use crate::dispatch::job::{Mode, Task};
use crate::dispatch::operations::Compiled;
use crate::limits::{TAGS_BYTES_MAX, TAGS_MAX};
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::job_errors;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::tables::describe::{Aspect, Describe};
use crate::tables::settings::Settings;
use crate::tables::{Request, Resource, messages, need};

/// Keys and values, in the order in which the keys came.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Tags(Vec<(String, String)>);

impl Tags {
    pub(super) fn of(request: &Json<'_>) -> Result<Self> {
        let mut tags: Vec<(String, String)> = Vec::new();
        for tag in request.list("Tags").unwrap_or_default() {
            let [key, value] = ["Key", "Value"].map(|half| tag.text(half).unwrap_or_default());
            for (half, text) in [("Key", key), ("Value", value)] {
                let is_allowed = |c: char| c.is_alphanumeric() || c.is_whitespace() || "+-=._:/@".contains(c);
                if !text.chars().all(is_allowed) {
                    return Err(messages::invalid_tag(half, text));
                }
            }
            if key.starts_with("aws:") {
                return Err(messages::reserved_tag(key));
            }
            if tags.iter().any(|(known, _)| known == key) {
                return Err(messages::duplicate_tag(key));
            }
            if tags.len() == TAGS_MAX {
                return Err(messages::too_many_tags());
            }
            tags.push((key.into(), value.into()));
        }
        Ok(Self(tags))
    }

    pub(super) fn add(&mut self, added: &Self) -> Result<()> {
        if added.0.len() > TAGS_MAX {
            return Err(messages::too_many_tags());
        }
        for (key, value) in &added.0 {
            match self.0.iter().position(|(known, _)| known == key) {
                Some(at) => self.0[at].1.clone_from(value),
                None if self.0.len() < TAGS_MAX => self.0.push((key.clone(), value.clone())),
                None => return Err(messages::too_many_tags()),
            }
        }
        match self.0.iter().map(|(key, value)| key.len() + value.len()).sum() {
            0..=TAGS_BYTES_MAX => Ok(()),
            bytes => Err(messages::tags_too_large(bytes)),
        }
    }

    pub(super) fn describe(&self) -> Reply {
        let tag = |(key, value): &(String, String)| Reply::new().with("Key", key).with("Value", value);
        Reply::new().with("Tags", self.0.iter().map(tag).collect::<Vec<_>>())
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateTags {
    resource: Resource,
    change: Change,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Change {
    Add(Tags),
    Remove(Vec<String>),
}

pub(super) fn tag(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let (resource, tags) = (Resource::of(request)?, Tags::of(request)?);
    if tags.0.is_empty() {
        return Err(messages::no_tags());
    }
    let change = Change::Add(tags);
    Request::Tags(UpdateTags { resource, change }).compiled()
}

pub(super) fn untag(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let (resource, keys) = (Resource::of(request)?, request.list("TagKeys").unwrap_or_default());
    if keys.is_empty() {
        return Err(messages::no_tag_keys());
    }
    let change = Change::Remove(keys.iter().filter_map(Json::as_text).map(String::from).collect());
    Request::Tags(UpdateTags { resource, change }).compiled()
}

pub(super) fn list(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let Resource { arn, table } = Resource::of(request)?;
    let aspect = Aspect::Tags { arn };
    Request::Describe(Describe { table, aspect }).compiled()
}

impl Task for UpdateTags {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.resource.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let table = pool.find(&self.resource.table).await?;
        let table = table.ok_or_else(|| match self.change {
            Change::Add(_) => messages::no_resource(&self.resource.arn),
            Change::Remove(_) => job_errors::no_table(),
        })?;
        let mut settings = Settings::read(pool, &table).await?;
        match &self.change {
            Change::Add(tags) => {
                pool.check_space()?;
                settings.tags.add(tags)?;
            }
            Change::Remove(keys) => {
                for key in keys {
                    settings.tags.0.retain(|(known, _)| known != key);
                    pool.tx.work(1).await;
                }
            }
        }
        settings.write(pool, &table)?;
        Ok(Reply::new())
    }
}
