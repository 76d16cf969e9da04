//! The setting for point-in-time recovery. Torc only stores and shows it.

use serde::{Deserialize, Serialize};

use crate::protocol::reply::{Reply, date};

/// Point-in-time recovery, as a caller has asked for it. That is accepted only with the setting `dynamodb.lenient`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Recovery {
    pub since_ms: u64,
    pub days: u8,
}

pub(super) fn describe_backups(recovery: Option<Recovery>, now_ms: u64) -> Reply {
    let status = |status: &str| Reply::new().with("PointInTimeRecoveryStatus", status);
    let recovery = recovery.map_or(status("DISABLED"), |recovery| {
        status("ENABLED")
            .with("RecoveryPeriodInDays", u64::from(recovery.days))
            .with("EarliestRestorableDateTime", date(recovery.since_ms))
            .with("LatestRestorableDateTime", date(now_ms))
    });
    // AWS reports continuous backups as enabled for every table. Only the status of point-in-time recovery tells
    // whether anything can be restored.
    let backups = Reply::new().with("ContinuousBackupsStatus", "ENABLED");
    let backups = backups.with("PointInTimeRecoveryDescription", recovery);
    Reply::new().with("ContinuousBackupsDescription", backups)
}
