//! UpdateContinuousBackups. Point-in-time recovery may be enabled only in a cluster that has backups, or with the
//! setting `dynamodb.lenient`.

use serde::{Deserialize, Serialize};

use crate::command::{Command, Mode};
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Bucket;
use crate::tables::messages;
use crate::tables::recovery::Recovery;
use crate::tables::settings::Settings;
use crate::tables::target::{need, table_name};

const RECOVERY_DAYS: u8 = 35;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateBackups {
    table: String,
    is_enabled: bool,
    days: Option<u8>,
}

pub(super) fn compile(request: &Json<'_>, caller: &Caller<'_>) -> Result<UpdateBackups> {
    let asked = request.get("PointInTimeRecoverySpecification").unwrap_or(&Json::Null);
    let update = UpdateBackups {
        table: table_name(request)?,
        is_enabled: asked.bool("PointInTimeRecoveryEnabled") == Some(true),
        days: asked.integer("RecoveryPeriodInDays").map(|days| days as u8),
    };
    if !update.is_enabled && update.days.is_some() {
        return Err(messages::period_without_recovery());
    }
    if update.is_enabled && !caller.has_backups && !caller.is_lenient {
        return Err(messages::recovery_refused());
    }
    Ok(update)
}

impl Command for UpdateBackups {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, bucket: &Bucket) -> Result<Reply> {
        let table = bucket.find(&self.table).await?;
        let table = table.ok_or_else(|| messages::no_table_to_back_up(&self.table))?;
        let mut settings = Settings::read(bucket, &table).await?;
        let now_ms = bucket.tx.context().wall_ms;
        let old = settings.recovery;
        settings.recovery = self.is_enabled.then(|| Recovery {
            since_ms: old.map_or(now_ms, |old| old.since_ms),
            days: self.days.or(old.map(|old| old.days)).unwrap_or(RECOVERY_DAYS),
        });
        settings.write(bucket, &table)?;
        Ok(Recovery::reply(settings.recovery, now_ms))
    }
}
