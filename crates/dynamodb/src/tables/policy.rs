//! Resource policies. Torc enforces none, so only a lenient caller may store one.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::dispatch::job::{Mode, Task};
use crate::dispatch::operations::Compiled;
use crate::limits::POLICY_BYTES_MAX;
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::tables::describe::{Aspect, Describe};
use crate::tables::settings::Settings;
use crate::tables::{Request, Resource, existing, messages, need};

/// The revision that a table without a policy is expected to have.
const NO_POLICY: &str = "NO_POLICY";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Policy {
    text: String,
    revision: u64,
}

impl Policy {
    /// A revision is the time of the change, as at AWS, and above the one before.
    pub(super) fn new(text: &str, before: Option<&Self>, now_ms: u64) -> Self {
        let revision = before.map_or(0, |before| before.revision + 1).max(now_ms);
        let text = text.into();
        Self { text, revision }
    }
}

pub(super) fn checked(text: &str) -> Result<String> {
    if text.len() > POLICY_BYTES_MAX {
        return Err(messages::policy_too_long());
    }
    serde_json::from_str::<IgnoredAny>(text).map_err(|_| messages::policy_not_json())?;
    Ok(text.into())
}

pub(super) fn describe(policy: Option<&Policy>, arn: &str) -> Result<Reply> {
    let policy = policy.ok_or_else(|| messages::no_policy(arn))?;
    Ok((Reply::new().with("Policy", &policy.text)).with("RevisionId", policy.revision.to_string()))
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdatePolicy {
    resource: Resource,
    /// `None` deletes it.
    text: Option<String>,
    expected_revision: Option<String>,
}

pub(super) fn get(request: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let Resource { arn, table } = Resource::of(request)?;
    let aspect = Aspect::Policy { arn };
    Request::Describe(Describe { table, aspect }).compiled()
}

pub(super) fn put(request: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
    update(request, caller, Some(request.text("Policy").unwrap_or_default()))
}

pub(super) fn delete(request: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
    update(request, caller, None)
}

fn update(request: &Json<'_>, caller: &Caller<'_>, text: Option<&str>) -> Result<Compiled> {
    if !caller.is_lenient {
        return Err(messages::policy_operation_refused());
    }
    let update = UpdatePolicy {
        resource: Resource::of(request)?,
        text: text.map(checked).transpose()?,
        expected_revision: request.text("ExpectedRevisionId").map(String::from),
    };
    Request::Policy(update).compiled()
}

impl Task for UpdatePolicy {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.resource.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let table = existing(pool, &self.resource.table).await?;
        let mut settings = Settings::read(pool, &table).await?;
        let old = settings.policy.take();
        let revision = old.as_ref().map(|old| old.revision.to_string());
        match (self.expected_revision.as_deref(), &revision) {
            (None, _) | (Some(NO_POLICY), None) => {}
            (Some(expected), Some(revision)) if expected == revision => {}
            (Some(NO_POLICY), Some(revision)) => return Err(messages::unexpected_policy(&table.name, revision)),
            (Some(expected), Some(revision)) => return Err(messages::other_policy(&table.name, expected, revision)),
            (Some(_), None) => return Err(messages::no_policy(&self.resource.arn)),
        }
        settings.policy = self.text.as_ref().map(|text| match &old {
            Some(old) if old.text == *text => old.clone(),
            old => Policy::new(text, old.as_ref(), pool.tx.moment().wall_ms),
        });
        settings.write(pool, &table)?;
        let new = settings.policy.map(|new| new.revision.to_string());
        Ok(Reply::new().with_some("RevisionId", new.or(revision)))
    }
}
