//! A table's setting for point-in-time recovery. It decides only whether RestoreTableToPointInTime takes the table: the
//! cluster's backups hold every table.

use serde::{Deserialize, Serialize};

use crate::protocol::reply::{Reply, date};

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Recovery {
    pub since_ms: u64,
    pub days: u8,
}

impl Recovery {
    /// The reply of a job about the setting. It has the form of the API's reply, because nodes of release 0.5.0 pass it
    /// on to their clients.
    pub(super) fn reply(recovery: Option<Self>, now_ms: u64) -> Reply {
        let period = |recovery: Self| {
            Reply::new()
                .with("RecoveryPeriodInDays", u64::from(recovery.days))
                .with("EarliestRestorableDateTime", date(recovery.since_ms))
                .with("LatestRestorableDateTime", date(now_ms))
        };
        describe_backups("ENABLED", recovery.map(period))
    }

    /// Reads the setting back from [`Self::reply`].
    pub(super) fn of_body(body: &[u8]) -> Option<Self> {
        let body: serde_json::Value = serde_json::from_slice(body).ok()?;
        let period = &body["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        Some(Self {
            since_ms: (period["EarliestRestorableDateTime"].as_f64()? * 1_000.0).round() as u64,
            days: period["RecoveryPeriodInDays"].as_u64()?.try_into().ok()?,
        })
    }
}

/// A `ContinuousBackupsDescription` with this status. Point-in-time recovery is enabled if there is a `period`, which
/// has the members that tell its extent.
pub(super) fn describe_backups(status: &str, period: Option<Reply>) -> Reply {
    let of_recovery = if period.is_some() { "ENABLED" } else { "DISABLED" };
    let recovery = (Reply::new().with("PointInTimeRecoveryStatus", of_recovery)).and(&period.unwrap_or_default());
    let backups = Reply::new().with("ContinuousBackupsStatus", status);
    let backups = backups.with("PointInTimeRecoveryDescription", recovery);
    Reply::new().with("ContinuousBackupsDescription", backups)
}
