//! What can be attached to both a table and a stream: tags and a resource policy. A table's are among its settings. A
//! stream's are in its description, so they outlast the table for as long as the stream does.

use serde::{Deserialize, Serialize};

use crate::protocol::error::Result;
use crate::protocol::job_errors::damaged;
use crate::storage::bucket::Bucket;
use crate::streams::StreamId;
use crate::tables::messages;
use crate::tables::policy::Policy;
use crate::tables::settings::{RECORD_BYTES_MAX, Settings};
use crate::tables::tags::Tags;
use crate::tables::target::{Resource, existing};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Attachments {
    pub tags: Tags,
    pub policy: Option<Policy>,
}

impl Attachments {
    /// `None` if the resource is a table that does not exist; operations word that error differently.
    pub(super) async fn read(bucket: &Bucket, resource: &Resource) -> Result<Option<Self>> {
        if let Ok(stream) = StreamId::of(&resource.arn) {
            let stored: Option<Self> = serde_json::from_value(stream.settings(bucket).await?).map_err(|_| damaged())?;
            return Ok(Some(stored.unwrap_or_default()));
        }
        let Some(table) = bucket.find(&resource.table).await? else {
            return Ok(None);
        };
        let Settings { tags, policy, .. } = Settings::read(bucket, &table).await?;
        Ok(Some(Self { tags, policy }))
    }

    pub(super) async fn write(self, bucket: &Bucket, resource: &Resource) -> Result<()> {
        if let Ok(stream) = StreamId::of(&resource.arn) {
            let settings = serde_json::to_value(self).expect("it has no maps");
            if settings.to_string().len() > RECORD_BYTES_MAX {
                return Err(messages::malformed());
            }
            return stream.store_settings(bucket, settings).await;
        }
        let table = existing(bucket, &resource.table).await?;
        let mut settings = Settings::read(bucket, &table).await?;
        settings.tags = self.tags;
        settings.policy = self.policy;
        settings.write(bucket, &table)
    }
}
