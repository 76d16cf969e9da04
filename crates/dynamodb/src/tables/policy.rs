//! Resource policies. Torc enforces none, so one may be stored only with the setting `dynamodb.lenient`.

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::limits::POLICY_BYTES_MAX;
use crate::protocol::error::Result;
use crate::protocol::reply::Reply;
use crate::tables::messages;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Policy {
    pub text: String,
    pub revision: u64,
}

impl Policy {
    /// The new revision is the time of the change, as at AWS, but always above the previous revision.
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
