//! UpdateTimeToLive. The change applies to writes at once; a background task then updates the expiry records of older
//! items.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::sweep::tasks;
use crate::tables::definition::is_attribute_name;
use crate::tables::messages;
use crate::tables::target::{existing, need, table_name};

/// The former TTL attributes are limited, because every write checks the old item for each of them.
const FORMER_TTLS_MAX: usize = 8;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateTimeToLive {
    table: String,
    attribute: String,
    is_enabled: bool,
}

pub(super) fn compile(request: &Json<'_>) -> Result<UpdateTimeToLive> {
    let asked = request.get("TimeToLiveSpecification").unwrap_or(&Json::Null);
    let update = UpdateTimeToLive {
        table: table_name(request)?,
        attribute: asked.text("AttributeName").unwrap_or_default().into(),
        is_enabled: asked.bool("Enabled") == Some(true),
    };
    Ok(update)
}

impl Command for UpdateTimeToLive {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let mut table = existing(bucket, &self.table).await?;
        table.former_ttls.retain(|former| *former != self.attribute);
        match (table.ttl.take(), self.is_enabled) {
            _ if !is_attribute_name(&self.attribute) => return Err(messages::malformed()),
            (Some(current), _) if current != self.attribute => return Err(messages::ttl_on_other_attribute(&current)),
            (Some(_), true) => return Err(messages::ttl_already_enabled()),
            (None, false) => return Err(messages::ttl_already_disabled()),
            (None, true) if table.former_ttls.len() >= FORMER_TTLS_MAX => return Err(messages::ttl_changed_too_often()),
            (None, true) => table.ttl = Some(self.attribute.clone()),
            (Some(current), false) => table.former_ttls.push(current),
        }
        tasks::backfill_expiries(bucket, &mut table).await;
        bucket.put_schema(&table);
        let asked = Reply::new().with("AttributeName", &self.attribute);
        Ok(Reply::new().with("TimeToLiveSpecification", asked.with("Enabled", self.is_enabled)))
    }
}
