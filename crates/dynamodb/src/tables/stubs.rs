//! Operations that have no effect here, and that tools call all the same.

use serde::{Deserialize, Serialize};

use crate::dispatch::job::{Mode, Task};
use crate::dispatch::operations::Compiled;
use crate::protocol::caller::{Access, Caller, Need};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::protocol::reply::Reply;
use crate::storage::bucket::Pool;
use crate::tables::describe::date;
use crate::tables::settings::Settings;
use crate::tables::{Request, messages, need, table_name};

const ENDPOINT_CACHE_MINUTES: u64 = 1_440;
/// AWS's default quotas.
const ACCOUNT_UNITS: u64 = 80_000;
const TABLE_UNITS: u64 = 40_000;
const RECOVERY_DAYS: u8 = 35;

pub(super) fn empty(list: &str) -> Result<Compiled> {
    Ok(Compiled::Reply(Reply::new().with(list, Vec::<Reply>::new())))
}

pub(super) fn endpoints(_: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
    let endpoint = Reply::new().with("Address", caller.host);
    let endpoint = endpoint.with("CachePeriodInMinutes", ENDPOINT_CACHE_MINUTES);
    Ok(Compiled::Reply(Reply::new().with("Endpoints", vec![endpoint])))
}

pub(super) fn limits(_: &Json<'_>, _: &Caller<'_>) -> Result<Compiled> {
    let limits = Reply::new()
        .with("AccountMaxReadCapacityUnits", ACCOUNT_UNITS)
        .with("AccountMaxWriteCapacityUnits", ACCOUNT_UNITS)
        .with("TableMaxReadCapacityUnits", TABLE_UNITS)
        .with("TableMaxWriteCapacityUnits", TABLE_UNITS);
    Ok(Compiled::Reply(limits))
}

/// Point-in-time recovery, as a lenient caller has asked for it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Recovery {
    since_ms: u64,
    days: u8,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct UpdateBackups {
    table: String,
    is_enabled: bool,
    days: Option<u8>,
}

pub(super) fn update_backups(request: &Json<'_>, caller: &Caller<'_>) -> Result<Compiled> {
    let asked = request.get("PointInTimeRecoverySpecification").unwrap_or(&Json::Null);
    let update = UpdateBackups {
        table: table_name(request)?,
        is_enabled: asked.bool("PointInTimeRecoveryEnabled") == Some(true),
        days: asked.integer("RecoveryPeriodInDays").map(|days| days as u8),
    };
    if !update.is_enabled && update.days.is_some() {
        return Err(messages::period_without_recovery());
    }
    if update.is_enabled && !caller.is_lenient {
        return Err(messages::recovery_refused());
    }
    Request::Backups(update).compiled()
}

impl Task for UpdateBackups {
    fn needs(&self) -> Vec<Need> {
        need(Access::Manage, &self.table)
    }

    fn mode(&self) -> Mode {
        Mode::Write
    }

    async fn run(&self, pool: &Pool) -> Result<Reply> {
        let table = pool.find(&self.table).await?;
        let table = table.ok_or_else(|| messages::no_table_to_back_up(&self.table))?;
        let (mut settings, now_ms) = (Settings::read(pool, &table).await?, pool.tx.moment().wall_ms);
        let old = settings.recovery;
        settings.recovery = self.is_enabled.then(|| Recovery {
            since_ms: old.map_or(now_ms, |old| old.since_ms),
            days: self.days.or(old.map(|old| old.days)).unwrap_or(RECOVERY_DAYS),
        });
        settings.write(pool, &table)?;
        Ok(describe_backups(settings.recovery, now_ms))
    }
}

pub(super) fn describe_backups(recovery: Option<Recovery>, now_ms: u64) -> Reply {
    let status = |status: &str| Reply::new().with("PointInTimeRecoveryStatus", status);
    let recovery = recovery.map_or(status("DISABLED"), |recovery| {
        status("ENABLED")
            .with("RecoveryPeriodInDays", u64::from(recovery.days))
            .with("EarliestRestorableDateTime", date(recovery.since_ms))
            .with("LatestRestorableDateTime", date(now_ms))
    });
    // AWS says this of every table. Only the status of recovery tells whether anything can be restored.
    let backups = Reply::new().with("ContinuousBackupsStatus", "ENABLED");
    let backups = backups.with("PointInTimeRecoveryDescription", recovery);
    Reply::new().with("ContinuousBackupsDescription", backups)
}
